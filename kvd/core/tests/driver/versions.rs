//! What a cluster writes beside a member of a release. `tests/testdata/next-command.patch`
//! runs these tests in a program that knows one more version.

use kvd_api::command::Command;
use kvd_api::feature::Feature;
use kvd_api::nested::NestedTxn;
use kvd_api::profile::Profile;
use kvd_api::protocol::Refusal;
use kvd_api::rights::{RightsChange, RightsTable};
use kvd_core::driver::Note;
use kvd_core::peers::lineage::Outsiders;
use kvd_core::peers::wire::peer::TOO_OLD;
use kvd_store::{SnapshotContext, SnapshotWriter};

use crate::freeing::run_as_admin;
use crate::history::{cluster, cluster_with_older_n3, set, without_n3};
use crate::make::{peer_up_with, present_peer_up};
use crate::members::{add, ids, promote};
use crate::world::{ET, World, Write};

/// The state has parts of command version 9, and n3 knows no later one.
fn beside_released_member() -> World {
    let mut world = cluster_with_older_n3(Feature::VERSION_9);
    let request = world.write(2, Write::bare(NestedTxn::default()));
    world.settle();
    assert!(world.written(request).succeeded);
    world
}

fn snapshot_version(world: &World) -> u8 {
    let context = SnapshotContext {
        term: 1,
        configuration: bytes::Bytes::new(),
        configuration_index: 0,
        members: Vec::new(),
        cluster: 1,
        cluster_version: 1,
    };
    let mut blocks = SnapshotWriter::new(world.node(1).driver.store().clone(), context);
    blocks.next().expect("a prelude")[8]
}

#[test]
fn snapshot_has_the_version_of_its_parts_and_not_that_of_the_program() {
    assert_eq!(snapshot_version(&beside_released_member()), 8);
}

#[test]
fn features_of_the_floor_begin_without_an_absent_member_and_later_ones_do_not() {
    let mut world = without_n3();
    world.elect(1);
    world.handle(1, Note::TimeOfDay(1_800_000_000_000).into());
    set(&mut world, "a", "1");
    let store = world.node(2).driver.store();
    assert!(store.rights().table().guard.is_some());
    assert!(store.has_begun_version_9() && !store.has_begun_version_10());
}

#[test]
fn no_version_begins_while_a_member_is_refused_as_too_old() {
    let mut world = without_n3();
    let mut outsiders = Outsiders::default();
    outsiders.too_old.insert(3);
    world.handle(1, Note::Outsiders(outsiders).into());
    // Without a leader the node reports itself, because the old members may serve.
    let report = world.node(1).driver.report();
    let mut told = report.concerns_for_clients();
    assert!(told.any(|concern| concern.member == "n1" && concern.text.contains(TOO_OLD)));

    world.elect(1);
    set(&mut world, "a", "1");
    assert!(!world.node(2).driver.store().has_begun_version_8());
    let concerns = world.node(1).driver.report().concerns;
    assert_eq!(
        (&concerns[0].member[..], &concerns[0].text[..]),
        ("n3", TOO_OLD)
    );

    world.handle(1, Note::Outsiders(Outsiders::default()).into());
    set(&mut world, "a", "2");
    assert!(world.node(2).driver.store().has_begun_version_9());
}

#[test]
fn members_compare_their_clocks() {
    let mut world = cluster();
    for (id, minutes) in [(1, 0), (2, 0), (3, 60)] {
        world.handle(id, Note::TimeOfDay(minutes * 60_000).into());
    }
    world.run(11_000 / kvd_core::driver::TICK_MS);
    let warns = |id| {
        let notes = world.node(id).driver.report().notes;
        notes.iter().any(|note| note.text.contains("minutes ahead"))
    };
    assert_eq!([1, 2, 3].map(warns), [false, false, true]);
}

