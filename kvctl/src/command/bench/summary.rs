//! Computes the figures of a run from its rounds.

use std::time::Duration;

use super::plan::{Kind, Plan};
use super::store::Store;
use super::tally::{Round, Rounds};
use crate::cli::Mix;
use crate::command::shown;
use crate::document::bench::{
    BenchFailure, BenchLoad, BenchRequests, BenchStore, Benchmark, Spread,
};

/// `rounds[i]` belongs to `stores[i]`.
pub(super) fn of(plan: &Plan, stores: &[Store<'_>], rounds: &[Rounds]) -> Benchmark {
    let results = stores.iter().zip(rounds);
    Benchmark {
        load: load(plan, &stores[0], &rounds[0]),
        stores: results
            .map(|(it, rounds)| store(plan, it, rounds))
            .collect(),
        ratio: ratio(rounds).filter(|_| plan.rate.is_none()),
    }
}

fn load(plan: &Plan, store: &Store<'_>, rounds: &Rounds) -> BenchLoad {
    BenchLoad {
        mix: match plan.mix {
            Mix::Put => "put",
            Mix::Get => "get",
            Mix::Mixed => "mixed",
        },
        clients: plan.clients,
        connections: plan.connections,
        rate: plan.rate,
        keys: store.keys.count,
        key_bytes: store.keys.bytes,
        value_bytes: plan.value.len(),
        rounds: rounds.each.len() as u32,
        duration_ms: plan.duration.as_millis() as u64,
    }
}

fn store(plan: &Plan, store: &Store<'_>, rounds: &Rounds) -> BenchStore {
    let rates: Vec<f64> = rounds.each.iter().map(Round::per_second).collect();
    let elapsed: Duration = rounds.each.iter().map(|it| it.elapsed).sum();
    let processor: Duration = rounds.each.iter().map(|it| it.processor_time).sum();
    let answered = rounds.total.all_answered().max(1);
    let failures = rounds
        .total
        .reasons
        .iter()
        .map(|(reason, count)| BenchFailure {
            reason: reason.text.clone(),
            count: *count,
            definite: reason.is_definite,
        });
    BenchStore {
        name: store.name,
        prefix: shown(&store.keys.prefix),
        at_leader: rounds.each.iter().all(|round| round.at_leader),
        per_second: spread(rates.clone()),
        rounds: rates,
        requests: plan
            .kinds()
            .iter()
            .map(|kind| requests(*kind, rounds))
            .collect(),
        failures: failures.collect(),
        own_cpu_percent: 100.0 * processor.div_duration_f64(elapsed),
        own_cpu_us_per_request: processor.as_micros() as f64 / answered as f64,
    }
}

fn requests(kind: Kind, rounds: &Rounds) -> BenchRequests {
    let times = rounds.total.times(kind);
    let rates = rounds.each.iter().map(|round| round.per_second_of(kind));
    BenchRequests {
        request: kind.name(),
        answered: times.len(),
        failed: rounds.total.failed(kind),
        per_second: spread(rates.collect()).median,
        p50_us: times.value_at_quantile(0.5),
        p90_us: times.value_at_quantile(0.9),
        p99_us: times.value_at_quantile(0.99),
        p999_us: times.value_at_quantile(0.999),
        max_us: times.max(),
    }
}

/// A ratio is that of two rounds in a row, so a slow minute of the machine affects both sides.
fn ratio(rounds: &[Rounds]) -> Option<Spread> {
    let [first, second] = rounds else { return None };
    let pairs = first.each.iter().zip(&second.each);
    let ratios: Vec<f64> = pairs
        .map(|(a, b)| a.per_second() / b.per_second())
        .collect();
    ratios
        .iter()
        .all(|it| it.is_finite())
        .then(|| spread(ratios))
}

/// There is at least one figure.
fn spread(mut figures: Vec<f64>) -> Spread {
    figures.sort_by(f64::total_cmp);
    let last = figures.len() - 1;
    Spread {
        min: figures[0],
        median: figures[last / 2].midpoint(figures[last.div_ceil(2)]),
        max: figures[last],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_an_even_number_lies_between_the_middle_ones() {
        assert_eq!(spread(vec![7.0]).median, 7.0);
        assert_eq!(spread(vec![9.0, 1.0, 2.0]).median, 2.0);
        let Spread { min, median, max } = spread(vec![9.0, 1.0, 2.0, 4.0]);
        assert_eq!([min, median, max], [1.0, 3.0, 9.0]);
    }
}
