//! Tests disk snapshots that are started beside their originals, as in a drill.

use std::net::SocketAddr;

use kvd_tests::older_disk::{N1, N2, N3, copy, set};
use kvd_tests::{Cluster, Load, NodeProcess, PATIENCE, dump, eventually, free_port};

/// Copies a node while it runs, and gives the copy addresses of its own.
pub(crate) fn snapshot(cluster: &Cluster, node: usize, name: &str) -> NodeProcess {
    let original = &cluster.nodes[node];
    let dir = cluster.home().join(name);
    // Paused, so that the copy is consistent like a volume snapshot.
    original.pause();
    copy(&original.dir, &dir);
    original.resume();
    let at = || SocketAddr::from(([127, 0, 0, 1], free_port()));
    let program = original.program.clone();
    let copy = NodeProcess::new(name.to_owned(), dir, at(), at(), program);
    let path = |name: &str| copy.dir.join(name).display().to_string().into();
    copy.configure(&[
        ("node", "data", path("data")),
        ("node", "socket", path("kvd.sock")),
        ("node", "listen", copy.address.to_string().into()),
        ("http", "listen", copy.http.to_string().into()),
    ]);
    copy
}

fn assert_refused(copy: &mut NodeProcess, cluster: &mut Cluster) {
    let has_ended = |node: &NodeProcess| node.last_log_line().contains("exit 76");
    eventually("the copy to end", || {
        cluster.nodes.iter_mut().for_each(NodeProcess::assert_alive);
        has_ended(copy)
    });
    assert_eq!(copy.wait_exit(PATIENCE).code(), Some(76));
    let (code, line) = copy.start_refused(&[]);
    assert_eq!(code, 76, "{line}");
    assert!(line.contains("copy"), "{line}");
}

/// Checks that no member has learned a start of a copy: it would refuse the original after this.
fn assert_originals_go_on(cluster: &mut Cluster) {
    for node in &mut cluster.nodes {
        node.stop();
    }
    cluster.start_all();
    set(cluster, "after");
    cluster.wait_converged();
    let health = ["health", "--require-all", "--wait", "60s"];
    cluster.kvctl(&health).ok();
}

#[test]
#[ignore = "slow"]
fn copies_of_an_idle_cluster_end_and_their_originals_go_on() {
    let mut cluster = Cluster::start();
    let mut copies = [snapshot(&cluster, N1, "c1"), snapshot(&cluster, N2, "c2")];
    copies.iter_mut().for_each(NodeProcess::start);
    for copy in &mut copies {
        assert_refused(copy, &mut cluster);
    }
    assert_originals_go_on(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn copies_of_a_busy_cluster_end_and_no_write_is_lost() {
    let mut cluster = Cluster::start();
    let load = Load::writing(&cluster, 2, "busy");
    for round in 0..3 {
        let mut copy = snapshot(&cluster, round, &format!("c{round}"));
        load.wait_for_each(10);
        copy.start();
        assert_refused(&mut copy, &mut cluster);
    }
    load.finish().check(&dump(&cluster));
    assert_originals_go_on(&mut cluster);
}

/// The copies are told each other's addresses, and elect a leader while the originals are paused.
#[test]
#[ignore = "slow"]
fn copies_that_have_met_each_other_end_too() {
    let mut cluster = Cluster::start();
    let mut copies = [snapshot(&cluster, N1, "c1"), snapshot(&cluster, N2, "c2")];
    let addresses = [
        copies[0].address,
        copies[1].address,
        cluster.nodes[N3].address,
    ];
    let member = |(number, at): (u8, SocketAddr)| (format!("n{number}"), at.to_string().into());
    let members: toml::Table = (1..).zip(addresses).map(member).collect();
    cluster.nodes.iter().for_each(NodeProcess::pause);
    for copy in &mut copies {
        copy.configure(&[("cluster", "members", members.clone().into())]);
        copy.start();
    }
    eventually("the copies to elect a leader", || {
        let ready = copies[0].get("/readyz");
        ready.is_some_and(|answer| answer.code == 200)
    });
    // A copy is admitted while its original cannot be reached, so these come back first.
    copies.iter().for_each(NodeProcess::pause);
    cluster.nodes.iter().for_each(NodeProcess::resume);
    let health = ["health", "--require-all", "--wait", "60s"];
    cluster.kvctl(&health).ok();
    copies.iter().for_each(NodeProcess::resume);
    for copy in &mut copies {
        assert_refused(copy, &mut cluster);
    }
    assert_originals_go_on(&mut cluster);
}

#[test]
fn directory_that_moves_to_another_address_is_admitted() {
    let mut cluster = Cluster::start();
    let moved = snapshot(&cluster, N1, "moved");
    let mut old = std::mem::replace(&mut cluster.nodes[N1], moved);
    old.kill();
    let data = cluster.nodes[N1].data_dir();
    std::fs::remove_dir_all(&data).expect("the test owns the directory");
    copy(&old.data_dir(), &data);
    cluster.nodes[N1].start();
    set(&cluster, "moved");
    cluster.wait_converged();
}
