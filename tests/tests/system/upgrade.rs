//! Tests the upgrade of clusters from the released programs.

use kvd_tests::older_disk::{N1, N2, N3, assert_refused_and_nothing_lost, copy, new_without_n3};
use kvd_tests::{Binaries, Cluster, Load, SelfStarted, binaries, dump, eventually, run_command};

use crate::released::{with_each_0_1_0, with_each_release, with_each_since_0_1_2};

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

/// Nodes are upgraded one after the other under load; old and new nodes work together.
#[test]
fn cluster_is_upgraded_node_by_node_under_load() {
    with_each_release(|release| {
        let old = &release.programs;
        let mut cluster = Cluster::builder().programs(old).build();
        let load = Load::writing(&cluster, 4, "upgrade");
        load.wait_for_each(SETTLED);
        for node in 0..cluster.nodes.len() {
            upgrade(&mut cluster, node);
            load.wait_for_each(SETTLED);
            assert_all_serve(&mut cluster, old);
        }
        load.finish().check(&dump(&cluster));
        cluster.wait_converged();
    });
}

/// Each node that loses its volume on the way is replaced, by an old or a new newcomer.
#[test]
fn cluster_from_a_secret_is_upgraded_and_replaces_members_meanwhile() {
    with_each_since_0_1_2(|release| {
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
    with_each_release(|release| {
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

/// Old nodes report no vitals and make no survey, and those of the first release send no reports.
#[test]
fn state_of_a_cluster_with_old_nodes_is_known() {
    with_each_0_1_0(|release| {
        let mut cluster = Cluster::builder().programs(&release.programs).build();
        upgrade(&mut cluster, N1);
        cluster.programs = binaries().clone();
        let is_in_state = |cluster: &Cluster, state: &str| {
            let socket = format!("unix:{}", cluster.nodes[N2].dir.join("kvd.sock").display());
            let mut on_server = cluster.kvctl_command(&["--endpoints", &socket, "health"]);
            on_server.env("KVCTL_CONFIG", cluster.home().join("none"));
            let printed = [cluster.kvctl(&["health"]), run_command(on_server, b"")];
            let status = cluster.nodes[N1].get("/status").expect("it runs").json();
            printed.iter().all(|ran| ran.text().starts_with(state))
                && status["health"]["state"] == state
        };
        eventually("a healthy cluster", || is_in_state(&cluster, "healthy"));
        // An old node at either end has no tunnels.
        eventually("n3 to lead", || {
            cluster.kvctl_line("leader transfer n3").code == 0
        });
        for node in [N1, N2] {
            let run = |words: &[&str]| run_command(cluster.kvctl_on_server(node, words), b"");
            eventually("the leader to be known", || {
                run(&["leader"]).text() == "n3\n"
            });
            let told = run(&["leader", "transfer", "--timeout=1s"]).stderr;
            assert!(!told.contains("recover"), "{told}");
            let told = run(&["why"]).stderr;
            assert!(told.contains("older release"), "{told}");
        }
        cluster.nodes[N3].kill();
        eventually("a degraded cluster", || is_in_state(&cluster, "degraded"));
    });
}

/// An image of the whole machine from before an upgrade also restores the old program. That of the
/// first release cannot prove its earlier starts.
#[test]
fn restored_image_with_the_released_program_is_refused() {
    with_each_release(|release| {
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

/// The lost machines come back with an older release, which may not know `kvd recover`.
#[test]
fn older_release_is_shut_out_too() {
    with_each_release(|release| {
        let old = &release.programs;
        let mut cluster = Cluster::builder().programs(old).build();
        cluster.kvctl(&["set", "k", "v"]).ok();
        cluster.wait_converged();
        for node in &mut cluster.nodes {
            node.kill();
        }
        cluster.programs = binaries().clone();
        let dir = cluster.nodes[N1].dir.display().to_string();
        let plan = cluster.kvd(&["recover", "plan", &dir, "-o", "json"]).json();
        if release.is_first() {
            assert!(plan["loss"]["after"].is_null(), "nothing is known: {plan}");
        }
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

/// Members of an older release answer no questions, but they prove that they run.
#[test]
fn recovery_is_refused_beside_members_of_an_older_release() {
    with_each_0_1_0(|release| {
        let mut cluster = Cluster::builder().programs(&release.programs).build();
        cluster.nodes[N1].stop();
        cluster.programs = binaries().clone();
        let dir = cluster.nodes[N1].dir.display().to_string();
        let apply = cluster.kvd(&["recover", "apply", &dir, "--confirm", "test"]);
        let apply = apply.expect_code(2);
        assert!(apply.text().contains("n2            answers"), "{apply:?}");
        assert!(apply.stderr.contains("--abandon n2,n3"), "{apply:?}");
        cluster.nodes[N1].start();
        cluster.kvctl(&["set", "k", "v"]).ok();
        cluster.wait_converged();
    });
}

/// A member that joins a recovered line with an older program learns the line all the same.
#[test]
fn member_of_an_older_release_joins_a_recovered_line_and_is_upgraded() {
    with_each_0_1_0(|release| {
        if release.is_first() {
            return;
        }
        let mut cluster = Cluster::start();
        cluster.nodes.iter_mut().for_each(|node| node.kill());
        cluster.nodes.truncate(1);
        let dir = cluster.nodes[N1].dir.display().to_string();
        let apply = ["recover", "apply", &dir, "--confirm", "test"];
        cluster.kvd(&apply).ok();
        cluster.nodes[N1].start();
        cluster.leader();
        cluster.programs = release.programs.clone();
        cluster.add_node("n4", &["add"]);
        cluster.wait_converged();
        upgrade(&mut cluster, 1);
        cluster.programs = binaries().clone();
        let health = ["health", "--require-all", "--wait", "60s"];
        cluster.kvctl_at(N1, &health).ok();
    });
}

/// The first start converts the file `identity` of the first release. After that, its program
/// refuses the data directory, and does not change it. Later releases still open it.
#[test]
fn way_back_after_an_upgrade_loses_nothing() {
    with_each_release(|release| {
        let mut cluster = Cluster::builder()
            .nodes(1)
            .programs(&release.programs)
            .build();
        cluster.kvctl(&["set", "k", "kept"]).ok();
        upgrade(&mut cluster, 0);
        cluster.leader();
        cluster.nodes[0].stop();
        cluster.nodes[0].program = release.programs.kvd.clone();
        if release.is_first() {
            let (code, line) = cluster.nodes[0].start_refused(&[]);
            assert_eq!(code, 66, "{line}");
            cluster.nodes[0].program = binaries().kvd.clone();
        }
        cluster.nodes[0].start();
        cluster.leader();
        assert_eq!(cluster.kvctl(&["get", "k"]).ok().trim_end(), "kept");
    });
}

#[test]
fn status_tells_old_and_new_nodes_apart() {
    with_each_release(|release| {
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
fn old_node_is_backed_up_or_named_as_too_old() {
    with_each_release(|release| {
        let mut cluster = Cluster::builder()
            .nodes(1)
            .programs(&release.programs)
            .build();
        cluster.programs = binaries().clone();
        cluster.kvctl(&["set", "k", "saved"]).ok();
        let ran = cluster.kvctl(&["backup", "save", "b"]);
        let backup = cluster.home().join("b");
        if release.is_first() {
            let ran = ran.expect_code(7);
            assert!(ran.stderr.contains("upgrade kvd"), "{}", ran.stderr);
            assert!(!backup.exists());
        } else {
            ran.ok();
            let restored = Cluster::builder().nodes(1).restored_from(&backup).build();
            assert_eq!(restored.kvctl(&["get", "k"]).ok().trim_end(), "saved");
        }
    });
}

/// A node of the first release must be upgraded before its certificate can be renewed.
#[test]
fn old_node_is_renewed_or_named_as_too_old() {
    with_each_release(|release| {
        let mut cluster = Cluster::builder()
            .nodes(1)
            .programs(&release.programs)
            .build();
        cluster.programs = binaries().clone();
        let old_key = cluster.secret("admin.key");
        let ran = cluster.kvctl(&["cert", "renew"]);
        if release.is_first() {
            let ran = ran.expect_code(1);
            assert!(ran.text().contains("upgrade it first"), "{ran:?}");
            let key = cluster.secret("admin.key");
            assert_ne!(key, old_key, "a key that all tools can read");
        } else {
            assert!(ran.ok().contains("n1\trenewed\t"));
        }
        upgrade(&mut cluster, 0);
        cluster.leader();
        cluster.kvctl(&["cert", "renew"]).ok();
    });
}

/// The old node leads in the second round, and must not get a command that it does not know.
#[test]
fn cut_read_is_reported_beside_an_old_member_and_undone_after_its_upgrade() {
    with_each_0_1_0(|release| {
        if release.is_first() {
            return;
        }
        let mut cluster = Cluster::builder()
            .nodes(2)
            .programs(&release.programs)
            .build();
        upgrade(&mut cluster, 0);
        cluster.programs = binaries().clone();
        let pairs: String = (0..1025).map(|key| format!("q/{key}\tx\n")).collect();
        cluster.kvctl_with(&["import", "-"], pairs.as_bytes()).ok();
        let run = |cluster: &Cluster| {
            cluster
                .kvctl_with(&["txn"], b"get q/*\nincr runs")
                .expect_code(7)
        };
        for leader in ["n1", "n2"] {
            cluster.kvctl(&["leader", "transfer", leader]).ok();
            assert!(run(&cluster).stderr.contains("incomplete"));
            let body = br#"{"then": [{"get": {"prefix": "q/"}}]}"#;
            let cut = kvd_tests::http_request(cluster.nodes[0].http, "POST", "/txn", &[], body);
            assert!(cut.expect("it runs").text().contains(r#""more":true"#));
        }
        upgrade(&mut cluster, 1);
        cluster.leader();
        assert!(run(&cluster).stderr.contains("nothing was changed"));
        assert_eq!(cluster.kvctl(&["get", "runs"]).ok().trim_end(), "2");
    });
}

/// The old node would run a repetition again. It leads in the second round.
#[test]
fn http_write_with_a_key_is_refused_until_the_last_member_is_upgraded() {
    with_each_0_1_0(|release| {
        let builder = Cluster::builder().nodes(2);
        let mut cluster = builder.programs(&release.programs).build();
        upgrade(&mut cluster, 0);
        cluster.programs = binaries().clone();
        let to = cluster.nodes[0].http;
        let send = |path: &str| {
            let count = r#"{"then": [{"incr": {"key": "n"}}, {"get": {"key": "n"}}]}"#;
            let body = if path == "/txn" { count } else { "" };
            let headers = [("Idempotency-Key", path)];
            let answer = kvd_tests::http_request(to, "POST", path, &headers, body.as_bytes());
            answer.map(|it| (it.code, it.text())).expect("an answer")
        };
        let paths = ["/set/a?if-absent", "/set/b?ttl=1h", "/lease?ttl=1h", "/txn"];
        for leader in ["n1", "n2"] {
            cluster.kvctl(&["leader", "transfer", leader]).ok();
            for (code, text) in paths.map(send) {
                assert_eq!(code, 501, "{text}");
                assert!(text.contains("n2 ignores"), "{text}");
                assert!(text.contains("an earlier attempt"), "{text}");
            }
        }
        upgrade(&mut cluster, 1);
        for path in paths {
            eventually(path, || send(path).0 == 200);
            assert_eq!(send(path), send(path));
        }
        assert_eq!(cluster.kvctl(&["get", "n"]).ok().trim_end(), "1");
    });
}
