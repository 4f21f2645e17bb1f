//! Tests backups that a node takes on a schedule.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use kvd_tests::{Cluster, eventually};

use super::scratch;

pub(super) fn backups(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten();
    let files = entries.map(|entry| entry.expect("the test owns the directory").path());
    let is_backup = |file: &PathBuf| file.extension().is_some_and(|it| it == "kvdbackup");
    let mut files: Vec<PathBuf> = files.filter(is_backup).collect();
    files.sort();
    files
}

#[test]
fn node_keeps_the_newest_backups_and_runs_the_hook_after_each() {
    let home = scratch();
    let (dir, hook_output) = (home.path().join("with a space"), home.path().join("told"));
    let hook = home.path().join("hook");
    let script = format!(
        "#!/bin/sh\ntest \"$1\" = \"$KVD_BACKUP_FILE\" && echo \"$1\" >> '{}'\n",
        hook_output.display()
    );
    fs::write(&hook, script).expect("the test owns the directory");
    fs::set_permissions(&hook, fs::Permissions::from_mode(0o700)).expect("the test owns the file");
    let text = |path: &Path| path.display().to_string();
    let cluster = Cluster::builder()
        .nodes(1)
        .set("backup", "dir", text(&dir))
        .set("backup", "every", "1s")
        .set("backup", "keep", 2)
        .set("backup", "hook", text(&hook))
        .build();
    cluster.kvctl(&["set", "color", "red"]).ok();
    let lines = || fs::read_to_string(&hook_output).unwrap_or_default();
    eventually("four backups", || lines().lines().count() >= 4);
    let first = lines().lines().next().map(PathBuf::from);
    assert!(first.is_some_and(|first| !first.exists()), "{}", lines());
    let kept = backups(&dir);
    assert!((1..=3).contains(&kept.len()), "{kept:?}");
    let newest = text(kept.last().expect("there is one"));
    let found = cluster.kvctl(&["backup", "inspect", &newest, "-o", "json"]);
    assert_eq!(found.json()["keys"], 1);
}

#[test]
fn failed_backup_shows_until_one_succeeds_and_the_cluster_stays_healthy() {
    let home = scratch();
    let dir = home.path().join("backups");
    fs::write(&dir, "a file in the place of the folder").expect("the test owns the directory");
    let cluster = Cluster::builder()
        .nodes(1)
        .set("backup", "dir", dir.display().to_string())
        .set("backup", "every", "1s")
        .build();
    let name = dir.display().to_string();
    let shows = |words: &[&str]| {
        let message = cluster.kvctl(words).ok();
        message.contains("n1: its last backup failed") && message.contains(&name)
    };
    eventually("health to show it", || shows(&["health"]));
    assert!(cluster.kvctl(&["health"]).ok().contains(": 1 of 1 voter,"));
    cluster.nodes[0].wait_logged("backup failed");
    fs::remove_file(&dir).expect("the test owns the directory");
    eventually("health to forget it", || !shows(&["health"]));
    assert!(!backups(&dir).is_empty());
    cluster.nodes[0].wait_logged("backups succeed again");
}

/// Lets the first node take a backup into `dir` every second, and waits until it has written some.
fn take_backups(cluster: &Cluster, dir: &Path, keep: i64, count: usize) {
    let node = &cluster.nodes[0];
    node.configure(&[
        ("backup", "dir", dir.display().to_string().into()),
        ("backup", "every", "1s".into()),
        ("backup", "keep", keep.into()),
    ]);
    cluster.kvctl(&["node", "reload"]).ok();
    eventually("the backups", || {
        node.log().matches("backup written").count() >= count
    });
}

/// Saves a backup under the name that earlier releases gave it.
fn save_as_released(cluster: &Cluster, dir: &Path, node: &str, day: &str) -> PathBuf {
    let file = dir.join(format!("test-{node}-{day}T00-00-00Z.kvdbackup"));
    cluster.save(&file);
    file
}

#[test]
fn restored_cluster_removes_only_its_own_backups_from_a_shared_folder() {
    let home = scratch();
    let dir = home.path();
    let original = Cluster::builder().nodes(1).build();
    let of_original = save_as_released(&original, dir, "n1", "2020-01-01");
    let restored = Cluster::builder()
        .nodes(1)
        .restored_from(&of_original)
        .build();
    let of_other_node = save_as_released(&restored, dir, "n2", "2020-01-02");
    let own = save_as_released(&restored, dir, "n1", "2020-01-03");
    let unknown = dir.join("test-n1-2020-01-04T00-00-00Z.kvdbackup");
    fs::write(&unknown, "no backup").expect("the test owns the directory");
    let unfinished = dir.join("test-n1-2020-01-05T00-00-00Z.kvdbackup.7.tmp");
    fs::copy(&of_original, &unfinished).expect("the test owns the directory");
    let own_unfinished = dir.join("test-n1-2020-01-06T00-00-00Z.kvdbackup.7.tmp");
    fs::copy(&own, &own_unfinished).expect("the test owns the directory");

    take_backups(&restored, dir, 1, 3);
    assert!(!own.exists() && !own_unfinished.exists());
    for file in [of_original, of_other_node, unknown, unfinished] {
        assert!(file.exists(), "{}", file.display());
    }
}

#[test]
fn backups_from_a_clock_that_was_ahead_give_way_to_new_ones() {
    let home = scratch();
    let cluster = Cluster::builder().nodes(1).build();
    let ahead = ["2099-01-01", "2099-01-02"];
    let ahead = ahead.map(|day| save_as_released(&cluster, home.path(), "n1", day));
    take_backups(&cluster, home.path(), 2, 4);
    assert!(ahead.iter().all(|file| !file.exists()));
    assert!(backups(home.path()).len() >= 2);
}

#[test]
fn no_backup_is_begun_in_the_reserve_of_the_log() {
    let home = scratch();
    let mut cluster = Cluster::builder().nodes(1).build();
    let node = &mut cluster.nodes[0];
    node.stop();
    node.configure(&[
        ("backup", "dir", home.path().display().to_string().into()),
        ("log", "reserve_bytes", "1000TiB".into()),
    ]);
    node.start();
    node.wait_logged("no space for a backup beside log.reserve_bytes");
    assert_eq!(fs::read_dir(home.path()).expect("it exists").count(), 0);
}
