//! Local reads on a node that has not replayed its log yet.

use kvd::driver::TICK_MS;
use kvd::kv::auth::{Principal, Role};
use kvd::kv::command::RangeQuery;
use kvd::wire::client::{Consistency, Request, Response};
use raft_core::{EntryId, LogIndex, Term};

use crate::driver::history::cluster;
use crate::driver::make::{driver_with_log, options, present_peer_up};
use crate::driver::members::add;
use crate::driver::world::{ET, World};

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
