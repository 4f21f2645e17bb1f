//! The leader keeps the state within the smallest memory budget of the members.

mod account;
mod history;
mod tables;

use kvd_api::auth::{Principal, Role};
use kvd_api::cause::Limit;
use kvd_api::command::{Command, KeyRange, Op, RangeQuery};
use kvd_api::history::HistoryChange;
use kvd_api::lease::LeaseChange;
use kvd_api::protocol::{Consistency, Outcome, Refusal, Request, Response};
use kvd_core::driver::{Note, TICK_MS};

use crate::freeing::run_as_admin;
use crate::full_disk::health;
use crate::history::{cluster, set};
use crate::make::present_peer_up;
use crate::members::{add, ids, promote};
use crate::world::{World, Write, put};

const SMALL: u64 = 1 << 20;
const LARGE: u64 = 1 << 30;
/// What the small budget allows for the data, and for the data with its history.
const DATA_BYTES: u64 = 280 << 10;
const STATE_BYTES: u64 = 320 << 10;
const VALUE_BYTES: usize = 10_000;
/// The values that fit into the small budget.
const VALUES: usize = 27;

fn tell(world: &mut World, id: u64, budget_bytes: u64, is_exhausted: bool) {
    let note = Note::Memory {
        budget_bytes,
        is_exhausted,
    };
    world.handle(id, note.into());
    world.settle();
}

/// A cluster that n1 leads, in which only n3 is small.
fn with_small_n3() -> World {
    let mut world = cluster();
    for (id, budget) in [(1, LARGE), (2, LARGE), (3, SMALL)] {
        tell(&mut world, id, budget, false);
    }
    world
}

fn large_put(number: usize) -> Op {
    put(&format!("k{number:03}"), &"v".repeat(VALUE_BYTES))
}

/// Sends the puts of these keys to a node at once, and returns how many were written. All others
/// must be refused for want of memory.
fn put_all(world: &mut World, id: u64, keys: std::ops::Range<usize>) -> usize {
    let writes: Vec<_> = keys
        .map(|key| world.write(id, Write::bare(large_put(key))))
        .collect();
    world.settle();
    let is_written = |write: &&u64| match world.answer(**write) {
        Some(Response::Written { .. }) => true,
        _ => {
            assert_eq!(world.refusal(**write), &Refusal::out_of_memory(SMALL));
            false
        }
    };
    writes.iter().filter(is_written).count()
}

fn delete_all() -> Op {
    Op::Delete {
        range: KeyRange::Prefix("k".into()),
        want_previous: false,
    }
}

fn warnings(world: &mut World, id: u64) -> String {
    let (healthy, reasons) = health(world, id);
    assert!(healthy, "{reasons:?}");
    reasons.join("\n")
}

#[test]
fn writes_that_are_not_applied_yet_count_against_the_smallest_budget() {
    let mut world = with_small_n3();
    assert_eq!(warnings(&mut world, 3), "");
    assert_eq!(put_all(&mut world, 2, 0..90), VALUES);
    let store = world.node(3).driver.store();
    assert!(store.budgeted_bytes() - store.history_bytes() <= DATA_BYTES);

    let refusal = Refusal::out_of_memory(SMALL);
    assert_eq!(refusal.outcome(), Outcome::Definite);
    assert!(refusal.to_string().ends_with("a budget of 1 MiB"));
    assert!(warnings(&mut world, 3).contains("n3: its memory is full: the data takes"));
    assert_eq!(warnings(&mut world, 2), "");
}

#[test]
fn reads_renewals_and_deletes_go_on_and_writes_resume_by_themselves() {
    let mut world = with_small_n3();
    let (id, ttl_ms) = (7, 60_000);
    run_as_admin(
        &mut world,
        Command::Lease(LeaseChange::Grant { id, ttl_ms }),
    );
    put_all(&mut world, 1, 0..40);
    let read = world.read(2, "k000", Consistency::Linearizable);
    let renew = Command::Lease(LeaseChange::Renew { ids: vec![id] });
    let renewal = run_as_admin(&mut world, renew);
    assert_eq!(world.found(read).0.len(), 1);
    assert!(world.written(renewal).succeeded);

    // The puts arrive before the delete is applied.
    let delete = world.write(1, Write::bare(delete_all()));
    assert_eq!(put_all(&mut world, 1, 100..140), VALUES);
    world.written(delete);
    assert!(world.node(3).driver.store().budgeted_bytes() <= STATE_BYTES);
}

#[test]
fn overwrites_go_on_at_the_limit_and_keep_the_history_that_fits() {
    let mut world = with_small_n3();
    put_all(&mut world, 1, 0..40);
    for _ in 0..4 {
        assert_eq!(put_all(&mut world, 1, 0..VALUES), VALUES);
        let store = world.node(3).driver.store();
        assert!(store.budgeted_bytes() <= STATE_BYTES);
        assert!(store.oldest_change() < store.revision());
    }
}

