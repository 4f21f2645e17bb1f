//! Tracks what each disk, process and message knows about earlier starts and logs of all machines,
//! independently of the product.
//!
//! Every message carries the knowledge of its sender to its receiver. So the simulator can tell
//! whether any node could have noticed that a disk had lost something; `world/limit.rs` uses this.

use std::collections::{BTreeMap, BTreeSet};

use kvd_core::peers::lineage::Incarnation;
use raft_core::{LogIndex, NodeId};

/// The knowledge of one disk, process or message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Past {
    /// Starts of all machines; counter 0 is the creation of a data directory.
    pub(super) starts: BTreeSet<(NodeId, Incarnation)>,
    /// For each member, the highest committed entry that its log has contained.
    pub(super) held: BTreeMap<NodeId, LogIndex>,
}

impl Past {
    /// Adds the knowledge of another one. Returns whether anything was new.
    pub(super) fn learn(&mut self, other: &Past) -> bool {
        let before = self.starts.len();
        for start in &other.starts {
            self.starts.insert(*start);
        }
        self.hold(&other.held) | (self.starts.len() > before)
    }

    /// Raises the highest entries. Returns whether any was lower.
    pub(super) fn hold(&mut self, held: &BTreeMap<NodeId, LogIndex>) -> bool {
        let mut is_new = false;
        for (member, index) in held {
            let known = self.held.entry(*member).or_default();
            is_new |= *known < *index;
            *known = *index.max(known);
        }
        is_new
    }

    /// Something that it knows about a machine, but that the machine itself has lost: its disk
    /// contains only these starts, and its log ends at `last`.
    pub(super) fn knows_better(
        &self,
        member: NodeId,
        starts: &BTreeSet<Incarnation>,
        last: LogIndex,
    ) -> Option<String> {
        let mut known = self.starts.iter().filter(|(of, _)| *of == member);
        if let Some((_, start)) = known.find(|(_, start)| !starts.contains(start)) {
            return Some(format!("start {start}"));
        }
        let held = self.held.get(&member).filter(|held| **held > last);
        held.map(|held| format!("entry {held}, its log ended at {last}"))
    }
}
