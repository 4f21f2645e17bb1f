//! Tests the `kvctl` program without a running cluster: its files, its errors and its exit codes.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod apply;
mod arguments;
mod help;
mod import;
mod input;
mod manual;
mod shared_contexts;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use assert_cmd::Command;
use kvd_client::bundle::Bundle;
use kvd_client::contexts;
use raft_net::{Credentials, Identity};

fn tempdir() -> tempfile::TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap()
}

/// `kvctl` in `dir`, without the contexts and settings of the user who runs the test.
fn kvctl(dir: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::cargo_bin("kvctl").unwrap();
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("KVCTL_")) {
        command.env_remove(name);
    }
    command
        .current_dir(dir)
        .env("KVCTL_CONFIG", dir.join("contexts.toml"))
        .args(arguments);
    command
}

fn stderr(dir: &Path, arguments: &[&str], code: i32) -> String {
    let assert = kvctl(dir, arguments).assert().code(code);
    String::from_utf8(assert.get_output().stderr.clone()).unwrap()
}

/// Creates a context for a cluster that does not run: a valid command ends with exit code 3.
fn dead_cluster(dir: &Path) {
    // A port that was free a moment ago.
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let node = format!("n1={}", socket.local_addr().unwrap());
    drop(socket);
    kvctl(dir, &["init", "dead", &node]).assert().success();
}

fn mode(file: &Path) -> u32 {
    file.metadata().unwrap().permissions().mode() & 0o777
}

#[test]
fn init_writes_consistent_bundles_and_keys_that_others_cannot_read() {
    let dir = tempdir();
    let nodes = [
        "init",
        "prod",
        "n1=127.0.0.1:7411",
        "n2=127.0.0.1:7412",
        "n3=10.0.0.3:7413",
    ];
    let assert = kvctl(dir.path(), &nodes).assert().success();
    let message = String::from_utf8(assert.get_output().stdout.clone()).unwrap();
    assert!(message.starts_with("Made cluster prod ("), "{message}");
    let home = dir.path().join("prod");
    for secret in ["ca.key", "admin.key", "n1.kvd", "n2.kvd", "n3.kvd"] {
        assert_eq!(mode(&home.join(secret)), 0o600, "{secret}");
    }
    let bundles = ["n1", "n2", "n3"]
        .map(|name| Bundle::read_file(&home.join(format!("{name}.kvd"))).unwrap());
    for bundle in &bundles {
        assert_eq!(bundle.members, bundles[0].members);
        let credentials = Credentials::from_pem(
            bundle.ca_pem.as_bytes(),
            bundle.cert_pem.as_bytes(),
            bundle.key_pem.as_bytes(),
        )
        .unwrap();
        let expected = Identity::Node {
            cluster: bundle.cluster,
            name: bundle.node.clone(),
            id: bundle.node_id,
        };
        assert_eq!(*credentials.identity(), expected);
    }
    assert_eq!(bundles[1].listen, "127.0.0.1:7412".parse().unwrap());
    assert_eq!(bundles[2].listen, "0.0.0.0:7413".parse().unwrap());
    let ports = bundles.map(|bundle| bundle.http.unwrap().port());
    assert_eq!(ports, [7480, 7481, 7480]);
}

/// Creates the cluster `prod` with one node, which does not run.
fn init(home: &Path) {
    kvctl(home, &["init", "prod", "n1=127.0.0.1:7411"])
        .assert()
        .success();
}

#[test]
fn cluster_init_adds_a_context_that_works_as_credentials() {
    let dir = tempdir();
    init(dir.path());
    let contexts = contexts::read(&dir.path().join("contexts.toml")).unwrap();
    assert_eq!(contexts.default.as_deref(), Some("prod"));
    let context = &contexts.contexts["prod"];
    assert_eq!(context.endpoints, ["127.0.0.1:7411"]);
    let credentials = Credentials::load_files(&context.ca, &context.cert, &context.key).unwrap();
    assert_eq!(credentials.identity().role(), "admin");
    let listed = kvctl(dir.path(), &["context", "list"]).assert().success();
    assert_eq!(
        listed.get_output().stdout,
        b"default\tprod\t127.0.0.1:7411\n"
    );
    kvctl(dir.path(), &["context", "remove", "prod"])
        .assert()
        .success();
    kvctl(dir.path(), &["context", "show"]).assert().code(1);
}

#[test]
fn keys_of_a_cluster_are_never_overwritten() {
    let dir = tempdir();
    let init = ["init", "prod", "n1=127.0.0.1:7411", "--no-context"];
    kvctl(dir.path(), &init).assert().success();
    let before = fs::read(dir.path().join("prod/ca.key")).unwrap();
    let message = stderr(dir.path(), &init, 2);
    assert!(message.contains("never overwritten"), "{message}");
    assert_eq!(fs::read(dir.path().join("prod/ca.key")).unwrap(), before);
    assert!(!dir.path().join("contexts.toml").exists());
}

#[test]
fn without_a_cluster_the_error_says_how_to_name_one() {
    let dir = tempdir();
    let message = stderr(dir.path(), &["get", "color"], 2);
    assert!(message.contains("help: kvctl init"), "{message}");
}

#[test]
fn an_unreachable_cluster_is_exit_code_3_with_the_reason() {
    let dir = tempdir();
    dead_cluster(dir.path());
    for arguments in [
        ["get", "color"].as_slice(),
        &["set", "color", "red"],
        &["status"],
        &["leader"],
        &["ls"],
    ] {
        let arguments = [arguments, &["--timeout", "500ms"]].concat();
        let message = stderr(dir.path(), &arguments, 3);
        assert!(
            message.starts_with("error: nobody could be reached\n"),
            "{message}"
        );
        assert!(message.contains("connection refused"), "{message}");
    }
    let health = kvctl(dir.path(), &["health", "--timeout", "500ms"])
        .assert()
        .code(1);
    let message = String::from_utf8(health.get_output().stdout.clone()).unwrap();
    assert_eq!(message.lines().count(), 1, "{message}");
    assert!(message.starts_with("unavailable: no leader"), "{message}");
}

#[test]
fn a_key_that_others_can_read_is_used_with_a_warning() {
    let dir = tempdir();
    init(dir.path());
    let key = dir.path().join("prod/admin.key");
    fs::set_permissions(&key, PermissionsExt::from_mode(0o644)).unwrap();
    let message = stderr(dir.path(), &["get", "color", "--timeout", "200ms"], 3);
    assert!(message.contains("chmod 600"), "{message}");
}

#[test]
fn a_value_is_never_read_where_input_is_forbidden() {
    let dir = tempdir();
    init(dir.path());
    let message = stderr(dir.path(), &["set", "color", "--no-input"], 2);
    assert!(message.contains("there is no value"), "{message}");
}

#[test]
fn answers_without_a_cluster_exist_in_every_format() {
    let dir = tempdir();
    for format in ["auto", "table", "plain", "json", "jsonl", "fields", "raw"] {
        kvctl(dir.path(), &["version", "-o", format])
            .assert()
            .success();
        kvctl(dir.path(), &["context", "list", "-o", format])
            .assert()
            .success();
    }
    let json = kvctl(dir.path(), &["version", "-o", "json"])
        .assert()
        .success();
    let value: serde_json::Value = serde_json::from_slice(&json.get_output().stdout).unwrap();
    assert_eq!(value["v"], 1);
}
