//! Runs the committed log through the model, and compares what the clients of etcd's API were told.

use std::collections::BTreeMap;
use std::fmt;

use kvd_api::command::{Command, CommandResult};
use kvd_api::envelope::{CommandEnvelope, SessionRef};
use kvd_store::view::Freshness;
use raft_core::{Entry, EntryKind};

use super::client::{Viewed, Written};
use crate::check::etcd::{Found, Model, agrees};
use crate::sim::Us;
use crate::sim::actor::TIMEOUT_MS;
use crate::sim::world::World;
use crate::watch::Violation;

/// A view without the awaited revision comes no earlier. The margin covers the length of ticks.
const WAITED_US: Us = TIMEOUT_MS as Us * 900;

/// What the clients of etcd's API were told.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EtcdCounts {
    /// Acknowledged writes.
    pub writes: u64,
    /// Views.
    pub views: u64,
    /// Views that came without the awaited revision, as reports of progress.
    pub progress: u64,
    /// Reads of a revision that was not kept.
    pub not_kept: u64,
    /// Watches that their clients ended.
    pub cancelled: u64,
}

/// The model, and the result of each request in a session.
#[derive(Default)]
struct Replay {
    model: Model,
    applied: usize,
    results: BTreeMap<(u128, u64), CommandResult>,
}

impl EtcdCounts {
    /// The numbers of a run.
    pub(in crate::sim) fn of(world: &World) -> EtcdCounts {
        let reads = views(world).flat_map(|view| &view.reads);
        EtcdCounts {
            writes: writes(world).count() as u64,
            views: views(world).count() as u64,
            progress: views(world).filter(|view| lacks_revision(view)).count() as u64,
            not_kept: reads.filter(|(_, it)| *it == Found::NotKept).count() as u64,
            cancelled: world.etcd_clients().map(|it| it.cancelled).sum(),
        }
    }

    /// Adds the numbers of another run.
    pub(in crate::sim) fn add(&mut self, other: &EtcdCounts) {
        self.writes += other.writes;
        self.views += other.views;
        self.progress += other.progress;
        self.not_kept += other.not_kept;
        self.cancelled += other.cancelled;
    }
}

impl fmt::Display for EtcdCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "etcd's API: {} writes, {} views, {} reports of progress, {} revisions not kept, {} watches cancelled",
            self.writes, self.views, self.progress, self.not_kept, self.cancelled
        )
    }
}

impl Replay {
    /// Takes the log from index 1 on.
    fn catch_up(&mut self, log: &[Entry]) {
        let new = log[self.applied..].iter();
        for entry in new.filter(|entry| entry.kind == EntryKind::Command) {
            self.apply(entry);
        }
        self.applied = log.len();
    }

    /// An entry that repeats a request has no effect.
    fn apply(&mut self, entry: &Entry) {
        let envelope = CommandEnvelope::decode(&entry.payload).expect("a node has encoded it");
        let command = Command::decode(envelope.command).expect("a node has checked it");
        let mut run = || self.model.run(&command, envelope.log_time_ms);
        if let SessionRef::Named(name) = envelope.session {
            let request = (name, envelope.sequence);
            self.results.entry(request).or_insert_with(run);
        } else {
            run();
        }
    }

    fn check_view(&self, view: &Viewed) -> Result<(), Violation> {
        let violated = |text| Violation {
            rule: "views agree with the model",
            text: format!("after entry {}: {text}", view.index),
        };
        let (found, expected) = (view.revision, self.model.revision());
        if found != expected {
            return Err(violated(format!("revision {found}, not {expected}")));
        }
        for (query, found) in &view.reads {
            let expected = self.model.read(query);
            if *found != expected {
                return Err(violated(format!("{query:?}: {found:?}, not {expected:?}")));
            }
        }
        Ok(())
    }

    fn check_write(&self, written: &Written) -> Result<(), Violation> {
        let expected = self.results.get(&written.request);
        if expected.is_some_and(|expected| agrees(&written.result, expected)) {
            return Ok(());
        }
        Err(Violation {
            rule: "writes agree with the model",
            text: format!("{written:?}, not {expected:?}"),
        })
    }
}

/// Checks all writes and views of a run.
pub(in crate::sim) fn check(world: &World) -> Result<(), Violation> {
    if world.etcd_clients().next().is_none() {
        return Ok(());
    }
    let mut in_order: Vec<&Viewed> = views(world).collect();
    in_order.sort_by_key(|view| view.index);
    let (log, mut replay) = (world.committed(), Replay::default());
    for view in in_order {
        replay.catch_up(&log[..view.index as usize]);
        replay.check_view(view)?;
        check_freshness(view, world)?;
    }
    replay.catch_up(log);
    writes(world).try_for_each(|written| replay.check_write(written))
}

fn check_freshness(view: &Viewed, world: &World) -> Result<(), Violation> {
    let needed = match view.freshness {
        Freshness::Linearizable => newest_told_before(view.sent_at, world),
        Freshness::Revision(awaited) if view.answered_at < view.sent_at + WAITED_US => awaited,
        _ => 0,
    };
    if view.revision >= needed {
        return Ok(());
    }
    Err(Violation {
        rule: "views are as recent as asked",
        text: format!("{view:?} lacks revision {needed}"),
    })
}

/// The newest revision that any client knew before this time.
fn newest_told_before(time: Us, world: &World) -> u64 {
    let written = writes(world).map(|it| (it.answered_at, it.result.revision));
    let viewed = views(world).map(|it| (it.answered_at, it.revision));
    let earlier = written.chain(viewed).filter(|(at, _)| *at < time);
    earlier.map(|(_, revision)| revision).max().unwrap_or(0)
}

fn lacks_revision(view: &Viewed) -> bool {
    matches!(view.freshness, Freshness::Revision(awaited) if view.revision < awaited)
}

fn writes(world: &World) -> impl Iterator<Item = &Written> {
    world.etcd_clients().flat_map(|client| &client.writes)
}

fn views(world: &World) -> impl Iterator<Item = &Viewed> {
    world.etcd_clients().flat_map(|client| &client.views)
}
