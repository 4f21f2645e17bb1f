//! Replaces the authority of a running cluster.

mod copies;
mod expired;
mod joining;
mod keys;
mod statements;

use std::fs;
use std::process::Command;

use kvd::client::Client;
use kvd_client::durable_file;
use kvd_tests::{Background, Cluster, NodeProcess, PATIENCE, Ran, client_options, open_runtime};
use raft_net::pki::{Authority, CertificateFacts, Validity, read_certificate};
use raft_net::{Credentials, pem_blocks};

/// Why a link was closed, in the log of its other side.
const RETIRED: &str = "the authority of the certificate was retired";

/// The exit codes of a request of a client to each node.
fn codes(cluster: &Cluster, name: &str, ca: &str) -> Vec<i32> {
    let code = |address| {
        let line = format!(
            "-e {address} --ca {ca} --cert {name}.pem --key {name}.key ls --consistency local"
        );
        cluster.kvctl_line(&line).code
    };
    cluster
        .nodes
        .iter()
        .map(|node| code(node.address))
        .collect()
}

fn trusted_by_nodes(cluster: &Cluster) -> Vec<String> {
    let files = cluster.nodes.iter().map(|node| node.dir.join("tls/ca.pem"));
    files
        .map(|file| fs::read_to_string(file).expect("joined"))
        .collect()
}

/// Copies the files of the administrator into the directory `copy`.
fn copy_secrets(cluster: &Cluster) {
    let copy = cluster.home().join("copy");
    fs::create_dir(&copy).expect("a new directory");
    for name in ["ca.pem", "ca.key", "admin.pem", "admin.key"] {
        fs::copy(cluster.secrets().join(name), copy.join(name)).expect("init wrote it");
    }
}

/// Runs `kvctl` with the files in `copy`.
fn from_copy(cluster: &Cluster, line: &str) -> Ran {
    let address = cluster.nodes[0].address;
    let files = "--ca copy/ca.pem --cert copy/admin.pem --key copy/admin.key";
    cluster.kvctl_line(&format!("-e {address} {files} {line}"))
}

fn fingerprint(pem: &str) -> String {
    let facts = CertificateFacts::of_pem(pem.as_bytes()).expect("a certificate");
    facts[0].key_fingerprint.clone()
}

/// Whether one line of a node's log has all these words.
fn has_logged(node: &NodeProcess, words: &[&str]) -> bool {
    let log = node.log();
    log.lines()
        .any(|line| words.iter().all(|word| line.contains(word)))
}

#[test]
#[ignore = "slow"]
fn both_authorities_are_valid_until_the_old_one_is_retired() {
    let mut cluster = Cluster::builder().nodes(2).build();
    let keep = |cluster: &Cluster, name| {
        fs::write(cluster.home().join(name), cluster.secret("ca.pem")).expect("a file")
    };
    cluster.kvctl_line("cert issue forgotten").ok();
    cluster.kvctl_line("cert issue moved").ok();
    cluster.kvctl_line("cert retire").expect_code(1);
    keep(&cluster, "old.pem");
    let old_key = cluster.secret("ca.key");

    cluster.kvctl_line("cert renew --authority").ok();
    cluster.kvctl_line("cert renew --authority").ok();
    assert_eq!(pem_blocks(&cluster.secret("ca.pem")).len(), 2);
    keep(&cluster, "both.pem");
    cluster.kvctl_line("cert renew --file moved.pem").ok();
    cluster.add_node("n3", &["add"]);
    cluster.wait_converged();
    cluster.kvctl_line("cert retire --dry-run --force").ok();
    assert_eq!(codes(&cluster, "forgotten", "old.pem"), [0; 3]);
    assert_eq!(codes(&cluster, "moved", "both.pem"), [0; 3]);

    cluster.kvctl_line("cert retire --force").ok();
    assert_eq!(codes(&cluster, "forgotten", "both.pem"), [6; 3]);
    assert_eq!(codes(&cluster, "moved", "both.pem"), [0; 3]);
    assert!(!cluster.secret("ca.key").contains(&old_key));
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.start_all();
    cluster.kvctl_line("health --wait 60s --require-all").ok();
}

