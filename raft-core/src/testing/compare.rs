//! Checks that a log answers as the model does. An error names the broken rule.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Debug;
use core::ops::Range;

use super::TestLog;
use crate::{Entry, LogIndex, MemoryStorage, Storage, StorageError, Term};

/// Compares what a node reads when it starts.
pub(super) fn initial_state(log: &dyn Storage, model: &MemoryStorage) -> Result<(), String> {
    let (mut found, expected) = (log.initial_state(), model.initial_state());
    let rule = "a node that forgets its term or vote can elect two leaders";
    same(
        "initial_state().hard_state",
        found.hard_state,
        expected.hard_state,
        rule,
    )?;
    let rule = "it is the index of the newest snapshot";
    same(
        "initial_state().applied",
        found.applied,
        expected.applied,
        rule,
    )?;
    let rule = "only what the snapshot covers is known to be committed";
    same(
        "initial_state().commit",
        found.commit,
        expected.commit,
        rule,
    )?;
    same(
        "initial_state().configuration, with its index,",
        (found.configuration, found.configuration_index),
        (expected.configuration, expected.configuration_index),
        "it is that of the newest snapshot, or the founding one",
    )?;
    let ignored = found.configuration_index;
    found.configurations.retain(|(index, _)| *index > ignored);
    let (found_list, list) = (found.configurations, expected.configurations);
    let rule = "it lists all configuration entries of the log, and none that were replaced";
    same("initial_state().configurations", found_list, list, rule)?;
    let rule = "no entry was damaged";
    same(
        "initial_state().faulty",
        found.faulty,
        expected.faulty,
        rule,
    )
}

/// Compares what a running node reads.
pub(super) fn content(log: &impl TestLog, model: &MemoryStorage) -> Result<(), String> {
    let storage = log.storage();
    let rule = "an append drops all entries from its first index on, and an installed snapshot \
                drops the whole log";
    same(
        "last_index()",
        storage.last_index(),
        model.last_index(),
        rule,
    )?;
    let rule = "followers that are behind need the newest snapshot";
    same("snapshot()", storage.snapshot(), model.snapshot(), rule)?;
    first_index(storage.first_index(), model)?;
    terms(storage, model)?;
    let (first, end) = (storage.first_index(), model.last_index().next());
    for start in (first.0..end.0).map(LogIndex) {
        entries(log, model, start..start.next(), u64::MAX)?;
        for max_bytes in [0, 400] {
            entries(log, model, start..end, max_bytes)?;
        }
    }
    // From a few places only, because each of these reads takes the whole rest.
    for start in (first.0..end.0).step_by(1 + end.distance_from(first) as usize / 4) {
        entries(log, model, LogIndex(start)..end, u64::MAX)?;
    }
    Ok(())
}

/// A log may purge later than it could, for instance whole files only.
fn first_index(found: LogIndex, model: &MemoryStorage) -> Result<(), String> {
    let low = model.first_index();
    let high = model.snapshot().map_or(low, |it| it.id.index.next());
    if (low..=high).contains(&found) {
        Ok(())
    } else {
        Err(format!(
            "first_index() is {found}, expected {low} to {high}: a log purges only what a snapshot \
         covers, and keeps nothing from before an installed one"
        ))
    }
}

fn terms(log: &dyn Storage, model: &MemoryStorage) -> Result<(), String> {
    let check = |index: LogIndex, expected, rule| {
        same(&format!("term({index})"), log.term(index), expected, rule)
    };
    let (floor, last) = (log.first_index().prev(), model.last_index());
    let rule = "the term of the entry before the first one must be kept";
    check(floor, model.term(floor), rule)?;
    for index in (floor.0 + 1..=last.0).map(LogIndex) {
        check(
            index,
            model.term(index),
            "that is the term that was written last",
        )?;
    }
    if floor > LogIndex(0) {
        let rule = "that is before the log";
        check(floor.prev(), Err(StorageError::Compacted), rule)?;
    }
    check(
        last.next(),
        Err(StorageError::Unavailable),
        "that is after the log",
    )
}

fn entries(
    log: &impl TestLog,
    model: &MemoryStorage,
    range: Range<LogIndex>,
    max_bytes: u64,
) -> Result<(), String> {
    let call = || format!("entries({}..{}, {max_bytes})", range.start, range.end);
    let found = read(log, range.clone(), max_bytes).map_err(|why| format!("{} {why}", call()))?;
    let expected = model.read(range.clone(), max_bytes);
    let expected = expected.expect("the model has every entry that the log may keep");
    if found.is_empty() || found.len() > expected.len() {
        return Err(format!(
            "{} gives {}, expected 1 to {}: at least one entry, and beyond that only what fits \
             into the range and the bytes",
            call(),
            found.len(),
            expected.len()
        ));
    }
    match found.iter().zip(&expected).find(|(a, b)| a != b) {
        None => Ok(()),
        Some((found, expected)) => Err(format!("{} {}", call(), difference(found, expected))),
    }
}

/// Reads into a vector that is not empty, as the core does.
fn read(log: &impl TestLog, range: Range<LogIndex>, max_bytes: u64) -> Result<Vec<Entry>, String> {
    let earlier = Entry::noop(LogIndex(0), Term(0));
    let mut into = Vec::from([earlier.clone()]);
    let result = log.storage().entries(range.clone(), max_bytes, &mut into);
    if into.first() != Some(&earlier) {
        return Err("must append to the vector, and leave its content".into());
    }
    match result {
        Ok(()) => Ok(into.split_off(1)),
        Err(StorageError::Later) if into.len() > 1 => Err("appends although it fails".into()),
        Err(StorageError::Later) => match log.fetch(range, max_bytes) {
            fetched if fetched.is_empty() => {
                Err("answers Later, and TestLog::fetch gives no entry".into())
            }
            fetched => Ok(fetched),
        },
        Err(error) => Err(format!("fails for entries of the log: {error}")),
    }
}

fn difference(found: &Entry, expected: &Entry) -> String {
    let id = expected.id();
    if found.id() != id {
        format!("gives entry {} in place of {id}", found.id())
    } else if found.kind != expected.kind {
        format!(
            "gives {id} the kind {:?}, not {:?}",
            found.kind, expected.kind
        )
    } else if found.payload != expected.payload {
        let (found, written) = (found.payload.len(), expected.payload.len());
        format!("gives {id} another payload: {found} bytes, where {written} were written")
    } else {
        format!("gives {id} another checksum; see TestLog::checksum")
    }
}

fn same<T: PartialEq + Debug>(call: &str, found: T, expected: T, rule: &str) -> Result<(), String> {
    if found == expected {
        Ok(())
    } else {
        Err(format!(
            "{call} is {found:?}, expected {expected:?}: {rule}"
        ))
    }
}
