//! Deletes many keys with one command. The long form has a million, and prints the longest turn of
//! each node.

use std::time::{Duration, Instant};

use kvd::client::Client;
use kvd::kv::command::{Command, CommandResult, KeyRange, Op, OpResult};
use kvd::kv::lease::LeaseChange;
use kvd::kv::transaction::{Step, Transaction};
use kvd_tests::{Cluster, client_options, open_runtime, wait_for};

const PATIENCE: Duration = Duration::from_secs(300);
const KEYS_PER_WRITE: u64 = 100;
const LANES: u64 = 8;
const LEASE: u64 = 0x77;
/// Longer than the period for which a node reports its longest turn.
const TURNS_FORGOTTEN: Duration = Duration::from_secs(12);

fn key_count() -> u64 {
    if test_tier::long() { 1_000_000 } else { 5_000 }
}

fn batch(number: u64) -> Transaction {
    let keys = number * KEYS_PER_WRITE..(number + 1) * KEYS_PER_WRITE;
    let steps = keys.map(|key| Step::PutLeased {
        key: format!("d/{key:078}").into(),
        value: "value".into(),
        lease: LEASE,
        want_previous: false,
    });
    Transaction::new(Vec::new(), steps.collect(), Vec::new())
}

/// A cluster with many keys below `d/`, which have the lease [`LEASE`].
fn filled() -> Cluster {
    let cluster = if test_tier::long() {
        Cluster::builder().as_shipped().build()
    } else {
        Cluster::start()
    };
    let (id, ttl_ms) = (LEASE, 3_600_000);
    write(&cluster, Command::Lease(LeaseChange::Grant { id, ttl_ms }));
    open_runtime().block_on(async {
        let client = Client::new(client_options(&cluster, PATIENCE));
        let lanes = (0..LANES).map(|lane| tokio::spawn(fill_lane(client.clone(), lane)));
        for lane in lanes.collect::<Vec<_>>() {
            lane.await.expect("no client panics");
        }
    });
    cluster.wait_converged();
    cluster
}

async fn fill_lane(client: Client, lane: u64) {
    let batches = 0..key_count() / KEYS_PER_WRITE;
    for number in batches.filter(|number| number % LANES == lane) {
        let written = client.write(Command::from(batch(number))).await;
        assert!(written.expect("the cluster takes writes").succeeded);
    }
}

/// A field of the status of each node.
fn numbers(cluster: &Cluster, field: &str) -> Vec<u64> {
    let nodes = cluster.nodes.iter();
    let answers = nodes.map(|node| wait_for("a status", PATIENCE, || node.get("/status")));
    let number = |status: serde_json::Value| status[field].as_u64().expect("a number");
    answers.map(|answer| number(answer.json())).collect()
}

fn write(cluster: &Cluster, command: Command) -> CommandResult {
    open_runtime().block_on(async {
        let client = Client::new(client_options(cluster, PATIENCE));
        client.write(command).await.expect("the cluster answers")
    })
}

/// Runs a step of the long form, which must not cause an election.
fn measured(cluster: &Cluster, what: &str, step: impl FnOnce()) {
    if !test_tier::long() {
        return step();
    }
    std::thread::sleep(TURNS_FORGOTTEN);
    let terms = numbers(cluster, "term");
    let began = Instant::now();
    step();
    let took = began.elapsed();
    // The old store is dropped, and the turns are reported once a second.
    std::thread::sleep(Duration::from_secs(3));
    let turns = numbers(cluster, "longest_turn_us");
    println!("{what}: {took:.1?}; longest turns of the last ten seconds: {turns:?} us");
    assert_eq!(numbers(cluster, "term"), terms, "{what}");
}

fn delete_prefix() -> Command {
    Command::Op(Op::Delete {
        range: KeyRange::Prefix("d/".into()),
        want_previous: false,
    })
}

/// Checks that the command deletes this many keys, and that the last batch is the revision before.
fn assert_deletes(cluster: &Cluster, command: Command, count: u64) {
    let result = write(cluster, command);
    let previous = Vec::new();
    assert_eq!(result.results, [OpResult::Deleted { count, previous }]);
    assert_eq!(result.revision, key_count() / KEYS_PER_WRITE + 1);
    cluster.wait_converged();
}

#[test]
fn prefix_is_deleted_in_one_revision_and_again_after_a_restart() {
    let mut cluster = filled();
    measured(&cluster, "by prefix", || {
        assert_deletes(&cluster, delete_prefix(), key_count());
    });
    for node in &mut cluster.nodes {
        node.kill();
    }
    cluster.start_all();
    assert_deletes(&cluster, delete_prefix(), 0);
}

#[test]
fn keys_of_a_lease_are_deleted_in_one_revision() {
    let cluster = filled();
    let revoke = Command::Lease(LeaseChange::Revoke { id: LEASE });
    measured(&cluster, "with the lease", || {
        assert_deletes(&cluster, revoke, key_count());
    });
}
