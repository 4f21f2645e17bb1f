//! Tests the upgrade of clusters from the released programs.

use kvd_tests::older_disk::{N1, N2, N3, assert_refused_and_nothing_lost, copy, new_without_n3};
use kvd_tests::{Binaries, Cluster, Load, SelfStarted, binaries, dump};

use crate::released::with_0_1_4;

/// Number of answers that each client gets between two steps.
const SETTLED: u64 = 20;

/// Upgrades a node, and waits until it has caught up.
pub(crate) fn upgrade(cluster: &mut Cluster, node: usize) {
    cluster.nodes[node].stop();
    cluster.nodes[node].program = binaries().kvd.clone();
    cluster.nodes[node].start();
    cluster.nodes[node].wait_listening();
    let newest = (0..cluster.nodes.len()).filter_map(|node| cluster.view(node));
    let newest = newest.map(|view| view.commit_index).max();
    cluster.wait_applied(node, newest.expect("a node answers"));
}

/// Checks that the old and the new `kvctl` can write and read through every node, old or new.
pub(crate) fn assert_all_serve(cluster: &mut Cluster, old: &Binaries) {
    for programs in [old, binaries()] {
        cluster.programs = programs.clone();
        for node in 0..cluster.nodes.len() {
            let name = cluster.nodes[node].name.clone();
            cluster.kvctl_at(node, &["set", "through", &name]).ok();
            let read = cluster.kvctl_at(node, &["get", "through"]).ok();
            assert_eq!(read.trim_end(), name);
        }
    }
}

/// Nodes are upgraded one after the other under load; old and new nodes work together, and the
/// old `kvctl` saves a backup at each step.
#[test]
fn cluster_is_upgraded_node_by_node_under_load() {
    with_0_1_4(|release| {
        let old = &release.programs;
        let mut cluster = Cluster::builder().programs(old).build();
        let load = Load::writing(&cluster, 4, "upgrade");
        load.wait_for_each(SETTLED);
        for node in 0..cluster.nodes.len() {
            upgrade(&mut cluster, node);
            load.wait_for_each(SETTLED);
            assert_all_serve(&mut cluster, old);
            cluster.programs = old.clone();
            cluster
                .kvctl_at(node, &["backup", "save", &format!("backup-{node}")])
                .ok();
            cluster.programs = binaries().clone();
        }
        let written = load.finish();
        cluster.programs = old.clone();
        cluster.kvctl(&["backup", "save", "last"]).ok();
        cluster.programs = binaries().clone();
        written.check(&dump(&cluster));
        cluster.wait_converged();
        let backup = cluster.home().join("last");
        written.check(&dump(
            &Cluster::builder().nodes(1).restored_from(&backup).build(),
        ));
    });
}

/// Each node that loses its volume on the way is replaced, by an old or a new newcomer.
#[test]
fn cluster_from_a_secret_is_upgraded_and_replaces_members_meanwhile() {
    with_0_1_4(|release| {
        let (old, new) = (&release.programs, binaries());
        let mut all = SelfStarted::with_secret();
        all.programs = old.clone();
        all.start(&[1, 2, 3]);
        all.wait_whole();
        let steps = [
            (1, new, false),
            (2, old, true),
            (2, new, true),
            (3, new, false),
            (1, new, true),
        ];
        for (count, (node, programs, is_lost)) in (1..).zip(steps) {
            all.nodes.remove(&node);
            if is_lost {
                all.wipe(&[node]);
            }
            all.programs = programs.clone();
            all.start(&[node]);
            all.wait_whole();
            let counted = all.run(node, "kvctl incr counter").ok();
            assert_eq!(counted, format!("{count}\n"));
        }
    });
}

/// In a cluster of two nodes, one is upgraded: in one cluster the node with the lower id, which
/// decides about connections, in another one the other node. A write needs both, so it shows that
/// they are connected.
#[test]
fn old_and_new_nodes_link_whichever_has_the_lower_id() {
    with_0_1_4(|release| {
        let old = &release.programs;
        for upgrades_lower in [true, false] {
            let mut cluster = Cluster::builder().nodes(2).programs(old).build();
            let id = |node: usize| {
                let status = cluster.nodes[node].get("/status").expect("it runs");
                status.json()["id"].as_str().expect("an id").to_owned()
            };
            let lower = usize::from(id(1) < id(0));
            let upgraded = if upgrades_lower { lower } else { 1 - lower };
            upgrade(&mut cluster, upgraded);
            cluster.leader();
            cluster.kvctl(&["set", "k", "both"]).ok();
        }
    });
}

