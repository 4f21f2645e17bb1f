//! Tests `kvd recover` while members still answer, or cannot be asked.

use std::time::{Duration, SystemTime};

use kvd_tests::older_disk::{N1, N2, N3, copy, set};
use kvd_tests::{Cluster, eventually};
use raft_net::pki::Validity;

use super::page::type_section;
use super::{assert_refused, assert_shut_out, files, recover};

const CONFIRM: [&str; 2] = ["--confirm", "test"];

fn wait_for_leader_at(cluster: &Cluster, nodes: [usize; 2]) {
    let is_led = |node| {
        let leader = cluster.view(node).and_then(|view| view.leader);
        leader.is_some_and(|leader| leader != "n1")
    };
    eventually("a leader without n1", || nodes.into_iter().all(is_led));
}

#[test]
fn old_disk_beside_a_serving_majority_is_replaced_and_not_recovered() {
    let mut cluster = Cluster::start();
    cluster.nodes[N1].stop();
    let (data, kept) = (cluster.nodes[N1].data_dir(), cluster.home().join("kept"));
    copy(&data, &kept);
    cluster.nodes[N1].start();
    set(&cluster, "new");
    cluster.wait_converged();
    cluster.nodes[N1].stop();
    std::fs::remove_dir_all(&data).expect("the node is stopped");
    copy(&kept, &data);
    let (code, line) = cluster.nodes[N1].start_refused(&[]);
    assert_eq!(code, 76, "{line}");
    wait_for_leader_at(&cluster, [N2, N3]);

    let before = files(&data);
    let apply = recover(&cluster, "apply", &[&data], &CONFIRM);
    assert_refused(apply, 2, &["have a leader (n2, n3)", "--abandon n2,n3"]);
    let one = ["--confirm", "test", "--abandon", "n2"];
    assert_refused(recover(&cluster, "apply", &[&data], &one), 2, &["n2,n3"]);
    let typo = ["--confirm", "test", "--abandon", "n2,n3,n9"];
    assert_refused(recover(&cluster, "apply", &[&data], &typo), 2, &["n9"]);
    let readmit = recover(&cluster, "readmit", &[&data], &[]);
    assert_refused(readmit, 2, &["older copy", "stays refused"]);
    assert!(files(&data) == before, "something was changed");
    assert!(!line.contains("kvd recover"), "{line}");
    let plan = recover(&cluster, "plan", &[&data], &["-o", "json"]).json();
    assert_eq!(plan["members"][0]["reply"], "answered", "{plan}");
    assert!(
        plan["loss"]["entries_at_least"].as_u64() > Some(0),
        "{plan}"
    );

    let printed = type_section(&mut cluster, "Replace the node instead");
    assert!(printed.contains("no recovery: the members"), "{printed}");
    assert!(!printed.contains("kvd recover apply"), "{printed}");
    assert_eq!(cluster.kvctl(&["get", "k"]).ok().trim_end(), "new");
}

/// Asking counts as no start: the node takes part again afterwards.
#[test]
#[ignore = "slow"]
fn serving_members_are_given_up_only_by_name() {
    let mut cluster = Cluster::start();
    set(&cluster, "kept");
    cluster.wait_converged();
    cluster.nodes[N1].stop();
    let dir = cluster.nodes[N1].dir.clone();
    let apply = recover(&cluster, "apply", &[&dir], &CONFIRM);
    assert_refused(apply, 2, &["--abandon n2,n3"]);
    cluster.nodes[N1].start();
    set(&cluster, "kept");
    cluster.wait_converged();

    type_section(&mut cluster, "Give them up");
    assert_eq!(cluster.kvctl(&["get", "k"]).ok().trim_end(), "kept");
    assert_shut_out(&mut cluster.nodes[N2]);
}

#[test]
fn members_that_could_not_be_asked_do_not_count_as_lost() {
    let mut cluster = Cluster::start();
    for node in &mut cluster.nodes {
        node.kill();
    }
    let n1 = &cluster.nodes[N1];
    let bare = cluster.home().join("bare");
    copy(&n1.data_dir(), &bare);
    let text = recover(&cluster, "plan", &[&bare], &[]).ok();
    assert!(text.contains("n2            could not be asked"), "{text}");
    let apply = recover(&cluster, "apply", &[&bare], &CONFIRM);
    assert_refused(apply, 2, &["not known", "--abandon n2,n3"]);
    let config = n1.config_file().display().to_string();
    let text = recover(&cluster, "plan", &[&bare], &["--config", &config]).ok();
    assert!(text.contains("n2            did not answer"), "{text}");

    let day = Duration::from_secs(86_400);
    let expired = Validity {
        not_before: SystemTime::now() - 2 * day,
        not_after: SystemTime::now() - day,
    };
    cluster.set_validity(&n1.certificate_file(), expired);
    let text = recover(&cluster, "plan", &[&n1.dir], &[]).ok();
    assert!(text.contains("could not be asked"), "{text}");
    assert!(text.contains("expired"), "{text}");
    let flags = ["--confirm", "test", "--abandon", "n3,n2"];
    recover(&cluster, "apply", &[&n1.dir], &flags).ok();
}
