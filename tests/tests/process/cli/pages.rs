//! Tests that commands that read many pages of keys show a single consistent state.

use std::sync::atomic::{AtomicBool, Ordering};

use kvd::client::Client;
use kvd::kv::command::{Op, Txn};
use kvd_tests::{Cluster, PATIENCE, client_options, open_runtime};

/// Number of keys; more than three pages.
const KEYS: usize = 4_000;

fn put(key: &str, value: u64) -> Op {
    Op::Put {
        key: key.to_owned().into(),
        value: value.to_string().into(),
        want_previous: false,
    }
}

/// Always writes the first and the last key together.
fn write_pairs(cluster: &Cluster, stop: &AtomicBool) {
    let runtime = open_runtime();
    runtime.block_on(async {
        let client = Client::new(client_options(cluster, PATIENCE));
        for number in 1.. {
            let pair = Txn {
                then: vec![put("k-first", number), put("k-zlast", number)],
                ..Txn::default()
            };
            client.write(pair.into()).await.expect("the cluster serves");
            if stop.load(Ordering::Relaxed) {
                break;
            }
        }
        client.close().await;
    });
}

#[test]
#[ignore = "slow"]
fn keys_written_together_are_read_together() {
    let cluster = Cluster::start();
    let lines: String = (0..KEYS).map(|key| format!("k-m{key:05}\tv\n")).collect();
    cluster
        .kvctl_with(&["import", "--format", "tsv", "-"], lines.as_bytes())
        .ok();
    // Any node may answer the local read.
    cluster.wait_converged();
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_pairs(&cluster, &stop));
        for round in 0..5 {
            for words in [
                &["export"][..],
                &["get", "k-", "--prefix"],
                &["get", "k-", "--range", "l"],
                &["export", "--consistency", "local"],
            ] {
                let message = cluster.kvctl(words).ok();
                let value = |key: &str| {
                    let mut pairs = message.lines().filter_map(|line| line.split_once('\t'));
                    let found = pairs.find(|(found, _)| *found == key);
                    found.map(|(_, value)| value.to_owned())
                };
                let (first, last) = (value("k-first"), value("k-zlast"));
                assert_eq!(first, last, "{words:?}, round {round}");
                assert!(message.lines().count() >= KEYS, "{words:?}");
            }
        }
        stop.store(true, Ordering::Relaxed);
        writer.join().expect("the writer ends");
    });
}
