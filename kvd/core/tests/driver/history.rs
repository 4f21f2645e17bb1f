//! Watches and past revisions, which a cluster has once all its members know them.

use bytes::Bytes;
use kvd_api::auth::{Principal, Role};
use kvd_api::command::{Command, KeyRange, RangeQuery};
use kvd_api::feature::Feature;
use kvd_api::history::{Changes, HistoryChange, Position, WatchQuery};
use kvd_api::protocol::{Consistency, Refusal, Request, Response};
use kvd_api::status::NodeRole;
use kvd_core::driver::TICK_MS;
use raft_core::Term;

use crate::full_disk::health;
use crate::make::{peer_up_with, present_peer_up};
use crate::members::add;
use crate::world::{ET, World, Write, put};

/// A cluster of three nodes of this release.
pub fn cluster() -> World {
    cluster_of(World::new(3))
}

/// A cluster with history, whose n3 knows no later feature than this one.
pub fn cluster_with_older_n3(latest: Feature) -> World {
    let mut world = cluster();
    for id in [1, 2] {
        world.handle(id, peer_up_with(3, latest));
    }
    set(&mut world, "history", "has begun");
    world
}

/// A cluster without a leader, whose n3 has been absent since the start of the others.
pub fn without_n3() -> World {
    let mut world = World::without_links(3, |_| {});
    for (id, other) in [(1, 2), (2, 1)] {
        world.silence(id, 3);
        world.handle(id, present_peer_up(other));
    }
    world
}

pub fn cluster_of(mut world: World) -> World {
    for id in world.ids() {
        for other in world.ids().into_iter().filter(|other| *other != id) {
            world.handle(id, present_peer_up(other));
        }
    }
    world.elect(1);
    world
}

pub fn set(world: &mut World, key: &str, value: &str) {
    let write = world.write(1, Write::bare(put(key, value)));
    world.settle();
    world.written(write);
}

pub fn watch(world: &mut World, id: u64, range: KeyRange, from: u64) -> u64 {
    let query = WatchQuery::new(range, Position::at(from));
    let timeout_ms = u32::try_from(10 * ET * TICK_MS).unwrap();
    let request = world.ask(id, Request::Watch { query, timeout_ms });
    world.turn(id);
    request
}

fn changes(world: &World, request: u64) -> &Changes {
    match world.answer(request) {
        Some(Response::Changes(changes)) => changes,
        other => panic!("{other:?}"),
    }
}

fn changed(world: &World, request: u64) -> Vec<Bytes> {
    let changes = changes(world, request).changes.iter();
    changes.map(|change| change.key.clone()).collect()
}

#[test]
fn history_begins_although_a_member_was_never_met() {
    let mut world = without_n3();
    world.elect(1);
    set(&mut world, "k", "v");
    assert!(world.node(2).driver.store().has_history());
}

#[test]
fn every_node_answers_a_watcher_as_soon_as_its_keys_change() {
    let mut world = cluster();
    let key = watch(&mut world, 2, KeyRange::Key("a".into()), 1);
    let prefix = watch(&mut world, 2, KeyRange::Prefix("b/".into()), 1);
    let (start, end) = ("b/2".into(), "c".into());
    let between = watch(&mut world, 3, KeyRange::Between { start, end }, 1);
    set(&mut world, "b", "1");
    assert!(
        [key, prefix, between]
            .iter()
            .all(|it| world.is_unanswered(*it))
    );
    set(&mut world, "b/1", "1");
    assert_eq!(changed(&world, prefix), ["b/1"]);
    assert!([key, between].iter().all(|it| world.is_unanswered(*it)));
    set(&mut world, "b/2", "1");
    set(&mut world, "a", "1");
    assert_eq!(changed(&world, between), ["b/2"]);
    assert_eq!(changed(&world, key), ["a"]);
    // The next request continues from that position, on any node.
    let next = changes(&world, between).next;
    assert_eq!(next, Position::at(4));
    let all = watch(&mut world, 1, KeyRange::All, next.revision);
    assert_eq!(changed(&world, all), ["a"]);
}

