//! The four promises. Each check returns an explanation if the record breaks its promise.

use std::collections::{BTreeMap, BTreeSet};

use kvd_sim::check::kv::{self, Action, KeyAnswer};
use kvd_sim::check::linearizable::{STEPS_MAX_DEFAULT, Verdict};
use kvd_sim::check::once::{Claim, Claims};

use super::record::{Change, Record, Watch};

pub(super) fn history_is_linearizable(record: &Record) -> Result<(), String> {
    match kv::check(&record.history(), STEPS_MAX_DEFAULT) {
        Verdict::Linearizable(_) => Ok(()),
        Verdict::Violation(violation) => Err(format!("not linearizable: {violation}")),
        Verdict::Undecided(undecided) => Err(format!("undecided: {undecided}")),
    }
}

/// Each write has a value of its own, so the changes of the store show how often it happened.
pub(super) fn writes_happen_once(record: &Record) -> Result<(), String> {
    let history = record.history();
    let mut claims = Claims::default();
    let mut keys = BTreeSet::new();
    for operation in history.operations() {
        let action = &operation.input.action;
        if let Action::Put(value) | Action::CompareAndSet { value, .. } = action {
            let claim = match operation.output() {
                None => Claim::Unknown,
                Some(KeyAnswer::Differs) => Claim::Failed,
                Some(_) => Claim::Acknowledged,
            };
            claims.add(String::from_utf8_lossy(value).into_owned(), claim);
            keys.insert(&operation.input.key[..]);
        }
    }
    let changes = record.changes.iter();
    let written = changes.filter(|change| keys.contains(change.key.as_bytes()));
    let values = written.filter_map(|change| change.value.clone());
    claims.check(values).map_err(|why| why.to_string())
}

/// A lease has ended when a client learns of it, or when a write is answered whose revision follows
/// the delete of its key. That is earlier if the watches lag.
pub(super) fn no_lease_ends_early(record: &Record) -> Result<(), String> {
    let answered_us = answers_by_revision(record);
    let deletes = record.changes.iter().filter(|it| it.value.is_none());
    let deleted: BTreeMap<_, _> = deletes.map(|it| (&it.key, it.revision)).collect();
    for lease in &record.leases {
        let revision = deleted.get(&lease.key);
        let next_write = revision.and_then(|it| answered_us.range(it..).next());
        let ended_us = next_write.map_or(lease.ended_us, |(_, at)| lease.ended_us.min(*at));
        if ended_us < lease.due_us {
            let early_us = lease.due_us - ended_us;
            return Err(format!("{} ended {early_us} us early", lease.key));
        }
    }
    Ok(())
}

/// When each acknowledged write was answered, by its revision.
fn answers_by_revision(record: &Record) -> BTreeMap<u64, u64> {
    let history = record.history();
    let operations = history.operations().iter();
    let writes = operations.filter_map(|operation| match operation.output()? {
        KeyAnswer::Set(stamp) => stamp.revision.zip(operation.returned()),
        _ => None,
    });
    writes.collect()
}

pub(super) fn watches_miss_nothing(record: &Record) -> Result<(), String> {
    // The changes come from a watch too. Each revision changes a key, so they have no gaps.
    for pair in record.changes.windows(2) {
        let (before, after) = (pair[0].revision, pair[1].revision);
        if after != before && after != before + 1 {
            return Err(format!("revision {after} follows {before}"));
        }
    }
    let mut watches = record.watches.iter();
    watches.try_for_each(|watch| saw_its_changes(watch, &record.changes))
}

fn saw_its_changes(watch: &Watch, changes: &[Change]) -> Result<(), String> {
    let prefix = &watch.prefix;
    let mut due = changes.iter().filter(|it| it.key.starts_with(prefix));
    let mut seen = watch.seen.iter();
    loop {
        match (due.next(), seen.next()) {
            (None, None) => return Ok(()),
            (due, seen) if due == seen => {}
            (due, seen) => return Err(format!("a watch of {prefix} saw {seen:?}, not {due:?}")),
        }
    }
}
