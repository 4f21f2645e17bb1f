//! Members whose address differs from the one in the member table.

use kvd_api::auth::{Principal, Role};
use kvd_api::protocol::{Consistency, MemberPlace, MemberRequest, Request, Response};
use kvd_core::driver::{Input, Note, Output};
use raft_core::NodeId;

use crate::world::World;

fn listed(world: &World, at: u64, of: u64) -> String {
    let members = world.node(at).driver.members();
    let member = members.into_iter().find(|member| member.id == of);
    member.expect("it is a member").address
}

fn moved(of: u64, from: &str, to: &str) -> Input {
    let (member, from, to) = (NodeId(of), from.to_owned(), to.to_owned());
    Note::MemberMoved { member, from, to }.into()
}

fn note_moved(world: &mut World, at: u64, of: u64, from: &str, to: &str) {
    let driver = &mut world.node_mut(at).driver;
    driver.step(moved(of, from, to));
    world.turn(at);
    world.settle();
}

/// n2 has moved, and the leader n1 updates the table for all nodes. A late report, or one on a
/// follower, changes nothing.
#[test]
fn table_of_members_follows_a_member_that_has_moved() {
    let mut world = World::led_by_n1(3);
    note_moved(&mut world, 3, 2, "n2:1", "n2:7");
    assert_eq!(listed(&world, 1, 2), "n2:1");
    note_moved(&mut world, 1, 2, "n2:1", "n2:2");
    note_moved(&mut world, 1, 2, "n2:1", "n2:3");
    for id in 1..=3 {
        assert_eq!(listed(&world, id, 2), "n2:2", "at n{id}");
    }
    let (told, _) = world.node(3).told.last().expect("it was told");
    assert_eq!(told[1].address, "n2:2");
}

/// The leader itself has moved, and n3 has taken the address that n2 left.
#[test]
fn moves_that_are_told_together_are_all_noted() {
    let mut world = World::led_by_n1(3);
    let driver = &mut world.node_mut(1).driver;
    driver.step(moved(1, "n1:1", "n1:2"));
    driver.step(moved(2, "n2:1", "n2:2"));
    driver.step(moved(3, "n3:1", "n2:1"));
    world.turn(1);
    world.run(10);
    assert_eq!(
        [1, 2, 3].map(|id| listed(&world, 3, id)),
        ["n1:2", "n2:2", "n2:1"]
    );
}

/// The reports come at different times, and neither move is possible alone.
#[test]
fn table_follows_members_that_have_swapped_their_addresses() {
    let mut world = World::led_by_n1(3);
    note_moved(&mut world, 1, 2, "n2:1", "n3:1");
    world.run(100);
    assert_eq!(listed(&world, 1, 2), "n2:1");
    note_moved(&mut world, 1, 1, "n1:1", "n1:2");
    assert_eq!(listed(&world, 1, 1), "n1:2", "it need not wait");
    note_moved(&mut world, 1, 3, "n3:1", "n2:1");
    assert_eq!([2, 3].map(|id| listed(&world, 2, id)), ["n3:1", "n2:1"]);
}

#[test]
fn administrator_rotates_addresses_but_gives_none_to_two_members() {
    let update = |(id, like): (u64, u64)| MemberRequest::Update {
        name: format!("n{id}"),
        address: format!("n{like}:1"),
    };
    let mut world = World::led_by_n1(3);
    for moves in [&[(1, 2)][..], &[(1, 2), (2, 1), (3, 1)]] {
        let refusal = world.refused(1, moves.iter().copied().map(update).collect());
        assert!(refusal.to_string().contains(":1"), "{refusal}");
    }
    let change = world.change(1, [(1, 2), (2, 3), (3, 1)].map(update).into());
    world.settle();
    world.changed(change);
    let table = [1, 2, 3].map(|id| listed(&world, 3, id));
    assert_eq!(table, ["n2:1", "n3:1", "n1:1"]);
}

fn find(world: &mut World, at: u64, role: Role, name: &str, address: &str) -> Response {
    let place = MemberPlace {
        name: name.to_owned(),
        address: address.to_owned(),
    };
    let members = vec![place];
    let request = world.ask_as(
        at,
        Principal::new(role, "x"),
        Request::FindMembers { members },
    );
    world.turn(at);
    world.answer(request).expect("an answer").clone()
}

/// No quorum is needed, and the table stays as it is.
#[test]
fn administrator_tells_one_node_where_members_are() {
    let mut world = World::led_by_n1(3);
    world.isolate(3);
    assert_eq!(
        find(&mut world, 3, Role::Admin, "n2", "n2:2"),
        Response::Done
    );
    let dialled = std::mem::take(&mut world.node_mut(3).dialled);
    assert_eq!(dialled, [(NodeId(2), "n2:2".to_owned())]);
    world.turn(3);
    assert!(world.node(3).dialled.is_empty());
    assert_eq!(listed(&world, 3, 2), "n2:1");

    for (role, name, address, why) in [
        (Role::Client, "n2", "n2:2", "not authorised"),
        (Role::Admin, "n9", "n2:2", "no member is called n9"),
        (Role::Admin, "n2", "0.0.0.0:1", "others can reach"),
        (Role::Admin, "n2", "fd00::5:7400", "write [fd00::5]:7400"),
    ] {
        let answer = find(&mut world, 3, role, name, address);
        let Response::Refused(refusal) = answer else {
            panic!("{answer:?}");
        };
        assert!(refusal.to_string().contains(why), "{refusal}");
    }
    assert!(world.node(3).dialled.is_empty());
}

#[test]
fn orders_for_backups_and_addresses_follow_the_other_outputs() {
    let mut world = World::led_by_n1(3);
    let backup = Request::Backup {
        consistency: Consistency::Local,
        timeout_ms: 1_000,
    };
    let members = vec![MemberPlace {
        name: "n2".to_owned(),
        address: "n2:2".to_owned(),
    }];
    for request in [backup, Request::FindMembers { members }] {
        world.ask_as(1, Principal::new(Role::Admin, "root"), request);
    }
    let outputs = world.node_mut(1).driver.run_turn();
    let is_in_order = matches!(
        outputs[..],
        [
            Output::Answer { .. },
            Output::Backup(_),
            Output::Dial { .. }
        ]
    );
    assert!(is_in_order, "{outputs:?}");
}
