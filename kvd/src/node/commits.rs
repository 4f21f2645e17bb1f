//! Holds a commit notice back while the next append is expected at once.
//!
//! An append carries the commit index too. A notice just before it would cost both nodes a packet, a
//! wake-up and an acknowledgement, which is half of the packets of a single write. So a follower
//! of a busy leader learns of the last commit up to [`HOLD`] later. Safety does not depend on it:
//! the protocol allows any message to be late or lost.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raft_core::{Envelope, Message, NodeId};

use kvd_core::peers::wire::peer::PeerMessage;

/// How long a notice waits. A leader is busy if its last append came this soon after a notice.
const HOLD: Duration = Duration::from_millis(1);

/// The commit notices of a leader.
#[derive(Debug, Default)]
pub(super) struct CommitNotices {
    /// The newest notice for each follower.
    held: BTreeMap<NodeId, PeerMessage>,
    /// When the held notices must leave.
    due: Option<Instant>,
    last_notice: Option<Instant>,
    is_busy: bool,
}

impl CommitNotices {
    /// Takes a message that is to be sent, and returns those that leave, in order.
    pub(super) fn pass(
        &mut self,
        to: NodeId,
        message: PeerMessage,
        now: Instant,
    ) -> [Option<PeerMessage>; 2] {
        let earlier = self.held.remove(&to);
        let leaving = match raft_message(&message) {
            Some(Message::Commit(_)) => [None, self.hold(to, message, now)],
            Some(Message::Append(append)) if !append.entries.is_empty() => {
                self.is_busy = self.last_notice.is_some_and(|at| now < at + HOLD);
                [None, Some(message)]
            }
            // The answer to a read or to a forwarded write must find the entries committed.
            _ => [earlier, Some(message)],
        };
        self.due = self.due.filter(|_| !self.held.is_empty());
        leaving
    }

    /// Returns the notice if it is not held.
    fn hold(&mut self, to: NodeId, notice: PeerMessage, now: Instant) -> Option<PeerMessage> {
        self.last_notice = Some(now);
        if !self.is_busy {
            return Some(notice);
        }
        self.due.get_or_insert(now + HOLD);
        self.held.insert(to, notice);
        None
    }

    /// When [`take_due`](CommitNotices::take_due) has something.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// The notices whose time is over.
    pub(super) fn take_due(&mut self, now: Instant) -> BTreeMap<NodeId, PeerMessage> {
        match self.due.take_if(|due| *due <= now) {
            Some(_) => std::mem::take(&mut self.held),
            None => BTreeMap::new(),
        }
    }
}

fn raft_message(message: &PeerMessage) -> Option<&Message> {
    match message {
        PeerMessage::Raft(Envelope { message, .. }) => Some(message),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use raft_core::{Append, Commit, Entry, EntryId, EntryKind, LogIndex, Term};

    use super::*;

    const TO: NodeId = NodeId(2);

    fn raft(message: Message) -> PeerMessage {
        PeerMessage::Raft(Envelope {
            from: NodeId(1),
            to: TO,
            term: Term(1),
            message,
        })
    }

    fn notice(index: u64) -> PeerMessage {
        let (index, term) = (LogIndex(index), Term(1));
        let id = EntryId { index, term };
        raft(Message::Commit(Commit { id }))
    }

    fn append() -> PeerMessage {
        let entry = Entry {
            index: LogIndex(1),
            term: Term(1),
            kind: EntryKind::Noop,
            payload: bytes::Bytes::new(),
            checksum: 0,
        };
        raft(Message::Append(Append {
            prev: EntryId::default(),
            entries: vec![entry],
            commit: LogIndex(0),
        }))
    }

    fn leaving(
        notices: &mut CommitNotices,
        message: PeerMessage,
        now: Instant,
    ) -> Vec<PeerMessage> {
        let leaving = notices.pass(TO, message, now);
        leaving.into_iter().flatten().collect()
    }

    /// A leader whose append has followed a notice at once, and that holds the next notice.
    fn holding(now: Instant) -> CommitNotices {
        let mut notices = CommitNotices::default();
        assert_eq!(leaving(&mut notices, notice(1), now), [notice(1)]);
        assert_eq!(leaving(&mut notices, append(), now), [append()]);
        assert_eq!(leaving(&mut notices, notice(2), now), []);
        notices
    }

    #[test]
    fn append_replaces_the_notice_and_a_late_one_ends_the_holding() {
        let now = Instant::now();
        let mut notices = holding(now);
        let later = now + HOLD;
        assert_eq!(leaving(&mut notices, append(), later), [append()]);
        assert_eq!(notices.due(), None);
        assert_eq!(leaving(&mut notices, notice(3), later), [notice(3)]);
    }

    #[test]
    fn newest_notice_leaves_when_the_time_of_the_first_is_over() {
        let now = Instant::now();
        let mut notices = holding(now);
        assert_eq!(leaving(&mut notices, notice(3), now + HOLD / 2), []);
        assert!(notices.take_due(now + HOLD / 2).is_empty());
        assert_eq!(notices.take_due(now + HOLD), [(TO, notice(3))].into());
        assert_eq!(notices.due(), None);
    }

    #[test]
    fn notice_leaves_before_any_other_message() {
        let now = Instant::now();
        let mut notices = holding(now);
        let other = PeerMessage::UseReserve;
        assert_eq!(
            leaving(&mut notices, other.clone(), now),
            [notice(2), other]
        );
        assert_eq!(notices.due(), None);
    }
}
