//! Writes that free space on a cluster whose disks are full.

use kvd_api::auth::{Principal, Role};
use kvd_api::command::{Command, KeyRange, Op, Txn};
use kvd_api::history::{HistoryChange, HistoryLimits};
use kvd_api::lease::LeaseChange;
use kvd_api::protocol::Refusal;
use kvd_core::driver::{Input, Note};
use kvd_core::peers::wire::peer::PeerMessage;
use raft_core::NodeId;

use crate::full_disk::{fill, free};
use crate::history::{cluster, set};
use crate::world::{ET, World, Write, is_append, put};

fn delete(prefix: &'static str) -> Op {
    Op::Delete {
        range: KeyRange::Prefix(prefix.into()),
        want_previous: false,
    }
}

pub fn run_as_admin(world: &mut World, command: impl Into<Command>) -> u64 {
    let admin = Principal::new(Role::Admin, "root");
    let request = world.ask_as(1, admin, Write::bare(command).request());
    world.settle();
    request
}

fn compact(world: &mut World) {
    let revision = world.node(1).driver.store().revision();
    let request = run_as_admin(world, Command::History(HistoryChange::Compact { revision }));
    world.written(request);
}

/// Gives all logs a reserve, and returns the nodes that order its use.
fn in_reserve(world: &mut World) -> Vec<u64> {
    let mut ids = world.ids();
    for id in &ids {
        world.handle(*id, Note::HasReserve.into());
        world.turn(*id);
    }
    ids.retain(|id| world.node(*id).uses_reserve);
    ids
}

#[test]
fn only_what_frees_space_is_written_while_no_majority_has_room() {
    let mut world = cluster();
    set(&mut world, "k", "v");
    set(&mut world, "other", "v");
    let (id, ttl_ms) = (7, 60_000);
    let grant = Command::Lease(LeaseChange::Grant { id, ttl_ms });
    run_as_admin(&mut world, grant.clone());
    fill(&mut world, &[1, 2, 3]);
    let txn = |otherwise| {
        Command::Txn(Txn {
            compare: Vec::new(),
            then: vec![delete("other")],
            otherwise,
        })
    };
    let mixed = run_as_admin(&mut world, txn(vec![put("k", "v")]));
    assert_eq!(world.refusal(mixed), &Refusal::NoSpace);
    let revoke = Command::Lease(LeaseChange::Revoke { id });
    for command in [delete("k").into(), txn(Vec::new()), revoke] {
        let request = world.write(2, Write::bare(command));
        world.settle();
        assert!(world.written(request).succeeded);
    }
    assert_eq!(world.value(3, "k"), None);
    for command in [put("k", "v").into(), delete("absent").into(), grant] {
        let request = run_as_admin(&mut world, command);
        assert_eq!(world.refusal(request), &Refusal::NoSpace);
    }
    assert_eq!(
        in_reserve(&mut world),
        [0; 0],
        "the rest of the log suffices"
    );
}

/// The client has lost the first answer. A refusal would tell it that nothing was written.
#[test]
fn repeated_write_gets_its_first_result_while_no_majority_has_room() {
    let mut world = cluster();
    let writes = [put("k", "v"), delete("k")];
    let run = |world: &mut World, node, sequence: u64| {
        let op = writes[sequence as usize - 1].clone();
        let request = world.write(node, Write::named(7, sequence, op));
        world.settle();
        world.written(request).clone()
    };
    let stored = run(&mut world, 1, 1);
    fill(&mut world, &[1, 2, 3]);
    let deleted = run(&mut world, 1, 2);
    for node in [1, 2] {
        assert_eq!(run(&mut world, node, 1), stored);
        assert_eq!(run(&mut world, node, 2), deleted);
    }
    assert_eq!(world.value(1, "k"), None, "the put ran twice");

    let other_command = world.write(1, Write::named(7, 1, put("k", "other")));
    let other_session = world.write(1, Write::named(8, 1, put("k", "v")));
    let admin = Principal::new(Role::Admin, "stranger");
    let other_owner = world.ask_as(1, admin, Write::named(7, 1, put("k", "v")).request());
    world.settle();
    for request in [other_command, other_session, other_owner] {
        assert_eq!(world.refusal(request), &Refusal::NoSpace);
    }
}

/// n2 leads, and has the key in its log but not in its store.
#[test]
fn new_leader_does_not_refuse_to_delete_a_key_that_it_has_not_applied() {
    let mut world = cluster();
    world.write(1, Write::bare(put("k", "v")));
    world.turn(1);
    world.deliver(is_append);
    world.isolate(1);
    world.settle();
    world.lose_appends(2, 3);
    world.elect(2);
    fill(&mut world, &[2, 3]);
    assert_eq!(world.value(2, "k"), None, "it is applied already");

    let request = world.write(2, Write::bare(delete("k")));
    world.settle();
    world.allow_appends();
    world.run(ET);
    world.written(request);
    assert_eq!(world.value(2, "k"), None);
}

#[test]
fn compaction_on_full_disks_drops_the_values_of_the_last_deletion() {
    for full in [&[][..], &[3], &[1, 2, 3]] {
        let mut world = cluster();
        set(&mut world, "large", &"x".repeat(200_000));
        set(&mut world, "small", "v");
        fill(&mut world, full);
        run_as_admin(&mut world, delete("large"));
        compact(&mut world);
        for id in 1..=3 {
            let store = world.node(id).driver.store();
            let is_dropped = store.snapshot_bytes() < 10_000;
            assert_eq!(is_dropped, !full.is_empty(), "n{id} with {full:?} full");
            assert_eq!((store.key_count(), store.revision()), (1, 3));
        }
        // The leader purges its log, so that a full follower is sent the small snapshot.
        world.run(100);
        let order = world.node(1).orders.last();
        let is_small = order.is_some_and(|it| it.only_one && it.view.snapshot_bytes() < 10_000);
        assert_eq!(is_small, !full.is_empty(), "{full:?} full");
    }
}

