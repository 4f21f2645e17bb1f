//! Compares the clocks of the members. Tokens and certificates expire by them.

use std::collections::BTreeMap;

use raft_core::NodeId;

use crate::driver::TICK_MS;
use crate::driver::replica::Replica;
use crate::peers::wire::peer::PeerMessage;

const TELL_TICKS: u64 = 10_000 / TICK_MS;
/// A smaller lead may be the delay of the message.
const LEAD_MINUTES_MIN: u64 = 2;

/// By how many minutes this node's clock is ahead of each other one.
#[derive(Debug, Default)]
pub(crate) struct Clocks(BTreeMap<NodeId, u64>);

impl Clocks {
    pub(crate) fn tick(replica: &mut Replica) {
        let Some(time) = replica
            .time
            .of_day
            .filter(|_| replica.now.0.is_multiple_of(TELL_TICKS))
        else {
            return;
        };
        for peer in replica.links.clone() {
            replica.send(peer, PeerMessage::TimeOfDay(time.0));
        }
    }

    pub(crate) fn note(&mut self, peer: NodeId, unix_ms: u64, replica: &mut Replica) {
        if let Some(own) = replica.time.of_day.filter(|_| replica.leader == Some(peer)) {
            replica.time.leader_lead_ms = Some((peer, unix_ms.wrapping_sub(own.0).cast_signed()));
        }
        let lead_ms = replica
            .time
            .of_day
            .map_or(0, |own| own.0.saturating_sub(unix_ms));
        self.0.insert(peer, lead_ms / 60_000);
    }

    /// The time of day by the leader's clock. It is this node's own until the leader has told its time.
    pub(crate) fn of_leader(replica: &Replica) -> Option<u64> {
        let told = replica
            .time
            .leader_lead_ms
            .filter(|(peer, _)| replica.leader == Some(*peer));
        let lead_ms = told.map_or(0, |(_, lead_ms)| lead_ms);
        Some(replica.time.of_day?.0.saturating_add_signed(lead_ms))
    }

    pub(crate) fn warning(&self, replica: &Replica) -> Option<String> {
        let (peer, minutes) = self
            .0
            .iter()
            .find(|(peer, lead)| **lead >= LEAD_MINUTES_MIN && replica.links.contains(peer))?;
        let peer = replica.name_of(*peer);
        Some(format!(
            "its clock is {minutes} minutes ahead of that of {peer}, so tokens and certificates may be refused"
        ))
    }
}
