//! Tests the renewal and the expiry of certificates while the cluster is running.

use std::time::{Duration, SystemTime};

use kvd_client::durable_file;
use kvd_tests::{Cluster, NodeProcess, eventually};
use raft_net::pki::Validity;

const DAY: Duration = Duration::from_secs(24 * 3600);

fn count(node: &NodeProcess, words: &str) -> usize {
    node.log()
        .lines()
        .filter(|line| line.contains(words))
        .count()
}

fn uptime(cluster: &Cluster, node: usize) -> u64 {
    let status = cluster.nodes[node].get("/status").expect("it runs");
    status.json()["uptime_s"].as_u64().expect("a number")
}

/// An invalid certificate file changes nothing and is logged once; a valid one is used within
/// seconds. `kvctl` and the log warn about a certificate that expires soon.
#[test]
#[ignore = "slow"]
fn changed_files_are_taken_over_and_the_end_of_a_certificate_is_told() {
    let cluster = Cluster::builder().nodes(1).build();
    let node = &cluster.nodes[0];
    let file = node.certificate_file();
    let good = std::fs::read(&file).expect("a certificate");
    durable_file::replace(&file, &good[..good.len() / 2], 0o644).expect("the test owns the file");
    let refused = "the certificates in use stay";
    eventually("a line on the half certificate", || {
        count(node, refused) > 0
    });
    let since = uptime(&cluster, 0);
    eventually("some more looks at the files", || {
        uptime(&cluster, 0) > since + 3
    });
    assert_eq!(count(node, refused), 1, "{}", node.log_tail());
    assert!(node.log().contains("tls/node.pem"), "{}", node.log_tail());
    assert!(cluster.kvctl(&["set", "k", "v"]).ok().contains("OK"));

    durable_file::replace(&file, &good, 0o644).expect("the test owns the file");
    let ends_soon = Validity {
        not_before: SystemTime::now() - 100 * DAY,
        not_after: SystemTime::now() + 20 * DAY,
    };
    cluster.set_validity(&file, ends_soon);
    let warning = "the certificate expires in 19 days: kvctl cert renew";
    eventually("the log to warn", || count(node, warning) > 0);
    eventually("health to warn", || {
        cluster.kvctl(&["health"]).ok().contains(warning)
    });
    let ready = node.get("/readyz").expect("it runs");
    assert_eq!(ready.code, 200);
    assert!(ready.text().contains(warning), "{}", ready.text());
    let status = cluster.kvctl(&["status", "-o", "json"]).json();
    let reported = status["warnings"][0].as_str().unwrap_or_default();
    assert_eq!(reported, format!("n1: {warning}"), "{status}");
    cluster.kvctl(&["health", "--require-all"]).ok();

    let renewed = cluster.kvctl(&[
        "cert",
        "renew",
        "--days",
        "400",
        "--authority",
        "--same-key",
    ]);
    assert!(renewed.ok().contains("ca.pem\trenewed\t"));
    eventually("the warning to go", || {
        !cluster.kvctl(&["health"]).ok().contains(warning)
    });
    let ca = std::fs::read_to_string(node.dir.join("tls/ca.pem")).expect("joined");
    assert_eq!(
        ca,
        cluster.secret("ca.pem"),
        "the authority's new certificate"
    );
}

/// Only administrators can install certificates, and a renewal never shortens the validity. Nodes
/// that cannot be reached are reported.
#[test]
fn nodes_that_were_not_renewed_are_named_and_go_on_with_what_they_have() {
    let mut cluster = Cluster::builder().nodes(3).build();
    let before = std::fs::read(cluster.nodes[0].certificate_file()).expect("joined");
    let short = cluster.kvctl(&["cert", "renew", "--days", "3"]);
    let short = short.expect_code(1);
    assert!(
        short.text().contains("n1\tfailed\tit is valid until"),
        "{short:?}"
    );
    cluster.nodes[2].stop();
    let without_one = cluster.kvctl(&["cert", "renew"]).expect_code(1);
    assert!(
        without_one.text().contains("n2\trenewed\t"),
        "{without_one:?}"
    );
    assert!(
        without_one.text().contains("n3\tfailed\t"),
        "{without_one:?}"
    );
    assert!(without_one.stderr.contains("again"), "{without_one:?}");
    cluster.nodes[2].start();
    cluster.nodes[2].wait_listening();
    cluster.kvctl(&["cert", "renew"]).ok();
    let after = std::fs::read(cluster.nodes[0].certificate_file()).expect("joined");
    assert_ne!(before, after);

    let issued = cluster.authority().issue_client("app", 9).expect("issued");
    let app = cluster.home().join("app.pem");
    durable_file::replace(&app, issued.cert_pem.as_bytes(), 0o644).expect("the test owns the file");
    let key = app.with_extension("key");
    durable_file::replace(&key, issued.key_pem.as_bytes(), 0o600).expect("the test owns the file");
    let mut words = cluster.endpoint_flags(0);
    words[5] = app.display().to_string();
    words[7] = key.display().to_string();
    words.extend(["cert", "renew", "--days", "999"].map(str::to_owned));
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let ran = cluster.kvctl(&words).expect_code(1);
    assert!(ran.text().contains("client app may not"), "{ran:?}");
    let alone = ["cert", "renew", "--days", "1500", "--file"];
    let file = app.display().to_string();
    cluster.kvctl(&[&alone[..], &[&file]].concat()).ok();
}

/// Expired certificates can be renewed in their files, and the node starts again.
#[test]
fn expired_certificates_are_renewed_in_their_files() {
    let mut cluster = Cluster::builder().nodes(1).not_started().build();
    let now = SystemTime::now();
    let expired = Validity {
        not_before: now - 9 * DAY,
        not_after: now - DAY,
    };
    let own = cluster.secrets().join("admin.pem");
    let file = cluster.nodes[0].certificate_file();
    cluster.set_validity(&own, expired);
    cluster.set_validity(&file, expired);
    let (code, line) = cluster.nodes[0].start_refused(&[]);
    assert_eq!(code, 78);
    assert!(line.contains("kvctl cert renew --file"), "{line}");
    let file = file.display().to_string();
    cluster.kvctl(&["cert", "renew", "--file", &file]).ok();
    cluster.nodes[0].start();
    cluster.nodes[0].wait_listening();
    let refused = cluster.kvctl(&["get", "k"]).expect_code(6);
    assert!(refused.stderr.contains("kvctl cert renew"), "{refused:?}");
    cluster.kvctl(&["cert", "renew"]).ok();
    assert!(cluster.kvctl(&["set", "k", "v"]).ok().contains("OK"));
}

#[test]
fn files_that_would_fail_the_next_start_are_a_warning_until_they_are_mended() {
    let cluster = Cluster::builder().nodes(1).build();
    let file = cluster.nodes[0].certificate_file();
    let good = std::fs::read(&file).expect("a certificate");
    let warnings = || cluster.kvctl_line("status -o json").json()["warnings"].to_string();
    durable_file::replace(&file, b"?", 0o644).expect("the test owns the file");
    eventually("a warning", || warnings().contains("cannot be loaded"));
    assert!(warnings().contains("tls/node.pem"), "{}", warnings());
    durable_file::replace(&file, &good, 0o644).expect("the test owns the file");
    eventually("the warning to go", || warnings() == "[]");
}
