//! Tests backups that a node takes on a schedule.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use kvd_tests::{Cluster, eventually};

use super::scratch;

fn backups(dir: &Path) -> Vec<PathBuf> {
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
    let found = cluster.kvctl(&["snapshot", "inspect", &newest, "-o", "json"]);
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
    assert!(
        cluster
            .kvctl(&["health"])
            .ok()
            .starts_with("healthy: 1 of 1")
    );
    cluster.nodes[0].wait_logged("backup failed");
    fs::remove_file(&dir).expect("the test owns the directory");
    eventually("health to forget it", || !shows(&["health"]));
    assert!(!backups(&dir).is_empty());
    cluster.nodes[0].wait_logged("backups succeed again");
}
