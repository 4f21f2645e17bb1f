//! What `kvctl` tells about memory, and how it behaves when that is short.

use kvd_tests::{Cluster, EtcdAccess, Ran, eventually, http_request};
use serde_json::Value;

/// The last node has the smallest budget.
fn small_cluster(nodes: usize) -> Cluster {
    let builder = Cluster::builder().nodes(nodes).etcd(EtcdAccess::Plain);
    let mut cluster = builder.not_started().build();
    cluster.nodes[nodes - 1].configure(&[("limits", "memory_bytes", "64MiB".into())]);
    cluster.start_all();
    cluster.leader();
    cluster
}

/// Adds values of this size until one is refused.
fn fill(cluster: &Cluster, bytes: usize) -> Ran {
    let set = |number| {
        let key = format!("full/{bytes}/{number}");
        cluster.kvctl_with(&["set", &key, "--timeout", "60s"], &vec![b'v'; bytes])
    };
    let refused = (0..100).map(set).find(|ran| ran.code != 0);
    refused.expect("a refusal").expect_code(7)
}

fn json(cluster: &Cluster, line: &str) -> Value {
    serde_json::from_str(&cluster.kvctl_line(&format!("-o json {line}")).ok()).expect("an object")
}

fn has_keys_of_bench(cluster: &Cluster) -> bool {
    let count = cluster.kvctl_line("get kvctl-bench/ --prefix --count");
    count.text().trim() != "0"
}

#[test]
fn status_and_refusals_name_the_member_with_the_smallest_budget() {
    let cluster = small_cluster(2);
    let refusal = fill(&cluster, 1_000_000).stderr;
    let help = "delete keys, or give n2 more memory: raise limits.memory_bytes";
    assert!(refusal.contains(help), "{refusal}");
    for text in [refusal, cluster.kvctl_line("status -o table").ok()] {
        assert!(text.contains("memory of n2: keys "), "{text}");
        assert!(
            text.contains("64 MiB, set by limits.memory_bytes"),
            "{text}"
        );
    }
    let memory = &json(&cluster, "status")["memory"];
    assert_eq!(memory["budget_bytes"], 64 << 20);
    assert_eq!(memory["source"], "setting");
    assert_eq!(json(&cluster, "status --node n1")["memory"]["node"], "n1");

    fill(&cluster, 30_000);
    eventually("the full memory in `why slow`", || {
        let told = cluster.kvctl_line("why slow").stderr;
        told.contains("n2: its memory is full")
    });
}

#[test]
fn budget_of_an_absent_member_counts_after_all_others_have_restarted() {
    let mut cluster = small_cluster(3);
    for node in &cluster.nodes[..2] {
        eventually("the budget to be stored", || {
            let file = std::fs::read(node.data_dir().join("budgets")).unwrap_or_default();
            kvd_api::codec::decode::<Vec<(u64, u64)>>(1, &file).is_ok_and(|it| it.len() == 2)
        });
    }
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.nodes[..2].iter_mut().for_each(|node| node.start());
    let refusal = fill(&cluster, 1_000_000).stderr;
    assert!(refusal.contains("a budget of 64 MiB"), "{refusal}");
}

#[test]
fn bench_writes_nothing_if_its_keys_do_not_fit() {
    let cluster = small_cluster(1);
    let ran = cluster
        .kvctl_line("bench --keep --value-bytes 8KiB")
        .expect_code(7);
    assert!(
        ran.stderr.contains("10000 keys would take 80 MiB"),
        "{ran:?}"
    );
    assert!(!has_keys_of_bench(&cluster));
    cluster
        .kvctl_line("bench --keys 1000000000 --duration 100ms")
        .ok();
}

#[test]
fn bench_stops_at_the_first_refusal_for_memory_and_cleans_up() {
    for uses_etcd_api in [false, true] {
        let cluster = small_cluster(1);
        let mut line = "bench --keys 200 --value-bytes 50000 --rate 4 --duration 1h".to_owned();
        if uses_etcd_api {
            line += &format!(" --etcd-api {}", cluster.etcd_url(0));
        }
        let ran = std::thread::scope(|scope| {
            let bench = scope.spawn(|| cluster.kvctl_line(&line));
            eventually("the load", || has_keys_of_bench(&cluster));
            fill(&cluster, 1_000_000);
            bench.join().unwrap().expect_code(7)
        });
        assert!(ran.stderr.contains("no memory left"), "{ran:?}");
        assert!(!ran.stderr.contains("nothing was written"), "{ran:?}");
        assert!(!has_keys_of_bench(&cluster));
    }
}

#[test]
fn leases_without_keys_are_revoked_together() {
    let cluster = small_cluster(1);
    // Each write leaves the previous lease without a key.
    for _ in 0..600 {
        let answer = http_request(cluster.nodes[0].http, "PUT", "/set/k?ttl=1h", &[], b"v");
        assert_eq!(answer.expect("an answer").code, 200);
    }
    for (flag, revoked) in [(" --dry-run", 599), ("", 599), ("", 0)] {
        let result = json(&cluster, &format!("lease revoke --without-keys{flag}"));
        assert_eq!(result["revoked"], revoked);
    }
    assert_eq!(cluster.kvctl_line("get k").ok().trim(), "v");
    cluster.kvctl_line("lease revoke").expect_code(2);
    cluster
        .kvctl_line("lease revoke 1 --without-keys")
        .expect_code(2);
}
