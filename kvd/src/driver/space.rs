//! The space in the log that a leader may propose into, and what a node does when there is none.
//!
//! ```text
//!              full, or a write starves             for 200 ms, snapshots apart
//!   has room ---------------------> snapshot ordered -------------------------> lacks room
//!      ^                                  |                                         |
//!      +----------------------------------+------------- the log has room ----------+
//! ```
//!
//! A leader that lacks room hands over, and a follower tells its leader. Writes wait for that as
//! long as a quorum has room; else they are refused before they are proposed, unless they free
//! space (`reserve.rs`). See `docs/design/008`.

use std::collections::VecDeque;

use kvd_api::protocol::Refusal;
use raft_core::{Persist, PersistId};

use super::replica::Replica;
use crate::storage::log_worker::LogReport;

/// What a write costs in the log beside its command, rounded up: local prefix, header, envelope and
/// padding.
pub(super) const ENTRY_OVERHEAD_BYTES: u64 = 256;

/// Room in the log that not even entries which free space may take: enough for the first entries of
/// some leaders.
const ELECTION_BYTES: u64 = 16 * ENTRY_OVERHEAD_BYTES;

/// Ticks after which missing room is more than a segment that is just being prepared.
const STARVED_TICKS: u64 = 100;

/// Ticks after which a log that is full, or starves a write, is not expected to get room by itself
/// any more. Not counted while a snapshot is being written, after which the log can be purged.
const FULL_TICKS: u64 = 20;

/// Ticks after which a part that a full log has been given waits for room, and not just for its
/// sync.
const BLOCKED_TICKS: u32 = 20;

/// Ticks for which a log still counts as full lately. The first step of a compaction may free just
/// enough for some writes, and the room of the next steps is to be given back all the same.
const LATELY_TICKS: u64 = 6_000;

/// Space in the log that was prepared and is not spoken for (a leader proposes nothing beyond it).
#[derive(Debug)]
pub(super) struct LogSpace {
    prepared: u64,
    /// Bytes that were proposed and are not part of a persist yet.
    proposed: u64,
    /// Bytes of each persist that the log has been given and has not reported yet.
    spent: VecDeque<(PersistId, u64)>,
    full: bool,
    /// For how long it has been full, without the time in which a snapshot was being written.
    full_ticks: u64,
    /// Since which tick a write waits that has no room.
    starved_since: Option<u64>,
    /// For how long beyond [`STARVED_TICKS`], without the time in which a snapshot was being
    /// written.
    overdue_ticks: u64,
    /// Writes have waited for room in vain, and none has come since then.
    lacks_room: bool,
    /// The last tick at which the log was short of room.
    short_at: Option<u64>,
    /// What the core knows.
    reported_lack: bool,
}

impl LogSpace {
    pub(super) fn new(report: &LogReport) -> LogSpace {
        LogSpace {
            prepared: report.prepared_bytes,
            proposed: 0,
            spent: VecDeque::new(),
            full: report.full,
            full_ticks: 0,
            starved_since: None,
            overdue_ticks: 0,
            lacks_room: false,
            short_at: None,
            reported_lack: false,
        }
    }

    /// Takes the log's report; whether it has just become full.
    pub(super) fn report(&mut self, report: &LogReport) -> bool {
        // A log that stops being full may have had its segments all along.
        if report.prepared_bytes > self.prepared || self.full && !report.full {
            self.lacks_room = false;
            self.overdue_ticks = 0;
        }
        self.prepared = report.prepared_bytes;
        let was_full = std::mem::replace(&mut self.full, report.full);
        if !self.full {
            self.full_ticks = 0;
        }
        if let Some(persisted) = report.persisted {
            while self.spent.front().is_some_and(|(id, _)| *id <= persisted) {
                self.spent.pop_front();
            }
        }
        self.full && !was_full
    }

    /// Bytes of proposals that the core has taken.
    pub(super) fn propose(&mut self, bytes: u64) {
        self.proposed += bytes;
    }

    /// Everything proposed so far is in this persist part, or was cut off again.
    pub(super) fn spend(&mut self, persist: &Persist) {
        self.proposed = 0;
        let written = persist.repaired.iter().chain(&persist.entries);
        let bytes = written
            .map(|entry| entry.payload.len() as u64 + ENTRY_OVERHEAD_BYTES)
            .sum();
        self.spent.push_back((persist.id, bytes));
    }

