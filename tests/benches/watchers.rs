//! Measures what watchers cost a node: `cargo bench -p kvd-tests --bench watchers [-- TRIALS]`
//!
//! The first part deletes 100,000 keys in one revision, without watchers and with 1,000 of each kind,
//! and prints the longest turn of the loop. The second part sends 4,000 watches of 2,000 keys on one
//! connection, reads nothing, and prints the growth of the node's memory.

use std::thread::sleep;
use std::time::Duration;

use kvd::kv::command::KeyRange;
use kvd_api::protocol::Response;
use kvd_tests::{Cluster, RawClient, bench_arguments, machine_facts};

const TRIALS: usize = 3;
const KEYS: usize = 100_000;
const WATCHERS: usize = 1_000;
/// A node pauses a connection with many unread answers. Ten watchers on each stay below that limit.
const CONNECTIONS: usize = 100;
const UNREAD_WATCHES: usize = 4_000;

/// A node reports its longest turn of the last ten seconds, and measures once per second.
const TURNS_FORGOTTEN: Duration = Duration::from_secs(11);
const TURNS_MEASURED: Duration = Duration::from_secs(2);

/// What the watcher with a number watches, if there are watchers.
type Watched = Option<fn(usize) -> KeyRange>;

fn main() {
    let trials = bench_arguments()
        .first()
        .map_or(TRIALS, |text| text.parse().expect("a number of trials"));
    print!("{}", machine_facts());
    let other_range = |number| KeyRange::Between {
        start: format!("e/{number}").into(),
        end: "f".into(),
    };
    let kinds: [(&str, Watched); 3] = [
        ("no watchers", None),
        (
            "watchers of the prefix",
            Some(|_| KeyRange::Prefix("d/".into())),
        ),
        ("watchers of other ranges", Some(other_range)),
    ];
    for (name, watched) in kinds {
        let mut turns: Vec<Duration> = (0..trials).map(|_| longest_turn(watched)).collect();
        turns.sort();
        println!("longest turn with {name}: {turns:.0?}");
    }
    println!(
        "{UNREAD_WATCHES} unread watches: {} MiB",
        unread_bytes() >> 20
    );
}

/// One node with keys below `d/`.
fn filled(keys: usize) -> Cluster {
    let cluster = Cluster::builder().as_shipped().nodes(1).build();
    let pairs: String = (0..keys).map(|key| format!("d/{key}\tx\n")).collect();
    cluster.kvctl_with(&["import", "-"], pairs.as_bytes()).ok();
    cluster
}

fn longest_turn(watched: Watched) -> Duration {
    let cluster = filled(KEYS);
    let node = &cluster.nodes[0];
    let last = cluster.kvctl_line("set other 1 -o json").json()["revision"].as_u64();
    let next = last.expect("a revision") + 1;
    let mut clients: Vec<RawClient> = (0..CONNECTIONS).map(|_| RawClient::connect(node)).collect();
    let ranges: Vec<KeyRange> = watched
        .iter()
        .flat_map(|of| (0..WATCHERS).map(of))
        .collect();
    for (number, range) in ranges.iter().enumerate() {
        clients[number % CONNECTIONS].watch(range.clone(), next);
    }
    clients.iter_mut().for_each(RawClient::assert_all_wait);
    sleep(TURNS_FORGOTTEN);
    cluster.kvctl_line("del d/ --prefix --yes").ok();
    sleep(TURNS_MEASURED);
    let status = node.get("/status").expect("it runs").json();
    // This answers the watchers of other keys, so that all can be checked.
    cluster.kvctl_line("set ez 1").ok();
    for number in 0..ranges.len() {
        let answer = clients[number % CONNECTIONS].receive();
        assert!(matches!(answer.body, Response::Changes(_)));
    }
    Duration::from_micros(status["longest_turn_us"].as_u64().expect("a number"))
}

fn unread_bytes() -> u64 {
    let cluster = filled(2_000);
    let node = &cluster.nodes[0];
    let before = node.memory_bytes();
    let mut client = RawClient::connect(node);
    for _ in 0..UNREAD_WATCHES {
        client.watch(KeyRange::Prefix("d/".into()), 1);
    }
    sleep(TURNS_MEASURED);
    node.memory_bytes().saturating_sub(before)
}
