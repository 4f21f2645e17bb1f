//! Draws what a node may do to its log next.

use alloc::boxed::Box;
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
}

impl Steps {
    pub(super) fn new<L: TestLog>(seed: u64) -> Steps {
        Steps {
            rng: Rng::new(seed),
            checksum: L::checksum,
            changes_members: L::CHANGES_MEMBERS,
            command_bytes_max: L::COMMAND_BYTES_MAX,
            persisted: 0,
        }
    }

    /// Only what a snapshot covers counts as committed, so every later entry may be replaced.
    pub(super) fn draw(&mut self, log: &MemoryStorage) -> Step {
        let covered = log.snapshot().map_or(LogIndex(0), |it| it.id.index);
        let open = log.last_index().distance_from(covered);
        let within = covered.plus(1 + self.below(open.max(1)));
        let persist = match self.below(12) {
            0 | 1 => return Step::Reopen,
            2 if open > 0 => return Step::Compact(within),
            3 | 4 if open > 0 => self.append_in_new_term(within, log),
            5 => {
                let beyond = 5 * self.below(2);
                self.install(within.plus(beyond), log)
            }
            6 | 7 => self.vote(log.hard_state()),
            8 => self.append_in_new_term(log.last_index().next(), log),
            _ => self.append(log),
        };
        Step::Persist(persist)
    }

    /// Votes in the present term if that is still possible, or else moves to the next term.
    fn vote(&mut self, present: HardState) -> Persist {
        let candidate = NodeId(CANDIDATES[self.below(3) as usize]);
        let hard_state = match present.vote {
            None if present.term > Term(0) => HardState {
                vote: Some(candidate),
                ..present
            },
            None | Some(_) => HardState {
                term: present.term.next(),
                vote: Some(candidate).filter(|_| self.below(2) == 0),
            },
        };
        self.persist(Some(hard_state))
    }

    fn append(&mut self, log: &MemoryStorage) -> Persist {
        let (first, term) = (log.last_index().next(), log.hard_state().term);
        if term == Term(0) {
            return self.append_in_new_term(first, log);
        }
        Persist {
            entries: self.entries(first, term),
            ..self.persist(None)
        }
    }

    fn append_in_new_term(&mut self, first: LogIndex, log: &MemoryStorage) -> Persist {
        let term = log.hard_state().term.next();
        Persist {
            entries: self.entries(first, term),
            ..self.persist(Some(HardState { term, vote: None }))
        }
    }

    /// The snapshot of a new leader. It conflicts with the log, or lies beyond its end.
    fn install(&mut self, index: LogIndex, log: &MemoryStorage) -> Persist {
        let term = log.hard_state().term.next();
        let (configuration, configuration_index) = match self.changes_members {
            true => (self.configuration(), index),
            false => (log.initial_state().configuration, LogIndex(0)),
        };
        let snapshot = SnapshotMeta {
            id: EntryId { index, term },
            configuration,
            configuration_index,
        };
        let entries = match self.below(3) {
            0 => self.entries(index.next(), term),
            _ => Vec::new(),
        };
        Persist {
            snapshot: Some(Box::new(snapshot)),
            entries,
            ..self.persist(Some(HardState { term, vote: None }))
        }
    }

    fn persist(&mut self, hard_state: Option<HardState>) -> Persist {
        self.persisted += 1;
        Persist {
            id: PersistId(self.persisted),
            hard_state,
            snapshot: None,
            snapshot_keeps_log: false,
            repaired: Vec::new(),
            entries: Vec::new(),
        }
    }

    fn entries(&mut self, first: LogIndex, term: Term) -> Vec<Entry> {
        let count = 1 + self.below(4);
        let entries = (0..count).map(|offset| self.entry(first.plus(offset), term));
        entries.collect()
    }

    fn entry(&mut self, index: LogIndex, term: Term) -> Entry {
        let (kind, payload) = match self.below(8) {
            0 => (EntryKind::Noop, Vec::new()),
            1 if self.changes_members => (EntryKind::Configuration, self.configuration().encode()),
            _ => (EntryKind::Command, self.command()),
        };
        let checksum = match payload.is_empty() {
            true => 0,
            false => (self.checksum)(&payload),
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
