//! Tests backups of a running cluster, and new clusters that are restored from them.

mod bad;
mod hooks;
mod lost_schedule;
mod page;
mod scheduled;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use kvd::client::Client;
use kvd::kv::command::{Op, Txn};
use kvd_tests::{
    Cluster, PATIENCE, client_options, eventually, open_runtime, run_command, scratch_root,
};
use tempfile::TempDir;

/// Number of backups that are taken under load and restored.
const BACKUPS: usize = 3;
/// Minimum number of pairs that are written between two backups.
const PAIRS_BETWEEN: u64 = 50;

fn put(key: &str, value: u64) -> Op {
    Op::Put {
        key: key.to_owned().into(),
        value: value.to_string().into(),
        want_previous: false,
    }
}

/// Always writes the first and the last key together. The keys between them fill more than one
/// piece of a backup.
fn write_pairs(cluster: &Cluster, stop: &AtomicBool) {
    open_runtime().block_on(async {
        let client = Client::new(client_options(cluster, PATIENCE));
        for number in 1.. {
            let filler = format!("m{:04}", number % 2000);
            let pair = Txn {
                then: vec![put("a", number), put(&filler, number), put("z", number)],
                ..Txn::default()
            };
            client.write(pair.into()).await.expect("the cluster serves");
            if stop.load(Ordering::Relaxed) {
                break;
            }
        }
        client.close().await;
    });
}

fn number(cluster: &Cluster, key: &str) -> u64 {
    let ran = cluster.kvctl(&["get", key, "--default", "0"]);
    ran.ok().trim().parse().expect("the load writes numbers")
}

fn scratch() -> TempDir {
    tempfile::tempdir_in(scratch_root()).expect("a directory for a test")
}

/// Takes backups through all nodes while clients write.
fn back_up_under_load(dir: &Path) -> Vec<PathBuf> {
    let cluster = Cluster::start();
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_pairs(&cluster, &stop));
        let saved = (0..BACKUPS).map(|at| {
            let before = number(&cluster, "a");
            eventually("the load to continue", || {
                number(&cluster, "a") >= before + PAIRS_BETWEEN
            });
            let file = dir.join(format!("{at}.kvdbackup"));
            let name = file.display().to_string();
            let node = format!("n{}", at % 3 + 1);
            cluster
                .kvctl(&["backup", "save", &name, "--node", &node])
                .ok();
            file
        });
        let saved = saved.collect();
        stop.store(true, Ordering::Relaxed);
        writer.join().expect("the writer ends");
        saved
    })
}

#[test]
fn every_backup_under_load_restores_into_a_cluster_with_one_state_that_existed() {
    let dir = scratch();
    let mut last = 0;
    for file in back_up_under_load(dir.path()) {
        let restored = Cluster::builder().nodes(1).restored_from(&file).build();
        let pair = number(&restored, "a");
        assert_eq!(pair, number(&restored, "z"), "{}", file.display());
        assert!(pair >= last + PAIRS_BETWEEN, "{pair} after {last}");
        last = pair;
    }
}

/// The new cluster continues the revisions of the old one, has none of its sessions, and is
/// separate from its nodes.
#[test]
fn three_nodes_go_on_from_a_backup() {
    let dir = scratch();
    let file = dir.path().join("test.kvdbackup");
    let (old_id, saved) = {
        let cluster = Cluster::builder().nodes(1).build();
        cluster.kvctl(&["set", "color", "red"]).ok();
        cluster.kvctl(&["set", "color", "blue"]).ok();
        (cluster.id, cluster.save(&file))
    };
    assert_eq!(saved["keys"], 1);
    assert_eq!(saved["sessions"], 2);
    let mut restored = Cluster::builder().restored_from(&file).build();
    assert_ne!(restored.id, old_id);
    for node in 0..3 {
        let read = restored.kvctl_at(node, &["get", "color", "-o", "json"]);
        let read = read.json();
        assert_eq!(
            (&read["value"], &read["version"]),
            (&"blue".into(), &2.into())
        );
    }
    let written = restored
        .kvctl(&["set", "color", "green", "-o", "json"])
        .json();
    assert_eq!(written["version"], 3);
    let (new, old) = (&written["revision"], &saved["revision"]);
    assert!(
        new.as_u64() > old.as_u64().map(|old| old + 1_000_000),
        "{new}"
    );
    // A node that is added later gets the whole state.
    restored.add_node("n4", &["add"]);
    restored.wait_converged();
    restored.nodes[0].kill();
    restored.nodes[0].start();
    restored.wait_converged();
}

/// Runs a command that may write files of at most this number of 512-byte blocks, to get write
/// errors as on a full disk.
fn run_with_small_files(mut command: std::process::Command, blocks: u32) -> kvd_tests::Ran {
    let mut limited = std::process::Command::new("sh");
    let script = format!("trap '' XFSZ; ulimit -f {blocks}; exec \"$0\" \"$@\"");
    limited.args(["-c", &script]).arg(command.get_program());
    limited.args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => limited.env(name, value),
            None => limited.env_remove(name),
        };
    }
    if let Some(dir) = command.get_current_dir() {
        limited.current_dir(dir);
    }
    command.stdin(std::process::Stdio::null());
    run_command(limited, b"")
}
