//! Whom a node dials because another node speaks of members that it does not know.

use kvd_core::driver::Note;
use kvd_core::peers::lineage::{Incarnation, Known, Line};
use kvd_core::peers::wire::standing::Standing;

use crate::members::{address, ids, remove};
use crate::world::{ET, World};

/// A cluster that has removed n4, and whose n3 is cut off.
fn with_absent_n3() -> World {
    let mut world = World::led_by_n1(4);
    world.change(1, vec![remove(4)]);
    world.run(ET);
    world.isolate(3);
    for id in [2, 3] {
        world.handle(id, Note::Line(Some(Line::default())).into());
    }
    world
}

/// The members that node `at` dials after `from` has spoken of itself and of n9.
fn hear(world: &mut World, at: u64, from: u64, line: Option<Line>) -> Vec<u64> {
    let standing = Standing {
        line,
        commit: 1_000,
        members: vec![address(from), address(9)],
        ..Standing::default()
    };
    let driver = &mut world.node_mut(at).driver;
    driver.hear_of_members(from, &address(from).address, &standing);
    driver.newer_members().map(|(id, _)| id).collect()
}

#[test]
fn node_without_a_leader_listens_to_a_stranger_of_its_line_but_counts_no_vote_of_it() {
    let mut world = with_absent_n3();
    assert_eq!(hear(&mut world, 3, 7, Some(Line::default())), [7]);
    assert_eq!(world.voters(3), ids([1, 2, 3]));
}

#[test]
fn node_with_a_leader_takes_newer_members_only_from_its_peers() {
    let mut world = with_absent_n3();
    assert_eq!(hear(&mut world, 2, 7, Some(Line::default())), [0_u64; 0]);
    assert_eq!(hear(&mut world, 2, 1, Some(Line::default())), [9]);
}

#[test]
fn removed_member_another_line_and_a_draft_stay_out() {
    let mut world = with_absent_n3();
    let mut known = Known::default();
    known.meet(3, Incarnation::LEFT_BEHIND);
    assert_eq!(hear(&mut world, 3, 4, Some(Line::default())), [0_u64; 0]);
    assert_eq!(hear(&mut world, 3, 7, Some(Line::of(&known))), [0_u64; 0]);
    assert_eq!(hear(&mut world, 3, 7, None), [0_u64; 0]);
}
