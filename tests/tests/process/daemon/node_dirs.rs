//! A node's directory stands for its configuration file and for its data directory.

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
        .kvctl(&["events", "--data-dir", dir, "--timeout", "1s"])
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
