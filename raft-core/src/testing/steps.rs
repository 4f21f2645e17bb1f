//! Draws what a node may do to its log next.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;

use super::TestLog;
use crate::rng::Rng;
use crate::{
    Configuration, Entry, EntryId, EntryKind, HardState, LogIndex, MemoryStorage, NodeId, Persist,
    PersistId, SnapshotMeta, Storage, Term,
};

/// Lengths of commands, as far as the log takes them.
const COMMAND_BYTES: [usize; 8] = [0, 1, 7, 20, 100, 300, 5_000, usize::MAX];

/// The last one needs all 64 bits.
const CANDIDATES: [u64; 3] = [1, 2, u64::MAX - 1];

/// Indexes and terms cross these, where a narrow integer or a wrong byte order shows.
const INTEGER_LIMITS: [u64; 3] = [1 << 8, 1 << 16, 1 << 32];

/// Entries in the rare long batch.
const LONG_BATCH: u64 = 70;

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Step {
    Persist(Persist),
    Compact(LogIndex),
    Reopen,
}

pub(super) struct Steps {
    rng: Rng,
    checksum: fn(&[u8]) -> u32,
    changes_members: bool,
    command_bytes_max: usize,
    persisted: u64,
    /// That of the log, with the changes of the step that is being drawn.
    hard_state: HardState,
    /// The terms of all entries and snapshots so far. No two different entries share an id.
    used: BTreeSet<Term>,
}

impl Steps {
    pub(super) fn new<L: TestLog>(seed: u64) -> Steps {
        Steps {
            rng: Rng::new(seed),
            checksum: L::checksum,
            changes_members: L::CHANGES_MEMBERS,
            command_bytes_max: L::COMMAND_BYTES_MAX,
            persisted: 0,
            hard_state: HardState::default(),
            used: BTreeSet::new(),
        }
    }

    /// Only what a snapshot covers counts as committed, so every later entry may be replaced.
    pub(super) fn draw(&mut self, log: &MemoryStorage) -> Step {
        let covered = log.snapshot().map_or(LogIndex(0), |it| it.id.index);
        let open = log.last_index().distance_from(covered);
        let within = covered.plus(1 + self.below(open.max(1)));
        let mut persist = self.persist();
        match self.below(12) {
            0 | 1 => return Step::Reopen,
            2 if open > 0 => return Step::Compact(within),
            3 | 4 if open > 0 => persist.entries = self.append(within, log),
            5 => self.install(&mut persist, within, log),
            6..=8 => self.vote(),
            _ => persist.entries = self.append(log.last_index().next(), log),
        }
        persist.hard_state = Some(self.hard_state).filter(|it| *it != log.hard_state());
        Step::Persist(persist)
    }

    /// Votes in the present term if that is still possible, or else moves to a later term.
    fn vote(&mut self) {
        let candidate = NodeId(CANDIDATES[self.below(3) as usize]);
        if self.hard_state.vote.is_none() && self.hard_state.term > Term(0) && self.below(2) == 0 {
            self.hard_state.vote = Some(candidate);
            return;
        }
        self.hard_state = HardState {
            term: Term(self.leap(self.hard_state.term.0 + 1)),
            vote: Some(candidate).filter(|_| self.below(2) == 0),
        };
    }

    /// Entries that conflict with the log begin with a term that it has never had.
    fn append(&mut self, first: LogIndex, log: &MemoryStorage) -> Vec<Entry> {
        let before = log.term(first.prev()).expect("it is in the log");
        if first <= log.last_index() || before == Term(0) {
            let term = self.unused_term(before);
            self.entries(first, term)
        } else {
            self.entries(first, before)
        }
    }

    /// The snapshot of a leader. It conflicts with the log, or lies beyond its end.
    fn install(&mut self, persist: &mut Persist, lowest: LogIndex, log: &MemoryStorage) {
        let index = LogIndex(self.leap(lowest.0));
        let term = self.unused_term(log.snapshot().map_or(Term(0), |it| it.id.term));
        let (configuration, configuration_index) = if self.changes_members {
            (self.configuration(), index)
        } else {
            (log.initial_state().configuration, LogIndex(0))
        };
        persist.snapshot = Some(Box::new(SnapshotMeta {
            id: EntryId { index, term },
            configuration,
            configuration_index,
        }));
        if self.below(3) == 0 {
            persist.entries = self.entries(index.next(), term);
        }
    }

