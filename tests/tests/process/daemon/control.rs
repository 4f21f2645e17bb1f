//! Tests `kvctl node` and the reload of the configuration.

use std::fs;

use kvd_tests::{Cluster, PATIENCE, eventually};
use serde_json::json;

#[test]
fn reload_takes_what_it_can_and_names_the_rest() {
    let cluster = Cluster::builder().nodes(1).build();
    let node = &cluster.nodes[0];
    node.configure(&[
        ("limits", "value_bytes", 4.into()),
        ("backup", "dir", "backups".into()),
        ("raft", "heartbeat", "90ms".into()),
    ]);
    let reloaded = cluster.kvctl_line("node reload -o jsonl").json();
    assert_eq!(
        reloaded["applied"],
        json!(["limits.value_bytes", "backup.dir"])
    );
    assert_eq!(reloaded["need_restart"], json!(["raft.heartbeat"]));
    cluster.kvctl_line("set color yellow").expect_code(7);
    node.wait_logged("backup written");

    node.configure(&[("limits", "value_bytes", 6.into())]);
    node.hang_up();
    eventually("the new limit", || {
        cluster.kvctl_line("set color yellow").code == 0
    });
    eventually("a second warning", || {
        node.log()
            .matches(r#"needs a restart key="raft.heartbeat""#)
            .count()
            == 2
    });
}

#[test]
fn reload_with_an_invalid_file_changes_nothing() {
    let cluster = Cluster::builder().nodes(1).build();
    let node = &cluster.nodes[0];
    let refused = |words: [&str; 2]| {
        let message = cluster.kvctl_line("node reload").expect_code(7).stderr;
        assert!(words.iter().all(|word| message.contains(word)), "{message}");
        cluster.kvctl_line("set color yellow").ok();
    };
    node.configure(&[
        ("limits", "value_bytes", 4.into()),
        ("limits", "key_bytes", "long".into()),
    ]);
    refused(["n1/kvd.toml:", "is not a size"]);

    node.configure(&[("limits", "key_bytes", 100.into())]);
    let other = cluster
        .authority()
        .issue_node("n9", 9, 1, &[])
        .expect("signed");
    for (file, text) in [
        ("tls/node.pem", other.cert_pem),
        ("tls/node.key", other.key_pem),
    ] {
        fs::write(node.dir.join(file), text).expect("the test owns the file");
    }
    refused(["tls/node.pem", "node/n9"]);
}

#[test]
fn log_level_returns_after_its_time() {
    let cluster = Cluster::builder().nodes(1).build();
    let node = &cluster.nodes[0];
    cluster.kvctl_line("node log-level debgu").expect_code(7);
    cluster
        .kvctl_line("node log-level info,kvd=debug --for 1h")
        .ok();
    cluster.kvctl_line("set color red").ok();
    node.wait_logged("DEBUG");
    cluster.kvctl_line("node log-level error --for 10ms").ok();
    node.wait_logged(r#"restored filter="info""#);
}

#[test]
fn node_is_drained_and_stopped_only_if_a_quorum_remains() {
    let mut cluster = Cluster::start();
    let ready = |cluster: &Cluster| cluster.nodes[0].get("/readyz").expect("it runs").code;
    cluster.kvctl_line("leader transfer n1 --timeout 60s").ok();
    cluster.kvctl_line("node stop").expect_code(2);
    for verb in ["drain", "stop"] {
        let planned = cluster
            .kvctl_line(&format!("node {verb} n1 --dry-run -o json"))
            .json();
        assert_eq!(planned["after"]["reachable"], 2);
        assert_eq!(ready(&cluster), 200);
    }
    cluster.kvctl_line("node drain n1").ok();
    assert_ne!(cluster.leader(), 0);
    assert_eq!(ready(&cluster), 503);
    assert!(
        cluster
            .kvctl_line("health --wait 60s")
            .ok()
            .contains("n1: drained")
    );
    cluster.kvctl_line("node drain n1 --undo").ok();
    eventually("n1 to be ready", || ready(&cluster) == 200);

    cluster.kvctl_at(0, &["node", "stop"]).ok();
    assert!(cluster.nodes[0].wait_exit(PATIENCE).success());
    cluster.leader();
    cluster.kvctl_line("node stop n2").expect_code(7);
    cluster.kvctl_line("node drain n2").expect_code(7);
    cluster.kvctl_line("node stop n2 --force").ok();
    assert!(cluster.nodes[1].wait_exit(PATIENCE).success());
}

#[test]
fn only_administrators_give_orders() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("cert issue robot").ok();
    for order in [
        "node reload",
        "node log-level error",
        "node drain --force",
        "node stop --force",
        "cert renew --authority",
    ] {
        cluster
            .kvctl_line(&format!("--cert robot.pem --key robot.key {order}"))
            .expect_code(6);
    }
}

#[test]
fn guard_over_the_admin_socket_goes_by_the_links_of_the_node() {
    let mut cluster = Cluster::start();
    let socket = format!("unix:{}", cluster.nodes[0].dir.join("kvd.sock").display());
    let on_server = |cluster: &Cluster, words: &[&str]| {
        let mut command = cluster.kvctl_command(&["--endpoints", &socket]);
        let no_contexts = cluster.home().join("none");
        command.args(words).env("KVCTL_CONFIG", no_contexts);
        kvd_tests::run_command(command, b"")
    };
    let stop = ["node", "stop", "--dry-run"];
    eventually("the guard to agree", || {
        on_server(&cluster, &stop).code == 0
    });
    let health = on_server(&cluster, &["health"]).text();
    assert!(!health.contains("kvd recover"), "{health}");
    cluster.nodes[2].stop();
    eventually("the guard to refuse", || {
        on_server(&cluster, &stop).code == 7
    });
}
