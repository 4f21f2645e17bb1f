//! What a node does when its memory is short, and what always has room.

use kvd_api::nested::{Action, NestedTxn};
use kvd_core::driver::{Input, Usage};
use raft_core::Term;

use super::*;
use crate::history::{cluster_of, watch};
use crate::repair::{lost, restart, run_and_read};
use crate::world::ET;

/// Leaves n1 this much memory for answers.
fn leave_room(world: &World, bytes: usize) {
    world.node(1).driver.account().tick(bytes, 0);
}

/// A turn with room for one answer.
fn turn_with_little_room(world: &mut World) {
    leave_room(world, 1);
    world.turn(1);
    leave_room(world, 0);
}

#[test]
fn large_answer_waits_for_room_and_a_small_one_passes_it() {
    let mut world = cluster();
    set(&mut world, "large", &"v".repeat(100_000));
    set(&mut world, "small", "v");
    leave_room(&world, 0);
    let [first, second, small] =
        ["large", "large", "small"].map(|key| world.read(1, key, Consistency::Local));
    world.run(2);
    assert_eq!(world.found(small).0.len(), 1);
    assert!(world.is_unanswered(first) && !world.node(1).driver.has_more());
    turn_with_little_room(&mut world);
    world.run(2);
    assert_eq!(world.found(first).0.len(), 1);
    assert!(world.is_unanswered(second));
}

#[test]
fn read_that_waits_for_room_in_vain_names_the_memory() {
    for consistency in [Consistency::Local, Consistency::Linearizable] {
        let mut world = cluster();
        world.node(1).driver.account().set_budget(LARGE as usize);
        set(&mut world, "large", &"v".repeat(100_000));
        leave_room(&world, 0);
        let read = world.read(1, "large", consistency);
        world.run(2_000);
        assert_eq!(world.refusal(read), &Limit::AnswerMemory.overloaded(LARGE));
    }
}

#[test]
fn reads_and_watches_take_turns_whenever_room_appears() {
    for ticks_between in 1..=2 {
        let mut world = cluster();
        set(&mut world, "large", &"v".repeat(100_000));
        leave_room(&world, 0);
        let reads = [(); 3].map(|()| world.read(1, "large", Consistency::Local));
        let watches = [(); 3].map(|()| watch(&mut world, 1, KeyRange::All, 1));
        for _ in 0..4 {
            world.run(ticks_between);
            turn_with_little_room(&mut world);
        }
        let left = [reads, watches].map(|it| it.map(|id| world.is_unanswered(id)));
        assert_eq!(left, [[false, false, true]; 2], "every {ticks_between}");
    }
}

#[test]
fn held_write_is_refused_as_passing_trouble() {
    let mut world = with_small_n3();
    tell(&mut world, 3, SMALL, true);
    let patient = Write {
        ticks: 10_000 / TICK_MS,
        ..Write::bare(large_put(0))
    };
    let held = world.write(2, patient);
    world.run(2);
    assert!(world.is_unanswered(held));
    world.handle(1, Note::Clock(3_100_000).into());
    world.run(2);
    assert_eq!(
        world.refusal(held),
        &Limit::RequestMemory.overloaded(SMALL / 8)
    );
}

#[test]
fn full_store_takes_a_slightly_longer_value_and_a_lease_but_not_for_ever() {
    let mut world = with_small_n3();
    put_all(&mut world, 1, 0..40);
    let mut is_written = |command: Command| {
        let write = run_as_admin(&mut world, command);
        matches!(world.answer(write), Some(Response::Written { .. }))
    };
    let keys = (0..1_000).position(|key| !is_written(put(&format!("pod{key}"), "").into()));
    let grant = |id| Command::Lease(LeaseChange::Grant { id, ttl_ms: 60_000 });
    let leases = (1..1_000).position(|id| !is_written(grant(id)));
    let longer = (0..keys.unwrap())
        .position(|key| !is_written(put(&format!("pod{key}"), &"v".repeat(500)).into()));
    assert!(
        leases > Some(5) && longer > Some(2),
        "{leases:?} {longer:?}"
    );
}