#[test]
fn room_is_given_back_although_a_little_has_returned_before() {
    let mut world = cluster();
    set(&mut world, "large", &"x".repeat(200_000));
    fill(&mut world, &[1, 2, 3]);
    run_as_admin(&mut world, delete("large"));
    (1..=3).for_each(|id| free(&mut world, id));
    world.run(ET);
    compact(&mut world);
    world.run(100);
    for id in 1..=3 {
        let order = world.node(id).orders.last().unwrap();
        assert!(order.only_one, "n{id}");
        assert!(order.view.snapshot_bytes() < 10_000, "n{id}");
    }
}

/// Otherwise n3 would wait for ever for room to store entries whose keys were deleted long ago.
#[test]
fn leader_purges_for_a_full_follower_that_it_learns_of_late_and_after_a_failure() {
    let mut world = cluster();
    set(&mut world, "large", &"x".repeat(200_000));
    run_as_admin(&mut world, delete("large"));
    set(&mut world, "small", "v");
    compact(&mut world);
    assert!(world.node(1).orders.is_empty(), "no disk is full");
    fill(&mut world, &[3]);
    for attempt in 1..=2 {
        world.run(101);
        let orders = &world.node(1).orders;
        assert_eq!(orders.len(), attempt);
        assert!(orders[attempt - 1].only_one);
        world.node_mut(1).writing = 0;
        world.handle(1, Input::SnapshotWritten(None));
    }
}

/// The next leader needs the rest of the log: without room for its first entry it would answer no
/// reads.
#[test]
fn deletion_leaves_the_rest_of_the_log_and_waits_for_the_reserve() {
    let mut world = cluster();
    set(&mut world, "k", "v");
    world.node_mut(1).disk.prepared_bytes = 2000;
    fill(&mut world, &[1, 2, 3]);
    let request = run_as_admin(&mut world, delete("k"));
    assert!(world.is_unanswered(request));
    assert_eq!(in_reserve(&mut world), [1]);
    world.node_mut(1).disk.prepared_bytes = 1 << 20;
    world.look(1);
    world.settle();
    world.written(request);
}

#[test]
fn deletion_is_refused_when_the_reserve_does_not_help() {
    let mut world = cluster();
    set(&mut world, "k", "v");
    world.node_mut(1).disk.prepared_bytes = 0;
    fill(&mut world, &[1, 2, 3]);
    let impatient = world.write(1, Write::bare(delete("k")).within(ET));
    let patient = world.write(1, Write::bare(delete("k")));
    world.run(11 * ET);
    world.assert_no_leader(impatient);
    assert_eq!(world.refusal(patient), &Refusal::NoSpace);
}

/// n3 became full first and is behind. Then n2 has no room for a write in flight.
fn two_full_followers() -> (World, u64) {
    let mut world = cluster();
    world.hold_disk(3);
    set(&mut world, "k", "only n3 lacks this");
    world.hold_disk(2);
    let under_way = world.write(1, Write::bare(put("k", "under way")));
    world.settle();
    for id in [2, 3] {
        world.node_mut(id).disk.full = true;
        world.look(id);
        world.node_mut(id).writing = 0;
        world.handle(id, Input::SnapshotWritten(None));
    }
    (world, under_way)
}

/// n3 needs its free space for the snapshot with which it catches up.
#[test]
fn only_the_follower_that_the_quorum_needs_uses_its_reserve() {
    let (mut world, under_way) = two_full_followers();
    world.run(5 * ET);
    assert_eq!(in_reserve(&mut world), [2]);
    let request = world.write(1, Write::bare(delete("k")));
    world.turn(1);
    assert!(!world.wire.iter().any(is_append), "entries pile up");
    world.free_disk(2);
    world.settle();
    world.written(under_way);
    world.written(request);
}

#[test]
fn follower_that_is_behind_uses_its_reserve_if_the_other_one_is_gone() {
    let (mut world, _) = two_full_followers();
    world.isolate(2);
    world.run(5 * ET);
    assert!(in_reserve(&mut world).contains(&3));
}

#[test]
fn reserve_is_not_used_at_the_word_of_a_follower() {
    let (mut world, _) = two_full_followers();
    let (from, message) = (NodeId(3), PeerMessage::UseReserve);
    world.handle(2, Input::Peer { from, message });
    assert_eq!(in_reserve(&mut world), [0; 0]);
}

/// The limits are checked once a second, so quick writers can fill the disks with revisions that
/// are due to be dropped.
#[test]
fn history_is_kept_within_its_limits_on_full_disks() {
    let mut world = cluster();
    let limits = HistoryLimits {
        max_bytes: 50_000,
        ..HistoryLimits::default()
    };
    run_as_admin(&mut world, Command::History(HistoryChange::Keep(limits)));
    for _ in 0..20 {
        set(&mut world, "k", &"x".repeat(10_000));
    }
    fill(&mut world, &[1, 2, 3]);
    assert!(world.node(1).driver.store().snapshot_bytes() > 200_000);
    world.run(100);
    for id in 1..=3 {
        let store = world.node(id).driver.store();
        assert!(store.snapshot_bytes() < 100_000, "n{id}");
    }
}
