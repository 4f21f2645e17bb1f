//! Entries with more keys than a turn may change. The tests play the helper thread.

use kvd_api::auth::{Principal, Role};
use kvd_api::command::{CmpOp, Command, KeyRange, Op, OpResult, RangeQuery, Txn};
use kvd_api::history::HistoryChange;
use kvd_api::lease::LeaseChange;
use kvd_api::nested::{Action, Comparison, Field, NestedTxn};
use kvd_api::protocol::{Consistency, MemberRequest, Refusal, Request, Response};
use kvd_api::span::Span;
use kvd_api::transaction::{Step, Transaction};
use kvd_core::driver::{Input, Note, TICK_MS};

use crate::full_disk::health;
use crate::history::{self, set, watch};
use crate::world::{ET, World, Write, put};

const TURN_KEYS: u64 = 8;
/// The keys below `d/`. They have the lease [`LEASE`].
const KEYS: u64 = 20;
const LEASE: u64 = 77;
const TTL_MS: u64 = 2_000;

pub fn give_helper(world: &mut World, id: u64, turn_keys: u64) {
    world.handle(id, Note::HasHelper { turn_keys }.into());
}

/// Carries out the order of a node, and lets the cluster settle.
pub fn help(world: &mut World, id: u64) {
    let order = world.node_mut(id).heavy.take().expect("an order");
    world.handle(id, Input::Applied(Box::new(order.carry_out())));
    world.settle();
}

pub fn delete(prefix: &'static str) -> Op {
    Op::Delete {
        range: KeyRange::Prefix(prefix.into()),
        want_previous: false,
    }
}

fn write(world: &mut World, command: impl Into<Command>) -> u64 {
    let request = world.write(1, Write::bare(command));
    world.settle();
    request
}

fn cluster() -> World {
    let mut world = history::cluster();
    let (id, ttl_ms) = (LEASE, TTL_MS);
    write(
        &mut world,
        Command::Lease(LeaseChange::Grant { id, ttl_ms }),
    );
    let steps = (0..KEYS).rev().map(|number| Step::PutLeased {
        key: format!("d/{}/{}", number / 4, number % 4).into(),
        value: "v".into(),
        lease: LEASE,
        want_previous: false,
    });
    write(
        &mut world,
        Transaction::new(vec![], steps.collect(), vec![]),
    );
    for id in world.ids() {
        give_helper(&mut world, id, TURN_KEYS);
    }
    world
}

fn keys(world: &World, id: u64) -> u64 {
    world.node(id).driver.store().key_count() as u64
}

#[test]
fn node_goes_on_with_the_state_before_a_heavy_entry_and_later_entries_wait() {
    let mut world = cluster();
    let term = world.node(1).driver.node().term();
    let deletion = write(&mut world, delete("d/"));
    let later = write(&mut world, put("d/0/0", "later"));
    let fresh = world.read(2, "d/0/1", Consistency::Linearizable);
    world.run(12 * ET);
    for id in world.ids() {
        let node = world.node(id).driver.node();
        assert_eq!(node.term(), term);
        assert_eq!(node.commit_index(), world.node(1).driver.last_index());
        assert_eq!(keys(&world, id), KEYS);
        assert_eq!(health(&mut world, id), (true, vec![]));
        assert!(!world.node(id).driver.has_more(), "the loop must not spin");
    }
    let local = world.read(2, "d/0/0", Consistency::Local);
    world.turn(2);
    assert_eq!(world.found(local).0, ["v"]);
    let waiting = [deletion, later, fresh];
    assert!(waiting.iter().all(|it| world.is_unanswered(*it)));

    for id in world.ids() {
        help(&mut world, id);
        assert_eq!(keys(&world, id), 1);
        assert_eq!(world.node(id).discarded, 1);
    }
    assert_eq!(world.written(deletion).revision, 2);
    assert_eq!(world.written(later).revision, 3);
    assert!(world.found(fresh).0.is_empty());
}

#[test]
fn members_change_although_the_leader_never_has_applied_everything() {
    let mut world = cluster();
    let heavy = || Op::Range(RangeQuery::new(KeyRange::All));
    write(&mut world, heavy());
    let removal = world.change(1, vec![MemberRequest::Remove { name: "n3".into() }]);
    for _ in 0..5 {
        write(&mut world, heavy());
        help(&mut world, 1);
    }
    assert!(world.node(1).heavy.is_some());
    assert_eq!(world.changed(removal).1.voters, 2);
}

