//! Tests a cluster whose nodes have segments of different sizes.

use kvd_tests::{Cluster, eventually};

#[test]
fn follower_with_smaller_segments_stores_the_entries_of_its_leader() {
    let mut cluster = Cluster::builder().nodes(2).build();
    cluster.nodes[1].stop();
    cluster.nodes[1].configure(&[
        ("log", "segment_bytes", "256KiB".into()),
        ("log", "max_bytes", "512KiB".into()),
        ("limits", "value_bytes", "16KiB".into()),
    ]);
    cluster.nodes[1].start();
    for round in 0..4 {
        let value = round.to_string().repeat(1 << 20);
        // A follower without room may make the leader refuse for a moment.
        eventually("the write, which needs both nodes", || {
            cluster.nodes[1].assert_alive();
            cluster.kvctl_line("leader transfer n1").code == 0
                && cluster
                    .kvctl_with(&["set", "big", "-"], value.as_bytes())
                    .code
                    == 0
        });
    }
    cluster.nodes[1].kill();
    cluster.nodes[1].start();
    cluster.wait_converged();
    assert_eq!(cluster.local_export(1), cluster.local_export(0));
    cluster.kvctl_line("set small 1 --timeout 60s").ok();
}
