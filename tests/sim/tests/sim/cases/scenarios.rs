//! Simulates the common test scenarios for Raft implementations; `docs/dev/cases.md` lists them by
//! number.
//!
//! Most run with every way to lose a node. Only the test sends requests, so terms, leaders and log
//! indexes are known exactly.

mod commands;
mod elections;
mod followers;
mod members;
mod stops;

use bytes::Bytes;
use kvd::kv::command::{CommandResult, RangeQuery};
use kvd_api::protocol::{Request, Response};
use kvd_sim::sim::{Fault, Place, Scenario, World};
use raft_core::{NodeId, Role};

use crate::cases::shared::{ET_MS, Played, pass, put, wait, write};

/// Longer than any test: a node that is lost for this time comes back when all faults end.
const FOR_GOOD_MS: u64 = u32::MAX as u64;
/// Time within which a cluster must recover from a lost node, in milliseconds.
const SOON_MS: u64 = 10 * ET_MS;
/// How long a test checks that something does not happen, in milliseconds.
const WATCHED_MS: u64 = 20 * ET_MS;

/// How a node is lost. It comes back by itself after the given time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Loss {
    /// Its process is killed.
    Killed,
    /// Its power goes.
    PowerCut,
    /// It is isolated from all other nodes.
    CutOff,
    /// Its process is paused, and continues later.
    Frozen,
}

impl Loss {
    const ALL: [Loss; 4] = [Loss::Killed, Loss::PowerCut, Loss::CutOff, Loss::Frozen];

    /// Loses a node for this time.
    fn hit(self, world: &mut World, node: Place, ms: u64) -> Played {
        let down_ms = ms;
        world.hit(match self {
            Loss::Killed => Fault::Kill { node, down_ms },
            Loss::PowerCut => Fault::PowerCut { node, down_ms },
            Loss::CutOff => Fault::Isolate { node, ms },
            Loss::Frozen => Fault::Pause { node, ms },
        })
    }

    /// Whether the process of a lost node still runs, so that its role and term are known.
    fn can_be_asked(self) -> bool {
        self == Loss::CutOff
    }
}

/// A cluster without simulated clients.
fn quiet(seed: u64, nodes: usize) -> Scenario {
    Scenario {
        nodes,
        clients: 0,
        ..Scenario::new(seed)
    }
}

/// All machines of a world.
fn all(world: &World) -> Vec<Place> {
    (0..world.nodes()).collect()
}

/// All of these machines except one.
fn without(places: &[Place], lost: Place) -> Vec<Place> {
    places.iter().copied().filter(|it| *it != lost).collect()
}

fn role(world: &World, place: Place) -> Option<Role> {
    world.status(place).map(|status| status.role)
}

fn term(world: &World, place: Place) -> u64 {
    world.status(place).map_or(0, |status| status.term.0)
}

/// Whether one of these nodes believes that it is the leader.
fn one_leads(world: &World, places: &[Place]) -> bool {
    places
        .iter()
        .any(|place| role(world, *place) == Some(Role::Leader))
}

/// The leader that all these nodes follow in the same term, and that term, if there is one. It has
/// committed an entry of its term.
fn agreed(world: &World, places: &[Place]) -> Option<(Place, u64)> {
    let leads = |place: &Place| {
        let status = world.status(*place);
        status.is_some_and(|it| it.role == Role::Leader && it.own_term_committed)
    };
    let leader = places.iter().copied().find(leads)?;
    let (id, term) = (NodeId(leader as u64 + 1), term(world, leader));
    let follows = |place: &Place| {
        let status = world.status(*place);
        status.is_some_and(|it| {
            it.role == Role::Follower && it.leader == Some(id) && it.term.0 == term
        })
    };
    without(places, leader)
        .iter()
        .all(follows)
        .then_some((leader, term))
}

/// Simulates until these nodes agree on a leader, which must happen soon.
fn agree(world: &mut World, places: &[Place]) -> Played<(Place, u64)> {
    wait(world, SOON_MS, "one leader whom all follow", |it| {
        agreed(it, places).is_some()
    })?;
    Ok(agreed(world, places).expect("the condition holds"))
}

/// Simulates for this time and checks that these nodes keep their leader and term, without any
/// election.
fn stays(world: &mut World, places: &[Place], led: (Place, u64), ms: u64) -> Played {
    let elections = world.counts().elections;
    pass(world, ms)?;
    assert_eq!(agreed(world, places), Some(led), "{}", world.node_states());
    assert_eq!(world.counts().elections, elections, "there was an election");
    Ok(())
}

/// Simulates for a while and checks that the condition never holds.
fn never(world: &mut World, what: &str, is_so: impl Fn(&World) -> bool) -> Played {
    let became_so = world.run_until(WATCHED_MS * 1_000, is_so)?;
    assert!(!became_so, "{what}: {}", world.node_states());
    Ok(())
}

/// A request that sets a key, in its own session, so that the node may repeat it.
fn set(key: &str, value: &str) -> Request {
    let bytes = key.bytes().chain([b'=']).chain(value.bytes());
    let name = bytes.fold(0, |name: u128, byte| {
        name.wrapping_mul(257) + u128::from(byte)
    });
    write(name, 1, &put(key, value))
}

/// The result of a successful write.
fn written(response: Response) -> CommandResult {
    if let Response::Written { result, .. } = response {
        return result;
    }
    panic!("a write was answered with {response:?}")
}

/// The value of a key in the store of a node.
fn held(world: &World, place: Place, key: &str) -> Option<String> {
    let query = RangeQuery::key(Bytes::from(key.to_owned()));
    let found = world.store(place)?.query(&query);
    let item = found.items.first()?;
    Some(String::from_utf8_lossy(&item.value).into_owned())
}

/// Simulates until all these nodes have the value, which must happen soon.
fn hold(world: &mut World, places: &[Place], key: &str, value: &str) -> Played {
    wait(world, SOON_MS, "a value on all nodes", |it| {
        let held = |place: &Place| held(it, *place, key).as_deref() == Some(value);
        places.iter().all(held)
    })
}

/// Indexes of the committed entries that contain this key.
fn indexes(world: &World, key: &str) -> Vec<u64> {
    let names = |payload: &[u8]| payload.windows(key.len()).any(|it| it == key.as_bytes());
    let committed = world.committed().iter();
    committed
        .filter(|entry| names(&entry.payload))
        .map(|entry| entry.index.0)
        .collect()
}
