//! A node's directory stands for its configuration file and for its data directory.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use kvd_tests::{Background, Cluster, eventually, run_command};

use super::joined;

#[test]
fn the_config_commands_take_a_file_or_a_directory() {
    let (cluster, dir) = joined();
    let file = format!("{dir}/kvd.toml");
    let ok = format!("{file}: ok\n");
    for words in [&[&file[..]][..], &[&dir], &["--config", &dir]] {
        assert_eq!(
            cluster.kvd(&[&["config", "check"], words].concat()).ok(),
            ok
        );
    }
    let shown = cluster.kvd(&["config", "show", "--config", &file]).ok();
    assert_eq!(cluster.kvd(&["config", "show", &dir]).ok(), shown);
    let mut over_variable = cluster.kvd_command(&["config", "check", &dir]);
    over_variable.env("KVD_CONFIG", "no-such-file");
    assert_eq!(run_command(over_variable, b"").ok(), ok);
    let twice = cluster.kvd(&["config", "check", &file, "--config", "other"]);
    assert!(twice.expect_code(2).stderr.contains("named twice"));
}

/// Runs the node from its directory until it has stored a key.
fn run_once(cluster: &Cluster, dir: &str) {
    let _node = Background::start(cluster.kvd_command(&["run", "--config", dir]));
    eventually("a write", || {
        cluster.kvctl(&["set", "color", "red"]).code == 0
    });
}

fn check_readers(cluster: &Cluster, dir: &str) {
    assert!(
        cluster
            .kvd(&["wal", "dump", dir])
            .ok()
            .contains("put color red")
    );
    cluster.kvd(&["wal", "verify", dir]).ok();
    cluster.kvd(&["recover", "plan", dir]).ok();
    let events = cluster
        .kvctl(&["timeline", "--list", "--data-dir", dir, "--timeout", "1s"])
        .ok();
    assert!(events.contains("n1"), "{events}");
}

#[test]
fn readers_of_data_follow_the_configuration() {
    let mut cluster = Cluster::builder().nodes(2).not_started().build();
    let dir = cluster.nodes[0].dir.display().to_string();
    cluster.nodes[1].start();
    run_once(&cluster, &dir);
    cluster.nodes[1].kill();
    check_readers(&cluster, &dir);

    let (inside, disk) = (cluster.nodes[0].data_dir(), cluster.home().join("disk"));
    let mut copy = Command::new("cp");
    copy.arg("-a").args([&inside, &disk]);
    run_command(copy, b"").ok();
    cluster.nodes[0].configure(&[("node", "data", disk.display().to_string().into())]);
    let error = cluster
        .kvd(&["recover", "plan", &dir])
        .expect_code(78)
        .stderr;
    assert!(error.contains("but node.data is "), "{error}");

    std::fs::remove_dir_all(inside).expect("the test owns the directory");
    check_readers(&cluster, &dir);
    let done = cluster
        .kvd(&["recover", "apply", &dir, "--confirm", "test"])
        .ok();
    assert!(
        done.contains(&format!("kvd run --config {dir}/kvd.toml")),
        "{done}"
    );
}

#[test]
fn a_copied_directory_is_refused_and_its_recovered_data_is_what_starts() {
    let mut cluster = Cluster::builder().nodes(2).build();
    cluster.kvctl(&["set", "color", "red"]).ok();
    for node in &mut cluster.nodes {
        node.kill();
    }
    let (original, copy) = (cluster.nodes[0].dir.clone(), cluster.home().join("copy"));
    let mut cp = Command::new("cp");
    cp.arg("-a").args([&original, &copy]);
    run_command(cp, b"").ok();
    let refuse = || {
        for verb in [
            "recover plan",
            "wal verify",
            "config check",
            "config show",
            "run",
        ] {
            let words: Vec<&str> = verb.split(' ').chain(["copy"]).collect();
            let error = cluster.kvd(&words).expect_code(78).stderr;
            let both = format!(
                "copy/data holds the data of a node, but node.data is {}",
                original.display()
            );
            assert!(error.contains(&both), "{error}");
        }
    };
    refuse();
    // This is also what a disk looks like that is not mounted.
    std::fs::remove_dir_all(&original).expect("the test owns the directory");
    refuse();
    cluster.kvd(&["config", "check", "copy/kvd.toml"]).ok();

    let apply = ["recover", "apply", "copy/data", "--confirm", "test"];
    let done = cluster.kvd(&apply).ok();
    let start = done
        .lines()
        .find_map(|it| it.trim().strip_prefix("kvd run "));
    let flags = start.expect("a start command").split(' ');
    let flags = flags.take_while(|word| !word.is_empty());
    let words: Vec<&str> = std::iter::once("run").chain(flags).collect();
    let _node = Background::start(cluster.kvd_command(&words));
    eventually("the recovered node", || {
        cluster.kvctl(&["get", "color"]).stdout.starts_with(b"red")
    });
}

#[test]
fn a_path_of_the_wrong_kind_is_named() {
    let (cluster, dir) = joined();
    let (data, file) = (format!("{dir}/data"), format!("{dir}/kvd.toml"));
    for (words, code, what) in [
        (&["run", &data][..], 78, "is a data directory"),
        (&["wal", "verify", &file], 74, "is a file"),
        (&["dev", "--data-dir", &dir], 2, "belongs to a node"),
        (&["demo", "--data-dir", &data], 2, "belongs to a node"),
        (&["demo", "--script", "nope"], 2, "nope"),
    ] {
        let ran = cluster.kvd(words).expect_code(code);
        assert!(ran.stderr.contains(what), "{}", ran.stderr);
        assert_eq!(ran.stdout, b"");
    }
}

#[test]
fn config_check_refuses_a_key_that_others_can_read() {
    let (cluster, dir) = joined();
    let wide = Permissions::from_mode(0o644);
    std::fs::set_permissions(format!("{dir}/tls/node.key"), wide).expect("the test owns the key");
    let error = cluster
        .kvd(&["config", "check", &dir])
        .expect_code(77)
        .stderr;
    assert!(error.contains("node.key"), "{error}");
}
