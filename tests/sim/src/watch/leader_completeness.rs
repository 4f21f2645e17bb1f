//! Checks leader completeness: the log of every new leader contains all committed entries (thesis
//! 3.6).

use std::collections::BTreeSet;

use raft_core::{EntryId, NodeId, Role, Term};

use super::{Logs, NodeEvent, Watcher};

/// Checks the log of each new leader once.
#[derive(Clone, Debug, Default)]
pub struct LeaderCompleteness(BTreeSet<(Term, NodeId)>);

impl Watcher for LeaderCompleteness {
    const RULE: &'static str = "leader completeness";

    fn observe(&mut self, node: NodeId, event: &NodeEvent<'_>, logs: &Logs) -> Result<(), String> {
        let NodeEvent::TurnEnded(state) = event else {
            return Ok(());
        };
        if state.role != Role::Leader || !self.0.insert((state.term, node)) {
            return Ok(());
        }
        // With log matching, the newest entry stands for all before it.
        let Some(newest) = logs.committed().last() else {
            return Ok(());
        };
        let id = EntryId {
            index: newest.index,
            term: newest.term,
        };
        // A committed entry of a later term shows that this leader has been deposed without knowing
        // it.
        if id.term <= state.term && !logs.submitted(node).holds(id) {
            return Err(format!(
                "leads {} without {id}, which is committed",
                state.term
            ));
        }
        Ok(())
    }
}