    /// One tick has gone by.
    pub(super) fn tick(&mut self, now: u64, is_writing_snapshot: bool) {
        if self.is_short() {
            self.short_at = Some(now);
        }
        if !is_writing_snapshot {
            self.full_ticks += u64::from(self.full);
            self.overdue_ticks += u64::from(self.has_starved(now));
        }
    }

    /// Notes at each turn of a leader whether a write waits that has no room.
    pub(super) fn note_starved(&mut self, starved: bool, now: u64) {
        if starved {
            self.starved_since.get_or_insert(now);
            self.lacks_room |= self.overdue_ticks >= FULL_TICKS;
        } else {
            self.starved_since = None;
            self.overdue_ticks = 0;
        }
    }

    /// Whether writes have waited for so long that it is not just the next segment being prepared.
    pub(super) fn has_starved(&self, now: u64) -> bool {
        let begun = self.starved_since;
        begun.is_some_and(|since| since + STARVED_TICKS <= now)
    }

    /// Whether this node cannot store what is written. A full log must have been so for `patience`
    /// more ticks.
    fn lacks_room(&self, patience: u64) -> bool {
        self.lacks_room || self.full_ticks >= FULL_TICKS + patience
    }

    /// Shown to operators: the log takes nothing new, or what is prepared does not suffice
    /// for the writes of this leader. That lasts until a segment comes, also while no write waits:
    /// the next one is refused as well.
    pub(super) fn is_short(&self) -> bool {
        self.full || self.lacks_room
    }

    pub(super) fn was_short_lately(&self, now: u64) -> bool {
        self.is_short() || self.short_at.is_some_and(|at| now < at + LATELY_TICKS)
    }

    pub(super) fn is_full(&self) -> bool {
        self.full
    }

    /// Whether parts that the log was given wait for room; the oldest of them for `age_ticks`.
    pub(super) fn is_blocked(&self, age_ticks: u32) -> bool {
        self.full && age_ticks >= BLOCKED_TICKS
    }

    /// What may still be proposed. The rest of a full log is kept for entries that free space.
    pub(super) fn left(&self) -> u64 {
        match self.full {
            true => 0,
            false => self.unspent(),
        }
    }

    /// What may still be proposed of entries that free space. Some is kept for what the nodes need
    /// to elect a leader: without the first entry of its term it could not answer reads.
    pub(super) fn left_to_free(&self) -> u64 {
        self.unspent().saturating_sub(ELECTION_BYTES)
    }

    fn unspent(&self) -> u64 {
        let spent: u64 = self.spent.iter().map(|(_, bytes)| bytes).sum();
        self.prepared.saturating_sub(spent + self.proposed)
    }
}

impl Replica {
    /// The refusal of a write whose time ended while it waited for room. *No space* is final for a
    /// client, so it is not said while a snapshot may still make room.
    pub(super) fn no_room(&self) -> Refusal {
        match self.space.lacks_room(0) {
            true => Refusal::NoSpace,
            false => making_room(),
        }
    }

    /// Tells the core whether the log has room: at each tick, and when the log has reported.
    ///
    /// A leader gives up later than its followers, by more than a heartbeat; an election timeout
    /// has at least five of these. So it knows which followers are full, and does not hand over to
    /// one whose disk filled up together with its own.
    pub(super) fn report_room(&mut self) {
        let patience = match self.is_leader() {
            true => self.options.election_timeout_ticks / 4,
            false => 0,
        };
        let lacks_room = self.space.lacks_room(patience);
        if lacks_room != std::mem::replace(&mut self.space.reported_lack, lacks_room) {
            match lacks_room {
                true => tracing::warn!("the log has no room: this node can store no writes"),
                false => tracing::info!("the log has room again"),
            }
        }
        self.node.report_room(!lacks_room);
    }
}

/// The refusal of a write that may get room soon. Clients try again.
pub(super) fn making_room() -> Refusal {
    let detail = "the leader is making room in its log".into();
    Refusal::NoLeader { detail }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starved_log_has_room_again_when_it_stops_being_full() {
        let report = |full| LogReport {
            persisted: None,
            repaired: None,
            prepared_bytes: 1 << 20,
            size_bytes: 2 << 20,
            floor: raft_core::EntryId::default(),
            full,
            sync_us: None,
        };
        let mut space = LogSpace::new(&report(true));
        for now in 0..=STARVED_TICKS + FULL_TICKS {
            space.tick(now, false);
            space.note_starved(true, now);
        }
        assert!(space.lacks_room);
        space.report(&report(false));
        assert!(!space.is_short() && !space.lacks_room(0));
    }
}
