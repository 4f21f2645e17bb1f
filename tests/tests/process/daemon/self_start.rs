//! Nodes without bundles found, join, replace and wait.

use std::time::Duration;

use kvd_tests::{Load, SelfStarted, dump_with, eventually, free_port, http_request};
use raft_net::pki::CertificateFacts;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::process::Signal;

const ALL: &[usize] = &[1, 2, 3];

pub(super) fn founded() -> SelfStarted {
    let mut cluster = SelfStarted::with_secret();
    cluster.start(ALL);
    cluster.wait_whole();
    cluster.run(1, "kvctl set color red").ok();
    cluster
}

#[test]
#[ignore = "slow"]
fn lost_disk_heals_and_a_twin_replaces_nobody() {
    let mut cluster = founded();
    cluster.wipe(&[1]);
    cluster.start(&[1, 4]);
    cluster.wait_whole();
    assert_eq!(cluster.run(1, "kvctl get color").ok().trim(), "red");

    cluster.settings.insert("KVD_NODE_NAME", "n2".into());
    cluster.start(&[5]);
    cluster.nodes[&5].wait_for_note("a member named n2 is running");
    cluster.nodes.remove(&2);
    cluster.nodes[&5].wait_for_note("kvctl member remove n2");
    cluster.run(1, "kvctl member remove n2 --yes").ok();
    cluster.wait_whole();
    cluster.run(2, "kvd run").expect_code(67);
}

#[test]
#[ignore = "slow"]
fn member_that_missed_a_replacement_follows_the_new_node() {
    let mut cluster = founded();
    cluster.start(&[4, 5]);
    cluster.wait_whole();
    cluster.nodes.remove(&2);
    cluster.wipe(&[3]);
    cluster.start(&[3]);
    eventually("the new n3 to lead", || {
        cluster.nodes.keys().any(|it| {
            cluster
                .run(*it, "kvctl leader transfer n3 --timeout 2s")
                .code
                == 0
        })
    });
    cluster.start(&[2]);
    cluster.wait_whole();
}

#[test]
#[ignore = "slow"]
fn empty_majority_waits_until_the_survivor_is_recovered() {
    let mut cluster = founded();
    cluster.nodes.clear();
    let refusal = cluster
        .run(1, "kvd recover apply n1 --confirm kvd --require-all")
        .expect_code(2)
        .stderr;
    assert!(refusal.contains("no answer from n2"), "{refusal}");
    cluster.wipe(&[2, 3]);
    cluster.start(&[2, 3]);
    cluster.nodes[&2].wait_for_note("no cluster is founded while a node may have data: n1");
    cluster.start(&[1]);
    cluster.nodes[&2].wait_for_note("the cluster exists, but no leader answers");
    cluster.nodes.remove(&1);
    let report = cluster
        .run(1, "kvd recover apply n1 --confirm kvd --require-all")
        .ok();
    assert!(report.contains("they join by themselves"), "{report}");
    assert!(!report.contains("did not answer"), "{report}");
    cluster.start(&[1]);
    cluster.wait_whole();
    assert_eq!(cluster.run(3, "kvctl get color").ok().trim(), "red");
}

#[test]
#[ignore = "slow"]
fn backup_is_used_for_a_founding_and_never_again() {
    let mut cluster = founded();
    cluster.run(2, "kvctl backup save --stdout >old").ok();
    cluster.wipe(ALL);
    cluster
        .settings
        .insert("KVD_CLUSTER_FROM_BACKUP", "old".into());
    cluster.start(ALL);
    cluster.wait_whole();
    assert_eq!(cluster.run(3, "kvctl get color").ok().trim(), "red");
    cluster.run(3, "kvctl set color blue").ok();
    cluster.nodes.clear();
    cluster.wipe(&[1]);
    cluster.start(ALL);
    cluster.wait_whole();
    assert_eq!(cluster.run(1, "kvctl get color").ok().trim(), "blue");
}

#[test]
#[ignore = "slow"]
fn secret_is_replaced_without_a_failed_write_and_then_opens_nothing() {
    let cluster = founded();
    let issue = |file: &str| {
        cluster
            .run(2, &format!("kvctl cert issue app --stdout >{file}"))
            .ok();
        cluster.options([file; 3])
    };
    cluster
        .run(
            1,
            "cp secret old; kvd secret new; kvd secret old; cmp old secret",
        )
        .ok();
    let load = Load::with_options(issue("first.pem"), 2, "k");
    for (lines, file) in [
        ("old new", "old.pem"),
        ("new old", "both.pem"),
        ("new", "new.pem"),
    ] {
        cluster
            .run(1, &format!("cat {lines} >next; mv next secret"))
            .ok();
        cluster
            .nodes
            .values()
            .for_each(|it| it.wait_for_note("certificates reloaded"));
        load.use_credentials(&issue(file).credentials.unwrap());
        load.wait_for_each(10);
    }
    let outcomes = load.finish();
    assert_eq!(outcomes.failures(), [""; 0]);
    outcomes.check(&dump_with(cluster.options(["new.pem"; 3])));
    let line = format!(
        "kvctl -e {} --ca old.pem --cert old.pem --key old.pem get color",
        cluster.address(1)
    );
    cluster.run(1, &line).expect_code(6);
}

