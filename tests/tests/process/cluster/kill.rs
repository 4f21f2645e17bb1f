//! Tests `kill -9` under load: no acknowledged write is lost, and none takes effect twice.

use std::fmt::Write as _;

use kvd::kv::command::KeyValue;
use kvd_tests::{Cluster, Load, dump, run_command};
use test_tier::long;

/// A sorted list of different words, each with a value.
fn word_list(count: usize) -> String {
    const SYLLABLES: [&str; 16] = [
        "ba", "ce", "di", "fo", "gu", "ha", "ke", "li", "mo", "nu", "pa", "re", "si", "to", "vu",
        "za",
    ];
    let mut text = String::new();
    for number in 0..count {
        let word: String = (0..5)
            .rev()
            .map(|place| SYLLABLES[number >> (place * 4) & 15])
            .collect();
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{word}\tthe word number {number}");
    }
    text
}

/// The leader is killed during an import and while 16 clients increment a counter. The import
/// completes, every node's local export equals the input, and every key has version 1. The counter
/// equals the number of acknowledged increments.
#[test]
#[ignore = "slow"]
fn an_import_and_a_counter_survive_the_death_of_the_leader() {
    let count = if long() { 100_000 } else { 10_000 };
    let mut cluster = Cluster::start();
    let input = word_list(count);
    let file = cluster.home().join("words.tsv");
    std::fs::write(&file, &input).expect("the test owns the directory");
    let counter = Load::counting(&cluster, 16, "~counter");
    counter.wait_for_more(200);
    // Slow enough for the import to last longer than several elections.
    let rate = (count / 5).to_string();
    let path = file.display().to_string();
    let command = cluster.kvctl_command(&["import", "--timeout", "60s", "--rate", &rate, &path]);
    let import = std::thread::spawn(move || run_command(command, b""));
    let first = format!("/get/{}", input.split('\t').next().unwrap_or_default());
    cluster.eventually_at_leader("the first line of the import", |leader| {
        cluster.nodes[leader]
            .get(&first)
            .is_some_and(|answer| answer.code == 200)
    });
    let leader = cluster.kill_leader();
    assert!(!import.is_finished(), "the leader was killed in the middle");
    counter.wait_for_more(200);
    cluster.nodes[leader].start();
    let imported = import.join().expect("kvctl ends").expect_code(0);
    assert!(
        imported.stderr.contains(&count.to_string())
            || imported.text().contains(&count.to_string()),
        "{imported:?}"
    );
    let counted = counter.finish();
    assert_eq!(
        (counted.counted_unknown, counted.failed.len()),
        (0, 0),
        "retries find the new leader"
    );

    let held = dump(&cluster);
    let (counter, words): (Vec<&KeyValue>, Vec<&KeyValue>) =
        held.iter().partition(|item| item.key == "~counter");
    assert_eq!(
        counter[0].value,
        counted.counted.to_string(),
        "increments that were acknowledged"
    );
    assert_eq!(counter[0].version, counted.counted);
    assert_eq!(words.len(), count);
    assert!(
        words.iter().all(|item| item.version == 1),
        "every key was written once"
    );
    cluster.kvctl(&["del", "~counter"]).ok();
    cluster.wait_converged();
    for node in 0..3 {
        let exported = cluster.local_export(node);
        assert!(
            exported == input.as_bytes(),
            "the local export of n{} is not the input",
            node + 1
        );
    }
}

/// All three processes are killed at once under the load of 16 clients, and restarted, several
/// times.
#[test]
#[ignore = "slow"]
fn nothing_acknowledged_is_missing_after_all_were_killed() {
    let rounds = if long() { 10 } else { 3 };
    let mut cluster = Cluster::start();
    let mut outcomes = kvd_tests::Acknowledged::default();
    for round in 0..rounds {
        let load = Load::writing(&cluster, 16, &format!("round{round}"));
        load.wait_for_more(300);
        for node in &mut cluster.nodes {
            node.kill();
        }
        cluster.start_all();
        load.wait_for_more(50);
        outcomes.merge(load.finish());
        outcomes.check(&dump(&cluster));
    }
    cluster.wait_converged();
    println!(
        "{} acknowledged, {} unknown, {} failed",
        outcomes.written.len(),
        outcomes.unknown.len(),
        outcomes.failed.len()
    );
}
