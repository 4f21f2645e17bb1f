//! Tests hooks of scheduled backups that fail or hang.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use kvd_tests::{Cluster, eventually, is_running};

use super::scheduled::backups;
use crate::monitoring::metrics::value;

/// Fails while the file `broken` exists, and notes its runs.
const UPLOAD: &str = r#"if test -e broken; then echo "$1" >>failed; exit 1; fi; echo "$1" >>sent"#;
/// Waits for a child that ignores TERM.
const HANG: &str = "(trap '' TERM; exec sleep 90) & echo $! >>children; wait";

/// One node, with its backups and the files of its hook in the home of the cluster.
struct Uploader(Cluster);

impl Uploader {
    /// The node is not started.
    fn new(every: &str, script: &str) -> Uploader {
        let uploader = Uploader(Cluster::builder().nodes(1).not_started().build());
        let (hook, home) = (uploader.file("hook"), uploader.0.home().display());
        fs::write(&hook, format!("#!/bin/sh\ncd '{home}'\n{script}\n")).expect("our directory");
        fs::set_permissions(&hook, fs::Permissions::from_mode(0o700)).expect("our file");
        let text = |name| uploader.file(name).display().to_string().into();
        uploader.0.nodes[0].configure(&[
            ("backup", "dir", text("backups")),
            ("backup", "every", every.into()),
            ("backup", "keep", 3.into()),
            ("backup", "hook", text("hook")),
        ]);
        uploader
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.home().join(name)
    }