#[test]
fn follower_answers_with_the_clock_of_its_leader() {
    use kvd_api::protocol::{Consistency, Request, Response};
    let mut world = cluster();
    for (id, unix_ms) in [(1, 100_000), (2, 70_000), (3, 400_000)] {
        world.handle(id, Note::TimeOfDay(unix_ms).into());
    }
    world.run(11_000 / kvd_core::driver::TICK_MS);
    for id in 1..=3 {
        let request = Request::Reach {
            unix_ms: 0,
            consistency: Consistency::Local,
            timeout_ms: 0,
        };
        let request = world.ask(id, request);
        world.settle();
        let Some(Response::Reach(reach)) = world.answer(request) else {
            panic!("n{id} has not answered");
        };
        assert_eq!(reach.now_unix_ms, Some(100_000));
    }
}

#[test]
fn version_begins_once_and_before_the_first_write_after_the_last_upgrade() {
    let mut world = beside_released_member();
    let has_begun = |world: &World| world.node(3).driver.store().has_begun_version_10();
    world.handle(1, present_peer_up(3));
    world.run(100);
    assert!(!has_begun(&world));

    let last = world.node(1).driver.last_index();
    set(&mut world, "a", "1");
    set(&mut world, "a", "2");
    assert!(has_begun(&world));
    assert_eq!(world.node(1).driver.last_index().0, last.0 + 3);
    assert_eq!(snapshot_version(&world), 9);
}

/// Makes a change of the rights beside a member of 0.1.4, and returns the table on n2 before and after
/// that member's upgrade. No client writes meanwhile.
fn around_upgrade(note: Note, change: RightsChange) -> [RightsTable; 2] {
    let mut world = cluster_with_older_n3(Feature::VERSION_9);
    world.handle(1, Note::TimeOfDay(1_800_000_000_000).into());
    world.handle(1, note.into());
    let request = run_as_admin(&mut world, Command::Rights(vec![change]));
    assert!(world.written(request).succeeded);
    let table = |world: &mut World| {
        world.run(ET);
        world.node(2).driver.store().rights().table().clone()
    };
    let before = table(&mut world);
    world.handle(1, present_peer_up(3));
    [before, table(&mut world)]
}

#[test]
fn end_of_the_upgrade_closes_http_beyond_loopback_unless_it_was_opened() {
    let decisions = |is_beyond, change| {
        around_upgrade(Note::BeyondLoopback(is_beyond), change).map(|table| table.closes_http())
    };
    assert_eq!(decisions(true, RightsChange::Disable), [None, Some(true)]);
    assert_eq!(decisions(false, RightsChange::Disable), [None, None]);
    let open = RightsChange::PlainHttp { is_closed: false };
    assert_eq!(decisions(true, open), [Some(false); 2]);
}

#[test]
fn end_of_the_upgrade_holds_users_except_under_the_flags_of_etcd() {
    let holds_users = |profile| {
        let user = RightsChange::EnsureUser { user: "app".into() };
        around_upgrade(Note::Profile(profile), user).map(|table| table.holds_users)
    };
    assert_eq!(holds_users(&Profile::NATIVE), [false, true]);
    assert_eq!(holds_users(&Profile::AS_ETCD), [false; 2]);
}

#[test]
fn learner_is_promoted_only_if_it_knows_every_feature_in_use() {
    let mut world = cluster();
    set(&mut world, "version", "has begun");
    world.change(1, vec![add(4)]);
    world.settle();
    world.start_later(4, 3);
    world.handle(1, peer_up_with(4, Feature::VERSION_9));
    world.run(2 * ET);
    assert_eq!(world.voters(1), ids([1, 2, 3]));
    let older = "n4 may be older".into();
    assert_eq!(
        world.refused(1, vec![promote(4)]),
        Refusal::OlderMembers { older }
    );

    world.handle(1, present_peer_up(4));
    world.run(2 * ET);
    assert_eq!(world.voters(1), ids([1, 2, 3, 4]));
}
