//! Tests the renewal and the expiry of certificates while the cluster is running.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use kvd::durable_file;
use kvd_sim::process::{Cluster, Load, NodeProcess, eventually, long, released};
use raft_net::pki::{Validity, read_certificate};

use super::upgrade::upgrade;

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Validity of the certificates that expire during a test.
const LIFE: Duration = Duration::from_secs(60);

/// Duration of the long form, in which certificates are renewed at the interval below.
const LONG_RUN: Duration = Duration::from_secs(600);
const RENEWED_EVERY: Duration = Duration::from_secs(20);

/// Number of answers that each client gets between two steps.
const SETTLED: u64 = 20;

fn certificate_file(node: &NodeProcess) -> PathBuf {
    node.dir.join("tls/node.pem")
}

/// Replaces a certificate by one for the same key with another validity.
fn replace(cluster: &Cluster, file: &Path, validity: Validity) {
    let text = std::fs::read_to_string(file).expect("a certificate");
    let present = read_certificate(&text).expect("a certificate");
    let other = cluster.authority().renew(&present, validity);
    let other = other.expect("the authority signed it before");
    durable_file::replace(file, other.as_bytes(), 0o644).expect("the test owns the file");
}

fn from_now(life: Duration) -> Validity {
    let not_before = SystemTime::now();
    Validity {
        not_before,
        not_after: not_before + life,
    }
}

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

/// Restarts a node, and waits until it has a new connection to a client and to a peer.
fn restart(cluster: &mut Cluster, node: usize) {
    cluster.nodes[node].stop();
    cluster.nodes[node].start();
    cluster.nodes[node].wait_listening();
    let write = ["set", "restarted", "yes", "--timeout", "60s"];
    assert!(cluster.kvctl_at(node, &write).ok().contains("OK"));
}

/// All certificates of a cluster are valid for 60 s. They are renewed while clients write and read,
/// and no request fails.
#[test]
fn cluster_with_short_certificates_is_renewed_without_a_failed_request() {
    let mut cluster = Cluster::builder().not_started().build();
    let first_end = SystemTime::now() + LIFE;
    for node in &cluster.nodes {
        replace(&cluster, &certificate_file(node), from_now(LIFE));
    }
    cluster.start_all();
    cluster.leader();
    let load = Load::writing_and_reading(&cluster, 4, "renewed");
    load.wait_for_each(SETTLED);
    replace(
        &cluster,
        &cluster.secrets().join("admin.pem"),
        from_now(LIFE),
    );
    if long() {
        renew_again_and_again(&mut cluster, &load);
    } else {
        let renewed = cluster.kvctl(&["cert", "renew", "--days", "1", "-o", "json"]);
        let renewed = renewed.json();
        let all = renewed["certificates"].as_array().expect("a list");
        assert_eq!(all.len(), 4, "the administrator and three nodes: {renewed}");
        assert!(all.iter().all(|it| it["renewed"] == true), "{renewed}");
        eventually("the first certificates to end", || {
            SystemTime::now() > first_end
        });
        for node in 0..cluster.nodes.len() {
            restart(&mut cluster, node);
            load.wait_for_each(SETTLED);
        }
    }
    let outcomes = load.finish();
    assert_eq!(outcomes.failures(), Vec::<String>::new());
    println!("{} writes, none failed", outcomes.written.len());
    outcomes.check(&kvd_sim::process::dump(&cluster));
}

/// Renews the certificates several times, with the same validity, and restarts a node after each
/// renewal.
fn renew_again_and_again(cluster: &mut Cluster, load: &Load) {
    let begun = Instant::now();
    let mut rounds = 0;
    while begun.elapsed() < LONG_RUN {
        let next = Instant::now() + RENEWED_EVERY;
        cluster.kvctl(&["cert", "renew"]).ok();
        restart(cluster, rounds % cluster.nodes.len());
        load.wait_for_each(SETTLED);
        rounds += 1;
        eventually("the next renewal to be due", || Instant::now() >= next);
    }
    println!("{rounds} renewals in {:?}", begun.elapsed());
}

/// An invalid certificate file changes nothing and is logged once; a valid one is used within
/// seconds. `kvctl` and the log warn about a certificate that expires soon.
#[test]
fn changed_files_are_taken_over_and_the_end_of_a_certificate_is_told() {
    let cluster = Cluster::builder().nodes(1).build();
    let node = &cluster.nodes[0];
    let file = certificate_file(node);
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
    replace(&cluster, &file, ends_soon);
    let warning = "the certificate ends in 19 days: kvctl cert renew";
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
    let before = std::fs::read(certificate_file(&cluster.nodes[0])).expect("joined");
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
    let after = std::fs::read(certificate_file(&cluster.nodes[0])).expect("joined");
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

/// A node with the released program cannot renew its certificate and must be upgraded first; its
/// keys then stay in use.
#[test]
fn node_of_an_older_release_is_to_be_upgraded_first() {
    let Some(old) = released("renewal with an older node") else {
        return;
    };
    let mut cluster = Cluster::builder().nodes(1).programs(old).build();
    cluster.programs = kvd_sim::process::binaries().clone();
    let old_key = cluster.secret("admin.key");
    let ran = cluster.kvctl(&["cert", "renew"]).expect_code(1);
    assert!(ran.text().contains("upgrade it first"), "{ran:?}");
    let key = cluster.secret("admin.key");
    assert!(key.len() < old_key.len(), "the key without the public one");
    upgrade(&mut cluster, 0);
    cluster.leader();
    cluster.kvctl(&["cert", "renew"]).ok();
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
    let file = certificate_file(&cluster.nodes[0]);
    replace(&cluster, &own, expired);
    replace(&cluster, &file, expired);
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
