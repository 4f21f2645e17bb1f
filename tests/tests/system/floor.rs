//! Tests that nodes of 0.1.3 are refused, that nothing is lost, and that both ways out work.

use kvd_tests::older_disk::{N1, N2, N3, start_old_majority};
use kvd_tests::{Binaries, Cluster, Load, NodeProcess, SelfStarted, binaries, dump, eventually};

use crate::released::{with_0_1_3, with_0_1_4};

const REFUSAL: &str = "runs a release older than 0.1.4, and is refused: upgrade it to 0.1.4 first, \
    or stop all members and upgrade them together";

/// Stops these nodes, and then starts them with other programs.
fn restart(cluster: &mut Cluster, nodes: &[usize], programs: &Binaries) {
    for &node in nodes {
        cluster.nodes[node].stop();
    }
    for &node in nodes {
        cluster.nodes[node].program = programs.kvd.clone();
        cluster.nodes[node].start();
        cluster.nodes[node].wait_listening();
    }
}

/// Checks that a new node reports an old one in `health` and once in its log, that both run, and that
/// the cluster counts as serving.
fn assert_refuses(cluster: &mut Cluster, new: usize, old: usize) {
    let name = cluster.nodes[old].name.clone();
    eventually("health to give the way", || {
        let health = cluster.kvctl(&["health"]);
        let text = health.text();
        let before = text.split_once(REFUSAL).map(|(before, _)| before);
        health.code == 0 && before.is_some_and(|before| before.contains(&name))
    });
    cluster.nodes[old].wait_logged("no common protocol version");
    let log = cluster.nodes[new].log();
    assert_eq!(
        log.matches(&format!("{name} {REFUSAL}")).count(),
        1,
        "{log}"
    );
    cluster.nodes[new].assert_alive();
    cluster.nodes[old].assert_alive();
}

/// A cluster of old programs that the present `kvctl` operates.
fn cluster_of(old: &Binaries) -> Cluster {
    let mut cluster = Cluster::builder().programs(old).build();
    cluster.programs = binaries().clone();
    cluster
}

/// Writes for a while, and checks after `change` that all nodes have each acknowledged write.
fn assert_keeps_writes(cluster: &mut Cluster, change: impl FnOnce(&mut Cluster, &Load)) {
    let load = Load::writing(cluster, 2, "floor");
    load.wait_for_each(20);
    change(cluster, &load);
    cluster.kvctl(&["health", "--wait", "60s"]).ok();
    load.wait_for_each(20);
    load.finish().check(&dump(cluster));
    cluster.wait_converged();
    assert!(!cluster.kvctl(&["health"]).ok().contains(REFUSAL));
}

#[test]
fn old_node_among_new_ones_gets_nothing_until_it_runs_0_1_4() {
    with_0_1_3(|old| {
        with_0_1_4(|step| {
            assert_keeps_writes(&mut cluster_of(&old.programs), |cluster, _| {
                restart(cluster, &[N1, N2], binaries());
                assert_refuses(cluster, N1, N3);
                let held = cluster.local_export(N3);
                assert!(!held.is_empty());
                let set = ["set", "k", "v", "--timeout", "60s"];
                cluster.kvctl_at(N1, &set).ok();

                // The old node makes no quorum with the one that is left.
                cluster.nodes[N2].stop();
                let alone = cluster.kvctl_at(N1, &["set", "k", "v", "--timeout", "3s"]);
                assert_ne!(alone.code, 0, "{alone:?}");
                assert_eq!(cluster.local_export(N3), held);

                restart(cluster, &[N3], &step.programs);
                cluster.kvctl_at(N3, &set).ok();
                cluster.nodes[N2].start();
            });
        });
    });
}

#[test]
fn new_node_among_old_ones_can_go_back_to_0_1_4() {
    with_0_1_3(|old| {
        with_0_1_4(|step| {
            assert_keeps_writes(&mut cluster_of(&old.programs), |cluster, load| {
                restart(cluster, &[N1], binaries());
                assert_refuses(cluster, N1, N2);
                assert_refuses(cluster, N1, N3);
                load.wait_for_each(20);
                for node in [N1, N2, N3] {
                    restart(cluster, &[node], &step.programs);
                    cluster.kvctl(&["health", "--wait", "60s"]).ok();
                }
            });
        });
    });
}

#[test]
fn old_members_stop_a_recovery_and_are_upgraded_together() {
    with_0_1_3(|old| {
        assert_keeps_writes(&mut cluster_of(&old.programs), |cluster, _| {
            restart(cluster, &[N1], binaries());
            assert_refuses(cluster, N1, N2);
            cluster.nodes[N1].stop();
            let data = cluster.nodes[N1].data_dir().display().to_string();
            let refused = cluster.kvd(&["recover", "apply", &data, "--confirm", "test"]);
            assert_ne!(refused.code, 0, "{refused:?}");
            assert!(
                (refused.text() + &refused.stderr).contains(REFUSAL),
                "{refused:?}"
            );
            restart(cluster, &[N2, N3], binaries());
            cluster.nodes[N1].start();
        });
    });
}

#[test]
fn recovered_node_halts_beside_an_old_majority_that_serves() {
    with_0_1_3(|old| {
        let mut cluster = cluster_of(&old.programs);
        cluster.nodes.iter_mut().for_each(NodeProcess::stop);
        let data = cluster.nodes[N1].data_dir().display().to_string();
        cluster
            .kvd(&["recover", "apply", &data, "--confirm", "test"])
            .ok();
        start_old_majority(&mut cluster);
        cluster.nodes[N1].program = binaries().kvd.clone();
        cluster.nodes[N1].start();
        cluster.nodes[N1].wait_logged("stopped serving");
    });
}

#[test]
fn empty_node_waits_for_old_members_and_joins_after_their_upgrade() {
    with_0_1_3(|old| {
        let mut all = SelfStarted::with_secret();
        all.programs = old.programs.clone();
        all.start(&[1, 2, 3]);
        all.wait_whole();
        all.run(1, "kvctl set k v").ok();
        all.wipe(&[1]);
        all.programs = binaries().clone();
        all.start(&[1]);
        eventually(
            "the empty node to hear of the cluster, and to give the way",
            || {
                let health = all.run(1, "kvctl health").text();
                health.contains(REFUSAL) && !health.contains("no cluster is founded")
            },
        );
        all.nodes.retain(|node, _| *node == 1);
        all.start(&[2, 3]);
        all.wait_whole();
        assert_eq!(all.run(1, "kvctl get k").ok(), "v");
    });
}

#[test]
fn listed_nodes_found_no_cluster_beside_an_old_member_that_is_not_listed() {
    with_0_1_3(|old| {
        let mut all = SelfStarted::with_secret();
        all.programs = old.programs.clone();
        all.start(&[1, 2, 3]);
        all.wait_whole();
        all.wipe(&[1, 2]);
        all.programs = binaries().clone();
        let listed = format!("n1={},n2={}", all.address(1), all.address(2));
        all.settings.insert("KVD_CLUSTER_MEMBERS", listed);
        all.start(&[1, 2]);
        let warning = format!("n3 at {} {REFUSAL}", all.address(3));
        eventually("n1 to hear of n3", || {
            let log = std::fs::read_to_string(all.file("n1.log")).expect("it has a log");
            log.contains(&warning)
        });
        assert_ne!(all.run(1, "kvctl set k v --timeout 10s").code, 0);
    });
}
