//! Stress test: servers are killed, paused and restarted continuously under load, with many
//! elections.

use std::time::{Duration, Instant};

use kvd::kv::command::KeyValue;
use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::{Cluster, Load, PATIENCE, dump, seeded_rng, wait_for};

const COUNTER: &str = "~counter";

/// Time between two kills, pauses or restarts, in milliseconds.
const STEP_MS: std::ops::Range<u64> = 50..500;

/// The default timeouts.
const ORDINARY: [(&str, &str, &str); 2] = [
    ("raft", "heartbeat", "50ms"),
    ("raft", "election_timeout", "300ms"),
];

/// Very short timeouts of two to four ticks: in half of all elections, two candidates start at the
/// same tick, and every delay of the machine causes an election.
const HASTY: [(&str, &str, &str); 2] = [
    ("raft", "heartbeat", "2ms"),
    ("raft", "election_timeout", "20ms"),
];

#[derive(Debug, Default)]
struct Done {
    restarts: u64,
    pauses: u64,
    blackouts: u64,
}

/// One or all servers are killed and restarted every 50 to 500 ms, and leaders are paused for
/// longer than an election timeout. In the last phase, the timeouts are so short that elections
/// follow each other. No acknowledged write is missing, none took effect twice, no failed write
/// took effect, and all nodes have the same data.
///
/// # Panics
/// One of these does not hold.
pub fn stress(duration: Duration) {
    let mut rng = seeded_rng();
    let mut cluster = Cluster::builder().not_started().build();
    restart_all(&mut cluster, &ORDINARY);
    cluster.leader();
    let writers = Load::writing(&cluster, 8, "stress");
    let counters = Load::counting(&cluster, 4, COUNTER);
    writers.wait_for_more(10);
    let first_term = newest_term(&cluster);

    let done = die_and_wake(&mut cluster, &mut rng, duration * 4 / 5);
    writers.wait_for_more(50);
    counters.wait_for_more(50);
    let term = newest_term(&cluster);
    assert!(term > first_term, "no leader died: {done:?}");

    restart_all(&mut cluster, &HASTY);
    std::thread::sleep(duration / 5);
    let forced = newest_term(&cluster) - term;
    restart_all(&mut cluster, &ORDINARY);
    writers.wait_for_more(50);
    counters.wait_for_more(50);

    let mut outcomes = writers.finish();
    outcomes.merge(counters.finish());
    let held = dump(&cluster);
    println!(
        "{} restarts, {} pauses of the leader, {} elections; {forced} elections with timeouts of two to four ticks; {} writes acknowledged, \
         {} unknown, {} failed, {} missing",
        done.restarts,
        done.pauses,
        term - first_term,
        outcomes.written.len() as u64 + outcomes.counted,
        outcomes.unknown.len() as u64 + outcomes.counted_unknown,
        outcomes.failed.len(),
        outcomes.missing(&held).len()
    );
    outcomes.check(&held);
    outcomes.check_counter(COUNTER, &held);
    cluster.wait_converged();
    let expected = as_tsv(&held);
    for node in 0..cluster.nodes.len() {
        assert!(
            cluster.local_export(node) == expected,
            "n{} holds something else",
            node + 1
        );
    }
}

/// Kills and pauses nodes, and restarts or continues them, until the time is over. All nodes run
/// afterwards.
fn die_and_wake(cluster: &mut Cluster, rng: &mut StdRng, duration: Duration) -> Done {
    let mut done = Done::default();
    let start = Instant::now();
    // A short run too must end a leader.
    while start.elapsed() < duration || done.blackouts == 0 {
        step(rng);
        let is_late = start.elapsed() >= duration;
        match if is_late { 0 } else { rng.random_range(0..10) } {
            0 => {
                cluster.nodes.iter_mut().for_each(|node| node.kill());
                step(rng);
                cluster.start_all();
                done.restarts += cluster.nodes.len() as u64;
                done.blackouts += 1;
            }
            1..4 => {
                let Some(leader) = some_leader(cluster) else {
                    continue;
                };
                cluster.nodes[leader].pause();
                // Longer than the shortest election timeout, and in half of the cases longer than
                // the longest one.
                std::thread::sleep(Duration::from_millis(rng.random_range(300..900)));
                cluster.nodes[leader].resume();
                done.pauses += 1;
            }
            _ => {
                let node = rng.random_range(0..cluster.nodes.len());
                cluster.nodes[node].kill();
                step(rng);
                cluster.nodes[node].start();
                done.restarts += 1;
            }
        }
    }
    done
}

/// A node that reports that it is leader.
fn some_leader(cluster: &Cluster) -> Option<usize> {
    let mut nodes = 0..cluster.nodes.len();
    nodes.find(|node| {
        cluster
            .view(*node)
            .is_some_and(|view| view.role == "leader")
    })
}

fn step(rng: &mut StdRng) {
    std::thread::sleep(Duration::from_millis(rng.random_range(STEP_MS)));
}

fn restart_all(cluster: &mut Cluster, settings: &[(&str, &str, &str)]) {
    let settings: Vec<_> = settings
        .iter()
        .map(|(section, key, value)| (*section, *key, toml::Value::from(*value)))
        .collect();
    for node in &mut cluster.nodes {
        if node.is_started() {
            node.kill();
        }
        node.configure(&settings);
    }
    cluster.start_all();
}

/// The highest term of any node; it grows with each election.
fn newest_term(cluster: &Cluster) -> u64 {
    let nodes = 0..cluster.nodes.len();
    let terms = nodes.map(|node| {
        let view = wait_for("the status of a node", PATIENCE, || cluster.view(node));
        view.term
    });
    terms.max().unwrap_or_default()
}

/// The keys in the format of `kvctl export`; none of them needs escapes.
fn as_tsv(held: &[KeyValue]) -> Vec<u8> {
    let mut text = Vec::new();
    for item in held {
        text.extend_from_slice(&item.key);
        text.push(b'\t');
        text.extend_from_slice(&item.value);
        text.push(b'\n');
    }
    text
}
