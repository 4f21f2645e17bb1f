//! Tests `kvctl leader transfer`.

use std::time::Duration;

use kvd_tests::Cluster;

/// Well below the timeout of `kvctl` in this test.
const SOON: Duration = Duration::from_secs(20);

/// The command ends when the new leader is known. If the requested node is down, it soon fails and
/// names the current leader.
#[test]
fn leadership_is_handed_over_or_it_is_said_that_it_was_not() {
    let mut cluster = Cluster::steady();
    let names = ["n1", "n2", "n3"];
    let next = (cluster.leader() + 1) % 3;
    let ran = cluster.kvctl(&["leader", "transfer", names[next]]);
    assert!(ran.ok().contains(names[next]));
    assert_eq!(cluster.kvctl(&["leader"]).ok().trim_end(), names[next]);
    // Repeated: the node is already the leader.
    cluster.kvctl(&["leader", "transfer", names[next]]).ok();
    // Without a name: to any other node.
    let json = cluster.kvctl(&["leader", "transfer", "-o", "json"]).json();
    assert_ne!(json["leader"], names[next], "{json}");

    let leader = cluster.leader();
    let stopped = (leader + 1) % 3;
    // At the first attempt, the leader does not know yet that the node is down.
    cluster.nodes[stopped].pause();
    for _ in 0..2 {
        let words = ["leader", "transfer", names[stopped], "--timeout", "60s"];
        let ran = cluster.kvctl(&words);
        assert!(!ran.text().contains("leads"), "{}", ran.text());
        let ran = ran.expect_code(1);
        for known in [
            format!("{} leads", names[leader]),
            format!("{} does not answer", names[stopped]),
        ] {
            assert!(ran.stderr.contains(&known), "{}", ran.stderr);
        }
        assert!(ran.took < SOON, "{:?}", ran.took);
    }
}
