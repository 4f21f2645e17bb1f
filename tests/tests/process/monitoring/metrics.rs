//! `GET /metrics`, and the alert rules and the dashboard that use it.

use std::collections::BTreeSet;

use kvd_tests::{Cluster, eventually, http_request};
use serde_json::Value;

/// Each of these writes ends one request of a watch.
const WATCHED_WRITES: u32 = 20;

/// The value of a metric, by its name and labels.
pub(crate) fn value(text: &str, metric: &str) -> Option<f64> {
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix(metric)?.strip_prefix(' '));
    line?.parse().ok()
}

/// The names of kvd's metrics in a text.
fn names(text: &str) -> BTreeSet<&str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    words.filter(|word| word.starts_with("kvd_")).collect()
}

#[test]
fn metrics_follow_the_work_and_rules_and_dashboard_use_existing_ones() {
    let mut cluster = Cluster::steady();
    for number in 0..20 {
        cluster
            .kvctl(&["set", &format!("key{number}"), "value"])
            .ok();
    }
    let leader = cluster.leader();
    let read = || {
        let answer = cluster.nodes[leader].get("/metrics").expect("an answer");
        assert_eq!(answer.code, 200);
        answer.text()
    };
    // The times of writes are added once in a second.
    let written = "kvd_write_stage_duration_seconds_count{stage=\"log\"}";
    eventually("the writes", || {
        value(&read(), written).is_some_and(|count| count >= 20.0)
    });
    cluster.kvctl_at(leader, &["get", "key1"]).ok();
    eventually("the read", || {
        let reads = "kvd_requests_total{op=\"read\",result=\"ok\"}";
        value(&read(), reads).is_some_and(|count| count >= 1.0)
    });
    let text = read();
    for (metric, least) in [
        ("kvd_raft_is_leader", 1.0),
        ("kvd_raft_has_leader", 1.0),
        ("kvd_raft_commit_index", 21.0),
        ("kvd_raft_voters", 3.0),
        ("kvd_raft_leader_changes_total", 0.0),
        ("kvd_wal_fsync_duration_seconds_count", 20.0),
        ("kvd_disk_free_bytes", 1.0),
        ("kvd_requests_total{op=\"write\",result=\"ok\"}", 0.0),
        ("kvd_request_duration_seconds_count{op=\"read\"}", 1.0),
        ("kvd_raft_proposals_pending", 0.0),
        // 20 entries of at least 32 bytes.
        ("kvd_wal_append_bytes_total", 640.0),
        ("kvd_wal_segments", 1.0),
        ("kvd_snapshot_duration_seconds_count{op=\"write\"}", 0.0),
        ("process_cpu_seconds_total", 0.0),
        ("process_resident_memory_bytes", 1e6),
    ] {
        let found = value(&text, metric);
        assert!(found.is_some_and(|it| it >= least), "{metric}:\n{text}");
    }
    assert!(text.contains("kvd_peer_behind{peer=\"n"), "{text}");
    let others = cluster.nodes.iter().map(|node| &node.name);
    for peer in others.filter(|name| **name != cluster.nodes[leader].name) {
        let linked = value(&text, &format!("kvd_peer_connected{{peer=\"{peer}\"}}"));
        let rtt = value(&text, &format!("kvd_peer_rtt_seconds{{peer=\"{peer}\"}}"));
        let sent = format!("kvd_peer_bytes_total{{peer=\"{peer}\",direction=\"sent\"}}");
        assert_eq!(linked, Some(1.0), "{text}");
        assert!(
            rtt > Some(0.0) && value(&text, &sent) > Some(640.0),
            "{text}"
        );
    }

    let rules = include_str!("../../../../deploy/helm/prometheus.rules.yml");
    let dashboard = include_str!("../../../../deploy/grafana.json");
    let dashboard: Value = serde_json::from_str(dashboard).expect("the dashboard is JSON");
    let panels = dashboard["panels"].as_array().expect("a list").iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().expect("a list"));
    let queries = targets.map(|target| target["expr"].as_str().expect("a query"));
    let queries: String = queries.collect::<Vec<_>>().join("\n");
    let known = names(&text);
    for (used, least) in [(names(rules), 7), (names(&queries), 12)] {
        assert!(used.len() >= least, "{used:?}");
        let unknown: Vec<_> = used.difference(&known).collect();
        assert!(unknown.is_empty(), "{unknown:?}");
    }
}

