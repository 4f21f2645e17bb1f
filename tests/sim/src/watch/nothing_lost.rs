//! Checks that a restarted node still has all its durable data.

use raft_core::{EntryId, LogIndex, NodeId};

use super::{Log, Logs, NodeEvent, Watcher};

/// Compares the disk of a starting node with what was durable before, or with the copy that
/// replaced the disk.
#[derive(Clone, Debug, Default)]
pub struct NothingLost;

impl Watcher for NothingLost {
    const RULE: &'static str = "nothing lost";

    fn observe(&mut self, node: NodeId, event: &NodeEvent<'_>, logs: &Logs) -> Result<(), String> {
        let NodeEvent::Started {
            hard_state,
            floor,
            entries,
        } = *event
        else {
            return Ok(());
        };
        let Some((durable, before, unsettled)) = logs.must_find(node) else {
            return Ok(()); // Its first start, or an empty disk.
        };
        if hard_state.term < before.term
            || hard_state.term == before.term
                && before.vote.is_some()
                && hard_state.vote != before.vote
        {
            return Err(format!("{before:?} was durable, found {hard_state:?}"));
        }
        if conflicts_with_committed(durable, floor, logs) {
            // Recovery has installed a received snapshot. It covers the entries before the
            // conflict, and those from the conflict on can never be committed.
            return Ok(());
        }
        let found = Log::new(floor, entries);
        // An unfinished write may have replaced the entries after this index.
        let settled = unsettled.map_or(u64::MAX, |index| index.0.saturating_sub(1));
        for index in durable.floor().index.0 + 1..=durable.last().0.min(settled) {
            let index = LogIndex(index);
            let Some(term) = durable.term(index) else {
                continue;
            };
            if !found.holds(EntryId { index, term }) {
                return Err(format!(
                    "{index}@{term} was durable, found {:?} in a log of {floor} up to {}",
                    found.term(index),
                    found.last()
                ));
            }
        }
        Ok(())
    }
}

/// Whether `id` is committed, and the log has another entry at its index.
fn conflicts_with_committed(log: &Log, id: EntryId, logs: &Logs) -> bool {
    let committed = logs.committed_entry(id.index);
    committed.is_some_and(|entry| entry.term == id.term)
        && log.term(id.index).is_some_and(|term| term != id.term)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use raft_core::{Configuration, Entry, EntryKind, HardState, Role, Term};

    use super::*;
    use crate::watch::State;

    fn entries(terms: &[u64]) -> Vec<Entry> {
        let entry = |(index, term): (u64, &u64)| Entry {
            index: LogIndex(index),
            term: Term(*term),
            kind: EntryKind::Noop,
            payload: Bytes::new(),
            checksum: 0,
        };
        (1..).zip(terms).map(entry).collect()
    }

    fn started(floor: EntryId, entries: &[Entry]) -> NodeEvent<'_> {
        NodeEvent::Started {
            hard_state: HardState::default(),
            floor,
            entries,
        }
    }

    /// Entries of the terms 1 and 3 are committed. A node had entries of the terms 1, 2 and 2, and
    /// starts with nothing but a snapshot of this entry.
    fn start_with_snapshot(index: u64, term: u64) -> Result<(), String> {
        let (leader, node) = (NodeId(1), NodeId(2));
        let mut logs = Logs::default();
        logs.observe(leader, &started(EntryId::default(), &entries(&[1, 3])));
        logs.observe(node, &started(EntryId::default(), &entries(&[1, 2, 2])));
        let state = State {
            term: Term(3),
            role: Role::Leader,
            commit: LogIndex(2),
            applied: LogIndex(0),
            hash: 0,
            configuration: &Configuration::new([leader, node]),
        };
        logs.note_commit(leader, &NodeEvent::TurnEnded(state));
        let (index, term) = (LogIndex(index), Term(term));
        NothingLost.observe(node, &started(EntryId { index, term }, &[]), &logs)
    }

    #[test]
    fn committed_snapshot_may_replace_a_log_that_conflicts_with_it() {
        assert_eq!(start_with_snapshot(2, 3), Ok(()));
    }

    #[test]
    fn snapshot_that_fits_the_log_or_is_not_committed_excuses_no_loss() {
        for (index, term) in [(1, 1), (2, 2), (2, 4), (3, 3)] {
            let result = start_with_snapshot(index, term);
            assert!(result.is_err(), "{index}@{term}");
        }
    }
}
