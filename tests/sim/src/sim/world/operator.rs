//! Sends the requests of a simulated operator: transfers, log discards, compactions and changes of
//! members. The answers are ignored, because refusals are expected.

use std::collections::BTreeSet;

use kvd::kv::command::{Command, command_crc};
use kvd::kv::envelope::SessionRef;
use kvd::kv::history::HistoryChange;
use kvd_api::control::NodeOrder;
use kvd_api::protocol::{MemberAddress, MemberRequest, Request};

use super::{Due, World};
use crate::sim::fault::places;
use crate::sim::{Place, node};
use crate::watch::Violation;

/// Client number of the operator.
const OPERATOR: usize = usize::MAX;
/// Timeout of a request at a node, in milliseconds.
const TIMEOUT_MS: u32 = 5_000;

impl World {
    pub(super) fn discard_log(&mut self, place: Place) -> Result<(), Violation> {
        self.order(place, Request::DiscardLog)
    }

    pub(super) fn compact(&mut self, kept: u64) -> Result<(), Violation> {
        let revision = self.replayed().revision().saturating_sub(kept);
        let command = Command::History(HistoryChange::Compact { revision }).encode();
        self.order_leader(Request::Write {
            session: SessionRef::None,
            sequence: 0,
            done_below: 0,
            crc: command_crc(&command),
            command,
            timeout_ms: TIMEOUT_MS,
        })
    }

    pub(super) fn transfer(&mut self, to: Place) -> Result<(), Violation> {
        let to = Some(node::name(to));
        self.order_leader(Request::TransferLeader { to })
    }

    /// Drains a node, or ends that.
    pub(in crate::sim) fn drain(
        &mut self,
        place: Place,
        is_drained: bool,
    ) -> Result<(), Violation> {
        let order = if is_drained {
            NodeOrder::Drain
        } else {
            NodeOrder::Undrain
        };
        self.order(place, Request::Control(order))
    }

    pub(super) fn add(&mut self, place: Place) -> Result<(), Violation> {
        self.put_into_use(place);
        self.change_members(vec![MemberRequest::Add(address(place))])
    }

    pub(super) fn remove(&mut self, place: Place) -> Result<(), Violation> {
        let name = node::name(place);
        self.change_members(vec![MemberRequest::Remove { name }])
    }

    pub(super) fn replace(&mut self, old: Place, new: Place) -> Result<(), Violation> {
        self.put_into_use(new);
        let (old, new) = (node::name(old), address(new));
        self.change_members(vec![MemberRequest::Replace { old, new }])
    }

    /// Adds and removes members in one request.
    pub(super) fn change(&mut self, add: u32, remove: u32) -> Result<(), Violation> {
        places(add).for_each(|place| self.put_into_use(place));
        let joins = places(add).map(|place| MemberRequest::Add(address(place)));
        let leaves = places(remove).map(|place| MemberRequest::Remove {
            name: node::name(place),
        });
        self.change_members(joins.chain(leaves).collect())
    }

    /// Starts the process of a machine that is not a founding member.
    fn put_into_use(&mut self, place: Place) {
        if !std::mem::replace(&mut self.nodes[place].in_use, true) {
            let removed = self.nodes.iter().map(|node| &node.directory.removed);
            let strangers: BTreeSet<Place> = removed.flatten().copied().collect();
            let node = &mut self.nodes[place];
            node.directory.removed.clone_from(&strangers);
            node.strangers = strangers;
            self.plan(self.now, Due::Start { place });
        }
    }

    fn change_members(&mut self, changes: Vec<MemberRequest>) -> Result<(), Violation> {
        self.order_leader(Request::ChangeMembers {
            changes,
            dry_run: false,
            timeout_ms: TIMEOUT_MS,
        })
    }

    /// Sends a request to the leader; without a leader, it is dropped.
    fn order_leader(&mut self, request: Request) -> Result<(), Violation> {
        match self.leader() {
            Some(leader) => self.order(leader, request),
            None => Ok(()),
        }
    }

    fn order(&mut self, place: Place, request: Request) -> Result<(), Violation> {
        self.ask(place, OPERATOR, 0, request)
    }
}

fn address(place: Place) -> MemberAddress {
    MemberAddress {
        name: node::name(place),
        id: node::id(place).0,
        address: format!("{}:7400", node::name(place)),
    }
}
