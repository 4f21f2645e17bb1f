//! Checks that all nodes commit the same entries, and that no commit index falls while a process
//! runs.

use std::collections::BTreeMap;

use raft_core::{LogIndex, NodeId};

use super::{Logs, NodeEvent, Watcher};

/// Compares the entries that a node newly commits with those that other nodes committed.
#[derive(Clone, Debug, Default)]
pub struct Agreement(BTreeMap<NodeId, LogIndex>);

impl Watcher for Agreement {
    const RULE: &'static str = "agreement";

    fn observe(&mut self, node: NodeId, event: &NodeEvent<'_>, logs: &Logs) -> Result<(), String> {
        if let NodeEvent::Started { floor, .. } = event {
            self.0.insert(node, floor.index);
        }
        let NodeEvent::TurnEnded(state) = event else {
            return Ok(());
        };
        let known = self.0.entry(node).or_default();
        if state.commit < *known {
            return Err(format!(
                "commit index fell from {known} to {}",
                state.commit
            ));
        }
        let log = logs.submitted(node);
        if state.commit > log.last() {
            return Err(format!(
                "committed {}, its log ends at {}",
                state.commit,
                log.last()
            ));
        }
        for index in known.0 + 1..=state.commit.0.min(logs.committed_index().0) {
            let agreed = logs
                .committed_entry(LogIndex(index))
                .map(|entry| entry.term);
            let own = log.entry(LogIndex(index)).map(|entry| entry.term);
            if own.is_some() && own != agreed {
                return Err(format!(
                    "committed {index} of {own:?}, others of {agreed:?}"
                ));
            }
        }
        *known = state.commit;
        Ok(())
    }
}
