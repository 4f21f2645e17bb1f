//! Draws the rate over time and the percentiles of a run.

use std::path::Path;

use hdrhistogram::Histogram;
use kvd_timeline::chart::{Axis, Chart, Panel};

use super::plan::Kind;
use super::report::Report;
use super::tally::Rounds;
use crate::command::drawing;
use crate::fault::Fault;

/// The percentiles on the axis. The place of each is its number of nines.
const PERCENTILES: [(f64, &str); 5] = [
    (0.0, "0"),
    (1.0, "90"),
    (2.0, "99"),
    (3.0, "99.9"),
    (4.0, "99.99"),
];
const POINTS_PER_NINE: u32 = 10;

/// Finds out before a long run that its drawing could not be saved.
pub(super) fn check_file(file: &Path) -> Result<(), Fault> {
    if file == Path::new("-") {
        return Err(Fault::usage(
            "--svg needs a file: standard output has the figures",
        ));
    }
    drawing::check(file)
}

/// `rounds` has one element for each store of the report, in the same order.
pub(super) fn draw(report: &Report, rounds: &[Rounds]) -> String {
    let mut rate = Panel::new("Requests per second", Axis::Linear, "seconds", Axis::Linear);
    let percentiles = Axis::Labelled(&PERCENTILES);
    let mut latency = Panel::new(
        "Latency in ms",
        percentiles,
        "percentile",
        Axis::Logarithmic,
    );
    for (store, rounds) in report.0.stores.iter().zip(rounds) {
        rate = rate.line(store.name, rate_over_time(rounds));
        for kind in [Kind::Put, Kind::Get] {
            let name = match store.requests.len() {
                1 => store.name.to_owned(),
                _ => format!("{} {}", store.name, kind.name()),
            };
            latency = latency.line(&name, times_by_nines(rounds.total.times(kind)));
        }
    }
    let mut chart = Chart::new(&report.load()).caption(&report.extent());
    if let Some(comparison) = report.comparison() {
        chart = chart.caption(&comparison);
    }
    if report.has_failures() {
        chart = chart.caption("Requests have failed; only the answered ones are shown.");
    }
    chart.panel(rate).panel(latency).to_svg()
}

/// The rounds of a store, without the time between them.
fn rate_over_time(rounds: &Rounds) -> Vec<(f64, f64)> {
    let mut points = Vec::new();
    for slots in rounds.each.iter().map(|round| &round.slots) {
        let seconds = slots.length.as_secs_f64();
        for answers in &slots.answers {
            let middle = (points.len() as f64 + 0.5) * seconds;
            points.push((middle, *answers as f64 / seconds));
        }
    }
    points
}

/// Milliseconds for each percentile that has enough requests to mean something.
fn times_by_nines(times: &Histogram<u64>) -> Vec<(f64, f64)> {
    let steps = 0..=POINTS_PER_NINE * (PERCENTILES.len() as u32 - 1);
    let nines = steps.map(|step| f64::from(step) / f64::from(POINTS_PER_NINE));
    let known = nines.take_while(|nines| 10_f64.powf(*nines) <= times.len() as f64);
    let time = |nines: f64| times.value_at_quantile(1.0 - 10_f64.powf(-nines)) as f64 / 1e3;
    known.map(|nines| (nines, time(nines))).collect()
}
