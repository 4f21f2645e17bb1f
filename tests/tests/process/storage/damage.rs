//! Tests damaged log files: a single node refuses to start, and a node with peers repairs its log.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use kvd_tests::{
    Acknowledged, Cluster, Load, RecordPlace, dump, eventually, find_records, seeded_rng,
};
use rand::RngExt as _;
use test_tier::long;

/// Starts a cluster under load; returns it with the outcomes of all requests.
fn loaded(nodes: usize) -> (Cluster, Acknowledged) {
    let cluster = Cluster::builder().nodes(nodes).build();
    let load = Load::writing(&cluster, 4, "damage");
    load.wait_for_more(200);
    let outcomes = load.finish();
    cluster.wait_converged();
    (cluster, outcomes)
}

/// As [`loaded`], with all nodes stopped.
fn stopped_after_load(nodes: usize) -> (Cluster, Acknowledged) {
    let (mut cluster, outcomes) = loaded(nodes);
    for node in &mut cluster.nodes {
        node.kill();
    }
    (cluster, outcomes)
}

fn flip(file: &Path, offset: u64, bit: u8) {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .open(file)
        .expect("the node is stopped");
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)
        .expect("within the file");
    file.write_all_at(&[byte[0] ^ 1 << bit], offset)
        .expect("within the file");
}

/// Flips a random bit in this record.
fn damage(record: &RecordPlace, rng: &mut impl rand::Rng) {
    let offset = rng.random_range(record.start..record.end);
    flip(&record.file, offset, rng.random_range(0..8));
}

/// The log records of a stopped node, except the newest ones, which may never have been
/// acknowledged.
fn acknowledged_records(cluster: &Cluster, node: usize) -> Vec<RecordPlace> {
    let mut records = find_records(&cluster.nodes[node].log_dir(), cluster.id.0);
    assert!(records.len() > 200, "{} records found", records.len());
    records.truncate(records.len() - 20);
    records
}

fn wait_repaired(cluster: &Cluster, node: usize) {
    let name = &cluster.nodes[node].name;
    eventually(&format!("{name} to have its log back"), || {
        cluster
            .view(node)
            .is_some_and(|view| view.storage == "ok" && view.damaged == 0)
    });
}

/// A node without peers refuses to start if any bit of a synced record is flipped, and names the
/// file, the offset and the index. After the bit is restored, it starts with all its data.
#[test]
#[ignore = "slow"]
fn a_flipped_bit_in_the_synced_log_of_a_single_node_is_refused() {
    let places = if long() { 100 } else { 10 };
    let mut rng = seeded_rng();
    let (mut cluster, outcomes) = stopped_after_load(1);
    let records = find_records(&cluster.nodes[0].log_dir(), cluster.id.0);
    assert!(records.len() > 200, "{} records found", records.len());
    for _ in 0..places {
        let record = &records[rng.random_range(0..records.len())];
        let (offset, bit) = (
            rng.random_range(record.start..record.end),
            rng.random_range(0..8),
        );
        flip(&record.file, offset, bit);
        let (code, line) = cluster.nodes[0].start_refused(&[]);
        assert_eq!(code, 65, "bit {bit} at {offset} of {record:?}: {line}");
        assert_names(&line, record);
        flip(&record.file, offset, bit);
    }
    cluster.start_all();
    cluster.leader();
    outcomes.check(&dump(&cluster));
    cluster.wait_converged();
}

#[track_caller]
fn assert_names(line: &str, record: &RecordPlace) {
    assert!(line.starts_with("exit 65: "), "{line}");
    assert!(
        line.contains(&format!("file={}", record.file.display())),
        "{record:?}: {line}"
    );
    assert!(
        line.contains(&format!("index={}", record.index)),
        "{record:?}: {line}"
    );
    let offset = line
        .split("offset=")
        .nth(1)
        .and_then(|rest| rest.split(' ').next()?.parse::<u64>().ok());
    let offset = offset.unwrap_or_else(|| panic!("no offset: {line}"));
    assert!(
        (record.start..record.end).contains(&offset),
        "{record:?}: {line}"
    );
}

/// Bytes after the last synced record, such as the first half of a record, count as a torn write,
/// and the node starts without them.
#[test]
fn a_torn_tail_that_was_never_synced_is_accepted() {
    let mut rng = seeded_rng();
    let (mut cluster, outcomes) = stopped_after_load(3);
    for node in 0..3 {
        let records = find_records(&cluster.nodes[node].log_dir(), cluster.id.0);
        let last = records.last().expect("there is a log");
        let end = last.end.next_multiple_of(8);
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(&last.file)
            .expect("the node is stopped");
        let torn = if node == 1 {
            let mut half =
                vec![0; usize::try_from((last.end - last.start) / 2).expect("a record is small")];
            file.read_exact_at(&mut half, last.start)
                .expect("within the file");
            half
        } else {
            (0..rng.random_range(1..300))
                .map(|_| rng.random())
                .collect()
        };
        file.write_all_at(&torn, end).expect("a segment has room");
    }
    cluster.start_all();
    cluster.leader();
    outcomes.check(&dump(&cluster));
    cluster.kvctl(&["set", "damage-after", "sound"]).ok();
    cluster.wait_converged();
    assert_eq!(cluster.local_export(0), cluster.local_export(1));
    assert_eq!(cluster.local_export(0), cluster.local_export(2));
}