/// n1 and n2 wait on empty directories. Their data is in `disk1` and `disk2`, and n3 has lost its own.
fn waiting_without_their_disks() -> SelfStarted {
    let mut cluster = founded();
    cluster.nodes.clear();
    cluster.run(1, "mv n1 disk1; mv n2 disk2; rm -r n3").ok();
    cluster.start(&[1, 2]);
    for node in cluster.nodes.values() {
        node.wait_for_note("no cluster is founded while a node may have data");
    }
    cluster
}

/// With a third empty node, two that had not noticed their data would found a cluster over it.
fn assert_data_is_served(mut cluster: SelfStarted) {
    cluster.start(&[3]);
    cluster.wait_whole();
    assert_eq!(cluster.run(3, "kvctl get color").ok().trim(), "red");
}

#[test]
#[ignore = "slow"]
fn volume_that_comes_late_is_used() {
    let cluster = waiting_without_their_disks();
    for node in [1, 2] {
        // As at a mount, the path leads to another directory from one moment to the next.
        let [path, disk] = ["n", "disk"].map(|it| cluster.file(&format!("{it}{node}")));
        renameat_with(CWD, path, CWD, disk, RenameFlags::EXCHANGE).unwrap();
    }
    assert_data_is_served(cluster);
}

#[test]
#[ignore = "slow"]
fn data_that_is_copied_into_a_waiting_node_is_used() {
    let mut cluster = waiting_without_their_disks();
    for node in [1, 2] {
        cluster.nodes.get_mut(&node).unwrap().send(Signal::STOP);
        let copy = format!("cp -a disk{node}/data/. n{node}/data");
        cluster.run(node, &copy).ok();
        cluster.nodes.get_mut(&node).unwrap().send(Signal::CONT);
    }
    assert_data_is_served(cluster);
}

#[test]
#[ignore = "slow"]
fn volume_that_comes_after_a_founding_ends_a_busy_node_and_stays_whole() {
    // These may fail, because the node ends.
    assert_late_volume_ends_the_node(
        "export KVD_CONFIG=disk1 KVCTL_TIMEOUT=2s
        kvctl node discard-log --yes || true
        kvctl set color blue || true",
    );
}

#[test]
#[ignore = "slow"]
fn volume_that_comes_after_a_founding_ends_an_idle_node_and_stays_whole() {
    assert_late_volume_ends_the_node("true");
}

fn assert_late_volume_ends_the_node(work: &str) {
    let mut cluster = SelfStarted::alone();
    cluster.start(&[1]);
    cluster.wait_whole();
    cluster.run(1, "kvctl set color red").ok();
    cluster.nodes.clear();
    cluster.run(1, "mv n1 disk1").ok();
    let sums = |dir| format!("cd {dir}/data; find . -type f | sort | xargs cksum");
    let before = cluster.run(1, &sums("disk1")).ok();

    cluster.start(&[1]);
    cluster.wait_whole();
    let [path, disk] = ["n1", "disk1"].map(|it| cluster.file(it));
    renameat_with(CWD, path, CWD, disk, RenameFlags::EXCHANGE).expect("both exist");
    let mut node = cluster.nodes.remove(&1).expect("it was started");
    eventually("the node to end", || {
        cluster.run(1, work).ok();
        node.status().is_some()
    });
    assert_eq!(node.end(), Some(74));
    assert_eq!(cluster.run(1, &sums("n1")).ok(), before);
    cluster.start(&[1]);
    cluster.wait_whole();
    assert_eq!(cluster.run(1, "kvctl get color").ok().trim(), "red");
}

#[test]
fn leftovers_of_an_earlier_start_do_not_end_the_wait_for_a_disk() {
    let cluster = SelfStarted::with_secret();
    cluster
        .run(1, "mkdir -p n1/data/draft.tmp; touch n1/data/lock")
        .ok();
    let node = cluster.spawn(1, "exec kvd run --wait-for-data 1h");
    node.wait_for_note("is its disk mounted?");
}