#[test]
fn quiet_watch_ends_with_its_position() {
    let mut world = cluster();
    let quiet = watch(&mut world, 1, KeyRange::Key("a".into()), 1);
    for number in 0..3 {
        set(&mut world, "other", &number.to_string());
    }
    world.run(10 * ET);
    let changes = changes(&world, quiet);
    assert_eq!((changes.changes.len(), changes.next), (0, Position::at(4)));
}

/// Drops the revisions before this one.
fn compact(world: &mut World, revision: u64) {
    let write = Write::bare(Command::History(HistoryChange::Compact { revision }));
    let write = world.ask_as(1, Principal::new(Role::Admin, "root"), write.request());
    world.settle();
    world.written(write);
}

#[test]
fn watchers_outlive_a_compaction_that_is_applied_together_with_their_changes() {
    let mut world = cluster();
    let [busy, quiet] =
        ["busy", "quiet"].map(|key| watch(&mut world, 3, KeyRange::Key(key.into()), 1));
    world.lose_appends(1, 3);
    set(&mut world, "busy", "1");
    set(&mut world, "busy", "2");
    compact(&mut world, 2);
    world.allow_appends();
    world.run(3 * ET);
    assert_eq!(changed(&world, busy), ["busy", "busy"]);
    assert_eq!(changes(&world, quiet).next, Position::at(3));
    let late = watch(&mut world, 3, KeyRange::All, 1);
    assert!(matches!(
        world.refusal(late),
        Refusal::NoSuchRevision { .. }
    ));
    world.run(2_000 / TICK_MS);
    assert_eq!(world.node(3).driver.store().oldest_held_change(), 2);
}

/// n3 never applies the write: it gets a snapshot whose history begins after it.
#[test]
fn watcher_is_told_when_a_snapshot_lacks_its_change() {
    let mut world = cluster();
    let waiting = watch(&mut world, 3, KeyRange::Key("a".into()), 1);
    world.lose_appends(1, 3);
    for key in ["a", "other", "other"] {
        set(&mut world, key, "1");
    }
    compact(&mut world, 3);
    world.ask_for_snapshot(1);
    let staged = World::stage(&world.node(1).orders[0], 1, 1, 3, Term(1));
    world.handle(3, staged);
    world.turn(3);
    world.allow_appends();
    world.run(10 * ET);
    let gone = Refusal::NoSuchRevision {
        asked: 1,
        oldest: 3,
        newest: 3,
    };
    assert_eq!(world.refusal(waiting), &gone);
}

/// A watcher of `a` that waits while revisions 1 and 2, of another key, are written and dropped.
fn watch_through_a_compaction(world: &mut World) -> u64 {
    let waiting = watch(world, 2, KeyRange::Key("a".into()), 1);
    for number in 1..=3 {
        set(world, "other", &number.to_string());
    }
    compact(world, 3);
    waiting
}

#[test]
fn waiting_watcher_does_not_need_the_history_of_other_keys() {
    let mut world = cluster();
    let waiting = watch_through_a_compaction(&mut world);
    set(&mut world, "a", "1");
    assert_eq!(changed(&world, waiting), ["a"]);
}

/// With the old position the client could not continue on another node.
#[test]
fn waiting_watcher_gets_a_new_position_when_its_old_one_is_dropped() {
    let mut world = cluster();
    let waiting = watch_through_a_compaction(&mut world);
    world.run(1);
    let changes = changes(&world, waiting);
    assert_eq!((changes.changes.len(), changes.next), (0, Position::at(4)));
}

