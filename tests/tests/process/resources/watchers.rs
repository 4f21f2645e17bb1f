//! Tests what watchers cost a node, and answers that are too large for them.

use kvd::kv::command::KeyRange;
use kvd_api::protocol::Response;
use kvd_tests::{Cluster, RawClient};

#[test]
fn unread_watches_cost_little_memory_and_are_answered_once_they_are_read() {
    let cluster = Cluster::builder().nodes(1).build();
    let pairs: String = (0..2_000).map(|key| format!("q/{key}\tx\n")).collect();
    cluster.kvctl_with(&["import", "-"], pairs.as_bytes()).ok();
    let node = &cluster.nodes[0];
    let before = node.memory_bytes();
    let mut client = RawClient::connect(node);
    for _ in 0..4_000 {
        client.watch(KeyRange::Prefix("q/".into()), 1);
    }
    cluster.kvctl_line("set other 1 --timeout 60s").ok();
    for _ in 0..100 {
        let answer = client.receive().body;
        assert!(matches!(answer, Response::Changes(it) if it.changes.len() == 1_024));
    }
    let grown = node.memory_bytes().saturating_sub(before);
    assert!(grown < 64 << 20, "{grown} bytes");
}

#[test]
fn change_that_no_answer_holds_is_refused_by_name() {
    let builder = Cluster::builder().nodes(1);
    let cluster = builder.set("limits", "value_bytes", "3MiB").build();
    for value in [b'a', b'b'] {
        cluster
            .kvctl_with(&["set", "big", "-"], &vec![value; 3 << 20])
            .ok();
    }
    let refused = cluster
        .kvctl_line("watch big --rev 2 --prev --count 1")
        .expect_code(7);
    assert!(refused.stderr.contains("answer of 629"), "{refused:?}");
}