#[test]
fn format_follows_the_accept_header() {
    let cluster = Cluster::builder().nodes(1).build();
    for (accept, is_open) in [
        ("text/plain", false),
        ("application/openmetrics-text", true),
    ] {
        let headers = [("Accept", accept)];
        let answer = http_request(cluster.nodes[0].http, "GET", "/metrics", &headers, b"");
        let answer = answer.expect("it runs");
        let (kind, text) = (answer.header("content-type"), answer.text());
        assert!(kind.is_some_and(|it| it.starts_with(accept)), "{accept}");
        assert_eq!(text.ends_with("# EOF\n"), is_open, "{text}");
        assert!(text.contains("\nkvd_build_info{version="), "{text}");
    }
}

#[test]
fn first_leader_is_no_change_and_a_leader_of_a_newer_term_is_one() {
    let mut cluster = Cluster::builder().nodes(1).build();
    let read = |cluster: &Cluster, metric: &str| {
        let text = cluster.nodes[0].get("/metrics").expect("it runs").text();
        value(&text, metric).expect("the metric exists")
    };
    cluster.leader();
    assert_eq!(read(&cluster, "kvd_raft_leader_changes_total"), 0.0);
    cluster.add_node("n2", &["add"]);
    eventually("n2 to lead", || {
        cluster.kvctl_line("leader transfer n2").code == 0
    });
    eventually("the change to count", || {
        read(&cluster, "kvd_raft_leader_changes_total") >= 1.0
    });
}

#[test]
fn watches_are_no_requests_and_buckets_reach_beyond_ten_seconds() {
    let cluster = Cluster::builder().nodes(1).build();
    let node = &cluster.nodes[0];
    let read = || node.get("/metrics").expect("it runs").text();
    let count = |op: &str| {
        let metric = format!("kvd_request_duration_seconds_count{{op=\"{op}\"}}");
        value(&read(), &metric).expect("the metric exists")
    };
    let mut watch = kvd_tests::http_events(node.http, "/watch/color", &[]).expect("a stream");
    for _ in 0..WATCHED_WRITES {
        let answer = http_request(node.http, "POST", "/set/color", &[], b"red");
        assert_eq!(answer.expect("it runs").code, 200);
        assert!(watch.any(|event| event.data.contains("color")));
    }
    eventually("the writes to count", || {
        count("write") >= f64::from(WATCHED_WRITES)
    });
    assert!(count("other") < f64::from(WATCHED_WRITES), "{}", read());
    assert!(read().contains("le=\"13.1072\""), "{}", read());
}

#[test]
fn verbose_readiness_lists_each_check() {
    let mut cluster = Cluster::start();
    let node = cluster.leader();
    let read = |path: &str| {
        let answer = cluster.nodes[node].get(path).expect("an answer");
        (answer.code, answer.text())
    };
    assert_eq!(read("/readyz"), (200, "ok\n".into()));
    let checks = "[+] member ok\n[+] leader ok\n[+] disk ok\n[+] log ok\n[+] state ok\nok\n";
    assert_eq!(read("/readyz?verbose"), (200, checks.into()));
    assert_eq!(read("/readyz?verbose=0"), (200, "ok\n".into()));
    for other in (0..3).filter(|other| *other != node) {
        cluster.nodes[other].pause();
    }
    eventually("the node to know no leader", || {
        cluster.nodes[node].get("/readyz").expect("an answer").code == 503
    });
    let answer = cluster.nodes[node]
        .get("/readyz?verbose")
        .expect("an answer");
    let text = answer.text();
    assert!(
        text.contains("[+] disk ok") && !text.contains("[+] leader"),
        "{text}"
    );
    assert!(text.contains("[-] no leader"), "{text}");
}
