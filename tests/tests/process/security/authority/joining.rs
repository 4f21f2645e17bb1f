//! Nodes join while the authority is replaced.

use std::fs;
use std::net::SocketAddr;

use kvd_tests::{Cluster, NodeProcess, eventually, free_port};

use super::{copy_secrets, fingerprint, from_copy, has_logged};

/// A node that is not added yet, and the command that adds it.
fn planned(cluster: &Cluster) -> (NodeProcess, String) {
    let [address, http] = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
    let (dir, program) = (cluster.home().join("n2"), cluster.programs.kvd.clone());
    let node = NodeProcess::new("n2".to_owned(), dir, address, http, program);
    (node, format!("member add n2={address} --http n2={http}"))
}

fn start_and_catch_up(cluster: &Cluster, node: &mut NodeProcess) {
    cluster.kvd(&["join", "n2.kvd", "--dir", "n2"]).ok();
    let trusted = |node: &NodeProcess| fs::read_to_string(node.dir.join("tls/ca.pem"));
    assert_ne!(trusted(node).expect("joined"), cluster.secret("ca.pem"));
    node.start();
    eventually("n2 to trust what the cluster trusts", || {
        trusted(node).expect("joined") == cluster.secret("ca.pem")
    });
    eventually("n2 to vote", || {
        cluster
            .kvctl_line("health")
            .text()
            .contains("2 of 2 voters")
    });
}

#[test]
fn node_with_an_earlier_bundle_comes_to_trust_the_new_authority() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set color red").ok();
    let (mut node, add) = planned(&cluster);
    cluster.kvctl_line(&add).ok();
    cluster.kvctl_line("cert renew --authority").ok();
    let refused = cluster.kvctl_line("cert retire").expect_code(3).stderr;
    assert!(refused.contains("Its bundle is void"), "{refused}");

    start_and_catch_up(&cluster, &mut node);
    cluster.kvctl_line("cert retire").ok();
    let key = fingerprint(&cluster.secret("ca.pem"));
    assert!(has_logged(&node, &["CA trusted", "admin", &key]));
}

#[test]
fn node_from_an_older_copy_of_the_directory_drops_the_retired_authority() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("cert renew --authority").ok();
    copy_secrets(&cluster);
    cluster.kvctl_line("cert retire").ok();
    let (mut node, add) = planned(&cluster);
    from_copy(&cluster, &add).ok();
    start_and_catch_up(&cluster, &mut node);
}
