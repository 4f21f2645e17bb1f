//! Fetches the recent records of the other members, for the live page.
//!
//! A node with an HTTP endpoint does so even while no page is open: people open the page after a
//! node has died, and then want to see what it did. Nothing waits for an answer.

use raft_core::NodeId;

use super::recorder::now_us;
use crate::node::event_loop::Shell;
use crate::peers::wire::peer::{PeerMessage, RECORDS_PROTOCOL};
use crate::peers::wire::records::{RecentRecords, RecordsAsk};
use crate::tick::TICK_MS;

/// Ticks between two questions to the leader, which alone records the writes.
const LEADER_TICKS: u64 = 1_000 / TICK_MS;

/// Ticks between two questions to the other members.
const OTHERS_TICKS: u64 = 5 * LEADER_TICKS;

impl Shell {
    /// To be called with each tick.
    pub(crate) fn follow_gathering(&mut self) {
        let ticks = self.driver.ticks();
        if !self.serves_http || !ticks.is_multiple_of(LEADER_TICKS) {
            return;
        }
        if ticks.is_multiple_of(OTHERS_TICKS) {
            self.gather();
        } else if let Some(leader) = self.driver.leader() {
            self.ask_records(leader.0);
        }
    }

    /// Asks all members. A link keeps the order, so their records arrive before the answers to any
    /// later question.
    pub(crate) fn gather(&self) {
        if !self.serves_http {
            return;
        }
        self.recent.keep_only(&self.driver.members());
        for peer in self.addresses.linked_peers() {
            self.ask_records(peer);
        }
    }

    fn ask_records(&self, peer: u64) {
        if self.addresses.protocol_of(peer) >= Some(RECORDS_PROTOCOL) {
            let ask = RecordsAsk {
                after: self.recent.last_of(peer),
                clock_us: now_us(),
            };
            self.send(NodeId(peer), &PeerMessage::RecordsAsk(ask));
        }
    }

    pub(crate) fn send_records(&self, to: u64, ask: RecordsAsk) {
        if self.recorder.is_off() {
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
        self.send(NodeId(to), &PeerMessage::Records(answer));
    }

    pub(crate) fn take_records(&self, from: u64, answer: &RecentRecords) {
        let before = self.recent.last_of(from);
        self.recent.take(from, answer, now_us());
        if answer.more && self.recent.last_of(from) > before {
            self.ask_records(from);
        }
    }
}
