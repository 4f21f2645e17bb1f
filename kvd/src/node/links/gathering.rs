//! Fetches the recent records of the other members, for the live page.
//!
//! A node with an HTTP endpoint does so even while no page is open: people open the page after a
//! node has died, and then want to see what it did. Nothing waits for an answer.

use std::sync::Arc;

use raft_core::NodeId;

use super::addresses::Addresses;
use crate::node::observe::recent::Recent;
use crate::node::observe::recorder::{Recorder, now_us};
use crate::node::shared::Shared;
use kvd_core::peers::wire::peer::PeerMessage;
use kvd_core::peers::wire::records::{RecentRecords, RecordsAsk};
use kvd_core::tick::TICK_MS;

/// Ticks between two questions to the leader, which alone records the writes.
const LEADER_TICKS: u64 = 1_000 / TICK_MS;

/// Ticks between two questions to the other members.
const OTHERS_TICKS: u64 = 5 * LEADER_TICKS;

pub(crate) struct Gathering {
    recent: Arc<Recent>,
    serves_http: bool,
}

impl Gathering {
    pub(crate) fn new(recent: Arc<Recent>, serves_http: bool) -> Gathering {
        Gathering {
            recent,
            serves_http,
        }
    }

    /// To be called with each tick.
    pub(crate) fn tick(&self, shared: &Shared, addresses: &Addresses) {
        let ticks = shared.driver.ticks();
        if !self.serves_http || !ticks.is_multiple_of(LEADER_TICKS) {
            return;
        }
        if ticks.is_multiple_of(OTHERS_TICKS) {
            self.gather(shared, addresses);
        } else if let Some(leader) = shared.driver.leader() {
            self.ask_records(shared, leader.0);
        }
    }

    /// Asks all members. A link keeps the order, so their records arrive before the answers to any
    /// later question.
    pub(crate) fn gather(&self, shared: &Shared, addresses: &Addresses) {
        if !self.serves_http {
            return;
        }
        self.recent.keep_only(&shared.driver.members());
        for peer in addresses.linked_peers() {
            self.ask_records(shared, peer);
        }
    }

    fn ask_records(&self, shared: &Shared, peer: u64) {
        let ask = RecordsAsk {
            after: self.recent.last_of(peer),
            clock_us: now_us(),
        };
        shared.send(NodeId(peer), &PeerMessage::RecordsAsk(ask));
    }

    pub(crate) fn send_records(
        &self,
        shared: &Shared,
        recorder: &Recorder,
        to: u64,
        ask: RecordsAsk,
    ) {
        if recorder.is_off() {
            // An empty answer would say that nothing has happened.
            return;
        }
        let (lines, more) = self.recent.own_lines(ask.after);
        let answer = RecentRecords {
            asked_us: ask.clock_us,
            clock_us: now_us(),
            lines: lines.into(),
            more,
        };
        shared.send(NodeId(to), &PeerMessage::Records(answer));
    }

    pub(crate) fn take_records(&self, shared: &Shared, from: u64, answer: &RecentRecords) {
        let before = self.recent.last_of(from);
        self.recent.take(from, answer, now_us());
        if answer.more && self.recent.last_of(from) > before {
            self.ask_records(shared, from);
        }
    }
}
