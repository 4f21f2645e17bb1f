//! Tests the copy of the revoked clients in a data directory.

use std::fs;
use std::net::SocketAddr;

use kvd_tests::{Cluster, NodeProcess, eventually, free_port};

use super::{Holder, deny_file};

fn wait_copied(node: &NodeProcess, entry: &str) {
    eventually("the copy", || {
        let text = fs::read_to_string(node.data_dir().join("revoked"));
        text.is_ok_and(|text| text.lines().any(|line| line == entry))
    });
}

/// A copy as `docs/dev/wire-protocol.md` describes it.
fn copy_of(cluster: &Cluster, index: u64, entry: &str) -> String {
    let text = format!("kvd-revoked 1 {} {index}\n{entry}\n", cluster.id);
    format!("{text}{:08x}\n", crc32fast::hash(text.as_bytes()))
}

#[test]
fn new_member_refuses_from_its_first_moment_until_the_client_is_allowed() {
    let mut cluster = Cluster::builder().nodes(1).build();
    let [named, numbered, later] = ["ann", "bob", "cay"].map(|it| Holder::seen(&cluster, it));
    cluster.kvctl_line("cert revoke ann").ok();
    cluster.kvctl(&["cert", "revoke", &numbered.serial()]).ok();
    let at = || SocketAddr::from(([127, 0, 0, 1], free_port()));
    let (dir, program) = (cluster.home().join("n2"), cluster.programs.kvd.clone());
    let node = NodeProcess::new("n2".to_owned(), dir, at(), at(), program);
    let bundle = cluster.secrets().join("n2.kvd");
    let (address, http, bundle) = (node.address, node.http, bundle.display());
    let add = format!("member add n2={address} --http n2={http} --bundle {bundle}");
    cluster.kvctl_line(&add).ok();
    cluster.kvctl_line("cert revoke cay").ok();
    cluster.join(&node).ok();
    cluster.nodes.push(node);

    cluster.nodes[0].stop();
    cluster.nodes[1].start();
    assert!(named.is_refused(&cluster, 1) && numbered.is_refused(&cluster, 1));
    assert!(!deny_file(&cluster, 1).contains("ann"));
    cluster.nodes[0].start();
    later.wait_refused(&cluster, 1);
    cluster.wait_converged();
    cluster.kvctl_line("cert allow ann").ok();
    cluster.kvctl(&["cert", "allow", &numbered.serial()]).ok();
    assert!(named.is_refused(&cluster, 1) && !numbered.is_refused(&cluster, 1));
}

#[test]
#[ignore = "slow"]
fn copy_outlasts_older_tables_until_a_quorum_shows_that_it_is_of_another_line() {
    let mut cluster = Cluster::builder().nodes(2).build();
    let [ann, bob] = ["ann", "bob"].map(|name| Holder::new(&cluster, name));
    cluster.kvctl_line("cert revoke bob --force").ok();
    cluster.nodes[0].stop();
    cluster.nodes[1].stop();
    let file = cluster.nodes[0].data_dir().join("revoked");
    fs::write(file, copy_of(&cluster, 1 << 50, "ann")).unwrap();
    cluster.nodes[0].start();
    cluster.nodes[0].wait_listening();
    assert!(ann.is_refused(&cluster, 0));
    cluster.nodes[1].start();
    bob.wait_refused(&cluster, 0);
    assert!(!ann.is_refused(&cluster, 0));
    wait_copied(&cluster.nodes[0], "bob");
}

#[test]
fn copy_that_is_damaged_or_cannot_be_written_stops_neither_node_nor_revocation() {
    let mut cluster = Cluster::builder().nodes(1).build();
    let ann = Holder::new(&cluster, "ann");
    let (data, node) = (cluster.nodes[0].data_dir(), &cluster.nodes[0]);
    fs::create_dir(data.join("revoked.tmp")).unwrap();
    cluster.kvctl_line("cert revoke ann --force").ok();
    node.wait_logged("copy of the revoked clients not written");
    assert!(ann.is_refused(&cluster, 0));
    fs::remove_dir(data.join("revoked.tmp")).unwrap();
    wait_copied(node, "ann");

    cluster.nodes[0].stop();
    let damaged = copy_of(&cluster, 1, "ann").replace("ann", "admin");
    fs::write(data.join("revoked"), damaged).unwrap();
    cluster.nodes[0].start();
    cluster.nodes[0].wait_logged("revoked clients are taken from the log");
    ann.wait_refused(&cluster, 0);
    wait_copied(&cluster.nodes[0], "ann");
    cluster.kvctl_line("set still served").ok();
}
