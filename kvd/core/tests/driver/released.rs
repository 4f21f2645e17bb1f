//! The released methods return the same orders that `run_turn` appends to its other outputs.

use kvd_api::auth::{Principal, Role};
use kvd_api::protocol::{Consistency, MemberPlace, Request};
use kvd_core::driver::{Effect, Output};
use raft_core::NodeId;

use crate::world::World;

/// n1 has a request for a backup and a suggested address, and has not had its turn yet.
fn asked() -> World {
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
    world
}

#[test]
fn orders_follow_the_other_outputs() {
    let outputs = asked().node_mut(1).driver.run_turn();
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

#[test]
fn released_turn_leaves_the_orders_to_be_taken() {
    let mut world = asked();
    let driver = &mut world.node_mut(1).driver;
    let effects = driver.turn();
    assert!(
        matches!(effects[..], [Effect::Answer { .. }]),
        "{effects:?}"
    );
    assert_eq!(driver.take_backup_orders().len(), 1);
    let suggested = driver.take_suggested_addresses();
    assert_eq!(suggested, [(NodeId(2), "n2:2".to_owned())]);
}