#[test]
fn every_command_that_reaches_many_keys_is_heavy_and_has_its_usual_effect() {
    let span = Span::prefix("d/".into());
    let (op, field, want_previous) = (CmpOp::Greater, Field::Version(0), false);
    let compare = vec![Comparison {
        span: span.clone(),
        op,
        field,
    }];
    let inner = NestedTxn::of(vec![Action::Delete {
        span,
        want_previous,
    }]);
    let read = Op::Range(RangeQuery::new(KeyRange::All));
    let commands: [Command; 7] = [
        delete("d/").into(),
        Command::Txn(Txn {
            then: ["d/0", "d/1", "d/2"].map(delete).into(),
            ..Txn::default()
        }),
        Transaction::step(delete("d/").into()).into(),
        Command::strict(Transaction::step(read.into())),
        NestedTxn::of(vec![Action::Txn(inner)]).into(),
        NestedTxn::new(compare, vec![], vec![]).into(),
        Command::Lease(LeaseChange::Revoke { id: LEASE }),
    ];
    for command in commands {
        let mut world = cluster();
        give_helper(&mut world, 3, u64::MAX);
        let request = write(&mut world, command.clone());
        assert!(world.is_unanswered(request), "{command:?}");
        help(&mut world, 1);
        assert!(world.written(request).succeeded, "{command:?}");
        world.run(ET);
        let hash = |id| world.node(id).driver.store().state_hash();
        assert_eq!(hash(1), hash(3), "{command:?}");
    }
}

#[test]
fn end_of_a_lease_with_many_keys_is_heavy() {
    let mut world = cluster();
    world.run(TTL_MS / TICK_MS + 5);
    assert_eq!(keys(&world, 1), KEYS);
    help(&mut world, 1);
    assert_eq!(keys(&world, 1), 0);
}

#[test]
fn light_entries_share_the_keys_of_a_turn() {
    let mut world = cluster();
    world.hold_disk(1);
    world.hold_disk(3);
    for prefix in ["d/0", "d/1", "d/2", "d/3", "d/4"] {
        write(&mut world, delete(prefix));
    }
    // This commits all of them.
    world.sync(1);
    let mut left = vec![keys(&world, 1)];
    while world.node(1).driver.has_more() {
        world.turn(1);
        left.push(keys(&world, 1));
    }
    assert_eq!(left, [12, 4, 0]);
    assert!(world.node(1).heavy.is_none());
}

#[test]
fn lease_outlasts_a_heavy_entry_that_holds_up_its_renewal() {
    let mut world = cluster();
    let read = Op::Range(RangeQuery::new(KeyRange::All));
    write(&mut world, read);
    let (id, timeout_ms) = (LEASE, 60_000);
    let renewal = world.ask(1, Request::KeepLease { id, timeout_ms });
    world.run(2 * TTL_MS / TICK_MS);
    assert!(world.is_unanswered(renewal));
    help(&mut world, 1);
    let kept = Response::LeaseKept { ttl_ms: TTL_MS };
    assert_eq!(world.answer(renewal), Some(&kept));
    world.run(TTL_MS / TICK_MS / 2);
    assert!(world.node(1).heavy.is_none(), "the lease ends");
    assert_eq!(keys(&world, 1), KEYS);
}

#[test]
fn lease_outlasts_a_series_of_short_heavy_entries() {
    let mut world = cluster();
    let (count, ticks_of_each) = (60, 50 / TICK_MS);
    for _ in 0..count {
        write(&mut world, Op::Range(RangeQuery::new(KeyRange::All)));
    }
    let (id, timeout_ms) = (LEASE, 60_000);
    let renewal = world.ask(1, Request::KeepLease { id, timeout_ms });
    for _ in 0..count {
        world.run(ticks_of_each);
        help(&mut world, 1);
    }
    let kept = Response::LeaseKept { ttl_ms: TTL_MS };
    assert_eq!(world.answer(renewal), Some(&kept));
    world.run(TTL_MS / TICK_MS / 2);
    assert!(world.node(1).heavy.is_none(), "the lease ends");
    assert_eq!(keys(&world, 1), KEYS);
}

#[test]
fn requests_that_time_out_behind_a_heavy_entry_get_honest_answers() {
    let mut world = cluster();
    let deletion = Write::named(5, 1, delete("d/")).within(2 * ET);
    let first = world.write(1, deletion.clone());
    world.settle();
    let read = world.read_within(1, "d/0/0", Consistency::Linearizable, 2 * ET);
    world.run(3 * ET);
    world.assert_unknown(first);
    let refusal = world.refusal(read);
    assert!(matches!(refusal, Refusal::NoLeader { detail } if detail.contains("large command")));
    let again = world.write(1, deletion);
    world.settle();
    help(&mut world, 1);
    let results = &world.written(again).results;
    assert!(matches!(
        results[..],
        [OpResult::Deleted { count: KEYS, .. }]
    ));
}

