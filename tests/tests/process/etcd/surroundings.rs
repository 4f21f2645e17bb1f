//! Tests what monitors and scripts for etcd count on.

use std::net::{SocketAddr, TcpStream};

use kvd_tests::{
    Cluster, EtcdAccess, HttpAnswer, NodeProcess, eventually, free_port, http_request,
};
use serde_json::{Value, json};

/// The series that etcd's alert rules and dashboard read, and some that other dashboards do.
const SERIES: &str =
    "etcd_disk_backend_commit_duration_seconds_bucket etcd_disk_wal_fsync_duration_seconds_bucket
    etcd_mvcc_db_total_size_in_bytes etcd_mvcc_db_total_size_in_use_in_bytes etcd_mvcc_put_total
    etcd_network_client_grpc_received_bytes_total etcd_network_client_grpc_sent_bytes_total
    etcd_network_peer_received_bytes_total etcd_network_peer_round_trip_time_seconds_bucket
    etcd_network_peer_sent_bytes_total etcd_network_peer_sent_failures_total etcd_server_has_leader
    etcd_server_id etcd_server_is_learner etcd_server_leader_changes_seen_total
    etcd_server_proposals_failed_total etcd_server_quota_backend_bytes etcd_server_version
    grpc_server_handled_total grpc_server_handling_seconds_bucket grpc_server_started_total
    etcd_mvcc_delete_total etcd_mvcc_range_total etcd_mvcc_txn_total etcd_server_health_failures
    etcd_debugging_mvcc_compact_revision etcd_debugging_mvcc_watch_stream_total
    etcd_cluster_version process_max_fds process_resident_memory_bytes";

fn post(cluster: &Cluster, path: &str, body: &Value) -> HttpAnswer {
    http_request(
        cluster.nodes[0].etcd(),
        "POST",
        &format!("/v3/{path}"),
        &[],
        body.to_string().as_bytes(),
    )
    .expect("an answer")
}

fn metric(to: SocketAddr, name: &str) -> Option<f64> {
    let text = http_request(to, "GET", "/metrics", &[], b"").ok()?.text();
    text.lines()
        .find(|line| line.split([' ', '{']).next() == Some(name))?
        .rsplit(' ')
        .next()?
        .parse()
        .ok()
}

#[test]
fn both_ports_have_the_series_of_etcds_rules_and_they_follow_the_cluster() {
    let mut cluster = Cluster::builder()
        .nodes(2)
        .etcd(EtcdAccess::Plain)
        .set("limits", "memory_bytes", "64MiB")
        .build();
    let ports = [cluster.nodes[0].etcd(), cluster.nodes[0].http];
    for name in SERIES.split_whitespace() {
        eventually(name, || ports.iter().all(|to| metric(*to, name).is_some()));
    }
    let value = |name| metric(ports[0], name).unwrap();
    let put = |number| {
        post(
            &cluster,
            "kv/put",
            &json!({ "key": format!("{number:04}"), "value": "A".repeat(200_000) }),
        )
    };
    assert!((0..2_000).any(|number| put(number).code == 429));
    eventually("the metric", || value("kvd_store_full") == 1.0);
    let quota = value("etcd_server_quota_backend_bytes");
    assert!(value("etcd_mvcc_db_total_size_in_bytes") > 0.95 * quota);
    let status = || post(&cluster, "maintenance/status", &json!({})).json();
    assert_eq!(status()["dbSizeQuota"], quota.to_string());
    eventually("the error", || {
        status()["errors"]
            .to_string()
            .contains("the memory is full")
    });
    assert_eq!(
        post(&cluster, "maintenance/alarm", &json!({})).json()["alarms"],
        json!(null)
    );
    eventually("a full store to be ready", || {
        cluster.nodes[0].get("/readyz").unwrap().code == 200
    });

    let before = value("etcd_network_peer_sent_failures_total");
    cluster.nodes[1].stop();
    eventually("a failure", || {
        value("etcd_network_peer_sent_failures_total") > before
    });
}

#[test]
fn learner_stays_one_until_it_is_promoted() {
    let mut cluster = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain).build();
    let [address, http] = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
    let added = post(
        &cluster,
        "cluster/member/add",
        &json!({ "peerURLs": [format!("https://{address}")], "isLearner": true }),
    )
    .json();
    let name = format!("127-0-0-1-{}", address.port());
    cluster
        .kvctl_line(&format!(
            "member add {name}={address} --http {name}={http} --bundle secrets/{name}.kvd"
        ))
        .ok();
    cluster.kvctl_line("node discard-log n1").ok();
    cluster.nodes[0].stop();
    cluster.start_all();
    let mut node = NodeProcess::new(
        name,
        cluster.home().join("learner"),
        address,
        http,
        cluster.programs.kvd.clone(),
    );
    cluster.join(&node).ok();
    node.start();
    let passes = |path| node.get(path).is_some_and(|it| it.code == 200);
    eventually("the learner to catch up", || {
        passes("/readyz?exclude=non_learner")
    });
    // A later member shows that the leader has had its chance.
    cluster.add_node("n3", &["add"]);
    eventually("n3 to vote", || {
        cluster.nodes[1]
            .get("/readyz")
            .is_some_and(|it| it.code == 200)
    });
    assert!(!passes("/readyz"));
    eventually("the promotion", || {
        post(
            &cluster,
            "cluster/member/promote",
            &json!({ "ID": added["member"]["ID"] }),
        )
        .code
            == 200
    });
    eventually("the voter to be ready", || passes("/readyz"));
}

#[test]
fn limits_of_the_node_raise_those_of_etcd() {
    let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain);
    let cluster = builder
        .set("limits", "value_bytes", "3MiB")
        .set("limits", "txn_ops", 512)
        .build();
    let put = |base64| {
        post(
            &cluster,
            "kv/put",
            &json!({ "key": "YQ==", "value": "A".repeat(base64) }),
        )
        .code
    };
    assert_eq!([(4 << 20) - 100, 4 << 20].map(put), [200, 400]);
    let step = |number| json!({ "request_put": { "key": format!("{number:04}") } });
    let txn = |count| {
        post(
            &cluster,
            "kv/txn",
            &json!({ "success": (0..count).map(step).collect::<Vec<_>>() }),
        )
        .code
    };
    assert_eq!([512, 513].map(txn), [200, 400]);
}

#[test]
fn quiet_connections_are_probed_and_refusals_name_their_cause() {
    let cluster = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain).build();
    let to = cluster.nodes[0].etcd();
    let quiet = TcpStream::connect(to).unwrap();
    // The state is "established", and the timer that of keep-alive.
    let row = format!(
        ":{:04X} 0100007F:{:04X} 01 00000000:00000000 02:",
        to.port(),
        quiet.local_addr().unwrap().port()
    );
    eventually("the timer", || {
        std::fs::read_to_string("/proc/net/tcp")
            .unwrap()
            .contains(&row)
    });

    assert!(
        cluster
            .kvd(&["run", "--data-dir", "x"])
            .expect_code(2)
            .stderr
            .contains("a flag of etcd")
    );
    cluster.kvctl_line("auth enable").ok();
    let refused = http_request(
        to,
        "POST",
        "/v3/kv/range",
        &[("Authorization", "wrong")],
        b"{}",
    )
    .unwrap();
    assert_eq!(refused.header("www-authenticate").unwrap(), "Bearer");
}