#[test]
fn sessions_and_small_results_keep_their_share_and_idle_sessions_make_room() {
    let mut world = with_small_n3();
    set(&mut world, "doc", &"v".repeat(550));
    let read_in = |world: &mut World, name| {
        let write = Write::named(name, 1, Op::Range(RangeQuery::key("doc")));
        let user = Principal::new(Role::Client, format!("user{name}"));
        let write = world.ask_as(1, user, write.request());
        world.run(1);
        write
    };
    for name in 1..=128 {
        let write = read_in(&mut world, name);
        world.written(write);
    }
    let beyond = read_in(&mut world, 129);
    assert!(world.refusal(beyond).is_sessions_full());
    assert!(world.node(3).driver.store().sessions().kept_bytes() <= SMALL / 32);
    world.run(61_000 / TICK_MS);
    let later = read_in(&mut world, 129);
    world.written(later);
}

#[test]
fn one_user_leaves_sessions_to_others() {
    let mut world = with_small_n3();
    let mut opens = |user: &str, name| {
        let request = Write::named(name, 1, put("k", "v")).request();
        let write = world.ask_as(1, Principal::new(Role::Client, user), request);
        world.run(1);
        matches!(world.answer(write), Some(Response::Written { .. }))
    };
    assert_eq!((1..=128).filter(|name| opens("shop", *name)).count(), 112);
    assert!(opens("billing", 200));
}

#[test]
fn data_limit_follows_from_the_budget() {
    let mut world = cluster();
    tell(&mut world, 1, 512 << 20, false);
    world.run(1);
    assert_eq!(
        world.node(1).driver.memory_status().data_limit_bytes,
        308 << 20
    );
}

#[test]
fn node_that_has_shed_history_writes_no_snapshot_until_all_have_dropped_it() {
    let mut world = cluster();
    (0..80).for_each(|_| assert_eq!(put_all(&mut world, 1, 0..1), 1));
    world.isolate(3);
    tell(&mut world, 3, SMALL, false);
    // The leader never learns of the small budget.
    tell(&mut world, 3, LARGE, false);
    world.ask_as(3, Principal::new(Role::Admin, "root"), Request::DiscardLog);
    world.turn(3);
    assert!(world.node(3).driver.store().has_shed_history());
    assert!(world.node(3).orders.is_empty());
    world.rejoin(3);
    for other in [1, 2] {
        world.handle(3, present_peer_up(other));
        world.handle(other, present_peer_up(3));
    }
    world.run(1_100 / TICK_MS);
    let [first, third] = [1, 3].map(|id| world.node(id).driver.store().state_hash());
    assert_eq!(first, third);
    assert_eq!(world.node(3).orders.len(), 1);
}

#[test]
fn vacant_node_answers_and_applies_nothing_and_takes_even_a_declined_snapshot() {
    let mut world = cluster();
    set(&mut world, "k", "old");
    world.ask_for_snapshot(1);
    let (ticket, index) = (1, world.node(1).orders[0].meta.id.index);
    world.handle(3, Input::Vacate { ticket, index });
    let read = world.read(3, "k", Consistency::Local);
    set(&mut world, "later", "new");
    assert!(
        world
            .refusal(read)
            .to_string()
            .contains("loading a snapshot")
    );
    assert_eq!(world.node(3).driver.store().key_count(), 0);

    let staged = World::stage(&world.node(1).orders[0], ticket, 1, 3, Term(0));
    world.handle(3, staged);
    world.run(1);
    world.handle(3, Input::Vacate { ticket, index });
    let [first, third] = [1, 3].map(|id| world.node(id).driver.store().state_hash());
    assert_eq!(first, third, "and an old snapshot takes no state away");
}

/// Writes the whole budget of n3, which applies none of it. Then `resume` lets it go on.
fn assert_backlog_waits_on_disk(mut world: World, resume: Input) {
    let applied = world.node(3).driver.store().applied_index();
    let value = "v".repeat(VALUE_BYTES);
    for _ in 0..SMALL as usize / VALUE_BYTES {
        set(&mut world, "hot", &value);
    }
    let driver = &world.node(3).driver;
    assert_eq!(driver.store().applied_index(), applied);
    assert_eq!(driver.last_index(), world.node(1).driver.last_index());
    assert!(driver.node().storage().recent_bytes() <= SMALL / 16);

    world.handle(3, resume);
    run_and_read(&mut world, 20);
    let [first, third] = [1, 3].map(|id| world.node(id).driver.store().state_hash());
    assert_eq!(first, third);
}

