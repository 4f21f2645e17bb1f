//! What a leader does for an empty node that asks for a place.

use kvd_api::etcd::EtcdChange;
use kvd_api::members::MemberState;
use kvd_api::protocol::{MemberAddress, MemberRequest};
use kvd_api::rights::RightsChange;
use kvd_core::driver::{Evidence, Note};
use kvd_core::peers::wire::inquiry::{Application, Stage};

use crate::freeing::run_as_admin;
use crate::history::{cluster, set};
use crate::make::present_peer_up;
use crate::members::{address, ids};
use crate::world::{CLUSTER, ET, World};

/// A newcomer with this id, and with the name and address of node `place`.
fn application(id: u64, place: u64, replaces: Option<u64>) -> Application {
    Application {
        cluster: CLUSTER,
        member: MemberAddress {
            id,
            ..address(place)
        },
        replaces,
    }
}

/// The leader has found the newcomer at this address.
fn found_at(place: u64) -> Evidence {
    Evidence {
        found: [(address(place).address, Ok(()))].into(),
        ..Evidence::default()
    }
}

/// Repeats an application as a newcomer does, and returns the last refusal.
fn apply(world: &mut World, application: &Application, evidence: &Evidence) -> Option<String> {
    let mut refusal = None;
    for _ in 0..4 {
        let driver = &mut world.node_mut(1).driver;
        let reply = driver.answer_newcomer(Some(application.clone()), evidence, true);
        let Stage::Member(view) = reply.stage else {
            panic!("{reply:?}");
        };
        refusal = view.refusal;
        world.run(2);
    }
    refusal
}

/// A cluster with the member 4, as `etcdctl member add --learner` makes it.
fn with_held_entry() -> World {
    let mut world = cluster();
    set(&mut world, "k", "v");
    let hold = run_as_admin(&mut world, EtcdChange::HoldLearner { member: 4 });
    world.written(hold);
    add_entry(&mut world, 4);
    world
}

fn add_entry(world: &mut World, id: u64) {
    let entry = MemberAddress::named_after(&address(id).address, id).unwrap();
    let change = world.change(1, vec![MemberRequest::Add(entry)]);
    world.settle();
    world.changed(change);
}

fn bound_to(world: &World, newcomer: u64) -> Option<u64> {
    world.node(2).driver.store().members().bound_to(newcomer)
}

fn assert_stays_learner(world: &mut World, id: u64) {
    world.start_later(id, 3);
    world.handle(1, present_peer_up(id));
    world.run(3 * ET);
    assert_eq!(world.value(id, "k"), Some("v".into()));
    assert_eq!(world.voters(1), ids([1, 2, 3]));
}

#[test]
fn member_is_removed_only_when_the_leader_finds_the_newcomer_at_its_address() {
    let mut world = cluster();
    set(&mut world, "k", "v");
    world.isolate(3);
    let twin = application(30, 3, Some(3));
    let silent = Evidence {
        found: [(address(3).address, Err("no answer".into()))].into(),
        ..Evidence::default()
    };
    for evidence in [Evidence::default(), found_at(2), silent] {
        let refusal = apply(&mut world, &twin, &evidence).unwrap();
        assert!(refusal.contains("does not lead to this node"), "{refusal}");
        assert_eq!(world.voters(1), ids([1, 2, 3]));
    }
    assert_eq!(apply(&mut world, &twin, &found_at(3)), None);
    assert_eq!(world.state(2, 3), Some(MemberState::Removed));
    assert_eq!(world.state(2, 30), Some(MemberState::Learner));
}

#[test]
fn entry_without_a_node_goes_to_one_newcomer_with_its_hold() {
    let mut world = with_held_entry();
    let first = application(40, 4, None);
    assert!(apply(&mut world, &first, &Evidence::default()).is_some());
    assert_eq!(bound_to(&world, 40), None);

    assert_eq!(apply(&mut world, &first, &found_at(4)), None);
    assert_eq!(bound_to(&world, 40), Some(4));
    assert!(world.node(2).driver.members().contains(&address(4)));
    assert_stays_learner(&mut world, 4);
}

/// The first one may have made its directory, although no member has seen it start.
#[test]
fn second_newcomer_gets_the_hold_of_a_bound_entry_and_not_its_id() {
    let mut world = with_held_entry();
    apply(&mut world, &application(40, 4, None), &found_at(4));
    let second = application(41, 4, Some(4));
    assert_eq!(apply(&mut world, &second, &found_at(4)), None);
    assert_eq!(bound_to(&world, 41), None);
    assert_eq!(world.state(2, 4), Some(MemberState::Removed));
    assert_stays_learner(&mut world, 41);
    let learners = &world.node(2).driver.node().configuration().learners;
    assert_eq!(*learners, ids([41]));
}

#[test]
fn entry_that_has_started_or_has_a_token_is_not_given_away() {
    let newcomer = application(40, 4, None);
    let mut world = with_held_entry();
    let started = Evidence {
        started: [4].into(),
        ..found_at(4)
    };
    assert!(apply(&mut world, &newcomer, &started).is_some());

    world.handle(1, Note::TimeOfDay(1_800_000_000_000).into());
    let (member, ttl_ms) = (address(4), 3_600_000);
    let token = run_as_admin(&mut world, RightsChange::OpenJoinToken { member, ttl_ms });
    assert!(world.written(token).succeeded);
    assert!(apply(&mut world, &newcomer, &found_at(4)).is_some());
    assert_eq!(bound_to(&world, 40), None);
}

#[test]
fn binding_does_not_wait_for_another_entry() {
    let mut world = cluster();
    add_entry(&mut world, 4);
    add_entry(&mut world, 5);
    let newcomer = application(40, 4, None);
    assert_eq!(apply(&mut world, &newcomer, &found_at(4)), None);
    assert_eq!(bound_to(&world, 40), Some(4));
}
