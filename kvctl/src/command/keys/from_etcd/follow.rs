//! `--follow`: applies the changes of etcd until a signal arrives.

use std::cell::Cell;
use std::time::{Duration, Instant};

use super::lag::LagMeter;
use super::mirror::Mirror;
use super::report::LagDisplay;
use super::source::Source;
use super::watch::Watch;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Printer;
use crate::signals::Signals;

/// The time between two measurements of the lag.
const ROUND: Duration = Duration::from_secs(1);
/// The pause after a comparison of the leases, as a multiple of the time that it took.
const LEASE_PAUSE_FACTOR: u32 = 5;

/// Decides what a signal does. The first one ends the following in order; any other one interrupts.
#[derive(Default)]
pub(super) struct Stop {
    is_expected: Cell<bool>,
    is_requested: Cell<bool>,
}

pub(super) struct Follower<'a> {
    source: &'a Source,
    watch: Watch<'a>,
    meter: LagMeter,
    display: LagDisplay,
    /// When the leases are compared next.
    leases_due: Instant,
    /// Puts and deletes so far.
    changes: u64,
}

impl Stop {
    /// The copy is complete.
    pub(super) fn expect_signal(&self) {
        self.is_expected.set(true);
    }

    /// Returns when a signal interrupts the import.
    pub(super) async fn listen(&self, signals: &mut Signals, printer: Printer) -> Fault {
        loop {
            let signal = signals.next().await;
            if !self.is_expected.replace(false) {
                return Fault::new(signal.exit_code(), "interrupted");
            }
            self.is_requested.set(true);
            printer.note("catching up with etcd; a second signal ends at once");
        }
    }
}

impl<'a> Follower<'a> {
    /// Follows a copy of this revision.
    pub(super) fn new(source: &'a Source, revision: u64, printer: Printer) -> Follower<'a> {
        Follower {
            source,
            watch: Watch::after(revision, source),
            meter: LagMeter::default(),
            display: LagDisplay::new(printer),
            leases_due: Instant::now(),
            changes: 0,
        }
    }

    /// Returns the last revision of etcd that was applied, and the number of changes. That revision
    /// includes every write that etcd had answered before the signal.
    pub(super) async fn run(
        mut self,
        mirror: &mut Mirror<'_>,
        stop: &Stop,
    ) -> Result<(u64, u64), Fault> {
        while !stop.is_requested.get() {
            self.round(mirror, |_| stop.is_requested.get()).await?;
        }
        let last = self.newest().await?;
        while self.watch.revision() < last {
            self.round(mirror, |revision| revision >= last).await?;
        }
        Ok((self.watch.revision(), self.changes))
    }

    /// Shows the lag, and applies changes for a [`ROUND`] or until `is_done` accepts the revision.
    async fn round(
        &mut self,
        mirror: &mut Mirror<'_>,
        is_done: impl Fn(u64) -> bool,
    ) -> Result<(), Fault> {
        self.compare_leases(mirror).await?;
        let newest = self.newest().await?;
        let began = Instant::now();
        let changes_before = self.changes;
        let lag = self.meter.measure(self.watch.revision(), newest, began);
        self.display.show(lag).await;
        while began.elapsed() < ROUND && !is_done(self.watch.revision()) {
            let batches = self.watch.next(newest).await?;
            mirror
                .prepare(batches.iter().flat_map(|it| it.changes()))
                .await?;
            for batch in batches {
                self.changes += batch.changes().len() as u64;
                mirror.write(batch).await?;
            }
        }
        if self.changes > changes_before {
            mirror.note_progress(self.watch.revision(), None).await?;
        }
        Ok(())
    }

    async fn compare_leases(&mut self, mirror: &mut Mirror<'_>) -> Result<(), Fault> {
        let began = Instant::now();
        if began >= self.leases_due {
            mirror.compare_leases(self.watch.revision()).await?;
            self.leases_due = began + (began.elapsed() * LEASE_PAUSE_FACTOR).min(ROUND * 60);
        }
        Ok(())
    }

    async fn newest(&self) -> Result<u64, Fault> {
        let (newest, applied) = (self.source.revision().await?, self.watch.revision());
        if newest >= applied {
            return Ok(newest);
        }
        let what = format!("the revision of etcd has gone back from {applied} to {newest}");
        Err(Fault::new(ExitCode::Refused, what)
            .with_known("it may have been restored from a backup"))
    }
}
