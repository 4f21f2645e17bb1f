//! Shared functions of the simulated tests: running a scenario, waiting, and sending requests.

use bytes::Bytes;

use kvd::kv::command::{Command, KeyRange, Op, RangeQuery, Txn, command_crc};
use kvd::kv::envelope::SessionRef;
use kvd_api::protocol::{Consistency, Request, Response};
use kvd_sim::sim::{ELECTION_TIMEOUT_US, Figures, Place, Scenario, Timeline, Us, World, finish};
use kvd_sim::watch::Violation;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// An election timeout, in simulated microseconds.
pub(crate) const ET_US: Us = ELECTION_TIMEOUT_US;
/// The same, in milliseconds.
pub(crate) const ET_MS: u64 = ET_US / 1_000;
/// Timeout of a request that a test sends, in milliseconds.
pub(crate) const TIMEOUT_MS: u32 = 2_000;

/// Default number of new seeds in each run, besides the fixed ones. It is 0, because some of
/// these tests need a minimum of events that a rare seed may not reach.
const FRESH_SEEDS: u64 = 0;

/// Result of a simulation, which may end with a violation.
pub(crate) type Played<T = ()> = Result<T, Violation>;

/// The first `fixed` seeds. `KVD_SIM_SEED=n` runs only this seed, `KVD_SIM_FRESH=n` adds new random
/// seeds.
pub(crate) fn seeds(fixed: u64) -> impl Iterator<Item = u64> {
    let one = number("KVD_SIM_SEED");
    let fresh = number("KVD_SIM_FRESH").unwrap_or(FRESH_SEEDS);
    let fixed = one.map_or(0..fixed, |seed| seed..seed + 1);
    let fresh = if one.is_some() { 0 } else { fresh };
    fixed.chain((0..fresh).map(|_| u64::from(rand::random::<u32>())))
}

fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(
        text.parse()
            .unwrap_or_else(|_| panic!("{name} is not a number")),
    )
}

/// A random generator for the test, independent of that of the simulator.
pub(crate) fn draws(seed: u64) -> StdRng {
    StdRng::seed_from_u64(seed ^ 0x6361_7365)
}

/// The machines in random order.
pub(crate) fn shuffled(count: usize, rng: &mut StdRng) -> Vec<Place> {
    let mut places: Vec<Place> = (0..count).collect();
    for last in (1..count).rev() {
        places.swap(last, rng.random_range(0..=last));
    }
    places
}

/// Starts a simulated cluster, runs the test, then ends all faults and does the final checks.
/// Returns the result of the test and the statistics of the run.
pub(crate) fn play<T>(
    scenario: &Scenario,
    act: impl FnOnce(&mut World) -> Played<T>,
) -> (T, Figures) {
    println!("{scenario}"); // Shown if an assertion of the test fails.
    let mut world = World::new(scenario, Timeline::off());
    let ended = act(&mut world).and_then(|it| Ok((it, finish(&mut world)?)));
    ended.unwrap_or_else(|violation| panic!("{violation}\n{}", world.node_states()))
}

/// Simulates for this time.
pub(crate) fn pass(world: &mut World, ms: u64) -> Played {
    world.run_to(world.now() + ms * 1_000)
}

/// Simulates until the condition holds, which must happen within `ms` simulated milliseconds.
pub(crate) fn wait(
    world: &mut World,
    ms: u64,
    what: &'static str,
    done: impl Fn(&World) -> bool,
) -> Played {
    if world.run_until(ms * 1_000, done)? {
        return Ok(());
    }
    let text = format!("not within {ms} ms");
    Err(Violation { rule: what, text })
}

/// Simulates until there is a leader, for 10 election timeouts at most.
pub(crate) fn leader(world: &mut World) -> Played<Place> {
    wait(world, 10 * ET_MS, "a leader", |it| it.leader().is_some())?;
    Ok(world.leader().expect("the condition holds"))
}

/// A node that is not the leader.
pub(crate) fn follower(world: &mut World) -> Played<Place> {
    let leader = leader(world)?;
    Ok((leader + 1) % world.nodes())
}

/// A write in a named session, which may be repeated until it is answered.
pub(crate) fn write(name: u128, sequence: u64, command: &Command) -> Request {
    write_within(TIMEOUT_MS, name, sequence, command)
}

/// As [`write`], with another timeout.
pub(crate) fn write_within(
    timeout_ms: u32,
    name: u128,
    sequence: u64,
    command: &Command,
) -> Request {
    let command = command.encode();
    Request::Write {
        session: SessionRef::Named(name),
        sequence,
        done_below: 1,
        crc: command_crc(&command),
        command,
        timeout_ms,
    }
}

/// A command that sets a key. It is a transaction, because the final checks attribute every plain
/// put to a simulated client.
pub(crate) fn put(key: &str, value: &str) -> Command {
    let (key, value) = (Bytes::from(key.to_owned()), Bytes::from(value.to_owned()));
    let want_previous = false;
    let put = Op::Put {
        key,
        value,
        want_previous,
    };
    Txn {
        compare: Vec::new(),
        then: vec![put],
        otherwise: Vec::new(),
    }
    .into()
}

/// A command that increments a key.
pub(crate) fn increment(key: &str) -> Command {
    let key = Bytes::from(key.to_owned());
    Op::Increment { key, by: 1 }.into()
}

/// A request that reads all keys.
pub(crate) fn read_all(consistency: Consistency) -> Request {
    Request::Read {
        consistency,
        query: RangeQuery::new(KeyRange::All),
        timeout_ms: TIMEOUT_MS,
    }
}

/// Sends a request to a running node, and waits for its answer.
pub(crate) fn ask(world: &mut World, place: Place, request: Request) -> Played<Response> {
    let number = world.probe(place, request)?.expect("its process runs");
    let ms = u64::from(TIMEOUT_MS) + ET_MS;
    wait(world, ms, "an answer in time", |it| {
        it.probed(number).is_some()
    })?;
    Ok(world.probed(number).expect("the condition holds").1.clone())
}

/// The value of a key after a replay of all committed entries.
pub(crate) fn value(world: &World, key: &str) -> Option<String> {
    let query = RangeQuery::key(Bytes::from(key.to_owned()));
    let found = world.replayed().query(&query);
    let item = found.items.first()?;
    Some(String::from_utf8_lossy(&item.value).into_owned())
}
