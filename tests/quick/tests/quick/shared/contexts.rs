//! Tests how `kvctl` stores learned members in the contexts file, and when it leaves the file
//! unchanged.

use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use kvd_tests::{Cluster, Ran, retry, run_command};

use super::cluster;

/// Creates a contexts file with one context, which has these endpoints and `extra` lines.
fn contexts_file(cluster: &Cluster, name: &str, endpoints: &[String], extra: &str) -> PathBuf {
    let file = cluster.home().join(name);
    let secret = |name: &str| cluster.secrets().join(name).display().to_string();
    let text = format!(
        "default = \"mine\"\n\n[contexts.mine] # by hand\nendpoints = {endpoints:?}\nca = {:?}\ncert = {:?}\nkey = {:?}\n{extra}",
        secret("ca.pem"),
        secret("admin.pem"),
        secret("admin.key"),
    );
    std::fs::write(&file, text).expect("the test owns the directory");
    file
}

fn command(cluster: &Cluster, file: &Path, words: &[&str]) -> Command {
    let mut command = cluster.kvctl_command(words);
    command.env("KVCTL_CONFIG", file);
    command
}

fn kvctl(cluster: &Cluster, file: &Path, words: &[&str]) -> Ran {
    run_command(command(cluster, file, words), b"")
}

fn read(file: &Path) -> String {
    std::fs::read_to_string(file).expect("it was written")
}

fn members(file: &Path) -> Vec<String> {
    let table: toml::Table = read(file).parse().expect("TOML");
    let members = table["contexts"]["mine"].get("members");
    let members = members.and_then(toml::Value::as_array);
    let texts = members
        .into_iter()
        .flatten()
        .filter_map(toml::Value::as_str);
    texts.map(str::to_owned).collect()
}

/// The first endpoint never answers. `kvctl` waits for it only once, and only briefly.
#[test]
fn the_member_that_answers_is_asked_first_the_next_time_and_the_file_keeps_its_comments() {
    let cluster = cluster();
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let silent = silent.local_addr().expect("it is bound").to_string();
    let addresses = cluster.nodes.iter().map(|node| node.address.to_string());
    let addresses: Vec<String> = addresses.collect();
    let endpoints = [silent, addresses[1].clone()];
    let file = contexts_file(&cluster, "contexts-order", &endpoints, "owner = \"me\"\n");
    let before = read(&file);
    kvctl(&cluster, &file, &["ls", "nothing/"]).ok();
    let mut learnt = members(&file);
    assert_eq!(learnt[0], addresses[1]);
    learnt.sort();
    let mut expected = addresses.clone();
    expected.sort();
    assert_eq!(learnt, expected);
    let after = read(&file);
    let kept: Vec<&str> = after
        .lines()
        .filter(|it| !it.starts_with("members"))
        .collect();
    assert_eq!(kept, before.lines().collect::<Vec<_>>());
    let mode = file.metadata().expect("it is there").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    let written = || {
        file.metadata()
            .and_then(|it| it.modified())
            .expect("a time")
    };
    for words in [&["ls", "nothing/"][..], &["status"], &["health"]] {
        // On a busy machine, another member may answer first, which changes the file.
        retry("a command that learns nothing to write nothing", || {
            let before = written();
            kvctl(&cluster, &file, words).ok();
            written() == before
        });
    }
}

#[test]
fn a_file_that_may_not_be_written_is_left_alone_and_nothing_is_said() {
    let cluster = cluster();
    let endpoints = [cluster.nodes[0].address.to_string()];
    let locked = contexts_file(&cluster, "contexts-locked", &endpoints, "");
    std::fs::set_permissions(&locked, PermissionsExt::from_mode(0o400))
        .expect("the test owns the file");
    // The lock file cannot be created, as in a read-only home, but also for root.
    let home = contexts_file(&cluster, "contexts-home", &endpoints, "");
    std::fs::create_dir(home.with_extension("lock")).expect("the test owns the directory");
    for file in [locked, home] {
        let before = read(&file);
        let ran = kvctl(&cluster, &file, &["ls", "nothing/"]).expect_code(0);
        assert_eq!(ran.stderr, "");
        assert_eq!(read(&file), before);
    }
}

/// The certificates are given as flags, so the cluster may be another one than that of the context.
#[test]
fn a_context_learns_nothing_from_a_cluster_that_was_named_by_flags() {
    let cluster = cluster();
    let endpoints = ["10.0.0.1:7400".to_owned()];
    let file = contexts_file(&cluster, "contexts-flags", &endpoints, "");
    let before = read(&file);
    let mut command = command(&cluster, &file, &["ls", "nothing/"]);
    command.args(cluster.endpoint_flags(0));
    run_command(command, b"").ok();
    assert_eq!(read(&file), before);
}

/// Several commands store the members at once while another one adds a context: no change is lost.
#[test]
fn commands_at_the_same_time_lose_nothing() {
    let cluster = cluster();
    let endpoints = [cluster.nodes[2].address.to_string()];
    let file = contexts_file(&cluster, "contexts-many", &endpoints, "");
    let start = |words: &[&str]| {
        let mut command = command(&cluster, &file, words);
        command.stdout(Stdio::null()).spawn().expect("it starts")
    };
    let init = |name: &str| start(&["init", name, "n1=127.0.0.1:1", "--dir", name]);
    let read_keys = || start(&["--context", "mine", "ls", "nothing/"]);
    let running = [
        init("many-a"),
        read_keys(),
        read_keys(),
        init("many-b"),
        read_keys(),
    ];
    for mut child in running {
        assert!(child.wait().expect("a child can be signalled").success());
    }
    assert_eq!(members(&file).len(), 3);
    let listed = kvctl(&cluster, &file, &["context", "list"]).ok();
    assert_eq!(listed.lines().count(), 3, "{listed}");
}
