//! The test kit accepts right logs, and rejects wrong ones with the rule that they break.

use std::ops::Range;

use raft_core::testing::{TestLog, Violation, check_log};
use raft_core::{
    Entry, HardState, InitialState, LogIndex, MemoryStorage, Persist, SnapshotMeta, Storage,
    StorageError, Term,
};

/// How a log differs from [`MemoryStorage`].
#[derive(Clone, Copy, PartialEq)]
enum Quirk {
    None,
    NeverPurges,
    AnswersLater,
    ForgetsItsVote,
    KeepsTheOldTail,
    ForgetsThePurgedTerm,
    TakesAllForCommitted,
    ListsNoConfigurations,
    IgnoresTheByteLimit,
    CutsLongPayloads,
    HasIndexesOf32Bits,
    TruncatesOnlyInANewTerm,
    InstallsOnlyInANewTerm,
    StoresThePresentTerm,
    StoresOneTermPerBatch,
    CutsLongBatches,
}

struct Log {
    inner: MemoryStorage,
    quirk: Quirk,
}

impl Log {
    fn spoil(&self, persist: &mut Persist) {
        let has_new_term = persist.hard_state.is_some();
        let present = persist.hard_state.unwrap_or(self.inner.hard_state()).term;
        let entries = &mut persist.entries;
        match self.quirk {
            Quirk::KeepsTheOldTail => self.keep_the_tail(entries),
            Quirk::TruncatesOnlyInANewTerm if !has_new_term => self.keep_the_tail(entries),
            Quirk::InstallsOnlyInANewTerm if !has_new_term && persist.snapshot.is_some() => {
                (persist.snapshot, *entries) = (None, Vec::new());
            }
            Quirk::CutsLongPayloads => {
                let cut = |entry: &mut Entry| entry.payload.truncate(u16::MAX.into());
                entries.iter_mut().for_each(cut);
            }
            Quirk::StoresThePresentTerm => entries.iter_mut().for_each(|it| it.term = present),
            Quirk::StoresOneTermPerBatch => {
                let first = entries.first().map_or(present, |it| it.term);
                entries.iter_mut().for_each(|it| it.term = first);
            }
            Quirk::CutsLongBatches => entries.truncate(64),
            _ => {}
        }
    }

    fn keep_the_tail(&self, entries: &mut Vec<Entry>) {
        if let Some(last) = entries.last().cloned() {
            let tail = self.inner.stored().filter(|it| it.index > last.index);
            entries.extend(tail.map(|it| Entry {
                term: last.term,
                ..it.clone()
            }));
        }
    }
}

impl Storage for Log {
    fn initial_state(&self) -> InitialState {
        let mut state = self.inner.initial_state();
        if self.quirk == Quirk::TakesAllForCommitted {
            state.commit = self.last_index();
        }
        if self.quirk == Quirk::ListsNoConfigurations {
            state.configurations.clear();
        }
        state
    }

    fn first_index(&self) -> LogIndex {
        self.inner.first_index()
    }

    fn last_index(&self) -> LogIndex {
        let last = self.inner.last_index();
        if self.quirk == Quirk::HasIndexesOf32Bits {
            LogIndex(last.0 % (1 << 32))
        } else {
            last
        }
    }

    fn term(&self, index: LogIndex) -> Result<Term, StorageError> {
        if self.quirk == Quirk::ForgetsThePurgedTerm && index == self.first_index().prev() {
            Ok(Term(0))
        } else {
            self.inner.term(index)
        }
    }

    fn entries(
        &self,
        range: Range<LogIndex>,
        max_bytes: u64,
        into: &mut Vec<Entry>,
    ) -> Result<(), StorageError> {
        if self.quirk == Quirk::IgnoresTheByteLimit {
            self.inner.entries(range, u64::MAX, into)
        } else {
            self.inner.entries(range, max_bytes, into)
        }
    }

    fn snapshot(&self) -> Option<SnapshotMeta> {
        self.inner.snapshot()
    }
}

impl TestLog for Log {
    fn storage(&self) -> &dyn Storage {
        self
    }

    fn persist(&mut self, mut persist: Persist) {
        self.spoil(&mut persist);
        self.inner.persist(persist);
    }

    fn compact(&mut self, snapshot: SnapshotMeta) {
        self.inner.take_snapshot(snapshot.id.index);
        if self.quirk != Quirk::NeverPurges {
            self.inner.purge(snapshot.id.index);
        }
    }

    fn reopen(mut self) -> Log {
        if self.quirk == Quirk::ForgetsItsVote {
            let term = self.inner.hard_state().term;
            self.inner.set_hard_state(HardState { term, vote: None });
        }
        if self.quirk == Quirk::AnswersLater {
            self.inner.evict_below(self.last_index().next());
        }
        self
    }

    fn fetch(&self, range: Range<LogIndex>, max_bytes: u64) -> Vec<Entry> {
        let read = self.inner.read(range, max_bytes);
        read.expect("the kit fetches stored entries")
    }
}

fn check(quirk: Quirk) -> Result<(), Violation> {
    check_log(|founding| Log {
        inner: MemoryStorage::with_configuration(founding),
        quirk,
    })
}

#[test]
fn right_logs_pass() -> Result<(), Violation> {
    let quirks = [Quirk::None, Quirk::NeverPurges, Quirk::AnswersLater];
    quirks.into_iter().try_for_each(check)
}

#[test]
fn wrong_logs_are_rejected_with_the_rule_and_the_steps() {
    for (quirk, rule) in [
        (Quirk::ForgetsItsVote, "can elect two leaders"),
        (Quirk::KeepsTheOldTail, "an append drops all entries"),
        (Quirk::ForgetsThePurgedTerm, "before the first one"),
        (Quirk::TakesAllForCommitted, "known to be committed"),
        (Quirk::ListsNoConfigurations, "all configuration entries"),
        (Quirk::IgnoresTheByteLimit, "only what fits"),
        (Quirk::CutsLongPayloads, "65535 bytes, where 70000"),
        (Quirk::HasIndexesOf32Bits, "expected LogIndex(4294967"),
        (
            Quirk::TruncatesOnlyInANewTerm,
            "an append drops all entries",
        ),
        (Quirk::InstallsOnlyInANewTerm, "snapshot"),
        (Quirk::StoresThePresentTerm, "the term that was written"),
        (Quirk::StoresOneTermPerBatch, "the term that was written"),
        (Quirk::CutsLongBatches, "last_index()"),
    ] {
        let text = check(quirk).expect_err(rule).to_string();
        println!("{text}\n");
        assert!(text.contains(rule), "{text}");
        assert!(text.contains("  create\n  "), "{text}");
    }
}
