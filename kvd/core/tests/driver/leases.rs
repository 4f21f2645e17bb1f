//! Leases, and the clock that ends them.

use kvd_api::auth::{Principal, Role};
use kvd_api::command::{Command, OpResult};
use kvd_api::lease::LeaseChange;
use kvd_api::protocol::{Refusal, Request, Response};
use kvd_api::transaction::{Step, Transaction};
use kvd_core::driver::TICK_MS;
use raft_core::LogIndex;

use crate::full_disk::{fill, free};
use crate::history::cluster;
use crate::make::present_peer_up;
use crate::world::{ET, World, Write, put};

const TTL_MS: u64 = 2_000;

fn run(world: &mut World, command: Command) -> OpResult {
    let request = world.write(1, Write::bare(command));
    world.settle();
    world.written(request).results[0].clone()
}

fn lease(world: &mut World) -> u64 {
    let grant = LeaseChange::Grant {
        id: 0,
        ttl_ms: TTL_MS,
    };
    let OpResult::LeaseGranted { id, .. } = run(world, Command::Lease(grant)) else {
        panic!("no lease");
    };
    let step = Step::PutLeased {
        key: format!("of/{id}").into(),
        value: "v".into(),
        lease: id,
        want_previous: false,
    };
    run(world, Transaction::step(step).into());
    id
}

/// Checks that all renewals were acknowledged, and that the log has one entry after `before`.
#[track_caller]
fn assert_kept_by_one_entry(world: &World, renewals: &[u64], before: LogIndex) {
    for renewal in renewals {
        let kept = Response::LeaseKept { ttl_ms: TTL_MS };
        assert_eq!(world.answer(*renewal), Some(&kept));
    }
    assert_eq!(world.node(1).driver.last_index(), before.next());
}

#[test]
fn renewals_of_many_clients_share_an_entry_and_other_leases_end() {
    let mut world = cluster();
    let leases: Vec<u64> = (0..3).map(|_| lease(&mut world)).collect();
    world.run(TTL_MS / TICK_MS / 2);
    let before = world.node(1).driver.last_index();
    let keep = |id| Request::KeepLease {
        id,
        timeout_ms: 1_000,
    };
    let renewals = [0, 1].map(|at| world.ask(1, keep(leases[at])));
    world.run(1);
    assert_kept_by_one_entry(&world, &renewals, before);
    world.run(TTL_MS / TICK_MS * 3 / 4);
    let value = |world: &World, at: usize| world.value(2, &format!("of/{}", leases[at]));
    assert!(value(&world, 0).is_some() && value(&world, 1).is_some());
    assert_eq!(value(&world, 2), None);
    let late = world.ask(1, keep(leases[2]));
    world.run(100 / TICK_MS);
    assert_eq!(world.refusal(late), &Refusal::NoSuchLease { id: leases[2] });
}

#[test]
fn renewal_waits_for_no_tick_and_those_behind_it_share_entries() {
    let mut world = cluster();
    let (id, timeout_ms) = (lease(&mut world), 1_000);
    let renew = |world: &mut World, node| {
        let renewal = world.ask(node, Request::KeepLease { id, timeout_ms });
        world.turn(node);
        renewal
    };
    for node in [1, 1, 2, 3] {
        let before = world.node(1).driver.last_index();
        let renewal = renew(&mut world, node);
        world.settle();
        assert_kept_by_one_entry(&world, &[renewal], before);
    }
    renew(&mut world, 1);
    let before = world.node(1).driver.last_index();
    let behind: Vec<u64> = (0..1_000).map(|_| renew(&mut world, 1)).collect();
    world.settle();
    assert_kept_by_one_entry(&world, &behind, before);
}

/// Log time stands still while there is no leader.
#[test]
fn outage_and_new_leader_never_end_a_lease_early() {
    let mut world = cluster();
    let id = lease(&mut world);
    let key = format!("of/{id}");
    let ticks = TTL_MS / TICK_MS;
    world.run(ticks / 2);
    world.isolate(1);
    // Neither side has a quorum for far longer than the lease lasts.
    world.link_down(2, 3);
    world.run(2 * ticks);
    world.link_up(2, 3);
    for id in [2, 3] {
        let other = 5 - id;
        world.handle(id, present_peer_up(other));
    }
    world.elect(2);
    world.run(ticks / 4);
    assert!(world.value(2, &key).is_some(), "it ended early");
    // The new leader continues from the time of its last entry, so the lease may last longer.
    world.run(ticks);
    assert_eq!(world.value(2, &key), None);
}

/// The new leader applies an entry of the old one only after its election.
#[test]
fn lease_ends_in_time_after_a_long_idle_time_and_a_new_leader() {
    let mut world = cluster();
    world.run(10 * TTL_MS / TICK_MS);
    world.write(1, Write::bare(put("k", "inherited")));
    world.turn(1);
    world.deliver(|packet| packet.from == 1);
    world.isolate(1);
    world.elect(2);
    assert!(world.value(2, "k").is_some());
    let grant = LeaseChange::Grant {
        id: 7,
        ttl_ms: TTL_MS,
    };
    world.write(2, Write::bare(Command::Lease(grant)));
    let lives = |world: &World| world.node(2).driver.store().leases().contains(7);
    world.run(TTL_MS / TICK_MS - 1);
    assert!(lives(&world), "it ended early");
    world.run(1_000 / TICK_MS);
    assert!(!lives(&world), "it is late");
}

