//! Opens what the programs of each release wrote: data directories, bundles and backups. The
//! scripts in `testdata/released` say what they hold.

use std::fs;
use std::path::Path;
use std::process::Command;

use kvd::bundle::Bundle;
use kvd::durable_file;
use kvd::kv::limits::StoreLimits;
use kvd::kv::store::Store;
use kvd::recover::core_entries;
use kvd_tests::{Cluster, http_request, run_command, scratch_root};
use raft_core::EntryKind;
use raft_log::fs::OsFs;
use raft_log::{Binding, Options, Wal};
use raft_net::pki::Authority;
use serde_json::Value;
use tempfile::TempDir;

fn unpack(release: &str) -> TempDir {
    let dir = tempfile::tempdir_in(scratch_root()).expect("a directory for a test");
    let archive = format!(
        "{}/testdata/released/{release}.tar.gz",
        env!("CARGO_MANIFEST_DIR")
    );
    let mut tar = Command::new("tar");
    tar.args(["-xzf", &archive]).current_dir(&dir);
    run_command(tar, b"").ok();
    dir
}

fn read_bundle(dir: &Path, node: &str) -> Bundle {
    let text = fs::read_to_string(dir.join(format!("{node}.kvd"))).expect("it was unpacked");
    let bundle = Bundle::decode(&text).unwrap_or_else(|error| panic!("{node}: {error}"));
    assert_eq!((&*bundle.cluster_name, &*bundle.node), ("released", node));
    bundle
}

/// Starts n1 on the unpacked data, with new certificates: the archived certificates expire.
fn start(dir: &Path) -> Cluster {
    let bundle = read_bundle(dir, "n1");
    let authority = Authority::create(bundle.cluster, "released", 1).expect("a valid name");
    let own = authority
        .issue_node("n1", bundle.node_id, 1, &[])
        .expect("a valid name");
    let admin = authority.issue_admin("admin", 1).expect("a valid name");
    let mut cluster = Cluster::builder().nodes(1).not_started().build();
    let (tls, secrets) = (cluster.nodes[0].dir.join("tls"), cluster.secrets());
    for (file, text) in [
        (tls.join("ca.pem"), authority.ca_pem()),
        (tls.join("node.pem"), &own.cert_pem),
        (tls.join("node.key"), &own.key_pem),
        (secrets.join("ca.pem"), authority.ca_pem()),
        (secrets.join("admin.pem"), &admin.cert_pem),
        (secrets.join("admin.key"), &admin.key_pem),
    ] {
        durable_file::replace(&file, text.as_bytes(), 0o600).expect("the test owns the file");
    }
    let data = dir.join("data").display().to_string();
    cluster.nodes[0].configure(&[
        ("cluster", "id", bundle.cluster.to_string().into()),
        ("cluster", "name", "released".into()),
        ("node", "data", data.into()),
    ]);
    cluster.start_all();
    cluster.nodes[0].wait_listening();
    cluster
}

fn ask(cluster: &Cluster, line: &str) -> String {
    let words: Vec<&str> = line.split(' ').chain(["--timeout", "60s"]).collect();
    cluster.kvctl_at(0, &words).ok()
}

/// Checks that a cluster has the keys, values, versions and revisions that the release read from
/// its own node.
fn assert_same_keys(cluster: &Cluster, dir: &Path) {
    let stored = fs::read(dir.join("keys.json")).expect("it was unpacked");
    let stored: Value = serde_json::from_slice(&stored).expect("JSON");
    assert_eq!(stored["items"][1]["value"], "blue");
    let all = ["get", "", "--prefix", "--meta", "-ojson", "--timeout=60s"];
    assert_eq!(cluster.kvctl_at(0, &all).json()["items"], stored["items"]);
}

/// Checks keys and members, and that the directory takes a write and opens again.
fn assert_whole_and_usable(cluster: &mut Cluster, dir: &Path) {
    assert_same_keys(cluster, dir);
    assert!(read_bundle(dir, "n2").later);
    let members = ask(cluster, "member list");
    assert!(members.contains("n2\t"), "{members}");
    assert_eq!(ask(cluster, "incr counter").trim_end(), "3");
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    cluster.nodes[0].wait_listening();
    assert_eq!(ask(cluster, "get counter").trim_end(), "3");
}

fn assert_history_and_lease(cluster: &Cluster, first_revision: u64) {
    let first = ask(cluster, &format!("get color --rev {first_revision}"));
    assert_eq!(first.trim_end(), "red");
    let lease = ask(cluster, "lease list -o jsonl");
    let lease: Value = serde_json::from_str(&lease).expect("one lease");
    assert_eq!(
        (&lease["ttl_ms"], &lease["keys"]),
        (&3_600_000.into(), &1.into())
    );
}

