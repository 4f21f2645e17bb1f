//! Checks log matching: entries with the same index and term are equal on all nodes, and so are all
//! before them (thesis 3.5).

use std::collections::BTreeMap;

use raft_core::{EntryId, EntryKind, LogIndex, NodeId, Term};

use super::{Logs, NodeEvent, Watcher};

/// Facts about an entry: its kind, the checksum of its payload, and the term of the entry before
/// it.
type Facts = (EntryKind, u32, Term);

/// Remembers every entry of every node. The comparison includes the term of the entry before, so
/// logs that agree in one entry agree in all before it.
#[derive(Clone, Debug, Default)]
pub struct LogMatching(BTreeMap<(LogIndex, Term), Facts>);

impl Watcher for LogMatching {
    const RULE: &'static str = "log matching";

    fn observe(&mut self, node: NodeId, event: &NodeEvent<'_>, logs: &Logs) -> Result<(), String> {
        let entries = match event {
            NodeEvent::Submitted(persist) => &persist.entries,
            NodeEvent::Started { entries, .. } => *entries,
            NodeEvent::Durable(_)
            | NodeEvent::Sends(_)
            | NodeEvent::CoreEvent(_)
            | NodeEvent::TurnEnded(_)
            | NodeEvent::LogBytes(..) => return Ok(()),
        };
        let log = logs.submitted(node);
        for entry in entries {
            let id = EntryId {
                index: entry.index,
                term: entry.term,
            };
            let before = id.index.0.checked_sub(1).map(LogIndex);
            let before = before.and_then(|index| log.term(index)).unwrap_or_default();
            let facts = (entry.kind, entry.checksum, before);
            let known = *self.0.entry((id.index, id.term)).or_insert(facts);
            if known != facts {
                return Err(format!("{id} is {facts:?}, elsewhere {known:?}"));
            }
        }
        Ok(())
    }
}
