//! Writes at a steady rate, and compares rate and times with what is expected.

use std::time::Duration;

use kvd_api::command::{Command, Op};
use kvd_client::client::Client;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::super::times::Times;
use super::{Checking, PREFIX, clean};
use crate::cli::{Load, LoadArgs};
use crate::fault::Fault;

/// Time between two groups of writes.
const STEP: Duration = Duration::from_millis(10);

/// Bytes of each value.
const VALUE_BYTES: usize = 256;

/// Keys that are written in turn.
const KEYS: u64 = 1000;

/// 99 of 100 writes must be faster.
const TIME_MAX: Duration = Duration::from_millis(500);

/// Part of the expected rate that must be reached, in percent.
const RATE_MIN_PERCENT: u64 = 90;

/// Writes per second, and the most that may be unanswered at a time.
fn size(load: Load) -> (u64, usize) {
    match load {
        Load::S => (150, 50),
        Load::M => (1_000, 200),
        Load::L => (8_000, 500),
    }
}

pub(super) async fn run(client: &Client, args: &LoadArgs) -> Result<Vec<Checking>, Fault> {
    let (rate, in_flight_max) = size(args.load);
    // The connection and the session are not measured, and a missing right ends the check here.
    clean(client).await?;
    let mut times = Times::default();
    let mut tasks = JoinSet::new();
    let mut steps = interval(STEP);
    steps.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let begun = Instant::now();
    let mut sent = 0;
    while begun.elapsed() < args.duration {
        tokio::select! {
            _ = steps.tick() => {
                let due = begun.elapsed().as_millis() as u64 * rate / 1000;
                while sent < due && tasks.len() < in_flight_max {
                    tasks.spawn(write(client.clone(), sent));
                    sent += 1;
                }
            }
            Some(done) = tasks.join_next() => note(&mut times, done),
        }
    }
    while let Some(done) = tasks.join_next().await {
        note(&mut times, done);
    }
    let seconds = begun.elapsed().as_secs_f64();
    clean(client).await?;
    let reached = (times.count() as f64 / seconds).round() as u64;
    let [_, median, p99, max] = times.columns();
    let (failed, limit) = (times.failed, TIME_MAX.as_millis());
    let is_fast = times.percentile(99) <= TIME_MAX;
    Ok(vec![
        Checking::new(
            "rate",
            reached * 100 >= rate * RATE_MIN_PERCENT && failed == 0,
            format!("{reached} writes/s of {rate}, {failed} failed"),
        ),
        Checking::new(
            "time",
            is_fast && times.count() > 0,
            format!(
                "{median} ms median, {p99} ms p99, {max} ms at most; the limit of the p99 is {limit} ms"
            ),
        ),
    ])
}

/// Writes a key; returns how long that took, or `None` if it failed.
async fn write(client: Client, number: u64) -> Option<Duration> {
    let put = Op::Put {
        key: format!("{PREFIX}{}", number % KEYS).into(),
        value: vec![b'x'; VALUE_BYTES].into(),
        want_previous: false,
    };
    let begun = Instant::now();
    let written = client.write(Command::Op(put)).await;
    written.is_ok().then(|| begun.elapsed())
}

fn note(times: &mut Times, done: Result<Option<Duration>, tokio::task::JoinError>) {
    match done.expect("a write does not panic") {
        Some(time) => times.add(time),
        None => times.failed += 1,
    }
}
