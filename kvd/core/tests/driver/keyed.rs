//! The share of the session table that writes with an `Idempotency-Key` may take.

use kvd_api::auth::{Principal, Role};
use kvd_api::limits::SessionLimits;
use kvd_api::protocol::Refusal;
use kvd_core::driver::TICK_MS;

use crate::make::present_peer_up;
use crate::world::{World, Write, increment};

/// Three quarters of the table.
const SHARE: u32 = 49_152;

/// The write of the HTTP endpoint for a key with this hash.
fn keyed(hash: u32) -> Write {
    Write::named((0xff4b_4559 << 96) | u128::from(hash), 1, increment("n"))
}

/// Tells each node that the other nodes run this release.
fn upgraded(mut world: World) -> World {
    let ids = world.ids();
    for id in &ids {
        for peer in ids.iter().filter(|peer| *peer != id) {
            world.handle(*id, present_peer_up(*peer));
        }
    }
    world.run(1);
    world
}

fn run(world: &mut World, id: u64, write: Write) -> u64 {
    let request = world.write(id, write);
    world.settle();
    request
}

fn assert_beyond_the_share(world: &World, request: u64) {
    let Refusal::Overloaded { limit, .. } = world.refusal(request) else {
        panic!("{:?}", world.answer(request));
    };
    assert_eq!(*limit, u64::from(SHARE));
}

#[test]
fn keys_beyond_their_share_wait_while_repetitions_and_other_clients_are_served() {
    let mut world = upgraded(World::led(World::with(2, |options| {
        options.hash_every = 1 << 20
    })));
    world.checks_invariants = false;
    let first = run(&mut world, 1, keyed(0));
    for hash in 1..SHARE - 1 {
        world.write(1, keyed(hash));
        if hash % 500 == 0 {
            world.settle();
        }
    }
    world.settle();
    let last = world.write(1, keyed(SHARE - 1));
    let beside_the_last = run(&mut world, 1, keyed(SHARE));
    world.written(last);
    assert_beyond_the_share(&world, beside_the_last);

    for id in [1, 2] {
        let beyond = run(&mut world, id, keyed(SHARE));
        assert_beyond_the_share(&world, beyond);
        let again = run(&mut world, id, keyed(0));
        assert_eq!(world.written(again), world.written(first));
    }
    let other = run(&mut world, 2, Write::named(7, 1, increment("other")));
    world.written(other);
    assert_eq!(world.value(1, "n").unwrap(), SHARE.to_string());

    world.run(SessionLimits::default().kept_at_least_ms / TICK_MS - 10);
    let early = run(&mut world, 2, keyed(SHARE));
    assert_beyond_the_share(&world, early);
    world.run(20);
    let later = run(&mut world, 2, keyed(SHARE));
    world.written(later);
}

#[test]
fn each_principal_has_its_own_keys() {
    let mut world = upgraded(World::led_by_n1(3));
    for name in ["shop", "bank", "shop"] {
        let principal = Principal::new(Role::Client, name);
        let request = world.ask_as(2, principal, keyed(1).request());
        world.settle();
        world.written(request);
    }
    assert_eq!(world.value(1, "n").unwrap(), "2");
}