#[test]
fn backlog_of_a_follower_that_replays_its_log_waits_on_disk() {
    let mut world = with_small_n3();
    // The entries before a damaged one are not in memory, and nobody reads them yet.
    restart(&mut world, 3, &[lost(2, Some(Term(1)))]);
    tell(&mut world, 3, SMALL, false);
    world.run(ET);
    assert_backlog_waits_on_disk(world, Input::Tick);
}

#[test]
fn backlog_of_a_follower_that_loads_a_snapshot_waits_on_disk() {
    let mut world = with_small_n3();
    world.ask_for_snapshot(1);
    let (ticket, index) = (1, world.node(1).orders[0].meta.id.index);
    world.handle(3, Input::Vacate { ticket, index });
    let staged = World::stage(&world.node(1).orders[0], ticket, 1, 3, Term(0));
    assert_backlog_waits_on_disk(world, staged);
}

#[test]
fn backlog_of_a_follower_that_writes_a_snapshot_without_memory_waits_on_disk() {
    let mut world = with_small_n3();
    world.ask_as(3, Principal::new(Role::Admin, "root"), Request::DiscardLog);
    world.turn(3);
    let full = Usage {
        used_bytes: SMALL,
        ..Usage::default()
    };
    world.handle(3, Note::Usage(full).into());
    assert_backlog_waits_on_disk(world, Note::Usage(Usage::default()).into());
}

fn put_again(key: String, lease: Option<u64>) -> Action {
    Action::Put {
        key: key.into(),
        value: None,
        lease,
        want_previous: false,
    }
}

fn with_eight_large_puts(budget: u64) -> World {
    let mut world = cluster_of(World::with(3, |options| options.waiting_bytes = 64 << 20));
    tell(&mut world, 3, budget, false);
    let value = "v".repeat(1_000_000);
    for key in 0..8 {
        world.write(1, Write::bare(put(&key.to_string(), &value)));
    }
    world
}

fn again(count: usize) -> Write {
    let puts = (0..count).map(|key| put_again(key.to_string(), None));
    Write::bare(NestedTxn::of(puts.collect()))
}

#[test]
fn history_makes_room_for_repeated_values() {
    let mut world = with_eight_large_puts(96 << 20);
    for count in [8, 8, 4, 8] {
        let write = world.write(1, again(count));
        world.run(3);
        world.written(write);
    }
}

#[test]
fn short_write_cannot_repeat_more_values_than_fit_even_if_they_are_not_applied_yet() {
    let mut world = with_eight_large_puts(32 << 20);
    let [all, one] = [8, 1].map(|count| world.write(1, again(count)));
    world.run(2);
    assert_eq!(world.refusal(all), &Refusal::out_of_memory(32 << 20));
    world.written(one);
}

#[test]
fn attaching_keys_to_a_lease_counts_as_growth() {
    let mut world = with_small_n3();
    let mut is_written = |command: Command| {
        let write = run_as_admin(&mut world, command);
        matches!(world.answer(write), Some(Response::Written { .. }))
    };
    assert!(is_written(Command::Lease(LeaseChange::Grant {
        id: 1,
        ttl_ms: 60_000
    })));
    let keys = (0..).position(|key| !is_written(put(&key.to_string(), "").into()));
    let attach = |key: usize| NestedTxn::of(vec![put_again(key.to_string(), Some(1))]).into();
    assert!((0..keys.unwrap()).any(|key| !is_written(attach(key))));
    assert!(is_written(attach(0)));
}

#[test]
fn last_page_waits_for_room_without_a_timeout_and_keeps_its_view() {
    let mut world = cluster();
    set(&mut world, "a", "v");
    set(&mut world, "b", &"v".repeat(100_000));
    leave_room(&world, 0);
    let mut query = RangeQuery::new(KeyRange::All);
    query.limit = 1;
    let first = Request::Scan {
        consistency: Consistency::Local,
        query: query.clone(),
        timeout_ms: 1_000,
    };
    world.ask(1, first);
    query.after = Some("a".into());
    let page = world.ask(1, Request::ScanOn { query });
    world.run(2_000);
    assert!(world.is_unanswered(page));
    turn_with_little_room(&mut world);
    assert_eq!(world.found(page).0.len(), 1);
    assert!(!world.node(1).driver.has_views());
}