#[test]
fn retirement_names_each_certificate_of_the_old_authority_and_needs_force() {
    let cluster = Cluster::builder().nodes(1).build();
    let run = |line: &str| cluster.kvctl_line(line).ok();
    let connect = |name| assert_eq!(codes(&cluster, name, "secrets/ca.pem"), [0]);
    let facts = |file: &str| {
        let pem = fs::read(cluster.home().join(file)).expect("kvctl wrote it");
        CertificateFacts::of_pem(&pem)
            .expect("a certificate")
            .remove(0)
    };
    // `twin` is a second holder of the name `moved`.
    run("cert issue moved");
    for kind in ["pem", "key"] {
        let file = |name| cluster.home().join(format!("{name}.{kind}"));
        fs::rename(file("moved"), file("twin")).expect("kvctl wrote it");
    }
    for name in ["moved", "silent", "seen", "undelivered", "revoked"] {
        run(&format!("cert issue {name}"));
    }
    run("cert revoke revoked --force");
    connect("seen");
    let expected =
        ["twin", "silent", "seen", "undelivered"].map(|name| facts(&format!("{name}.pem")));

    run("cert renew --authority");
    let second = || std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let replaced = second();
    kvd_tests::eventually("a later date", || second() > replaced);
    run("cert renew --file moved.pem");
    run("cert renew --file undelivered.pem");
    run("cert issue late");
    connect("moved");
    for line in ["cert retire --dry-run", "cert retire"] {
        let told = cluster.kvctl_line(line).expect_code(1).stderr;
        let listed = told
            .lines()
            .find(|line| line.contains("lose access"))
            .expect(&told);
        for old in &expected {
            assert!(
                listed.contains(&format!("{} ({})", old.name, old.serial)),
                "{told}"
            );
        }
        assert_eq!(listed.matches('(').count(), expected.len(), "{told}");
    }
    connect("silent");
    run("cert retire --force");
    assert_eq!(codes(&cluster, "silent", "secrets/ca.pem"), [6]);
    connect("late");
}

#[test]
fn open_connection_ends_with_its_authority() {
    let cluster = Cluster::builder().nodes(1).build();
    let options = client_options(&cluster, PATIENCE / 6);
    open_runtime().block_on(async {
        let [forgotten, moved] = [(); 2].map(|()| Client::new(options.clone()));
        cluster.kvctl_line("cert renew --authority").ok();
        for client in [&forgotten, &moved] {
            client.put("color", "red").await.expect("both are valid");
        }
        let new = client_options(&cluster, PATIENCE).credentials;
        moved.use_credentials(new.expect("renewed"));
        cluster.kvctl_line("cert retire").ok();
        forgotten
            .get("color")
            .await
            .expect_err("its connection is closed");
        moved.get("color").await.expect("it connects again");
    });
}

#[test]
fn interrupted_replacement_is_completed_by_the_same_command() {
    let mut cluster = Cluster::start();
    let before = trusted_by_nodes(&cluster);
    cluster.nodes[2].stop();
    cluster.kvctl_line("cert renew --authority").expect_code(3);
    assert_eq!(trusted_by_nodes(&cluster), before);
    cluster.nodes[2].start();
    cluster.nodes[2].wait_listening();

    // A directory in the place of its temporary file keeps n2 from storing a change.
    let interrupt = |line: &str, file: &str| {
        let obstacle = cluster.nodes[1].dir.join(format!("tls/{file}.tmp"));
        fs::create_dir(&obstacle).expect("the test owns the directory");
        let ran = cluster.kvctl_line(line);
        assert!(ran.code != 0 && ran.stderr.contains(file), "{ran:?}");
        cluster.kvctl_line("health --wait 60s --require-all").ok();
        fs::remove_dir(obstacle).expect("it was created");
    };
    interrupt("cert renew --authority", "ca.pem");
    cluster.kvctl_line("cert renew --authority").ok();
    assert_eq!(trusted_by_nodes(&cluster), [&*cluster.secret("ca.pem"); 3]);
    interrupt("cert retire", "node.pem");
    interrupt("cert retire", "ca.pem");
    // n1 trusts only the new authority, so no node may get a certificate of the old one again.
    cluster.kvctl_line("cert renew").ok();
    let new = pem_blocks(&cluster.secret("ca.pem")).remove(1);
    for node in &cluster.nodes {
        let read = |name| fs::read(node.dir.join("tls").join(name)).expect("joined");
        let loaded = Credentials::from_pem(new.as_bytes(), &read("node.pem"), &read("node.key"));
        loaded.expect("the new authority has signed it");
    }
    cluster.kvctl_line("cert retire").ok();
    assert_eq!(trusted_by_nodes(&cluster), [&*cluster.secret("ca.pem"); 3]);
    assert_eq!(pem_blocks(&cluster.secret("ca.pem")).len(), 1);
}