/// The user `ann` has her password, one right from the snapshot and one from the log. The
/// client `robot` is revoked.
fn assert_rights(cluster: &Cluster) {
    let to = cluster.nodes[0].http;
    let login = br#"{"user": "ann", "password": "released password"}"#;
    let login = http_request(to, "POST", "/login", &[], login).expect("it runs");
    let token = login.json()["token"]
        .as_str()
        .map(|it| format!("Bearer {it}"));
    let token = token.unwrap_or_else(|| panic!("no token: {}", login.text()));
    let get = |path| {
        let answer = http_request(to, "GET", path, &[("Authorization", &token)], b"");
        answer.expect("it runs").code
    };
    let paths = ["/get/shop/none", "/get/color", "/get/counter"];
    assert_eq!(paths.map(get), [404, 200, 403]);
    let listed: Value = serde_json::from_str(&ask(cluster, "cert list -o json")).expect("JSON");
    assert_eq!(listed["revoked"][0]["who"], "robot", "{listed}");
}

#[test]
fn data_of_ed58980_opens() {
    let dir = unpack("ed58980");
    let mut cluster = start(dir.path());
    assert_whole_and_usable(&mut cluster, dir.path());
}

#[test]
fn data_of_b645346_opens_with_its_history_and_leases() {
    let dir = unpack("b645346");
    let mut cluster = start(dir.path());
    assert_history_and_lease(&cluster, 1);
    assert_whole_and_usable(&mut cluster, dir.path());
}

#[test]
fn data_of_349aa18_opens_with_its_rights() {
    let dir = unpack("349aa18");
    let mut cluster = start(dir.path());
    // With the etcd API, the first write has revision 2.
    assert_history_and_lease(&cluster, 2);
    assert_rights(&cluster);
    assert_whole_and_usable(&mut cluster, dir.path());
}

#[test]
fn backup_of_b645346_is_restored() {
    let dir = unpack("b645346");
    let backup = dir.path().join("backup");
    let cluster = Cluster::builder().nodes(1).restored_from(&backup).build();
    assert_same_keys(&cluster, dir.path());
}

#[test]
fn backup_of_349aa18_is_restored_with_its_rights() {
    let dir = unpack("349aa18");
    let backup = dir.path().join("backup");
    let cluster = Cluster::builder().nodes(1).restored_from(&backup).build();
    assert_same_keys(&cluster, dir.path());
    assert_rights(&cluster);
}

#[test]
fn bundle_of_b645346_keeps_its_deny_list() {
    let dir = unpack("b645346");
    let (bundle, terms) =
        Bundle::read_file_with_terms(&dir.path().join("n3.kvd")).expect("a bundle");
    assert_eq!(bundle.node, "n3");
    assert!(terms.denied.concat().contains("robot"), "{terms:?}");
}

#[test]
fn bundle_of_349aa18_keeps_its_etcd_address_and_revoked_clients() {
    let dir = unpack("349aa18");
    let (_, terms) = Bundle::read_file_with_terms(&dir.path().join("n4.kvd")).expect("a bundle");
    assert_eq!(terms.etcd, Some(([127, 0, 0, 1], 39).into()));
    assert_eq!(terms.revoked.expect("a list").entries, ["robot"]);
}

#[test]
fn log_of_b645346_is_applied_to_the_same_hash() {
    assert_same_hash(&unpack("b645346-log"));
}

#[test]
fn log_of_349aa18_is_applied_to_the_same_hash() {
    assert_same_hash(&unpack("349aa18-log"));
}

/// The hash covers every entry with its result, so a member of that release would agree.
fn assert_same_hash(dir: &TempDir) {
    let status = fs::read(dir.path().join("status.json")).expect("it was unpacked");
    let status: Value = serde_json::from_slice(&status).expect("JSON");
    let last = status["state_hash"]["applied"].as_u64().expect("an index");
    let bundle = read_bundle(dir.path(), "n1");
    let binding = Binding {
        cluster: bundle.cluster.0,
        node: bundle.node_id,
    };
    let log = dir.path().join("data/log");
    let (wal, _) = Wal::open(&OsFs, &log, binding, Options::default()).expect("it opens");
    let entries = wal
        .reader()
        .entries(1..last + 1, u64::MAX)
        .expect("all entries");
    let mut store = Store::new(StoreLimits::default());
    for entry in core_entries(entries).expect("known kinds") {
        match entry.kind == EntryKind::Command {
            true => drop(store.apply(entry.index.0, &entry.payload)),
            false => store.skip(entry.index.0),
        }
    }
    assert!(last > 30 && store.applied_index() == last);
    assert_eq!(
        format!("{:016x}", store.hash()),
        status["state_hash"]["hash"]
    );
}
