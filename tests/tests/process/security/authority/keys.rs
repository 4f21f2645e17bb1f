//! Replaces the keys of nodes.

use std::fs;

use kvd_tests::Cluster;
use raft_net::pki::CertificateFacts;

use super::{fingerprint, has_logged};

fn certificates(cluster: &Cluster) -> Vec<String> {
    let files = cluster.nodes.iter().map(|node| node.certificate_file());
    files
        .map(|file| fs::read_to_string(file).expect("joined"))
        .collect()
}

/// For each node, whether a command gives it another key; and the notes of the command.
fn changes_keys(cluster: &Cluster, line: &str) -> (Vec<bool>, String) {
    let before = certificates(cluster);
    let notes = cluster.kvctl_line(line).expect_code(0).stderr;
    let pairs = before.into_iter().zip(certificates(cluster));
    let changed = pairs.map(|(old, new)| fingerprint(&old) != fingerprint(&new));
    (changed.collect(), notes)
}

#[test]
fn one_node_or_all_get_a_new_key() {
    let mut cluster = Cluster::builder().nodes(2).build();
    let (changed, notes) = changes_keys(&cluster, "cert renew --new-key --node n2");
    assert_eq!(changed, [false, true]);
    assert!(notes.contains("can pose as the node"), "{notes}");
    let facts = CertificateFacts::of_pem(certificates(&cluster)[1].as_bytes()).unwrap();
    let words = [
        "certificate replaced",
        "admin",
        &facts[0].serial,
        "new_key=true",
    ];
    assert!(has_logged(&cluster.nodes[1], &words));

    assert_eq!(changes_keys(&cluster, "cert renew --new-key").0, [true; 2]);
    assert_eq!(changes_keys(&cluster, "cert renew").0, [false; 2]);
    cluster
        .kvctl_line("cert renew --new-key --node n9")
        .expect_code(2);
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.start_all();
    cluster.kvctl_line("health --wait 60s --require-all").ok();
}

#[test]
fn new_authority_vouches_for_no_key_that_lay_beside_the_old_one() {
    let cluster = Cluster::builder().nodes(2).build();
    let admin = fingerprint(&cluster.secret("admin.pem"));
    cluster.kvctl_line("cert renew --authority").ok();
    assert_ne!(fingerprint(&cluster.secret("admin.pem")), admin);
    assert_eq!(changes_keys(&cluster, "cert retire").0, [true; 2]);
    cluster.kvctl_line("health --wait 60s --require-all").ok();
}
