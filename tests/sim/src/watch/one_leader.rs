//! Checks election safety: each term has at most one leader (thesis 3.2).

use std::collections::BTreeMap;

use raft_core::{NodeId, Role, Term};

use super::{Logs, NodeEvent, Watcher};

/// Remembers the leader of each term, and its process: a restarted node must not lead the same term
/// again.
#[derive(Clone, Debug, Default)]
pub struct OneLeader {
    lives: BTreeMap<NodeId, u64>,
    leaders: BTreeMap<Term, (NodeId, u64)>,
}

impl Watcher for OneLeader {
    const RULE: &'static str = "one leader";

    fn observe(&mut self, node: NodeId, event: &NodeEvent<'_>, _: &Logs) -> Result<(), String> {
        if let NodeEvent::Started { .. } = event {
            *self.lives.entry(node).or_default() += 1;
        }
        let NodeEvent::TurnEnded(state) = event else {
            return Ok(());
        };
        if state.role != Role::Leader {
            return Ok(());
        }
        let life = self.lives.get(&node).copied().unwrap_or_default();
        let leads = (node, life);
        let (leader, its_life) = *self.leaders.entry(state.term).or_insert(leads);
        if (leader, its_life) != leads {
            return Err(format!(
                "leads {} in life {life}, which {leader} led in life {its_life}",
                state.term
            ));
        }
        Ok(())
    }
}