#[test]
fn history_is_not_compacted_while_it_fits() {
    let mut world = with_small_n3();
    let oldest = world.node(1).driver.store().oldest_change();
    for _ in 0..20 {
        assert_eq!(put_all(&mut world, 1, 0..1), 1);
    }
    assert_eq!(world.node(1).driver.store().oldest_change(), oldest);
}

#[test]
fn repeated_write_gets_its_first_result_and_the_session_goes_on() {
    let mut world = with_small_n3();
    let mut run = |write: Write| {
        let request = world.write(2, write);
        world.settle();
        world.answer(request).cloned().unwrap()
    };
    let first = run(Write::named(5, 1, large_put(999)));
    assert!(matches!(first, Response::Written { .. }), "{first:?}");
    run(Write::bare(delete_all()));
    (0..40).for_each(|key| drop(run(Write::bare(large_put(key)))));
    assert_eq!(run(Write::named(5, 1, large_put(999))), first);
    let refused = Response::Refused(Refusal::out_of_memory(SMALL));
    assert_eq!(run(Write::named(5, 2, large_put(999))), refused);
    run(Write::bare(delete_all()));
    let next = run(Write::named(5, 2, large_put(998)));
    assert!(matches!(next, Response::Written { .. }), "{next:?}");
}

#[test]
fn new_leader_keeps_room_for_an_absent_member_and_names_it() {
    let mut world = with_small_n3();
    world.isolate(3);
    let admin = Principal::new(Role::Admin, "root");
    let to = Some("n2".to_owned());
    world.ask_as(1, admin, Request::TransferLeader { to });
    world.run(3);
    assert!(world.is_leader(2));
    assert_eq!(put_all(&mut world, 2, 0..40), VALUES);
    assert!(warnings(&mut world, 2).contains("n3: its memory is full: the data takes"));

    world.rejoin(3);
    world.handle(3, present_peer_up(2));
    tell(&mut world, 3, LARGE, false);
    assert_eq!(put_all(&mut world, 2, 100..110), 10);
}

#[test]
fn member_that_cannot_hold_the_data_does_not_block_the_others() {
    let mut world = cluster();
    assert_eq!(put_all(&mut world, 1, 0..80), 80);
    tell(&mut world, 3, SMALL, false);
    assert_eq!(put_all(&mut world, 1, 100..110), 10);
}

/// Adds n4 with the small budget to a cluster of large ones that holds this many values.
fn with_small_learner(values: usize) -> World {
    let mut world = cluster();
    (1..=3).for_each(|id| tell(&mut world, id, LARGE, false));
    assert_eq!(put_all(&mut world, 1, 0..values), values);
    world.change(1, vec![add(4)]);
    world.settle();
    world.start_later(4, 3);
    for other in 1..=3 {
        world.handle(4, present_peer_up(other));
        world.handle(other, present_peer_up(4));
    }
    tell(&mut world, 4, SMALL, false);
    world
}

#[test]
fn learner_that_is_too_small_gets_no_vote_and_blocks_no_write() {
    let mut world = with_small_learner(2 * VALUES);
    world.run(3_000 / TICK_MS);
    assert_eq!(world.voters(1), ids([1, 2, 3]));
    assert!(warnings(&mut world, 1).contains("n4: it stays a learner"));
    let refusal = world.refused(1, vec![promote(4)]).to_string();
    assert!(refusal.contains("limits.memory_bytes"), "{refusal}");
    assert_eq!(put_all(&mut world, 1, 100..101), 1);

    tell(&mut world, 4, LARGE, false);
    world.run(3);
    assert_eq!(world.voters(1), ids([1, 2, 3, 4]));
}

#[test]
fn small_voter_that_has_stopped_gets_no_small_learner_promoted() {
    let mut world = with_small_learner(3 * VALUES);
    tell(&mut world, 3, SMALL, false);
    world.isolate(3);
    world.run(3_000 / TICK_MS);
    assert_eq!(world.voters(1), ids([1, 2, 3]));
}

#[test]
fn smaller_learner_gets_its_vote_after_it_has_applied_the_log() {
    let mut world = with_small_learner(1);
    world.run(300 / TICK_MS);
    assert!(world.value(4, "k000").is_some());
    assert_eq!(world.voters(1), ids([1, 2, 3]), "it has not said so");
    world.run(1_000 / TICK_MS);
    assert_eq!(world.voters(1), ids([1, 2, 3, 4]));
}

#[test]
fn snapshot_follows_when_a_restart_would_pass_through_more_than_the_budget() {
    let mut world = cluster();
    assert_eq!(put_all(&mut world, 1, 0..80), 80);
    run_as_admin(&mut world, delete_all());
    set(&mut world, "later", "1");
    let revision = world.node(1).driver.store().revision();
    let compact = Command::History(HistoryChange::Compact { revision });
    run_as_admin(&mut world, compact);
    let before = world.node(3).orders.len();
    tell(&mut world, 3, SMALL, false);
    world.run(1);
    assert_eq!(world.node(3).orders.len(), before + 1);
    world.snapshot_written(3, None);
    set(&mut world, "later", "2");
    assert_eq!(world.node(3).orders.len(), before + 1);
}