fn replace_authority(cluster: &Cluster) {
    cluster.kvctl_line("cert renew --authority").ok();
    cluster.kvctl_line("cert retire").ok();
}

/// A link that closes loses the writes that a follower has forwarded.
#[test]
fn links_outlast_the_authority_under_which_they_were_made() {
    let cluster = Cluster::start();
    std::thread::scope(|scope| {
        let admin = scope.spawn(|| {
            for line in ["cert retire", "cert retire --keep-keys", "cert retire"] {
                cluster.kvctl_line("cert renew --authority").ok();
                cluster.kvctl_line(line).ok();
            }
            cluster.kvctl_line("health --wait 60s --require-all").ok();
        });
        for node in cluster
            .nodes
            .iter()
            .cycle()
            .take_while(|_| !admin.is_finished())
        {
            let answer = kvd_tests::http_request(node.http, "PUT", "/set/color", &[], b"red");
            assert_eq!(answer.expect("an answer").code, 200);
        }
    });
    for node in &cluster.nodes {
        assert!(!node.log().contains(RETIRED), "{}", node.log_tail());
    }
}

#[test]
fn link_ends_if_the_peer_has_no_new_certificate() {
    let cluster = Cluster::builder().nodes(2).build();
    let id = cluster.authority().cluster();
    cluster.kvctl_line("cert renew --authority").ok();
    let all = Authority::all_from_pem(id, &cluster.secret("ca.pem"), &cluster.secret("ca.key"));
    let new = all.expect("both authorities").remove(1);
    let file = |node: usize, name| cluster.nodes[node].dir.join("tls").join(name);
    let write = |node, name, text: &str| {
        durable_file::replace(&file(node, name), text.as_bytes(), 0o600).expect("our file");
    };
    let present = |node| {
        let text = fs::read_to_string(file(node, "node.pem")).expect("joined");
        read_certificate(&text).expect("a certificate")
    };
    write(
        0,
        "node.pem",
        &new.renew(&present(0), Validity::days(9)).expect("renewed"),
    );
    write(0, "ca.pem", &new.own_pem());
    cluster.nodes[1].wait_logged(RETIRED);
}

#[test]
fn running_commands_take_up_a_new_authority() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set color red").ok();
    let start = |words: &[&str]| Background::start(cluster.kvctl_command(words));
    let watch = start(&["watch", "color", "--initial"]);
    assert!(watch.line().ends_with("red"));
    let script = "echo holds; until [ -e done ]; do sleep 0.05; done";
    let mut holder = start(&["lock", "job", "--ttl", "1h", "--", "sh", "-c", script]);
    assert_eq!(holder.line(), "holds");
    let waiter = start(&["elect", "job", "--ttl", "1h"]);
    kvd_tests::eventually("the waiter's key", || {
        cluster.kvctl_line("get job/ --prefix --count").ok() == "2\n"
    });

    replace_authority(&cluster);
    cluster.kvctl_line("set color blue").ok();
    assert!(watch.line().ends_with("blue"));
    fs::write(cluster.home().join("done"), "").expect("a file");
    assert_eq!(holder.end(), Some(0));
    assert!(waiter.line().starts_with("leads job"));
}

/// The contexts are found by a variable, so the client runs in a second process.
#[test]
fn client_of_a_context_takes_up_a_new_authority() {
    const KVCTL: &str = "KVD_TEST_KVCTL";
    const CONTEXT: &str = "test";
    let Some(kvctl) = std::env::var_os(KVCTL) else {
        let cluster = Cluster::builder().nodes(1).build();
        let mut again = Command::new("env");
        again.env(KVCTL, &cluster.programs.kvctl);
        again.env("KVCTL_CONFIG", cluster.home().join("kvctl-config"));
        return test_tier::run_again(&mut again);
    };
    let run = |words: &[&str]| {
        let mut command = Command::new(&kvctl);
        command.args(["--context", CONTEXT]).args(words);
        kvd_tests::run_command(command, b"").ok();
    };
    open_runtime().block_on(async {
        let client = Client::from_context(CONTEXT).expect("the context of the cluster");
        client.put("color", "red").await.expect("written");
        run(&["cert", "renew", "--authority"]);
        run(&["cert", "retire"]);
        client
            .put("color", "blue")
            .await
            .expect("it connects with the new files");
    });
}
