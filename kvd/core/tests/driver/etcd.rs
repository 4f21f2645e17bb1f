//! The commands of etcd's API, and the views from which its listener answers.

use bytes::Bytes;
use kvd_api::command::{Command, OpResult};
use kvd_api::etcd::EtcdChange;
use kvd_api::nested::{Action, NestedTxn, VALUE_BYTES};
use kvd_api::protocol::Refusal;
use kvd_api::span::Span;
use kvd_store::view::Freshness::{Linearizable, Local, Revision};
use raft_core::Term;

use crate::freeing::run_as_admin;
use crate::full_disk::fill;
use crate::history::{cluster, set, without_n3};
use crate::world::{ET, PATIENCE, World, Write};

fn put(key: &'static str, value: impl Into<Bytes>) -> Action {
    Action::Put {
        key: key.into(),
        value: Some(value.into()),
        lease: Some(0),
        want_previous: false,
    }
}

fn delete(span: Span) -> Action {
    Action::Delete {
        span,
        want_previous: false,
    }
}

/// The actions, one level down.
fn nested(actions: Vec<Action>) -> Command {
    NestedTxn::of(vec![Action::Txn(NestedTxn::of(actions))]).into()
}

fn compact(revision: u64) -> Command {
    EtcdChange::Compact { revision }.into()
}

fn assert_writes(world: &mut World, id: u64) {
    let request = world.write(id, Write::bare(nested(vec![put("k", "v")])));
    world.settle();
    assert!(world.written(request).succeeded);
}

#[test]
fn commands_do_not_wait_for_a_member_that_is_away() {
    let mut world = without_n3();
    world.elect(1);
    assert_writes(&mut world, 2);
}

#[test]
fn value_may_be_as_large_as_etcd_allows() {
    let mut world = cluster();
    let mut write = |bytes| {
        let request = world.write(2, Write::bare(nested(vec![put("k", vec![7; bytes])])));
        world.settle();
        request
    };
    let (largest, beyond) = (write(VALUE_BYTES), write(VALUE_BYTES + 1));
    assert!(world.written(largest).succeeded);
    assert!(matches!(world.refusal(beyond), Refusal::TooLarge { .. }));
    assert_eq!(world.value(3, "k").unwrap().len(), VALUE_BYTES);
}

#[test]
fn deletions_and_compactions_make_room_on_full_disks() {
    let mut world = cluster();
    run_as_admin(&mut world, nested(vec![put("large", vec![7; 200_000])]));
    set(&mut world, "a", "stays");
    fill(&mut world, &[1, 2, 3]);
    let large = || delete(Span::From("b".into()));
    let absent = delete(Span::Key("absent".into()));
    let beyond = delete(Span::From("z".into()));
    for actions in [vec![large(), put("a", "v")], vec![absent], vec![beyond]] {
        let request = run_as_admin(&mut world, nested(actions));
        assert_eq!(world.refusal(request), &Refusal::NoSpace);
    }
    let deletion = run_as_admin(&mut world, nested(vec![large()]));
    let deletion = world.written(deletion).clone();
    assert!(matches!(&deletion.results[..], [OpResult::Ran { deleted, .. }] if *deleted == [1]));
    let compaction = run_as_admin(&mut world, compact(deletion.revision));
    assert!(world.written(compaction).succeeded);
    for id in world.ids() {
        let bytes = world.node(id).driver.store().snapshot_bytes();
        assert!(bytes < 10_000, "n{id} keeps {bytes} bytes");
    }
}

#[test]
fn linearizable_view_waits_for_the_read_index_and_a_local_one_does_not() {
    let mut world = cluster();
    set(&mut world, "k", "old");
    world.lose_appends(1, 2);
    set(&mut world, "k", "new");
    let [linearizable, local] = [Linearizable, Local].map(|it| world.view(2, it, PATIENCE));
    world.settle();
    assert_eq!(world.viewed(linearizable), None);
    assert_eq!(world.viewed(local), Some(1));
    world.allow_appends();
    world.run(2 * ET);
    assert_eq!(world.viewed(linearizable), Some(2));
    assert_eq!(world.viewed(local), Some(1), "a view never changes");
}

#[test]
fn leader_that_is_cut_off_hands_out_no_linearizable_view() {
    let mut world = cluster();
    world.silence(1, 2);
    world.silence(1, 3);
    let view = world.view(1, Linearizable, 4 * ET);
    world.tick(1, 4 * ET + 1);
    world.assert_no_leader(view);
}

#[test]
fn awaited_view_comes_with_its_revision_or_when_the_time_is_over() {
    let mut world = cluster();
    set(&mut world, "k", "1");
    let views = [1, 2, 3].map(|revision| world.view(3, Revision(revision), 10 * ET));
    let revisions = |world: &World| views.map(|view| world.viewed(view));
    assert_eq!(revisions(&world), [Some(1), None, None]);
    set(&mut world, "k", "2");
    world.run(10 * ET - 1);
    assert_eq!(revisions(&world), [Some(1), Some(2), None]);
    world.run(2);
    assert_eq!(revisions(&world), [Some(1), Some(2), Some(2)]);
}

#[test]
fn awaited_view_comes_when_a_snapshot_brings_its_revision() {
    let mut world = cluster();
    let view = world.view(3, Revision(1), PATIENCE);
    world.lose_appends(1, 3);
    assert_writes(&mut world, 1);
    world.ask_for_snapshot(1);
    let staged = World::stage(&world.node(1).orders[0], 1, 1, 3, Term(1));
    world.handle(3, staged);
    world.settle();
    assert_eq!(world.viewed(view), Some(2));
}

#[test]
fn node_that_is_cut_off_refuses_to_wait_but_hands_out_what_it_has() {
    let mut world = cluster();
    set(&mut world, "k", "v");
    let waiting = world.view(3, Revision(2), PATIENCE);
    world.isolate(3);
    world.tick(3, 2 * ET);
    assert!(world.is_unanswered(waiting), "an election is no reason");
    world.tick(3, 5 * ET);
    world.assert_no_leader(waiting);
    let [next, present, local] = [Revision(2), Revision(1), Local].map(|it| world.view(3, it, ET));
    world.assert_no_leader(next);
    assert_eq!([world.viewed(present), world.viewed(local)], [Some(1); 2]);
}
