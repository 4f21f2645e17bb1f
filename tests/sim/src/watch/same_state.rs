//! Checks state machine safety (thesis 3.6.3): on every node, the state after entry i equals that
//! of a replay of all committed entries up to i. This holds whether the node applied the entries,
//! installed a snapshot, or crashed in between.

use raft_core::{Entry, NodeId};

use super::{Logs, NodeEvent, Watcher};

/// A state machine for the replay of committed entries.
pub trait Replay {
    /// Applies the next entry.
    fn apply(&mut self, entry: &Entry);

    /// Hash of the state.
    fn hash(&self) -> u64;
}

/// Replays the committed entries, and remembers the hash after each.
#[derive(Clone, Debug, Default)]
pub struct SameState<R> {
    replay: R,
    /// Hash after each entry, by its index.
    hashes: Vec<u64>,
}

impl<R: Replay> SameState<R> {
    pub(super) fn new(replay: R) -> SameState<R> {
        let hashes = vec![replay.hash()];
        SameState { replay, hashes }
    }

    pub(super) fn replayed(&self) -> &R {
        &self.replay
    }

    fn catch_up(&mut self, logs: &Logs) {
        for entry in &logs.committed()[self.hashes.len() - 1..] {
            self.replay.apply(entry);
            self.hashes.push(self.replay.hash());
        }
    }
}

impl<R: Replay> Watcher for SameState<R> {
    const RULE: &'static str = "same state";

    fn observe(&mut self, _: NodeId, event: &NodeEvent<'_>, logs: &Logs) -> Result<(), String> {
        let NodeEvent::TurnEnded(state) = event else {
            return Ok(());
        };
        self.catch_up(logs);
        let applied = state.applied;
        let Some(expected) = self.hashes.get(applied.0 as usize) else {
            let committed = logs.committed_index();
            return Err(format!("applied {applied}, committed is {committed}"));
        };
        if *expected != state.hash {
            return Err(format!(
                "the state at {applied} is {:016x}, a replay gives {expected:016x}",
                state.hash
            ));
        }
        Ok(())
    }
}
