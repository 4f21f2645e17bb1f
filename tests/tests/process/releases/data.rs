//! Opens what the programs of each release wrote: data directories, bundles and backups. The
//! scripts in `testdata/released` say what they hold.

use std::fs;
use std::path::Path;
use std::process::Command;

use kvd::bundle::Bundle;
use kvd::kv::rights::Denials;
use kvd_client::durable_file;
use kvd_tests::{Cluster, SelfStarted, http_request, run_command, scratch_root};
use raft_net::pki::Authority;
use serde_json::Value;
use tempfile::TempDir;

pub(super) fn unpack(release: &str) -> TempDir {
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

pub(super) fn read_json(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).expect("it was unpacked")).expect("JSON")
}

fn read_bundle(dir: &Path, node: &str) -> Bundle {
    let text = fs::read_to_string(dir.join(format!("{node}.kvd"))).expect("it was unpacked");
    let bundle = Bundle::decode(&text).unwrap_or_else(|error| panic!("{node}: {error}"));
    assert_eq!((&*bundle.cluster_name, &*bundle.node), ("released", node));
    bundle
}

/// Starts n1 on the unpacked data.
fn start(dir: &Path) -> Cluster {
    start_all(dir, &["data"])
}

/// Starts a node on each of these unpacked directories, with new certificates: the archived
/// certificates expire.
fn start_all(dir: &Path, data_dirs: &[&str]) -> Cluster {
    let id = read_bundle(dir, "n1").cluster;
    let authority = Authority::create(id, "released", 1).expect("a valid name");
    let admin = authority.issue_admin("admin", 1).expect("a valid name");
    let mut cluster = Cluster::builder()
        .nodes(data_dirs.len())
        .not_started()
        .build();
    let write = |dir: &Path, name: &str, text: &str| {
        durable_file::replace(&dir.join(name), text.as_bytes(), 0o600)
            .expect("the test owns the file");
    };
    write(&cluster.secrets(), "ca.pem", authority.ca_pem());
    write(&cluster.secrets(), "admin.pem", &admin.cert_pem);
    write(&cluster.secrets(), "admin.key", &admin.key_pem);
    for (node, data) in cluster.nodes.iter_mut().zip(data_dirs) {
        let bundle = read_bundle(dir, &node.name);
        let own = authority
            .issue_node(&node.name, bundle.node_id, 1, &[])
            .expect("a valid name");
        let tls = node.dir.join("tls");
        write(&tls, "ca.pem", authority.ca_pem());
        write(&tls, "node.pem", &own.cert_pem);
        write(&tls, "node.key", &own.key_pem);
        node.configure(&[
            ("cluster", "id", id.to_string().into()),
            ("cluster", "name", "released".into()),
            ("node", "data", dir.join(data).display().to_string().into()),
        ]);
    }
    cluster.start_all();
    cluster.nodes[0].wait_listening();
    cluster
}

fn ask(cluster: &Cluster, line: &str) -> String {
    let words: Vec<&str> = line.split(' ').chain(["--timeout", "60s"]).collect();
    cluster.kvctl_at(0, &words).ok()
}

/// The items of `get --meta` as releases print them: without the lease, which only `leased` has.
fn without_leases(mut printed: Value) -> Value {
    for item in printed["items"].as_array_mut().expect("a list") {
        let lease = item.as_object_mut().expect("an item").remove("lease");
        assert_eq!(lease.expect("a lease") != 0, item["key"] == "leased");
    }
    printed["items"].take()
}

/// Checks that a cluster has the keys, values, versions and revisions that the release read from
/// its own node.
fn assert_same_keys(cluster: &Cluster, dir: &Path) {
    let stored = read_json(&dir.join("keys.json"));
    assert_eq!(stored["items"][1]["value"], "blue");
    let all = ["get", "", "--prefix", "--meta", "-ojson", "--timeout=60s"];
    let keys = cluster.kvctl_at(0, &all).json();
    assert_eq!(without_leases(keys), stored["items"]);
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
    assert_opens_with_rights("349aa18");
}

#[test]
fn data_of_a511d44a_opens_with_its_rights() {
    assert_opens_with_rights("a511d44a");
}

#[test]
fn data_of_b200f09f_opens_with_its_rights() {
    assert_opens_with_rights("b200f09f");
}

#[test]
fn data_of_da28e6c2_opens_with_its_rights() {
    assert_opens_with_rights("da28e6c2");
}

fn assert_opens_with_rights(release: &str) {
    let dir = unpack(release);
    let mut cluster = start(dir.path());
    // With the etcd API, the first write has revision 2.
    assert_history_and_lease(&cluster, 2);
    assert_rights(&cluster);
    assert_whole_and_usable(&mut cluster, dir.path());
}

