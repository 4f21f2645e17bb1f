//! Shows that each check can fail: it must find one fault that is added to a good record.

use kvd_sim::check::kv::Action;

use super::checks;
use super::record::Record;

type Check = fn(&Record) -> Result<(), String>;
type Forgery = fn(&mut Record);

/// A forgery, the check that must find it, and a part of the explanation.
const FORGERIES: [(Forgery, Check, &str); 4] = [
    (
        add_a_stale_read,
        checks::history_is_linearizable,
        "not linearizable",
    ),
    (repeat_a_write, checks::writes_happen_once, "2 times"),
    (shorten_a_lease, checks::no_lease_ends_early, "1 us early"),
    (drop_an_event, checks::watches_miss_nothing, "a watch of"),
];

pub(super) fn assert_all_are_found(record: &Record) {
    for (forge, check, expected) in FORGERIES {
        let mut forged = record.clone();
        forge(&mut forged);
        let why = check(&forged).expect_err(expected);
        assert!(why.contains(expected), "{why}");
        let start: Vec<&str> = why.lines().take(2).collect();
        println!("found in a forged record: {}", start.join(" "));
    }
}

/// Adds a read of a value that a later put had replaced.
fn add_a_stale_read(record: &mut Record) {
    let history = record.history();
    let answered = history
        .operations()
        .iter()
        .filter(|it| it.output().is_some());
    let mut puts = answered.filter_map(|it| match &it.input.action {
        Action::Put(value) => Some((it, String::from_utf8_lossy(value))),
        _ => None,
    });
    let (old, value) = puts.next().expect("a put");
    let (new, _) = puts
        .find(|(it, _)| it.input.key == old.input.key && old.is_before(it))
        .expect("a later put of the same key");
    let key = String::from_utf8_lossy(&old.input.key);
    let at = new.returned().expect("an answered put") + 1;
    let read = format!("c0 {at}..{at} get {key} -> ={value}");
    record.operations.push(read);
}

fn repeat_a_write(record: &mut Record) {
    let mut changes = record.changes.iter();
    let write = changes.find(|it| it.key.starts_with("/key/") && it.value.is_some());
    let again = write.expect("a write").clone();
    record.changes.push(again);
}

fn shorten_a_lease(record: &mut Record) {
    let lease = record.leases.last_mut().expect("a lease");
    lease.ended_us = lease.due_us - 1;
}

fn drop_an_event(record: &mut Record) {
    let seen = &mut record.watches[0].seen;
    seen.remove(seen.len() / 2);
}
