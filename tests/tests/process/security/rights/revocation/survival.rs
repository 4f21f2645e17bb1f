//! Tests that rights and revocations survive snapshots, backups and a recovery.

use std::fs;

use kvd_tests::{Cluster, Ran};

use super::Holder;

const SUMMARY: &str = "auth is on; 1 user, 1 role, 2 revocations";

/// Lets `app` write `app/`, and revokes `ann` and the returned certificate.
fn set_up(cluster: &Cluster) -> Holder {
    let numbered = Holder::seen(cluster, "bob");
    for line in [
        "role add shop",
        "role grant shop app/ --prefix --read --write",
        "user add app",
        "user grant app shop",
        "auth enable",
        "cert revoke ann --force",
        &format!("cert revoke {}", numbered.serial()),
    ] {
        cluster.kvctl_line(line).ok();
    }
    numbered
}

/// Runs `kvctl` on one node with a new certificate of a client.
fn run_as(cluster: &Cluster, node: usize, name: &str, line: &str) -> Ran {
    let issued = cluster
        .authority()
        .issue_client(name, 9)
        .expect("a certificate");
    for (file, text) in [("own.pem", issued.cert_pem), ("own.key", issued.key_pem)] {
        let written =
            kvd_client::durable_file::replace(&cluster.home().join(file), text.as_bytes(), 0o600);
        written.expect("the test owns the file");
    }
    let (address, ca) = (
        cluster.nodes[node].address,
        cluster.secrets().join("ca.pem"),
    );
    let flags = format!(
        "-e {address} --ca {} --cert own.pem --key own.key",
        ca.display()
    );
    cluster.kvctl_line(&format!("{flags} {line}"))
}

fn assert_kept(cluster: &Cluster, node: usize) {
    run_as(cluster, node, "app", "set app/color red").ok();
    run_as(cluster, node, "app", "get app/color").ok();
    run_as(cluster, node, "app", "get color --consistency local").expect_code(6);
    assert!(Holder::new(cluster, "ann").is_refused(cluster, node));
}

#[test]
#[ignore = "slow"]
fn rights_survive_a_snapshot_its_transfer_and_a_recovery() {
    let mut cluster = Cluster::start();
    cluster.kvctl_line("set color red").ok();
    cluster.wait_converged();
    cluster.nodes[2].stop();
    let numbered = set_up(&cluster);
    let discarded = cluster
        .kvctl_line("node discard-log --timeout 60s")
        .expect_code(1);
    assert_eq!(
        discarded.text().matches("\tdone\t").count(),
        2,
        "{discarded:?}"
    );
    cluster.nodes[0].stop();
    // Only the snapshot has the revocations then.
    fs::remove_file(cluster.nodes[0].data_dir().join("revoked")).unwrap();
    cluster.nodes[0].start();
    assert!(numbered.is_refused(&cluster, 0));
    cluster.nodes[2].start();
    cluster.wait_converged();
    let received = fs::read_dir(cluster.nodes[2].data_dir().join("snapshots"));
    assert_ne!(received.unwrap().count(), 0);
    for node in [0, 2] {
        assert_kept(&cluster, node);
        assert!(numbered.is_refused(&cluster, node));
    }

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    let data = cluster.nodes[2].data_dir().display().to_string();
    let plan = cluster
        .kvd(&["recover", "plan", &data, "-o", "json"])
        .json();
    assert_eq!(plan["rights"]["revocations"], 2, "{plan}");
    let applied = cluster
        .kvd(&["recover", "apply", &data, "--confirm", "test"])
        .ok();
    let (plan, done) = applied.split_once("recovered\n").unwrap();
    for part in [plan, done] {
        assert!(
            part.contains(SUMMARY) && part.contains("repeat them"),
            "{applied}"
        );
    }
    cluster.nodes[2].start();
    assert!(numbered.is_refused(&cluster, 2));
    assert_kept(&cluster, 2);
}

#[test]
fn restore_keeps_the_rights_and_locks_nobody_out() {
    let old = Cluster::builder().nodes(1).build();
    let numbered = set_up(&old);
    old.kvctl_line("cert issue ops --admin").ok();
    let as_ops = |line: &str| old.kvctl_line(&format!("--cert ops.pem --key ops.key {line}"));
    as_ops("backup save first.kvdbackup").ok();
    let restore = "restore first.kvdbackup --dir trial --member n1=127.0.0.1:9 --no-context";
    let report = old.kvd(&restore.split(' ').collect::<Vec<_>>()).ok();
    assert!(
        report.contains(SUMMARY) && report.contains("repeat them"),
        "{report}"
    );

    as_ops("cert revoke admin").ok();
    as_ops("backup save second.kvdbackup").ok();
    let backup = old.home().join("second.kvdbackup");
    let new = Cluster::builder().nodes(1).restored_from(&backup).build();
    assert_kept(&new, 0);
    assert!(Holder::new(&new, "admin").is_refused(&new, 0));
    let listed = new.kvctl_line("cert list").ok();
    assert!(
        listed.contains("admin-2\tadmin") && listed.contains(&numbered.serial()),
        "{listed}"
    );
    assert!(!listed.contains("ops\tadmin"), "{listed}");
}
