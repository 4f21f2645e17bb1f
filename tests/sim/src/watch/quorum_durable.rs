//! Checks that an entry is durable on a quorum of the current configuration when a leader commits
//! it. The leader counts only if its own disk has the entry.

use std::collections::{BTreeMap, BTreeSet};

use raft_core::{Configuration, EntryId, NodeId, Role};

use super::{Logs, NodeEvent, State, Watcher};

/// Counts the disks that have the newly committed entries. It uses the configuration of the turn
/// before, because a turn may commit entries and then propose another configuration.
#[derive(Clone, Debug, Default)]
pub struct QuorumDurable(BTreeMap<NodeId, Configuration>);

impl Watcher for QuorumDurable {
    const RULE: &'static str = "durable on a quorum";

    fn observe(&mut self, node: NodeId, event: &NodeEvent<'_>, logs: &Logs) -> Result<(), String> {
        let NodeEvent::TurnEnded(state) = event else {
            return Ok(());
        };
        let before = self.0.get(&node);
        let result = check(node, state, state.configuration, logs);
        let result = match before {
            Some(before) if result.is_err() => check(node, state, before, logs).or(result),
            Some(_) | None => result,
        };
        if before != Some(state.configuration) {
            self.0.insert(node, state.configuration.clone());
        }
        result
    }
}

fn check(
    node: NodeId,
    state: &State<'_>,
    configuration: &Configuration,
    logs: &Logs,
) -> Result<(), String> {
    if state.role != Role::Leader || state.commit <= logs.committed_index() {
        return Ok(());
    }
    let Some(term) = logs.submitted(node).term(state.commit) else {
        return Ok(()); // `Agreement` reports this.
    };
    let id = EntryId {
        index: state.commit,
        term,
    };
    let holders = |voters: &BTreeSet<NodeId>| {
        // An entry also counts if it was durable on a disk that was replaced since: the leader
        // cannot know about the replacement.
        let held = |voter: NodeId| {
            let mut forgotten = logs.forgotten(voter);
            forgotten.any(|(log, before)| before.term == state.term && log.holds(id))
        };
        let holds = |voter: &&NodeId| {
            logs.durable(**voter).is_some_and(|log| log.holds(id)) || held(**voter)
        };
        voters.iter().filter(holds).count()
    };
    check_half(state, id, &configuration.voters, holders)?;
    check_half(state, id, &configuration.voters_outgoing, holders)
}

fn check_half(
    state: &State<'_>,
    id: EntryId,
    voters: &BTreeSet<NodeId>,
    holders: impl Fn(&BTreeSet<NodeId>) -> usize,
) -> Result<(), String> {
    let (held, quorum) = (holders(voters), voters.len() / 2 + 1);
    if voters.is_empty() || held >= quorum {
        return Ok(());
    }
    Err(format!(
        "committed {id} in {} while {held} disks held it, {quorum} of {} are needed",
        state.term,
        voters.len()
    ))
}
