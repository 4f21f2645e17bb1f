//! Full disks: which node leads, what happens to writes, and what the nodes report.

use kvd_api::protocol::{Consistency, Outcome, Refusal, Request, Response};
use kvd_api::status::StorageState;
use kvd_core::driver::Input;

use crate::world::{ET, World, Write, is_append, put};

/// Ticks within which the leader learns that a node is full.
const KNOWN: u64 = 50;

/// Fills the disks of these nodes so that no snapshot fits, and runs until this is known.
pub fn fill(world: &mut World, ids: &[u64]) {
    ids.iter().for_each(|id| begin_to_fill(world, *id));
    world.run(KNOWN);
}

fn begin_to_fill(world: &mut World, id: u64) {
    world.node_mut(id).disk.full = true;
    world.look(id);
    world.turn(id);
    assert_eq!(world.node(id).writing, 1, "a snapshot could make room");
    world.node_mut(id).writing = 0;
    world.handle(id, Input::SnapshotWritten(None));
}

pub fn free(world: &mut World, id: u64) {
    world.node_mut(id).disk.full = false;
    world.look(id);
}

fn leader(world: &World) -> u64 {
    let mut leaders = world.ids().into_iter().filter(|id| world.is_leader(*id));
    leaders.next().expect("somebody leads")
}

pub fn health(world: &mut World, id: u64) -> (bool, Vec<String>) {
    let asked = world.ask(id, Request::Health);
    world.turn(id);
    match world.answer(asked) {
        Some(Response::Health { healthy, reasons }) => (*healthy, reasons.clone()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn full_leader_hands_over_and_the_write_that_waited_is_written() {
    let mut world = World::led_by_n1(3);
    world.run(2);
    begin_to_fill(&mut world, 1);
    let write = world.write(1, Write::bare(put("k", "v")));
    world.turn(1);
    assert!(!world.wire.iter().any(is_append), "nothing new is proposed");
    world.run(KNOWN);
    assert_ne!(leader(&world), 1);
    world.written(write);
    let state = world.node(1).driver.status().storage.state;
    assert_eq!(state, StorageState::Full);
    let new = leader(&world);
    let (healthy, reasons) = health(&mut world, new);
    assert!(healthy, "the leader serves");
    assert!(reasons[0].starts_with("n1: no space left"), "{reasons:?}");
    assert!(!health(&mut world, 1).0);
    world.run(20 * ET);
    assert_eq!(leader(&world), new, "it stays");
}

#[test]
fn room_that_comes_soon_changes_no_leader() {
    let mut world = World::led_by_n1(3);
    world.run(2);
    begin_to_fill(&mut world, 1);
    let write = world.write(1, Write::bare(put("k", "v")));
    world.run(10);
    assert!(world.is_unanswered(write));
    free(&mut world, 1);
    world.run(KNOWN);
    assert!(world.is_leader(1));
    world.written(write);
}

#[test]
fn leader_does_not_hand_over_to_a_member_that_is_full_too() {
    for full in [2, 3] {
        let mut world = World::led_by_n1(3);
        world.run(2);
        fill(&mut world, &[full]);
        // Only one node has room, so its first entry as leader would never be committed.
        fill(&mut world, &[1]);
        assert!(world.is_leader(1));
        free(&mut world, full);
        world.run(12 * ET);
        assert!(!world.is_leader(1), "two have room");
    }
}

/// Otherwise each write would time out with an unknown outcome.
#[test]
fn writes_are_refused_before_they_are_proposed_while_no_majority_has_room() {
    for full in [&[1, 2][..], &[2, 3], &[1, 2, 3]] {
        let mut world = World::led_by_n1(3);
        world.run(2);
        fill(&mut world, full);
        assert!(world.is_leader(1), "nobody can do better");
        for _ in 0..3 {
            let write = world.write(1, Write::bare(put("k", "v")));
            assert_eq!(world.refusal_at_once(1, write), &Refusal::NoSpace);
            assert_eq!(world.refusal(write).outcome(), Outcome::Definite);
        }
        assert!(!world.wire.iter().any(is_append), "nothing was proposed");
        let asked_follower = world.write(2, Write::bare(put("k", "v")));
        world.settle();
        assert_eq!(world.refusal(asked_follower), &Refusal::NoSpace);
        for id in 1..=3 {
            let read = world.read(id, "k", Consistency::Linearizable);
            world.settle();
            assert_eq!(world.found(read).0.len(), 0, "n{id} serves reads");
        }

        full.iter().for_each(|id| free(&mut world, *id));
        world.run(ET);
        let write = world.write(2, Write::bare(put("k", "v")));
        world.run(KNOWN);
        world.written(write);
    }
}

/// A new leader assumes that a member has room until that member reports otherwise.
#[test]
fn new_leader_takes_members_that_it_has_not_heard_for_members_with_room() {
    let mut world = World::led_by_n1(3);
    world.run(2);
    fill(&mut world, &[1]);
    let new = leader(&world);
    let other = 5 - new;
    // The old leader reports first that it is full; the third node has not reported yet.
    world.elect(other);
    let write = world.write(other, Write::bare(put("k", "v")));
    world.settle();
    world.written(write);
}

/// A leader sends a limited number of entries to a follower that acknowledges none. Without the
/// later entries, the follower cannot answer reads.
#[test]
fn reads_that_a_full_follower_cannot_answer_go_to_the_leader() {
    let mut world = World::led_by_n1(3);
    world.run(2);
    world.hold_disk(2);
    let before = world.write(1, Write::bare(put("k", "before")));
    world.settle();
    world.written(before);
    fill(&mut world, &[2]);
    let read = world.read(2, "k", Consistency::Linearizable);
    world.run(1);
    assert_eq!(world.found(read).0, ["before"], "it has that in memory");

    world.lose_appends(1, 2);
    let after = world.write(1, Write::bare(put("k", "after")));
    world.settle();
    world.written(after);
    let read = world.read(2, "k", Consistency::Linearizable);
    world.run(2);
    let leader = world
        .node(2)
        .driver
        .members()
        .into_iter()
        .find(|it| it.id == 1);
    assert_eq!(world.refusal(read), &Refusal::NotLeader { leader });
}
