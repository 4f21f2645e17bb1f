//! Holds the answers to forwarded writes back while the link to their follower is crowded.
//!
//! A short write can have a large result, so the follower cannot bound them. The link drops what
//! exceeds its queue, and nothing would send an answer again. An answer that waits here is not
//! encoded yet, and shares its large values with the store.
//!
//! An answer follows its entry, so that the follower has the write when its client hears of it. But
//! seconds of entries may be on their way to a follower that is behind, and short answers pass them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use kvd_api::codec::encoded_len;
use kvd_api::protocol::{Refusal, Response};
use raft_core::{LogIndex, NodeId};

use kvd_core::driver::TICK_MS;
use kvd_core::peers::wire::peer::PeerMessage;

use crate::config::Budget;

/// Answers wait while more bytes than this are queued in the lane. That leaves room for one large
/// answer, and for the entries on their way.
const CROWDED_BYTES: usize = 6 << 20;

/// An answer that has waited this long loses its result. Otherwise a follower that asks for more
/// than its link carries would make the queue grow for ever.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// A follower is behind if it lacks an entry that was committed this many ticks ago.
pub(super) const BEHIND_TICKS: u64 = 500 / TICK_MS;

/// Longer answers would hold up the heartbeats in the urgent lane.
const SHORT_BYTES_MAX: usize = 1 << 10;

/// The answers that wait for each follower, each with the time when it began to.
#[derive(Debug)]
pub(super) struct Replies {
    waiting: BTreeMap<NodeId, VecDeque<(Instant, PeerMessage)>>,
    crowded_bytes: usize,
    behind: BTreeSet<NodeId>,
    /// The commit index at the last look at the followers.
    committed: LogIndex,
}

impl Replies {
    /// A small budget has less room for encoded answers.
    pub(super) fn follow(&mut self, budget: Budget) {
        self.crowded_bytes = CROWDED_BYTES.min((budget.0 / 128) as usize);
    }

    /// Takes the committed entries that each member holds, once in [`BEHIND_TICKS`].
    pub(super) fn note_held(&mut self, held: &BTreeMap<NodeId, LogIndex>) {
        let behind = held.iter().filter(|(_, index)| **index < self.committed);
        self.behind = behind.map(|(node, _)| *node).collect();
        self.committed = held.values().copied().max().unwrap_or(LogIndex(0));
    }

    /// Whether a message is an answer that takes the urgent lane, and so never waits here.
    pub(super) fn overtakes(&self, to: NodeId, message: &PeerMessage) -> bool {
        let PeerMessage::ForwardReply { response, .. } = message else {
            return false;
        };
        message.is_urgent() || self.behind.contains(&to) && encoded_len(response) <= SHORT_BYTES_MAX
    }

    /// Takes a message that is to be sent, and returns it unless it waits. `queued` gives the bytes
    /// in the lane to a node, if there is a link.
    pub(super) fn pass(
        &mut self,
        to: NodeId,
        message: PeerMessage,
        now: Instant,
        queued: impl Fn(NodeId) -> Option<usize>,
    ) -> Option<PeerMessage> {
        let must_wait = matches!(message, PeerMessage::ForwardReply { .. })
            && (self.waiting.contains_key(&to) || queued(to) > Some(self.crowded_bytes));
        if !must_wait {
            return Some(message);
        }
        self.waiting
            .entry(to)
            .or_default()
            .push_back((now, message));
        None
    }

    /// The next answer that may leave. Those for a lost link are dropped, because the follower
    /// does not wait for them any more.
    pub(super) fn take_due(
        &mut self,
        now: Instant,
        queued: impl Fn(NodeId) -> Option<usize>,
    ) -> Option<(NodeId, PeerMessage)> {
        self.waiting
            .retain(|to, waiting| !waiting.is_empty() && queued(*to).is_some());
        self.waiting.iter_mut().find_map(|(to, waiting)| {
            let is_late = waiting.front()?.0 + WAIT_MAX <= now;
            if !is_late && queued(*to) > Some(self.crowded_bytes) {
                return None;
            }
            let (_, mut message) = waiting.pop_front()?;
            if is_late && let PeerMessage::ForwardReply { response, .. } = &mut message {
                let why = "its result has waited too long for the link from the leader".into();
                *response = Response::Refused(Refusal::OutcomeUnknown { why });
            }
            Some((*to, message))
        })
    }
}

impl Default for Replies {
    fn default() -> Replies {
        Replies {
            waiting: BTreeMap::new(),
            crowded_bytes: CROWDED_BYTES,
            behind: BTreeSet::new(),
            committed: LogIndex(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TO: NodeId = NodeId(2);

    fn reply(request: u64) -> PeerMessage {
        let response = Response::Done;
        PeerMessage::ForwardReply { request, response }
    }

    #[test]
    fn short_answers_overtake_entries_only_for_a_follower_that_stays_behind() {
        let mut replies = Replies::default();
        let overtakes = [(10, 5), (20, 10), (30, 15), (30, 30)].map(|(leader, follower)| {
            let held = [(NodeId(1), LogIndex(leader)), (TO, LogIndex(follower))];
            replies.note_held(&held.into());
            replies.overtakes(TO, &reply(1))
        });
        assert_eq!(overtakes, [false, false, true, false]);
    }

    #[test]
    fn answers_wait_in_order_until_there_is_room_or_they_are_late_or_the_link_is_lost() {
        let (mut replies, now) = (Replies::default(), Instant::now());
        let (crowded, free) = (|_| Some(CROWDED_BYTES + 1), |_| Some(0));
        assert_eq!(replies.pass(TO, reply(1), now, crowded), None);
        assert_eq!(replies.pass(TO, reply(2), now, free), None);
        assert_eq!(replies.pass(TO, reply(3), now, free), None);
        assert_eq!(replies.take_due(now, crowded), None);
        assert_eq!(replies.take_due(now, free), Some((TO, reply(1))));

        let late = replies.take_due(now + WAIT_MAX, crowded);
        assert!(format!("{late:?}").contains("request: 2, response: Refused(OutcomeUnknown"));
        assert_eq!(replies.take_due(now, |_| None), None);
        assert_eq!(replies.pass(TO, reply(4), now, free), Some(reply(4)));
    }
}