#[test]
fn time_with_full_disks_does_not_count_against_a_lease() {
    let mut world = cluster();
    let key = format!("of/{}", lease(&mut world));
    fill(&mut world, &[1, 2, 3]);
    world.run(2 * TTL_MS / TICK_MS);
    (1..=3).for_each(|id| free(&mut world, id));
    world.run(TTL_MS / TICK_MS / 4);
    assert!(world.value(1, &key).is_some(), "it ended early");
    world.run(TTL_MS / TICK_MS);
    assert_eq!(world.value(1, &key), None);
}

/// A follower forwards the renewal, and the leader puts it into the same entry as the others.
#[test]
fn followers_forward_renewals() {
    let mut world = cluster();
    let id = lease(&mut world);
    world.run(TTL_MS / TICK_MS * 3 / 4);
    let before = world.node(1).driver.last_index();
    let timeout_ms = 1_000;
    let renewals = [1, 2, 3].map(|node| world.ask(node, Request::KeepLease { id, timeout_ms }));
    world.turn(2);
    world.turn(3);
    world.deliver(|_| true);
    world.run(1);
    assert_kept_by_one_entry(&world, &renewals, before);
    world.run(TTL_MS / TICK_MS * 3 / 4);
    assert!(world.value(2, &format!("of/{id}")).is_some());
}

/// The grant arrives just before a tick, and has the time of the tick before.
#[test]
fn lease_lasts_its_whole_time_to_live_between_ticks() {
    let mut world = cluster();
    let key = format!("of/{}", lease(&mut world));
    world.run(TTL_MS / TICK_MS);
    assert!(world.value(1, &key).is_some(), "it ended early");
    world.run(1);
    assert_eq!(world.value(1, &key), None);
}

#[test]
fn new_leader_of_an_idle_cluster_does_not_start_a_lease_anew() {
    let mut world = cluster();
    let ttl_ms = 10_000;
    run(
        &mut world,
        Command::Lease(LeaseChange::Grant { id: 7, ttl_ms }),
    );
    world.run((ttl_ms - 500) / TICK_MS);
    world.isolate(1);
    world.elect(2);
    world.run(1_500 / TICK_MS + 1);
    assert!(!world.node(2).driver.store().leases().contains(7));
}

#[test]
fn idle_cluster_without_leases_writes_nothing() {
    let mut world = cluster();
    lease(&mut world);
    world.run(3 * TTL_MS / TICK_MS);
    let before = world.node(1).driver.last_index();
    world.run(3 * TTL_MS / TICK_MS);
    assert_eq!(world.node(1).driver.last_index(), before);
}

#[test]
fn every_node_of_an_idle_cluster_tells_the_time_that_is_left() {
    let mut world = cluster();
    lease(&mut world);
    world.run(1_700 / TICK_MS);
    for node in world.ids() {
        let (after, limit, timeout_ms) = (0, 0, 1_000);
        let request = world.ask(
            node,
            Request::Leases {
                after,
                limit,
                timeout_ms,
            },
        );
        world.settle();
        let Some(Response::Leases { leases, .. }) = world.answer(request) else {
            panic!("{:?}", world.answer(request));
        };
        assert_eq!(leases[0].left_ms, TTL_MS - 1_700, "n{node}");
    }
}

#[test]
fn renewal_on_full_disks_is_refused_for_want_of_space() {
    let mut world = cluster();
    let id = lease(&mut world);
    fill(&mut world, &[1, 2, 3]);
    let timeout_ms = 1_000;
    let renewals = [1, 2].map(|node| world.ask(node, Request::KeepLease { id, timeout_ms }));
    world.run(1_000 / TICK_MS);
    for renewal in renewals {
        let refusal = world.refusal(renewal);
        assert!(refusal.to_string().contains("no space left"), "{refusal}");
        assert_ne!(refusal, &Refusal::NoSpace, "the owner would give up");
    }
}

/// The core refuses the entry in each turn of the transfer.
#[test]
fn refused_entries_take_no_room_in_the_log() {
    let mut world = cluster();
    world.node_mut(1).disk.prepared_bytes = 4_096;
    let id = lease(&mut world);
    world.silence(1, 2);
    let to = Some("n2".into());
    let admin = Principal::new(Role::Admin, "root");
    let transfer = world.ask_as(1, admin, Request::TransferLeader { to });
    let timeout_ms = 1_000;
    let renewal = world.ask(1, Request::KeepLease { id, timeout_ms });
    (0..100).for_each(|_| world.turn(1));
    assert_eq!(world.answer(transfer), Some(&Response::Done));
    world.run(3 * ET);
    let kept = Response::LeaseKept { ttl_ms: TTL_MS };
    assert_eq!(world.answer(renewal), Some(&kept));
}