#[test]
fn past_revisions_are_read_and_unknown_ones_are_refused_by_number() {
    let mut world = cluster();
    set(&mut world, "color", "red");
    set(&mut world, "color", "blue");
    let mut read = |revision| {
        let request = world.ask(
            2,
            Request::ReadAt {
                revision,
                consistency: Consistency::Linearizable,
                query: RangeQuery::key("color"),
                timeout_ms: 1_000,
            },
        );
        world.settle();
        world.answer(request).cloned().unwrap()
    };
    assert!(matches!(&read(1), Response::Past { items, .. } if items[0].value == "red"));
    let refused = Refusal::NoSuchRevision {
        asked: 3,
        oldest: 1,
        newest: 2,
    };
    assert_eq!(read(3), Response::Refused(refused));
}

/// A watcher on an isolated node would get no changes, although the cluster continues.
#[test]
fn watchers_are_sent_away_from_a_node_without_a_leader() {
    let mut world = cluster();
    let watch = watch(&mut world, 3, KeyRange::All, 1);
    world.isolate(3);
    world.tick(3, 2 * ET);
    assert!(world.is_unanswered(watch), "an election is no reason");
    world.tick(3, 5 * ET);
    world.assert_no_leader(watch);
}

fn assert_sent_to_n1(world: &World, watch: u64) {
    let refusal = world.refusal(watch);
    assert!(
        matches!(refusal, Refusal::NotLeader { leader: Some(it) } if it.name == "n1"),
        "{refusal:?}"
    );
}

/// A cluster whose n4 has the whole state, and is cut off before it becomes a voter. A learner never
/// stands for election, so it keeps naming its last leader.
fn with_lonely_learner() -> World {
    let mut world = cluster();
    world.start_later(4, 3);
    for id in 1..=3 {
        world.handle(id, present_peer_up(4));
    }
    world.isolate(4);
    world.change(1, vec![add(4)]);
    world.run(ET);
    // A snapshot needs no acknowledgement. An acknowledgement would make the leader promote n4.
    world.ask_for_snapshot(1);
    let staged = World::stage(&world.node(1).orders[0], 1, 1, 4, Term(1));
    world.handle(4, staged);
    world.settle();
    assert_eq!(world.node(4).driver.status().role, NodeRole::Learner);
    world
}

#[test]
fn watchers_are_sent_away_from_a_learner_that_is_cut_off() {
    let mut world = with_lonely_learner();
    let watch = watch(&mut world, 4, KeyRange::All, 1);
    assert!(world.is_unanswered(watch));
    world.run(8 * ET);
    assert_sent_to_n1(&world, watch);
}

/// Otherwise a load balancer would bring the watchers back.
#[test]
fn learner_that_is_cut_off_is_not_ready() {
    let mut world = with_lonely_learner();
    world.run(8 * ET);
    let (healthy, reasons) = health(&mut world, 4);
    assert!(!healthy);
    assert_eq!(reasons[0], "no connection to the leader n1");
}

/// A follower whose disk is full or hangs gets heartbeats, but no more entries.
#[test]
fn watchers_are_sent_away_from_a_follower_until_it_gets_entries_again() {
    let mut world = cluster();
    let first = watch(&mut world, 3, KeyRange::All, 1);
    world.lose_appends(1, 3);
    set(&mut world, "a", "1");
    world.run(8 * ET);
    assert_sent_to_n1(&world, first);
    let second = watch(&mut world, 3, KeyRange::All, 1);
    assert_sent_to_n1(&world, second);

    world.allow_appends();
    world.run(4 * ET);
    let third = watch(&mut world, 3, KeyRange::All, 1);
    assert_eq!(changed(&world, third), ["a"]);
}

#[test]
fn watchers_stay_at_every_node_of_a_quiet_cluster_also_after_a_partition() {
    let mut world = cluster();
    watch(&mut world, 3, KeyRange::All, 1);
    world.isolate(3);
    world.run(8 * ET);
    world.rejoin(3);
    world.run(2 * ET);
    let watches = [1, 2, 3].map(|id| watch(&mut world, id, KeyRange::All, 1));
    world.run(9 * ET);
    for watch in watches {
        assert_eq!(world.answer(watch), None);
    }
}
