//! A node that sleeps through ticks misses no deadline.

use kvd_api::protocol::Consistency;
use raft_core::Role;

use crate::world::World;

fn needed(world: &World, id: u64) -> u64 {
    world.node(id).driver.next_needed_tick().into()
}

#[test]
fn election_begins_at_a_tick_for_which_the_follower_wakes() {
    for id in [2, 3] {
        // Sleeps of both parities, because the timeout is random.
        for before in 0..2 {
            let mut world = World::led_by_n1(3);
            let follows = |world: &World| world.node(id).driver.node().role() == Role::Follower;
            world.tick(id, before);
            assert!(needed(&world, id) > 1);
            while follows(&world) {
                world.tick(id, needed(&world, id) - 1);
                assert!(follows(&world));
                world.tick(id, 1);
            }
            assert_eq!(needed(&world, id), 1);
        }
    }
}

#[test]
fn node_with_a_slow_request_takes_each_tick() {
    let mut world = World::led_by_n1(3);
    world.read(2, "k", Consistency::Linearizable);
    world.turn(2);
    world.tick(2, 1);
    assert_eq!(needed(&world, 2), 1);
    world.run(2);
    assert!(needed(&world, 2) > 1);
}