/// Case 53: two of three nodes have damaged entries, at different indexes. They repair them from
/// each other and from the third node, and no acknowledged write is lost.
#[test]
fn damage_on_two_nodes_in_different_entries_is_repaired() {
    let per_node = if long() { 20 } else { 5 };
    let mut rng = seeded_rng();
    let (mut cluster, outcomes) = stopped_after_load(3);
    let first = acknowledged_records(&cluster, 0);
    let second = acknowledged_records(&cluster, 1);
    for _ in 0..per_node {
        // Even indexes on one node, odd ones on the other.
        let even = first[rng.random_range(0..first.len())].index & !1;
        let odd = second[rng.random_range(0..second.len())].index | 1;
        let of = |records: &[RecordPlace], index| {
            records.iter().find(|record| record.index == index).cloned()
        };
        of(&first, even).inspect(|record| damage(record, &mut rng));
        of(&second, odd).inspect(|record| damage(record, &mut rng));
    }
    cluster.start_all();
    cluster.leader();
    for node in 0..2 {
        wait_repaired(&cluster, node);
        cluster.nodes[node].wait_logged("damage found in the log");
    }
    outcomes.check(&dump(&cluster));
    cluster.kvctl(&["set", "damage-after", "repaired"]).ok();
    cluster.wait_converged();
    for node in &mut cluster.nodes {
        node.kill();
    }
    // The repaired entries are durable.
    cluster.start_all();
    cluster.leader();
    outcomes.check(&dump(&cluster));
    for node in 0..3 {
        wait_repaired(&cluster, node);
    }
}

/// Case 53: the only other node with the entry is down. The cluster waits, and reports which node
/// it waits for.
#[test]
fn nodes_that_lost_the_same_entry_wait_for_its_only_holder() {
    let mut rng = seeded_rng();
    let (mut cluster, outcomes) = stopped_after_load(3);
    let records = acknowledged_records(&cluster, 0);
    let index = records[rng.random_range(0..records.len())].index;
    for node in 0..2 {
        let records = acknowledged_records(&cluster, node);
        let record = records.iter().find(|record| record.index == index);
        damage(record.expect("both hold it"), &mut rng);
        cluster.nodes[node].start();
        cluster.nodes[node].wait_listening();
    }
    for node in 0..2 {
        eventually("a node to say that it waits for n3", || {
            cluster.view(node).is_some_and(|view| {
                view.storage == "repairing"
                    && view.damaged == 1
                    && view.repair_waits_for.contains(&"n3".to_owned())
            })
        });
    }
    let shown = cluster.kvctl(&["status"]);
    let shown = String::from_utf8_lossy(&shown.stdout).into_owned() + &shown.stderr;
    assert!(shown.contains("repairing"), "{shown}");
    assert_eq!(cluster.agreed_leader(), None, "neither votes");
    cluster.nodes[2].start();
    cluster.leader();
    for node in 0..2 {
        wait_repaired(&cluster, node);
    }
    outcomes.check(&dump(&cluster));
    cluster.wait_converged();
}

/// Damage is found while the node runs, before the entry is needed.
#[test]
fn rot_under_a_running_node_is_found_and_repaired() {
    let mut rng = seeded_rng();
    let (mut cluster, outcomes) = loaded(3);
    let leader = cluster.leader();
    let follower = (0..3)
        .find(|node| *node != leader)
        .expect("there are three");
    let records = acknowledged_records(&cluster, follower);
    let record = &records[rng.random_range(0..records.len())];
    damage(record, &mut rng);
    cluster.nodes[follower].wait_logged("repaired 1, 0 left");
    wait_repaired(&cluster, follower);
    cluster.nodes[follower].kill();
    cluster.nodes[follower].start();
    cluster.nodes[follower].wait_listening();
    cluster.wait_converged();
    outcomes.check(&dump(&cluster));
}

/// `kvctl check scrub` reports a damaged log, and that it is repaired when the peers with the entry are
/// back.
#[test]
fn scrub_says_what_is_damaged_and_later_that_it_is_repaired() {
    let mut rng = seeded_rng();
    let (mut cluster, outcomes) = loaded(3);
    let sound = cluster.kvctl(&["check", "scrub"]).ok();
    assert_eq!(sound.matches("\tPASS\t").count(), 3, "{sound}");
    let records = acknowledged_records(&cluster, 0);
    let record = &records[rng.random_range(0..records.len())];
    // All nodes that could repair it are down.
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    damage(record, &mut rng);
    let scrub = cluster
        .kvctl_at(0, &["check", "scrub", "n1"])
        .expect_code(1);
    let text = scrub.text();
    assert!(text.starts_with("n1\tFAIL\t"), "{text}");
    assert!(text.contains("1 damaged"), "{text}");
    for node in [1, 2] {
        cluster.nodes[node].start();
        cluster.nodes[node].wait_listening();
    }
    wait_repaired(&cluster, 0);
    cluster.wait_converged();
    let sound = cluster.kvctl(&["check", "scrub"]).ok();
    assert_eq!(sound.matches("\tPASS\t").count(), 3, "{sound}");
    outcomes.check(&dump(&cluster));
}