#[test]
fn cluster_of_ed58980_is_upgraded_at_once() {
    assert_is_upgraded_at_once("ed58980");
}

#[test]
fn cluster_of_b645346_is_upgraded_at_once() {
    assert_is_upgraded_at_once("b645346");
}

#[test]
fn cluster_of_349aa18_is_upgraded_at_once() {
    assert_is_upgraded_at_once("349aa18");
}

/// The directory of n1 lacks the last write.
fn assert_is_upgraded_at_once(release: &str) {
    let dir = unpack(&format!("{release}-cluster"));
    let cluster = start_all(dir.path(), &["n1", "n2", "n3"]);
    ask(&cluster, "health --wait 60s --require-all");
    let stored = read_json(&dir.path().join("keys.json"));
    let keys = ask(&cluster, "get c --prefix --meta -ojson");
    let keys = serde_json::from_str(&keys).expect("JSON");
    assert_eq!(without_leases(keys), stored["items"]);
    assert_eq!(ask(&cluster, "incr counter").trim_end(), "2");
    ask(&cluster, "check scrub");
}

#[test]
fn cluster_of_a511d44a_from_a_secret_goes_on_and_replaces_a_member() {
    assert_goes_on_from_a_secret("a511d44a");
}

#[test]
fn cluster_of_b200f09f_from_a_secret_goes_on_and_replaces_a_member() {
    assert_goes_on_from_a_secret("b200f09f");
}

#[test]
fn cluster_of_da28e6c2_from_a_secret_goes_on_and_replaces_a_member() {
    assert_goes_on_from_a_secret("da28e6c2");
}

/// The nodes come back at other addresses, and sign their certificates with the archived secret.
fn assert_goes_on_from_a_secret(release: &str) {
    let dir = unpack(&format!("{release}-secret"));
    let mut all = SelfStarted::with_secret();
    for name in ["secret", "n1", "n2", "n3"] {
        fs::rename(dir.path().join(name), all.file(name)).expect("one file system");
    }
    all.start(&[1, 2, 3]);
    all.wait_whole();
    let ids = |members: Value| -> Vec<Value> {
        let members = members["members"].as_array().expect("a list");
        members.iter().map(|it| it["id"].clone()).collect()
    };
    assert_eq!(
        ids(all.run(1, "kvctl member list -o json").json()),
        ids(read_json(&dir.path().join("members.json")))
    );

    let moved = format!("kvctl member update n2={}", all.address(2));
    all.run(1, &moved).ok();
    all.wipe(&[2]);
    all.start(&[2]);
    all.wait_whole();
    let keys = all.run(2, "kvctl get '' --prefix --meta -o json").json();
    let stored = read_json(&dir.path().join("keys.json"));
    assert_eq!(without_leases(keys), stored["items"]);
    assert_eq!(all.run(2, "kvctl incr counter").ok(), "2\n");
    let listed = all.run(2, "kvctl cert list -o json").json();
    assert_eq!(listed["revoked"][0]["who"], "robot", "{listed}");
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
    assert_restored_with_rights("349aa18");
}

#[test]
fn backup_of_a511d44a_is_restored_with_its_rights() {
    assert_restored_with_rights("a511d44a");
}

#[test]
fn backup_of_b200f09f_is_restored_with_its_rights() {
    assert_restored_with_rights("b200f09f");
}

#[test]
fn backup_of_da28e6c2_is_restored_with_its_rights() {
    assert_restored_with_rights("da28e6c2");
}

fn assert_restored_with_rights(release: &str) {
    let dir = unpack(release);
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
fn bundle_of_a511d44a_keeps_plain_http_closed() {
    assert_bundle_keeps_plain_http_closed("a511d44a");
}

#[test]
fn bundle_of_b200f09f_keeps_plain_http_closed() {
    assert_bundle_keeps_plain_http_closed("b200f09f");
}

#[test]
fn bundle_of_da28e6c2_keeps_plain_http_closed() {
    assert_bundle_keeps_plain_http_closed("da28e6c2");
}

fn assert_bundle_keeps_plain_http_closed(release: &str) {
    let dir = unpack(release);
    let file = dir.path().join("n5.kvd");
    assert!(
        fs::read_to_string(&file)
            .expect("it was unpacked")
            .starts_with("kvd-bundle 5\n")
    );
    let (_, terms) = Bundle::read_file_with_terms(&file).expect("a bundle");
    let entries = terms.revoked.expect("a list").entries;
    assert!(
        entries.iter().any(|it| it == Denials::HTTP_CLOSED),
        "{entries:?}"
    );
}
