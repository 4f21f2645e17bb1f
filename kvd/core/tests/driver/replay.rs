//! A node that has not replayed its log yet.

use kvd_api::auth::{Principal, Role};
use kvd_api::command::RangeQuery;
use kvd_api::protocol::{Consistency, MemberRequest, Request, Response};
use kvd_core::driver::TICK_MS;
use raft_core::{EntryId, LogIndex, Term};

use crate::history::cluster;
use crate::make::{driver_with_log, options, present_peer_up, restarted_driver};
use crate::members::add;
use crate::world::{ET, World};

/// Reads as an administrator, whom old rights do not keep out.
fn serves(world: &mut World, id: u64) -> bool {
    let read = Request::Read {
        consistency: Consistency::Local,
        query: RangeQuery::key("k"),
        timeout_ms: 1_000,
    };
    let read = world.ask_as(id, Principal::new(Role::Admin, "root"), read);
    world.turn(id);
    matches!(world.answer(read), Some(Response::Range { .. }))
}

#[test]
fn restarted_node_awaits_the_end_of_its_log_but_needs_no_quorum() {
    let mut world = World::without_links(3, |_| {});
    world.checks_invariants = false;
    let (index, term) = (LogIndex(5), Term(1));
    let node = world.node_mut(1);
    node.driver = driver_with_log(
        1,
        3,
        options(1, 3),
        &node.disk,
        Some(EntryId { index, term }),
    );
    world.tick(1, 1_000 / TICK_MS);
    assert!(!serves(&mut world, 1));
    world.tick(1, 2_000 / TICK_MS);
    assert!(serves(&mut world, 1));
}

#[test]
fn new_member_serves_nothing_from_before_it_was_added() {
    let mut world = cluster();
    world.start_later(4, 3);
    world.handle(1, present_peer_up(4));
    assert!(!serves(&mut world, 4));
    world.change(1, vec![add(4)]);
    world.run(3 * ET);
    assert!(serves(&mut world, 4));
}

/// Its identity has only the latest removed members, so an older table could admit an earlier one.
#[test]
fn restarted_node_reports_no_table_that_its_log_has_replaced() {
    let mut world = World::led_by_n1(3);
    for address in ["n3:2", "n3:3"] {
        // More entries than one turn applies.
        for _ in 0..3 {
            world.can_write(1, &"x".repeat(300 << 10));
        }
        let (name, address) = ("n3".into(), address.into());
        world.change(1, vec![MemberRequest::Update { name, address }]);
        world.settle();
    }
    world.isolate(2);
    let node = world.node_mut(2);
    node.driver = restarted_driver(2, 3, &mut node.disk);
    node.told.clear();
    world.run(ET);
    let told = world.node(2).told.iter();
    let addresses: Vec<_> = told.map(|(members, _)| &members[2].address).collect();
    assert_eq!(addresses, ["n3:3"]);
}