    /// A number from `lowest` on. Sometimes it lies just below a limit of a narrow integer.
    fn leap(&mut self, lowest: u64) -> u64 {
        match INTEGER_LIMITS.get(self.below(6) as usize) {
            Some(limit) if lowest < limit - 2 => limit - 2,
            Some(_) | None => lowest + self.below(4),
        }
    }

    /// A term after `before` that no entry has had. A follower often gets entries of terms that
    /// are older than its own, and then writes no hard state.
    fn unused_term(&mut self, before: Term) -> Term {
        let present = self.hard_state.term;
        let lowest = match self.below(2) {
            0 => before.next(),
            _ => before.next().max(present),
        };
        let mut later = (lowest.0..).map(Term);
        let term = later.find(|term| self.used.insert(*term));
        let term = term.expect("a run uses few terms");
        if term > present {
            self.hard_state = HardState { term, vote: None };
        }
        term
    }

    fn persist(&mut self) -> Persist {
        self.persisted += 1;
        Persist {
            id: PersistId(self.persisted),
            hard_state: None,
            snapshot: None,
            snapshot_keeps_log: false,
            repaired: Vec::new(),
            entries: Vec::new(),
        }
    }

    /// The term may rise within the batch, but not at its first entry.
    fn entries(&mut self, first: LogIndex, mut term: Term) -> Vec<Entry> {
        let count = match self.below(100) {
            0 => LONG_BATCH,
            _ => 1 + self.below(4),
        };
        let mut entries = Vec::from([self.entry(first, term)]);
        for offset in 1..count {
            if self.below(2 * count) == 0 {
                term = self.unused_term(term);
            }
            entries.push(self.entry(first.plus(offset), term));
        }
        entries
    }

    fn entry(&mut self, index: LogIndex, term: Term) -> Entry {
        let (kind, payload) = match self.below(8) {
            0 => (EntryKind::Noop, Vec::new()),
            1 if self.changes_members => (EntryKind::Configuration, self.configuration().encode()),
            _ => (EntryKind::Command, self.command()),
        };
        let checksum = if payload.is_empty() {
            0
        } else {
            (self.checksum)(&payload)
        };
        Entry {
            index,
            term,
            kind,
            payload: Bytes::from(payload),
            checksum,
        }
    }

    fn command(&mut self) -> Vec<u8> {
        let bytes = COMMAND_BYTES[self.below(COMMAND_BYTES.len() as u64) as usize];
        let bytes = bytes.min(self.command_bytes_max);
        let pattern = self.rng.next_u64().to_le_bytes();
        pattern.into_iter().cycle().take(bytes).collect()
    }

    fn configuration(&mut self) -> Configuration {
        let mut configuration = Configuration::new([1, 2, 3 + self.below(3)].map(NodeId));
        match self.below(3) {
            0 => configuration.learners = [NodeId(9)].into(),
            1 => {
                configuration.voters_outgoing = [1, 7, 8].map(NodeId).into();
                configuration.auto_leave = true;
            }
            _ => {}
        }
        configuration
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Persist(persist) => describe(persist, f),
            Step::Compact(index) => write!(f, "compact with a snapshot at {index}"),
            Step::Reopen => f.write_str("reopen"),
        }
    }
}

fn describe(persist: &Persist, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str("persist")?;
    if let Some(HardState { term, vote }) = persist.hard_state {
        write!(f, " term {term}")?;
        vote.map_or(Ok(()), |vote| write!(f, " vote {vote}"))?;
    }
    if let Some(snapshot) = &persist.snapshot {
        write!(f, " snapshot {}", snapshot.id)?;
    }
    if !persist.entries.is_empty() {
        f.write_str(" entries")?;
    }
    let mut entries = persist.entries.iter();
    entries.try_for_each(|entry| write!(f, " {}", entry.id()))
}
