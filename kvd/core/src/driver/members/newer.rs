//! Members that were added while this node was away.
//!
//! If one of them leads, or is needed for a quorum, the entry that adds it can arrive only over a
//! link to it. What others say decides only whom to dial and to listen to. Votes follow the
//! configuration in the log, and each link still passes the admission.

use std::collections::BTreeMap;

use kvd_api::protocol::MEMBERS_CEILING;
use raft_core::NodeId;

use crate::driver::Driver;
use crate::peers::wire::standing::Standing;

/// Their addresses by their ids.
pub(super) type Newer = BTreeMap<u64, String>;

impl Driver {
    /// Takes the standing of the node `from` of this cluster, which was met at `address`.
    #[doc(hidden)]
    pub fn hear_of_members(&mut self, from: u64, address: &str, standing: &Standing) {
        let replica = &self.replica;
        let is_ahead = standing.commit > replica.node.commit_index().0;
        let is_of_line =
            standing.line.is_some() && (replica.line.is_none() || replica.line == standing.line);
        // Until the replay has ended, the table may lack the removal of the speaker.
        let may_be_removed = !is_ahead && !replica.is_all_applied();
        if replica.links.contains(&NodeId(from)) && is_ahead {
            for member in &standing.members {
                self.note_newer(member.id, &member.address);
            }
        } else if is_of_line && !may_be_removed && !self.has_leader() {
            self.note_newer(from, address);
        }
    }

    /// The members that only others know of, with their addresses.
    #[doc(hidden)]
    pub fn newer_members(&self) -> impl Iterator<Item = (u64, &str)> {
        let newer = self.members.newer.iter();
        let unknown = newer.filter(|(id, _)| self.is_unknown(**id));
        unknown.map(|(id, address)| (*id, address.as_str()))
    }

    fn note_newer(&mut self, id: u64, address: &str) {
        if !self.is_unknown(id) {
            return;
        }
        let (newer, table) = (&mut self.members.newer, self.replica.store.members());
        newer.retain(|id, _| table.get(*id).is_none());
        if newer.len() >= MEMBERS_CEILING {
            newer.pop_first();
        }
        newer.insert(id, address.to_owned());
    }

    fn is_unknown(&self, id: u64) -> bool {
        self.replica.store.members().get(id).is_none() && self.replica.member(NodeId(id)).is_none()
    }
}
