//! The recent records of this node and of the other members in memory, for the live page.

mod digest;
mod peer;

use std::collections::{BTreeMap, VecDeque};

use kvd_api::protocol::MemberAddress;
use kvd_timeline::Record;
use parking_lot::Mutex;

use self::digest::Digest;
pub(crate) use self::digest::{WINDOW_US, repeats};
use self::peer::Peer;
use kvd_core::peers::wire::records::{RecentRecords, RecordPlace};

/// Events that are kept for `GET /events`.
const KEPT: usize = 256;

/// An answer to a peer ends at this size, so that it delays no entry for long.
const ANSWER_BYTES: usize = 32 << 10;

/// What the loop and the HTTP endpoint share.
#[derive(Debug, Default)]
pub(crate) struct Recent(Mutex<Kept>);

#[derive(Debug, Default)]
struct Kept {
    /// The latest records of this node that are not routine, the oldest first.
    events: VecDeque<Record>,
    own: Digest,
    peers: BTreeMap<u64, Peer>,
}

/// What is known of the past of one member.
#[derive(Debug, Default)]
pub(crate) struct Gathered {
    /// Its records, with times by its own clock.
    pub(crate) records: Vec<Record>,
    /// How far its clock is ahead of ours.
    pub(crate) ahead_us: i64,
    /// Until when the records of a peer were fetched, by our clock. `None` for this node.
    pub(crate) fetched_us: Option<u64>,
}

impl Recent {
    /// Adds a record of this node.
    pub(crate) fn note(&self, record: &Record) {
        let mut kept = self.0.lock();
        kept.own.note(record);
        if record.event.is_routine() {
            return;
        }
        if kept.events.len() == KEPT {
            kept.events.pop_front();
        }
        kept.events.push_back(record.clone());
    }

    /// The latest events of this node with a number above `after`.
    pub(crate) fn since(&self, after: u64) -> Vec<Record> {
        let kept = self.0.lock();
        let newer = kept.events.iter().filter(|record| record.n > after);
        newer.cloned().collect()
    }

    /// The records of this node that a peer lacks, as lines, and whether more did not fit.
    pub(crate) fn own_lines(&self, after: RecordPlace) -> (Vec<u8>, bool) {
        let mut lines = Vec::new();
        for record in self.0.lock().own.after(after) {
            if lines.len() >= ANSWER_BYTES {
                return (lines, true);
            }
            serde_json::to_writer(&mut lines, record).expect("the keys of a record are text");
            lines.push(b'\n');
        }
        (lines, false)
    }

    /// The last record that was fetched from a peer.
    pub(crate) fn last_of(&self, peer: u64) -> RecordPlace {
        let last = self.0.lock().peers.get(&peer).map(|it| it.digest.last());
        last.unwrap_or_default()
    }

    /// Takes the answer of a peer, which arrived at `now_us`.
    pub(crate) fn take(&self, peer: u64, answer: &RecentRecords, now_us: u64) {
        let mut kept = self.0.lock();
        kept.peers.entry(peer).or_default().take(answer, now_us);
    }

    /// Forgets former members.
    pub(crate) fn keep_only(&self, members: &[MemberAddress]) {
        let is_member = |id: u64| members.iter().any(|member| member.id == id);
        self.0.lock().peers.retain(|id, _| is_member(*id));
    }

    pub(crate) fn of_this_node(&self) -> Gathered {
        let kept = self.0.lock();
        Gathered {
            records: kept.own.after(RecordPlace::default()).cloned().collect(),
            ..Gathered::default()
        }
    }

    /// `None` if the peer has never sent records.
    pub(crate) fn of_peer(&self, peer: u64) -> Option<Gathered> {
        let kept = self.0.lock();
        let peer = kept.peers.get(&peer)?;
        Some(Gathered {
            records: peer.digest.after(RecordPlace::default()).cloned().collect(),
            ahead_us: peer.ahead_us,
            fetched_us: Some(peer.fetched_us),
        })
    }
}

#[cfg(test)]
mod tests {
    use kvd_timeline::Event;

    use super::*;

    #[test]
    fn newest_events_are_kept_and_routine_is_left_out() {
        let recent = Recent::default();
        for n in 1..=1_000 {
            let event = match n % 2 {
                0 => Event::VotesAsked { term: n },
                _ => Event::Committed { index: n },
            };
            recent.note(&Record {
                n,
                t: 0,
                node: "n1".into(),
                boot: 1,
                event,
            });
        }
        let all = recent.since(0);
        assert_eq!((all.len(), all[0].n, all[KEPT - 1].n), (KEPT, 490, 1_000));
        assert_eq!(recent.since(998).len(), 1);
    }

    #[test]
    fn peer_gets_all_records_in_answers_of_bounded_size() {
        let (sender, receiver) = (Recent::default(), Recent::default());
        for n in 1..=1_000 {
            sender.note(&Record {
                n,
                t: 0,
                node: "n2".into(),
                boot: 1,
                event: Event::VotesAsked { term: n },
            });
        }
        let mut more = true;
        while more {
            let lines;
            (lines, more) = sender.own_lines(receiver.last_of(2));
            assert!(lines.len() < ANSWER_BYTES + 100, "{}", lines.len());
            let answer = RecentRecords {
                lines: lines.into(),
                ..RecentRecords::default()
            };
            receiver.take(2, &answer, 0);
        }
        let fetched = receiver.of_peer(2).unwrap().records;
        assert_eq!(fetched, sender.of_this_node().records);
        receiver.keep_only(&[]);
        assert!(receiver.of_peer(2).is_none());
    }
}