#[test]
fn delete_adds_nothing_to_the_memory_that_a_node_needs() {
    for value_bytes in [0, 1, 7, 8, 10, 100, 1000] {
        let mut world = cluster();
        (0..10).for_each(|key| set(&mut world, &format!("k{key}"), &"v".repeat(value_bytes)));
        let before = world.node(1).driver.store().needed_bytes();
        world.write(1, Write::bare(delete_all()));
        world.settle();
        let store = world.node(1).driver.store();
        assert_eq!(store.key_count(), 0);
        assert!(store.needed_bytes() <= before, "{value_bytes}");
    }
}

#[test]
fn kept_result_adds_next_to_nothing_to_the_memory_that_a_node_needs() {
    let mut world = cluster();
    assert_eq!(put_all(&mut world, 1, 0..10), 10);
    let sizes = |world: &World| {
        let store = world.node(1).driver.store();
        (store.budgeted_bytes(), store.needed_bytes())
    };
    let before = sizes(&world);
    let read = Op::Range(RangeQuery::new(KeyRange::All));
    world.write(1, Write::named(5, 1, read));
    world.settle();
    let after = sizes(&world);
    assert!(after.0 > before.0 + 10 * VALUE_BYTES as u64);
    assert!(after.1 < before.1 + 1_000);
}

#[test]
fn exhausted_member_holds_puts_while_it_runs_and_deletes_of_others_pass() {
    let mut world = with_small_n3();
    assert_eq!(put_all(&mut world, 1, 0..1), 1);
    tell(&mut world, 3, SMALL, true);
    let held = world.write(1, Write::named(5, 1, large_put(0)));
    let behind = world.write(1, Write::named(5, 2, delete_all()));
    assert!(warnings(&mut world, 3).contains("uses nearly all"));
    let delete = run_as_admin(&mut world, delete_all());
    world.run(1);
    world.written(delete);
    assert!(world.is_unanswered(held) && world.is_unanswered(behind));
    world.isolate(3);
    world.run(1);
    world.written(held);
    world.written(behind);
}

#[test]
fn own_budget_counts_while_no_member_has_reported() {
    let mut world = World::led_by_n1(3);
    let note = Note::Memory {
        budget_bytes: SMALL,
        is_exhausted: false,
    };
    world.handle(1, note.into());
    world.turn(1);
    let written = (0..40).map(|key| put_all(&mut world, 1, key..key + 1));
    assert_eq!(written.sum::<usize>(), VALUES);
}

#[test]
fn compaction_after_a_large_delete_keeps_its_revision_for_watchers() {
    let mut world = cluster();
    for key in 0..10 {
        set(&mut world, &format!("k{key}"), &"v".repeat(900_000));
    }
    run_as_admin(&mut world, delete_all());
    let revision = world.node(1).driver.store().revision();
    run_as_admin(
        &mut world,
        Command::History(HistoryChange::Compact { revision }),
    );
    world.run(1);
    assert_eq!(world.node(2).driver.store().oldest_change(), revision);
}

#[test]
fn writes_that_are_not_applied_yet_count_against_the_quota() {
    let mut world = cluster();
    let quota = 5 * VALUE_BYTES as u64;
    world.handle(1, Note::Quota(quota).into());
    let writes: Vec<_> = (0..20)
        .map(|key| world.write(2, Write::bare(large_put(key))))
        .collect();
    world.settle();
    assert_eq!(world.node(1).driver.store().key_count(), 5);
    assert_eq!(world.refusal(writes[5]), &Limit::Quota.overloaded(quota));
    assert!(warnings(&mut world, 1).contains("--quota-backend-bytes allows"));

    let overwrite = |bytes| Write::bare(put("k000", &"v".repeat(bytes)));
    let [slight, large] =
        [10, quota as usize].map(|more| world.write(2, overwrite(VALUE_BYTES + more)));
    world.settle();
    assert!(world.written(slight).succeeded);
    assert_eq!(world.refusal(large), &Limit::Quota.overloaded(quota));
}

#[test]
fn refusal_of_a_large_value_shows_until_there_is_more_room() {
    let mut world = with_small_n3();
    assert_eq!(put_all(&mut world, 1, 0..20), 20);
    assert!(!world.node(1).driver.is_memory_full());
    let large = world.write(2, Write::bare(put("large", &"v".repeat(100_000))));
    world.settle();
    assert!(world.refusal(large).is_out_of_memory());
    let know = [1, 2, 3].map(|id| world.node(id).driver.is_memory_full());
    assert_eq!(know, [true, true, false]);
    assert!(warnings(&mut world, 1).contains("n3: its memory is full"));
    run_as_admin(&mut world, delete_all());
    assert_eq!(warnings(&mut world, 1), "");
}
