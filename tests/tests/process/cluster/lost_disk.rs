//! Replaces a member that has lost its disk by a node at the same address.

use std::fs;

use kvd_tests::{Cluster, Ran, eventually};
use raft_net::pki::CertificateFacts;

fn replace(cluster: &Cluster, name: &str, flags: &str) -> Ran {
    let (address, http) = (cluster.nodes[2].address, cluster.nodes[2].http);
    let new = format!("{name}={address} --http {name}={http}");
    cluster.kvctl_line(&format!("member replace n3 {new} --timeout 60s {flags}"))
}

fn wait_for_voters(cluster: &Cluster, count: usize) {
    eventually("the voters", || {
        cluster
            .kvctl_line("member list")
            .text()
            .matches("voter\t\treachable")
            .count()
            == count
    });
}

fn comes_back_as(name: &str) {
    let mut cluster = Cluster::start();
    cluster
        .kvctl_line("cert renew --host all.test --host n2=one.test")
        .ok();
    assert!(
        replace(&cluster, name, "--token")
            .expect_code(7)
            .stderr
            .contains("n3 runs")
    );

    cluster.nodes[2].kill();
    fs::remove_file(cluster.secrets().join("n3.kvd")).expect("init wrote it");
    replace(&cluster, "n1", "--token").expect_code(7);
    replace(&cluster, name, "--ca-key missing").expect_code(2);
    assert!(cluster.kvctl_line("member list").ok().contains("n3\t"));
    let bundle = format!("--bundle secrets/{name}.kvd");
    for _ in 0..2 {
        replace(&cluster, name, &bundle).ok();
    }
    name.clone_into(&mut cluster.nodes[2].name);
    cluster.join_again(2);
    cluster.nodes[2].start();
    wait_for_voters(&cluster, 3);
    replace(&cluster, name, &bundle).expect_code(7);
    cluster.nodes[2].kill();
    assert_eq!(replace(&cluster, name, "--token --if-not-exists").ok(), "");
    cluster.nodes[2].start();
    wait_for_voters(&cluster, 3);

    let pem = fs::read(cluster.nodes[2].certificate_file()).expect("joined");
    let mut hosts = CertificateFacts::of_pem(&pem)
        .expect("a certificate")
        .remove(0)
        .hosts;
    hosts.retain(|host| host.contains(".test"));
    assert_eq!(hosts, ["all.test"]);
}

#[test]
fn node_comes_back_under_its_name() {
    comes_back_as("n3");
}

#[test]
fn node_comes_back_under_another_name() {
    comes_back_as("n4");
}

#[test]
fn replacement_that_ended_after_the_removal_is_completed() {
    let mut cluster = Cluster::start();
    cluster.nodes[2].stop();
    cluster.kvctl_line("member remove n3 --timeout 60s").ok();
    replace(&cluster, "n3", "--token").ok();
    let typo = format!("member replace n9 n9={}", cluster.nodes[2].http);
    cluster.kvctl_line(&typo).expect_code(7);
}
