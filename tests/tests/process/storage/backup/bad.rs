//! Tests failed backups and restores: nothing changes, and the message names the file and the
//! reason.

use std::fs;
use std::path::Path;

use kvd_tests::{Cluster, Ran, eventually};

use super::{run_with_small_files, scratch};

/// Names of the files in a directory, except those of the test itself.
fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).expect("the test owns the directory");
    let names = entries.map(|entry| entry.expect("the test owns the directory").file_name());
    let mut names: Vec<String> = names
        .map(|name| name.to_string_lossy().into_owned())
        .collect();
    names.sort();
    names
}

#[track_caller]
fn assert_says(ran: &Ran, code: i32, words: &[&str]) {
    assert_eq!(ran.code, code, "{}: {}", ran.command, ran.stderr);
    for word in words {
        assert!(ran.stderr.contains(word), "{word}: {}", ran.stderr);
    }
}

#[test]
fn damaged_backups_are_named_and_nothing_is_made_of_them() {
    let cluster = Cluster::builder().nodes(1).build();
    let lines: String = (0..500).map(|key| format!("k{key:03}\tvalue\n")).collect();
    let import = ["import", "--format", "tsv", "-"];
    cluster.kvctl_with(&import, lines.as_bytes()).ok();
    let dir = scratch();
    let file = dir.path().join("good");
    cluster.save(&file);
    let good = fs::read(&file).expect("it was written");
    let changed = |at: usize| {
        let mut bytes = good.clone();
        bytes[at] ^= 1;
        bytes
    };
    let newer = changed(9);
    for (name, bytes, code, word) in [
        (
            "truncated",
            good[..good.len() - 1].to_vec(),
            65,
            "truncated after",
        ),
        ("damaged", changed(good.len() / 2), 65, "corrupt at offset"),
        ("empty", Vec::new(), 65, "the file is empty"),
        ("other", lines.into_bytes(), 65, "not a backup"),
        ("newer", newer, 66, "version"),
    ] {
        let file = dir.path().join(name);
        fs::write(&file, bytes).expect("the test owns the directory");
        let path = file.display().to_string();
        assert_says(
            &cluster.kvctl(&["backup", "inspect", &path]),
            1,
            &[&path, word],
        );
        let into = dir.path().join("restored");
        let into_text = into.display().to_string();
        let restore = [
            "restore",
            &path,
            "--dir",
            &into_text,
            "--member",
            "n1=127.0.0.1:1",
        ];
        assert_says(&cluster.kvd(&restore), code, &[&path, word]);
        assert!(!into.exists(), "{name}");
    }
    let contexts = cluster.kvctl(&["context", "list"]).ok();
    assert_eq!(contexts.lines().count(), 1, "{contexts}");
}

#[test]
fn backup_that_cannot_be_written_leaves_nothing_and_an_old_one_as_it_was() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl(&["set", "big", &"x".repeat(60_000)]).ok();
    let dir = scratch();
    let file = dir.path().join("b").display().to_string();
    let missing = dir.path().join("missing/b").display().to_string();
    assert_says(
        &cluster.kvctl(&["backup", "save", &missing]),
        2,
        &[&missing],
    );
    fs::write(&file, "older").expect("the test owns the directory");
    let save = ["backup", "save", &file];
    assert_says(&cluster.kvctl(&save), 2, &[&file, "--force"]);
    let forced = ["backup", "save", &file, "--force"];
    let full = run_with_small_files(cluster.kvctl_command(&forced), 16);
    assert_says(&full, 70, &[&file, "File too large"]);
    assert_eq!(fs::read(&file).expect("it is there"), b"older");
    assert_eq!(names(dir.path()), ["b"]);
    cluster.kvctl(&forced).ok();
    cluster.kvctl(&["backup", "inspect", &file]).ok();
    // Restoring a cluster fails in the same way.
    let into = dir.path().join("restored");
    let into_text = into.display().to_string();
    let restore = [
        "restore",
        &file,
        "--dir",
        &into_text,
        "--member",
        "n1=127.0.0.1:1",
    ];
    let full = run_with_small_files(cluster.kvd_command(&restore), 16);
    assert_says(&full, 74, &["n1.kvd", "File too large"]);
    assert!(!into.exists());
}

/// SIGINT before the node has answered.
#[test]
fn interrupted_backup_leaves_nothing() {
    let cluster = Cluster::builder().nodes(1).build();
    let dir = scratch();
    let file = dir.path().join("b").display().to_string();
    cluster.nodes[0].pause();
    let mut command = cluster.kvctl_command(&["backup", "save", &file, "--timeout", "60s"]);
    command.stderr(std::process::Stdio::piped());
    let mut child = command.spawn().expect("kvctl starts");
    eventually("a file without its name", || !names(dir.path()).is_empty());
    let interrupt = rustix::process::Signal::INT;
    rustix::process::kill_process(rustix::process::Pid::from_child(&child), interrupt)
        .expect("a child can be signalled");
    let status = child.wait().expect("a child can be waited for");
    cluster.nodes[0].resume();
    assert_eq!(status.code(), Some(130));
    assert_eq!(names(dir.path()), [""; 0]);
}

/// A client certificate may read and write keys, but not take backups.
#[test]
fn only_administrators_take_backups() {
    let cluster = Cluster::builder().nodes(1).build();
    let issued = cluster
        .authority()
        .issue_client("app", 1)
        .expect("a certificate");
    let file = |name: &str, text: &str| {
        use std::os::unix::fs::PermissionsExt as _;
        let file = cluster.home().join(name);
        fs::write(&file, text).expect("the test owns the directory");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600))
            .expect("the test owns the file");
        file.display().to_string()
    };
    let (cert, key) = (
        file("app.pem", &issued.cert_pem),
        file("app.key", &issued.key_pem),
    );
    let as_app = |words: &[&str]| {
        let mut all = vec!["--cert", &cert, "--key", &key];
        all.extend(words);
        cluster.kvctl(&all)
    };
    as_app(&["set", "color", "red"]).ok();
    let refused = as_app(&["backup", "save", "b"]);
    assert_says(&refused, 6, &["client app may not take backups"]);
    assert!(!cluster.home().join("b").exists());
}