    fn lines(&self, name: &str) -> Vec<String> {
        let text = fs::read_to_string(self.file(name)).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    fn wait_for_lines(&self, name: &str, count: usize) -> Vec<String> {
        eventually(name, || self.lines(name).len() >= count);
        self.lines(name)
    }

    fn backups(&self) -> Vec<PathBuf> {
        backups(&self.file("backups"))
    }

    fn break_upload(&self) {
        fs::write(self.file("broken"), "").expect("our directory");
    }

    fn mend_upload(&self) {
        fs::remove_file(self.file("broken")).expect("our file");
    }

    fn metric(&self, name: &str) -> Option<f64> {
        value(&self.0.nodes[0].get("/metrics")?.text(), name)
    }

    fn shows_failure(&self) -> bool {
        let health = self.0.kvctl(&["health"]).text();
        health.contains("n1: its last backup failed")
    }

    fn reload(&self, key: &str, value: toml::Value) {
        self.0.nodes[0].configure(&[("backup", key, value)]);
        self.0.kvctl(&["node", "reload"]).ok();
    }
}

#[test]
#[ignore = "slow"]
fn failing_hook_removes_nothing_and_gets_each_file_again() {
    let mut uploader = Uploader::new("1s", UPLOAD);
    uploader.0.start_all();
    uploader.wait_for_lines("sent", 3);
    uploader.break_upload();
    let first = uploader.wait_for_lines("failed", 1).remove(0);
    let before = uploader.backups();
    let failed = uploader.wait_for_lines("failed", 10);
    let during = uploader.backups();
    assert!(
        before.iter().all(|file| during.contains(file)),
        "{during:?}"
    );
    assert!(during.len() > before.len());
    assert!(failed[1..].contains(&first), "{failed:?}");

    uploader.mend_upload();
    eventually("all uploads", || {
        let sent = uploader.lines("sent");
        failed.iter().all(|file| sent.contains(file))
    });
    eventually("the removal", || uploader.backups().len() == 3);
    eventually("the end of the warning", || !uploader.shows_failure());
}

#[test]
fn failure_outlasts_restarts_and_reloads_and_shows_in_the_metrics() {
    let hang_if_told = format!("test ! -e hang || exec sleep 90; {UPLOAD}");
    let mut uploader = Uploader::new("6h", &hang_if_told);
    uploader.break_upload();
    uploader.0.start_all();
    eventually("the warning", || uploader.shows_failure());
    // From here on only the record can tell of the failure.
    fs::write(uploader.file("hang"), "").expect("our directory");
    uploader.0.nodes[0].kill();
    uploader.0.nodes[0].start();
    eventually("the warning after a restart", || uploader.shows_failure());
    uploader.reload("every", "5h".into());
    eventually("the reload", || {
        uploader.metric("kvd_backup_interval_seconds") == Some(5.0 * 3600.0)
    });
    assert!(uploader.shows_failure());
    let last_good = "kvd_backup_last_success_timestamp_seconds";
    let metrics = ["kvd_backup_failed", "kvd_backup_waiting", last_good];
    assert_eq!(
        metrics.map(|it| uploader.metric(it)),
        [1.0, 1.0, 0.0].map(Some)
    );

    uploader.0.nodes[0].stop();
    fs::remove_file(uploader.file("hang")).expect("our file");
    uploader.mend_upload();
    uploader.0.nodes[0].start();
    eventually("a good backup", || uploader.metric(last_good) > Some(1.7e9));
    assert_eq!(uploader.metric("kvd_backup_failed"), Some(0.0));
    assert_eq!(uploader.lines("sent"), uploader.lines("failed")[..1]);
    assert_eq!(uploader.backups().len(), 1);
}

#[test]
fn hook_ends_with_its_children_and_runs_again_for_the_same_file() {
    let mut uploader = Uploader::new("6h", &format!("echo \"$1\" >>begun; {HANG}"));
    uploader.0.start_all();
    let child = uploader.wait_for_lines("children", 1).remove(0);
    uploader.0.nodes[0].stop();
    eventually("the end of the child", || !is_running(&child));
    assert!(uploader.0.nodes[0].log().contains("hook interrupted"));

    uploader.0.nodes[0].start();
    let child = uploader.wait_for_lines("children", 2).remove(1);
    uploader.reload("every", "5h".into());
    eventually("the reload", || {
        uploader.metric("kvd_backup_interval_seconds") == Some(5.0 * 3600.0)
    });
    assert!(is_running(&child));
    uploader.reload("dir", "".into());
    eventually("the end of the child", || !is_running(&child));
    let file = uploader.backups()[0].display().to_string();
    assert_eq!(uploader.lines("begun"), [&*file; 2]);
}

#[test]
fn hook_has_its_own_process_group_and_no_variable_of_the_service_manager() {
    let script = "env >variables; echo $$ $(cut -d' ' -f5 /proc/$$/stat) >group";
    let mut uploader = Uploader::new("6h", script);
    let socket = uploader.file("nobody-listens");
    let node = &mut uploader.0.nodes[0];
    node.set_variable("NOTIFY_SOCKET", socket);
    node.set_variable("WATCHDOG_USEC", "20000000".into());
    node.set_variable("BUCKET", "ours".into());
    node.start();
    let line = uploader.wait_for_lines("group", 1).remove(0);
    let (process, group) = line.split_once(' ').expect("two numbers");
    assert_eq!(process, group);
    let variables = uploader.lines("variables");
    let has = |name: &str| variables.iter().any(|line| line.starts_with(name));
    let names = ["NOTIFY_SOCKET=", "WATCHDOG_USEC=", "BUCKET=ours"];
    assert_eq!(names.map(has), [false, false, true]);
}

#[test]
fn output_of_a_hook_does_not_break_the_json_log() {
    let mut uploader = Uploader::new("1h", r#"echo 'sent "it"'; printf 'no\tend' >&2"#);
    let node = &mut uploader.0.nodes[0];
    node.start_with(&["--log-format", "json"]);
    node.wait_logged(r#""line":"sent \"it\"""#);
    node.wait_logged(r#""line":"no\tend""#);
    node.stop();
    for line in node.log().lines() {
        let parsed = serde_json::from_str::<serde_json::Value>(line);
        assert!(parsed.is_ok(), "not JSON: {line}");
    }
}