/// An image of the whole machine from before an upgrade also restores the old program.
#[test]
fn restored_image_with_the_released_program_is_refused() {
    with_0_1_4(|release| {
        let old = &release.programs;
        let cluster = Cluster::builder().programs(old).build();
        let (mut cluster, image) = new_without_n3(cluster, |cluster| {
            cluster.nodes[N1].stop();
            let image = cluster.nodes[N1].dir.with_extension("image");
            copy(&cluster.nodes[N1].dir, &image);
            cluster.nodes[N1].start();
            cluster.wait_converged();
            for node in [N1, N2, N3] {
                upgrade(cluster, node);
            }
            cluster.programs = binaries().clone();
            image
        });
        let n1 = &mut cluster.nodes[N1];
        std::fs::remove_dir_all(&n1.dir).expect("the node is stopped");
        copy(&image, &n1.dir);
        n1.program = old.kvd.clone();
        assert_refused_and_nothing_lost(cluster);
    });
}

/// The lost machines come back with the released program.
#[test]
fn older_release_is_shut_out_too() {
    with_0_1_4(|release| {
        let old = &release.programs;
        let mut cluster = Cluster::builder().programs(old).build();
        cluster.kvctl(&["set", "k", "v"]).ok();
        cluster.wait_converged();
        for node in &mut cluster.nodes {
            node.kill();
        }
        cluster.programs = binaries().clone();
        let dir = cluster.nodes[N1].dir.display().to_string();
        cluster
            .kvd(&["recover", "apply", &dir, "--confirm", "test"])
            .ok();
        let mut gone = cluster.nodes.split_off(1);
        cluster.nodes[N1].program = cluster.programs.kvd.clone();
        cluster.nodes[N1].start();
        cluster.leader();
        assert_eq!(cluster.kvctl_at(N1, &["get", "k"]).ok().trim_end(), "v");
        for node in &mut gone {
            let (code, line) = node.start_refused(&[]);
            assert_eq!(code, 76, "{line}");
        }
    });
}

#[test]
fn way_back_after_an_upgrade_loses_nothing() {
    with_0_1_4(|release| {
        let mut cluster = Cluster::builder()
            .nodes(1)
            .programs(&release.programs)
            .build();
        cluster.kvctl(&["set", "k", "kept"]).ok();
        upgrade(&mut cluster, 0);
        cluster.leader();
        cluster.nodes[0].stop();
        cluster.nodes[0].program = release.programs.kvd.clone();
        cluster.nodes[0].start();
        cluster.leader();
        assert_eq!(cluster.kvctl(&["get", "k"]).ok().trim_end(), "kept");
    });
}

#[test]
fn status_tells_old_and_new_nodes_apart() {
    with_0_1_4(|release| {
        let mut cluster = Cluster::builder()
            .nodes(2)
            .programs(&release.programs)
            .build();
        upgrade(&mut cluster, 0);
        cluster.leader();
        cluster.programs = binaries().clone();
        let own = cluster.kvctl(&["version", "-o", "json"]).json()["version"].clone();
        assert_ne!(own, release.version);
        let status = cluster.kvctl(&["status", "-o", "json"]).json();
        assert_eq!(status["nodes"][0]["version"], own);
        assert_eq!(status["nodes"][1]["version"], release.version);
    });
}

#[test]
fn old_node_is_backed_up() {
    with_0_1_4(|release| {
        let mut cluster = Cluster::builder()
            .nodes(1)
            .programs(&release.programs)
            .build();
        cluster.programs = binaries().clone();
        cluster.kvctl(&["set", "k", "saved"]).ok();
        cluster.kvctl(&["backup", "save", "b"]).ok();
        let backup = cluster.home().join("b");
        let restored = Cluster::builder().nodes(1).restored_from(&backup).build();
        assert_eq!(restored.kvctl(&["get", "k"]).ok().trim_end(), "saved");
    });
}

#[test]
fn old_node_is_renewed() {
    with_0_1_4(|release| {
        let mut cluster = Cluster::builder()
            .nodes(1)
            .programs(&release.programs)
            .build();
        cluster.programs = binaries().clone();
        assert!(
            cluster
                .kvctl(&["cert", "renew"])
                .ok()
                .contains("n1\trenewed\t")
        );
        upgrade(&mut cluster, 0);
        cluster.leader();
        cluster.kvctl(&["cert", "renew"]).ok();
    });
}
