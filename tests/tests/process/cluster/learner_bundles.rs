//! Hands out the bundle of a learner that the cluster has already, as after etcd's `MemberAdd`.

use std::net::SocketAddr;
use std::time::Duration;

use kvd::client::Client;
use kvd_api::protocol::MemberAddress;
use kvd_tests::{Cluster, NodeProcess, Ran, client_options, eventually, free_port, open_runtime};

const ID: u64 = 0x0123_4567_89ab_cdef;

/// Adds a learner without a bundle, named after its address.
fn add_learner(cluster: &Cluster) -> NodeProcess {
    let [address, http] = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
    let member = MemberAddress::named_after(&address.to_string(), ID).expect("a valid address");
    let name = member.name;
    let add = format!("member add {name}={address} --id {ID:016x}");
    cluster.kvctl_line(&add).ok();
    let (dir, program) = (cluster.home().join("new"), cluster.programs.kvd.clone());
    NodeProcess::new(name, dir, address, http, program)
}

fn ask_for_bundle(cluster: &Cluster, learner: &NodeProcess, flags: &str) -> Ran {
    let NodeProcess {
        name,
        address,
        http,
        ..
    } = learner;
    cluster.kvctl_line(&format!(
        "member add {name}={address} --http {name}={http} {flags}"
    ))
}

fn join(cluster: &Cluster, learner: &NodeProcess) {
    ask_for_bundle(cluster, learner, "--bundle new.kvd").ok();
    cluster.kvd(&["join", "new.kvd", "--dir", "new"]).ok();
}

#[test]
fn learner_that_never_started_gets_its_bundle_and_becomes_a_voter() {
    let cluster = Cluster::builder().nodes(1).build();
    let mut learner = add_learner(&cluster);
    let other_name = cluster.kvctl_line(&format!("member add n2={}", learner.address));
    let help = format!("kvctl member add {}={}", learner.name, learner.address);
    assert!(other_name.expect_code(7).stderr.contains(&help));

    ask_for_bundle(&cluster, &learner, "--token").ok();
    join(&cluster, &learner);
    learner.start();
    let voter = format!("{ID:016x}\t{}\tvoter", learner.address);
    eventually("the learner to vote", || {
        cluster.kvctl_line("member list").text().contains(&voter)
    });
    ask_for_bundle(&cluster, &learner, "--bundle second.kvd").expect_code(7);
    assert!(!cluster.home().join("second.kvd").exists());
}

/// The learner runs only while the cluster has no leader, so it never becomes a voter.
#[test]
#[ignore = "slow"]
fn learner_that_has_run_gets_no_second_bundle() {
    let mut cluster = Cluster::builder().nodes(2).build();
    let mut learner = add_learner(&cluster);
    join(&cluster, &learner);
    cluster.wait_converged();
    cluster.nodes.iter_mut().for_each(NodeProcess::stop);
    cluster.nodes[0].start();
    learner.start();
    let runtime = open_runtime();
    eventually("n1 to meet the learner", || {
        runtime.block_on(async {
            let client = Client::new(client_options(&cluster, Duration::from_millis(500)));
            let status = client.cluster_status().await;
            let n1 = status
                .nodes
                .iter()
                .find(|node| node.name.as_deref() == Some("n1"));
            let Some(n1) = n1 else { return false };
            client.has_met(n1, ID).await == Ok(true)
        })
    });
    learner.stop();
    cluster.nodes[0].stop();
    cluster.start_all();
    cluster.leader();

    for flags in ["--bundle second.kvd", "--token"] {
        let refused = ask_for_bundle(&cluster, &learner, flags).expect_code(7);
        assert!(refused.stderr.contains("and has run"), "{refused:?}");
        assert_eq!(refused.text(), "");
    }
    assert!(!cluster.home().join("second.kvd").exists());
}
