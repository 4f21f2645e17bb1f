//! Tests members that start at other addresses than the table of members has.

use std::net::SocketAddr;

use kvd_tests::{Cluster, eventually};

/// Lets a stopped node listen elsewhere.
fn move_to(cluster: &mut Cluster, node: usize, address: SocketAddr) {
    let node = &mut cluster.nodes[node];
    node.address = address;
    node.configure(&[("node", "listen", address.to_string().into())]);
}

fn wait_listed(cluster: &Cluster, node: usize) {
    let (name, address) = (&cluster.nodes[node].name, cluster.nodes[node].address);
    eventually(&format!("{name} to be listed at {address}"), || {
        let table = cluster
            .kvctl_at(node, &["member", "list", "-o", "json"])
            .json();
        let mut members = table["members"].as_array().expect("a list").iter();
        members.any(|it| it["name"] == *name && it["address"] == address.to_string())
    });
}

#[test]
#[ignore = "slow"]
fn two_members_swap_their_addresses() {
    let mut cluster = Cluster::start();
    cluster.leader();
    let old = [0, 1].map(|node| cluster.nodes[node].address);
    for node in [0, 1] {
        cluster.nodes[node].stop();
        move_to(&mut cluster, node, old[1 - node]);
    }
    for node in [0, 1] {
        cluster.nodes[node].start();
    }
    cluster.kvctl_line("health --wait 60s --require-all").ok();
    // The table follows only some seconds later.
    cluster.kvctl_line("node reload").ok();
    for node in [0, 1] {
        wait_listed(&cluster, node);
    }
}

#[test]
#[ignore = "slow"]
fn table_follows_a_node_that_was_recovered_at_another_address() {
    let mut cluster = Cluster::start();
    cluster.kvctl_line("set color red --timeout 60s").ok();
    cluster.wait_converged();
    cluster.nodes.iter_mut().for_each(|node| node.stop());
    let data = cluster.nodes[0].data_dir().display().to_string();
    cluster
        .kvd(&["recover", "apply", &data, "--confirm", "test"])
        .ok();
    let address = cluster.nodes[2].address;
    move_to(&mut cluster, 0, address);
    cluster.nodes[0].start();
    cluster.kvctl_at(0, &["health", "--wait", "60s"]).ok();
    cluster.kvctl_at(0, &["node", "reload"]).ok();
    wait_listed(&cluster, 0);
}
