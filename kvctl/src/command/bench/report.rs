//! Prints the figures of a run.

use std::time::Duration;

use kvd_api::wording::counted;
use serde_json::Value;

use crate::command::table::table;
use crate::document::Document as _;
use crate::document::bench::{BenchRequests, BenchStore, Benchmark, Spread};
use crate::duration::format_duration;
use crate::escape::printable;
use crate::output::{View, record};

const HEAD: [&str; 9] = [
    "STORE",
    "REQUEST",
    "PER SECOND",
    "P50 MS",
    "P90 MS",
    "P99 MS",
    "P99.9 MS",
    "MAX MS",
    "FAILED",
];

/// From this share of a processor on, the one thread of kvctl may be what limits the rate.
const BUSY_PERCENT: f64 = 85.0;

pub(super) struct Report(pub(super) Benchmark);

impl Report {
    pub(super) fn has_failures(&self) -> bool {
        self.0.stores.iter().any(|it| !it.failures.is_empty())
    }

    /// The requests and the clients.
    pub(super) fn load(&self) -> String {
        let load = &self.0.load;
        let clients = counted(load.clients, "client");
        let connections = counted(load.connections, "connection");
        let rate = load.rate.map(|rate| format!(", {rate} per second"));
        let rate = rate.unwrap_or_default();
        format!("{}: {clients} over {connections}{rate}", load.mix)
    }

    /// The keys and the rounds.
    pub(super) fn extent(&self) -> String {
        let load = &self.0.load;
        format!(
            "{} of {}, values of {}, {} of {}",
            counted(load.keys, "key"),
            counted(load.key_bytes, "byte"),
            counted(load.value_bytes, "byte"),
            counted(load.rounds, "round"),
            format_duration(Duration::from_millis(load.duration_ms)),
        )
    }

    /// How the rates of the two stores compare.
    pub(super) fn comparison(&self) -> Option<String> {
        let (Spread { min, median, max }, stores) = (self.0.ratio?, &self.0.stores);
        let (first, second) = (stores[0].name, stores[1].name);
        let sentence = format!("{first} has {median:.1} times the rate of {second}");
        Some(match self.0.load.rounds {
            1 => sentence,
            _ => format!("{sentence} ({min:.1} to {max:.1} in single rounds)"),
        })
    }

    /// What stands below the table.
    pub(super) fn sentences(&self) -> String {
        let mut lines = Vec::from_iter(self.comparison().map(|sentence| sentence + "."));
        lines.extend(self.0.stores.iter().flat_map(remarks));
        lines.push(self.meaning_of_times().to_owned());
        lines.join("\n")
    }

    fn rows(&self) -> Vec<Vec<String>> {
        let stores = self.0.stores.iter();
        let rows = stores.flat_map(|store| store.requests.iter().map(|it| row(store.name, it)));
        rows.collect()
    }

    fn meaning_of_times(&self) -> &'static str {
        match self.0.load.rate {
            Some(_) => "Times count from when a request was due.",
            None => {
                "Times count from when a request was sent, and clients send nothing while they wait.\n\
                 Use --rate to see what a stall would cost users."
            }
        }
    }
}

impl View for Report {
    fn human(&self) -> Vec<u8> {
        let (load, extent, table) = (self.load(), self.extent(), table(&HEAD, &self.rows()));
        format!("{load}\n{extent}\n\n{table}\n{}\n", self.sentences()).into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let line = |row: &Vec<String>| record(row.iter().map(String::as_bytes));
        self.rows().iter().flat_map(line).collect()
    }

    fn json(&self) -> Value {
        self.0.to_json()
    }
}

fn row(store: &str, it: &BenchRequests) -> Vec<String> {
    let times = [it.p50_us, it.p90_us, it.p99_us, it.p999_us, it.max_us];
    let mut row = vec![store.to_owned(), it.request.to_owned()];
    row.push(format!("{:.0}", it.per_second));
    row.extend(times.map(|us| match it.answered {
        0 => "-".to_owned(),
        _ => format!("{:.2}", us as f64 / 1e3),
    }));
    row.push(it.failed.to_string());
    row
}

/// What a reader must know to judge the figures of a store.
fn remarks(store: &BenchStore) -> Vec<String> {
    let (name, percent) = (store.name, store.own_cpu_percent);
    let per_answer = if store.requests.iter().any(|it| it.answered > 0) {
        format!(", {:.1} us for each answer", store.own_cpu_us_per_request)
    } else {
        String::new()
    };
    let mut lines = vec![format!(
        "{name}: kvctl itself used {percent:.0}% of a processor{per_answer}."
    )];
    if percent >= BUSY_PERCENT {
        lines.push(format!(
            "{name}: kvctl may be the limit; run several at once."
        ));
    }
    if !store.at_leader {
        lines.push(format!(
            "{name}: the requests may have gone through a follower."
        ));
    }
    for failure in &store.failures {
        let count = counted(failure.count, "request");
        let reason = printable(failure.reason.as_bytes());
        lines.push(format!("{name}: {count} failed: {reason}"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_an_answer_there_are_no_times() {
        let requests = BenchRequests {
            request: "put",
            answered: 0,
            failed: 7,
            per_second: 0.0,
            p50_us: 0,
            p90_us: 0,
            p99_us: 0,
            p999_us: 0,
            max_us: 0,
        };
        assert_eq!(row("kvd", &requests).join(" "), "kvd put 0 - - - - - 7");
    }
}