#[test]
fn watchers_wait_for_a_heavy_entry_and_only_those_of_its_keys_are_answered() {
    let mut world = cluster();
    let between = |start: &'static str, end: &'static str| KeyRange::Between {
        start: start.into(),
        end: end.into(),
    };
    let touched = [
        KeyRange::Key("d/4/3".into()),
        KeyRange::Prefix("d/2".into()),
        between("a", "d/0/1"),
        KeyRange::All,
    ];
    let others = [
        KeyRange::Key("d/1".into()),
        KeyRange::Prefix("e".into()),
        between("a", "d/0/0"),
    ];
    let touched = touched.map(|range| watch(&mut world, 2, range, 2));
    let others = others.map(|range| watch(&mut world, 2, range, 2));
    let steps = ["d/3", "d/4", "d/0", "d/2"].map(|prefix| delete(prefix).into());
    write(&mut world, Transaction::new(vec![], steps.into(), vec![]));
    world.run(8 * ET);
    assert!(touched.iter().all(|it| world.is_unanswered(*it)));
    help(&mut world, 2);
    for request in touched {
        let answer = world.answer(request);
        assert!(matches!(answer, Some(Response::Changes(it)) if !it.changes.is_empty()));
    }
    assert!(others.iter().all(|it| world.is_unanswered(*it)));
}

#[test]
fn snapshot_during_a_heavy_entry_has_the_state_before_it() {
    let mut world = cluster();
    write(&mut world, delete("d/"));
    world.ask_for_snapshot(1);
    assert_eq!(world.node(1).orders[0].view.key_count() as u64, KEYS);
    help(&mut world, 1);
    assert_eq!(keys(&world, 1), 0);
}

#[test]
fn installed_snapshot_is_not_set_back_by_the_entry_that_it_covers() {
    let mut world = cluster();
    write(&mut world, delete("d/"));
    world.run(ET);
    help(&mut world, 1);
    world.isolate(3);
    set(&mut world, "k", "in the snapshot");
    world.ask_for_snapshot(1);
    world.rejoin(3);
    let order = &world.node(1).orders[0];
    let staged = World::stage(order, 1, 1, 3, order.meta.id.term);
    world.handle(3, staged);
    world.run(ET);
    assert_eq!(world.node(3).discarded, 1, "the replaced store");
    set(&mut world, "later", "v");
    help(&mut world, 3);
    world.run(ET);
    assert_eq!(world.node(3).discarded, 2, "the outcome");
    assert_eq!(world.value(3, "k").unwrap(), "in the snapshot");
    assert_eq!(world.value(3, "later").unwrap(), "v");
}

#[test]
fn new_leader_serves_once_it_has_applied_the_heavy_entry_of_the_old_one() {
    let mut world = cluster();
    write(&mut world, delete("d/"));
    world.run(ET);
    world.isolate(1);
    world.elect(2);
    let read = world.read(2, "d/0/0", Consistency::Linearizable);
    world.run(ET);
    assert!(world.is_unanswered(read));
    help(&mut world, 2);
    assert!(world.found(read).0.is_empty());
}

#[test]
fn keys_of_a_large_compacted_revision_are_dropped_outside_the_loop() {
    let mut world = history::cluster();
    for batch in 0..50 {
        let puts = (0..100).map(|number| put(&format!("d/{batch}/{number}"), "v").into());
        write(&mut world, Transaction::new(vec![], puts.collect(), vec![]));
    }
    write(&mut world, delete("d/"));
    set(&mut world, "k", "v");
    give_helper(&mut world, 1, TURN_KEYS);
    let revision = world.node(1).driver.store().revision();
    let compact = Write::bare(Command::History(HistoryChange::Compact { revision }));
    let request = world.ask_as(1, Principal::new(Role::Admin, "root"), compact.request());
    // Watchers may read it for two more seconds.
    world.run(2_000 / TICK_MS + 40);
    assert!(world.written(request).succeeded);
    let discarded = world.node(1).discarded;
    assert!(discarded > 0);
    world.run(5);
    assert_eq!(world.node(1).discarded, discarded, "all is freed");
}
