//! Tests certificates that expire while the cluster is running.

use std::time::{Duration, Instant, SystemTime};

use kvd_tests::{Cluster, Load, eventually};
use raft_net::pki::Validity;
use test_tier::long;

/// Validity of the certificates that expire during a test.
const LIFE: Duration = Duration::from_secs(60);

/// Duration of the long form, in which certificates are renewed at the interval below.
const LONG_RUN: Duration = Duration::from_secs(600);
const RENEWED_EVERY: Duration = Duration::from_secs(20);

/// Number of answers that each client gets between two steps.
const SETTLED: u64 = 20;

fn from_now(life: Duration) -> Validity {
    let not_before = SystemTime::now();
    Validity {
        not_before,
        not_after: not_before + life,
    }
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
        cluster.set_validity(&node.certificate_file(), from_now(LIFE));
    }
    cluster.start_all();
    cluster.leader();
    let load = Load::writing_and_reading(&cluster, 4, "renewed");
    load.wait_for_each(SETTLED);
    cluster.set_validity(&cluster.secrets().join("admin.pem"), from_now(LIFE));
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
    outcomes.check(&kvd_tests::dump(&cluster));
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

#[test]
fn node_whose_certificate_has_ended_is_not_ready() {
    let cluster = Cluster::builder().nodes(1).build();
    let node = &cluster.nodes[0];
    let ready = || node.get("/readyz").expect("it runs");
    cluster.set_validity(&node.certificate_file(), from_now(Duration::from_secs(15)));
    eventually("the end", || {
        ready().text().contains("the certificate expired")
    });
    assert_eq!(ready().code, 503);
    cluster.set_validity(&node.certificate_file(), Validity::days(9));
    eventually("the node to be ready", || ready().code == 200);
}
