//! Writes of many HTTP clients share batches.

use kvd_tests::{Cluster, HttpConnection, NodeProcess, PATIENCE, wait_for};

use super::call;

const CLIENTS: usize = 64;

/// Each client sends one write while the node is paused, so that all of them arrive together.
fn write_together(node: &NodeProcess, clients: &mut [HttpConnection]) {
    node.pause();
    for (number, client) in clients.iter_mut().enumerate() {
        let sent = client.send("PUT", &format!("/set/key{number}"), b"value");
        sent.expect("the connection is open");
    }
    node.resume();
    for client in clients {
        assert_eq!(client.answer().expect("an answer").code, 200);
    }
}

/// The number of entries in each batch that the node has logged. Its syncs would tell less: their
/// number depends on the speed of the disk.
fn batches(node: &NodeProcess) -> Vec<usize> {
    let size = |line: &str| {
        let (first, last) = line.split_once("appended ")?.1.split_once("..=")?;
        Some(last.parse::<usize>().ok()? + 1 - first.parse::<usize>().ok()?)
    };
    node.log().lines().filter_map(size).collect()
}

#[test]
fn writes_that_arrive_together_share_batches() {
    let cluster = Cluster::builder().nodes(1).build();
    let node = &cluster.nodes[0];
    call("PUT /set/first").send_patiently(node.http);
    let connect = |_| HttpConnection::open(node.http).expect("it listens");
    let mut clients: Vec<HttpConnection> = (0..CLIENTS).map(connect).collect();
    // After this round the node has accepted all connections.
    write_together(node, &mut clients);

    cluster.kvctl_line("node log-level debug --for 1h").ok();
    write_together(node, &mut clients);
    let sizes = wait_for("all writes in the node's log", PATIENCE, || {
        Some(batches(node)).filter(|sizes| sizes.iter().sum::<usize>() >= CLIENTS)
    });
    assert!(sizes.len() <= CLIENTS / 4, "batches: {sizes:?}");
}