#[test]
fn own_certificate_is_valid_at_any_time_and_that_of_a_client_is_not() {
    let mut cluster = SelfStarted::alone();
    cluster.start(&[1]);
    cluster.wait_whole();
    let listed = cluster.run(1, "kvctl cert list -o json").json();
    let own = &listed["certificates"][0];
    assert_eq!(own["valid_from"], "1970-01-01T00:00:00Z", "{listed}");
    assert!(own["expires"].as_str() > Some("2100"), "{listed}");

    let issued = cluster.run(1, "kvctl cert issue app --stdout").ok();
    let facts = &CertificateFacts::of_pem(issued.as_bytes()).unwrap()[0];
    let life = facts
        .validity
        .not_after
        .duration_since(facts.validity.not_before);
    assert!(life.unwrap() < Duration::from_hours(366 * 24));
}

#[test]
fn directory_of_etcd_is_not_taken_for_an_empty_one() {
    for member in ["member/wal", "data/member/snap", "default.etcd/member/wal"] {
        let mut cluster = SelfStarted::alone();
        let before = cluster
            .run(1, &format!("mkdir -p n1/{member}; find n1"))
            .ok();
        cluster.start(&[1]);
        cluster.nodes[&1].wait_for_note("migrate-from-etcd.md");
        assert_eq!(cluster.nodes.get_mut(&1).unwrap().end(), Some(78));
        assert_eq!(cluster.run(1, "find n1").ok(), before);
    }
}

#[test]
#[ignore = "slow"]
fn newcomer_that_cannot_write_does_not_apply() {
    let cluster = founded();
    cluster.run(4, "ulimit -f 0; kvd run").expect_code(74);
    let members = cluster.run(1, "kvctl member list").ok();
    assert!(!members.contains("n4"), "{members}");
}

#[test]
fn plain_http_is_closed_and_data_is_never_taken_for_an_empty_directory() {
    let mut cluster = SelfStarted::with_secret();
    let http = format!("127.0.0.1:{}", free_port());
    cluster.settings.extend([
        ("KVD_CLUSTER_MEMBERS", format!("n1={}", cluster.address(1))),
        ("KVD_HTTP_LISTEN", http.clone()),
    ]);
    cluster.start(&[1]);
    cluster.wait_whole();
    cluster
        .run(1, "kvctl set color red; kvctl node reload")
        .ok();
    let answer = http_request(http.parse().unwrap(), "GET", "/get/color", &[], b"").unwrap();
    assert!(matches!(answer.code, 401 | 403), "{}", answer.text());
    cluster.nodes.clear();
    cluster.run(1, "kvd run --node-name other").expect_code(78);
    cluster
        .run(1, "mv n1/data/identity .; kvd run")
        .expect_code(76);
    cluster.run(1, "mv identity n1/data").ok();
    cluster.start(&[1]);
    cluster.wait_whole();
    assert_eq!(cluster.run(1, "kvctl get color").ok().trim(), "red");
}

#[test]
fn wrong_settings_are_named_before_anything_is_written() {
    let cluster = SelfStarted::with_secret();
    for (line, cause) in [
        ("kvd run --cluster-members ''", "is empty"),
        (
            "kvd run --cluster-members a.x:1,a.y:1",
            "two members named a",
        ),
        (
            "kvd run --node-name n9 --node-advertise ''",
            "does not list n9",
        ),
        (
            "kvd run --cluster-certs-dir certs",
            "excludes cluster.secret_file",
        ),
        ("kvd run --cluster-members n1=http://a:1", "is a URL"),
        ("kvd run --cluster-members 'a:1 b:1'", "has a space"),
        ("kvd run --cluster-members n1=0.0.0.0:1", "names no host"),
        ("echo short >secret; kvd run", "32 random characters"),
        ("chmod 666 secret; kvd run", "mode 0666"),
    ] {
        let ran = cluster.run(1, line);
        assert!(ran.code >= 77 && ran.stderr.contains(cause), "{ran:?}");
        assert!(!cluster.file("n1").exists());
    }
}

#[test]
fn job_of_the_chart_revokes_the_named_clients() {
    let cluster = founded();
    let address = cluster.address(1);
    let write = |name: &str| {
        let files = format!("--ca {name}.pem --cert {name}.pem --key {name}.pem");
        cluster.run(
            1,
            &format!("kvctl -e {address} {files} --timeout 3s set color blue"),
        )
    };
    for name in ["db", "web"] {
        let issue = format!("kvctl cert issue {name} --stdout >{name}.pem");
        cluster.run(1, &issue).ok();
        write(name).ok();
    }
    // `db` could be a serial number, and `abc` too, which never had a certificate.
    let job = format!("kvctl -e {address} chart clients kvd --revoke db --revoke abc");
    for _ in 0..2 {
        cluster.run(1, &job).ok();
    }
    write("db").expect_code(6);
    write("web").ok();
}
