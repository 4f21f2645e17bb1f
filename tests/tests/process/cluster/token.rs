//! Adds nodes with tokens.

use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use kvd::bundle::Bundle;
use kvd::client::{Client, Consistency};
use kvd_api::etcd::EtcdChange;
use kvd_tests::{
    Cluster, NodeProcess, PATIENCE, Ran, client_options, eventually, free_port, open_runtime,
    run_command,
};
use raft_net::pki::{Validity, read_certificate};

/// Adds n2, and returns it with its token.
fn create(cluster: &Cluster, ttl: &str) -> (NodeProcess, String) {
    let [address, http] = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
    let token = cluster
        .kvctl_line(&format!(
            "member add n2={address} --token --http n2={http} --ttl {ttl}"
        ))
        .ok();
    assert_eq!(token.lines().count(), 1, "{token}");
    let (dir, program) = (cluster.home().join("n2"), cluster.programs.kvd.clone());
    (
        NodeProcess::new("n2".to_owned(), dir, address, http, program),
        token,
    )
}

/// Writes a key, and adds n2 with the bundle n2.kvd.
fn add_with_bundle(cluster: &Cluster) -> NodeProcess {
    cluster.kvctl_line("set color red").ok();
    let [address, http] = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
    let add = format!("member add n2={address} --http n2={http} --bundle n2.kvd");
    cluster.kvctl_line(&add).ok();
    let (dir, program) = (cluster.home().join("n2"), cluster.programs.kvd.clone());
    NodeProcess::new("n2".to_owned(), dir, address, http, program)
}

fn join(cluster: &Cluster, token: &str) -> Ran {
    cluster.kvd(&["join", "--token", token, "--dir", "n2"])
}

#[test]
fn node_joins_with_a_token_and_refuses_revoked_clients() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("cert issue robot").ok();
    cluster.kvctl_line("cert revoke robot").ok();
    // The log does not name this one, so only the token can tell the new node.
    cluster.kvctl_line("cert issue mallory").ok();
    std::fs::write(cluster.nodes[0].dir.join("tls/deny"), "mallory\n").unwrap();
    let list_as = |name: &str, address| {
        cluster.kvctl_line(&format!(
            "-e {address} --cert {name}.pem --key {name}.key ls"
        ))
    };
    eventually("n1 to read its deny list", || {
        list_as("mallory", cluster.nodes[0].address).code == 6
    });
    let (mut node, token) = create(&cluster, "1h");
    let listed = cluster.kvctl_line("member list --tokens").ok();
    assert!(
        listed.starts_with(&format!("n2\t{}\twaiting\t2", node.address)),
        "{listed}"
    );
    run_command(
        cluster.kvd_command(&["join", "--token", "-", "--dir", "n2"]),
        token.as_bytes(),
    )
    .ok();
    node.start();
    eventually("n2 to vote", || {
        cluster
            .kvctl_line("health")
            .text()
            .contains("2 of 2 voters")
    });
    assert_eq!(cluster.kvctl_line("member list --tokens").ok(), "");
    list_as("robot", node.address).expect_code(6);
    list_as("mallory", node.address).expect_code(6);
}

#[test]
#[ignore = "slow"]
fn cluster_refuses_the_node_of_a_revoked_token() {
    let cluster = Cluster::builder().nodes(1).build();
    let (mut node, token) = create(&cluster, "1h");
    cluster.kvctl_line("member remove n2 --dry-run").ok();
    cluster.kvctl_line("member remove n2 --yes").ok();
    join(&cluster, &token).ok();
    node.start();
    assert_eq!(node.wait_exit(PATIENCE).code(), Some(67));
}

#[test]
#[ignore = "slow"]
fn cluster_refuses_a_token_after_its_end_whatever_its_date_says() {
    let cluster = Cluster::builder().nodes(1).build();
    let (mut node, token) = create(&cluster, "1ms");
    let (bundle, mut terms) = Bundle::from_token(&token).unwrap();
    terms.expires_s = None;
    eventually("the removal", || {
        cluster.kvctl_line("member list").ok().lines().count() == 1
    });
    join(&cluster, &bundle.to_token(&terms).unwrap()).ok();
    node.start();
    assert_eq!(node.wait_exit(PATIENCE).code(), Some(67));
    assert!(node.log().contains("kvctl member add n2=ADDR --token"));

    let listed = cluster.kvctl_line("member list");
    let help = format!("kvctl member add n2={} --token", node.address);
    assert!(listed.stderr.contains("its token expired") && listed.stderr.contains(&help));
    create(&cluster, "1h");
    assert_eq!(cluster.kvctl_line("member list").stderr, "");
}

#[test]
#[ignore = "slow"]
fn node_that_starts_late_gets_no_data_from_a_cluster_that_was_down() {
    let mut cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set secret only-for-members").ok();
    let (mut node, token) = create(&cluster, "3s");
    let end = Instant::now() + Duration::from_millis(3_500);
    cluster.nodes[0].stop();
    let (bundle, mut terms) = Bundle::from_token(&token).unwrap();
    terms.expires_s = None;
    join(&cluster, &bundle.to_token(&terms).unwrap()).ok();
    eventually("the end of the token", || Instant::now() > end);
    node.start();
    cluster.nodes[0].start();
    assert_eq!(node.wait_exit(PATIENCE).code(), Some(67));
    let search = Command::new("grep")
        .args(["-rq", "only-for-members"])
        .arg(&node.dir)
        .status();
    assert_eq!(search.unwrap().code(), Some(1), "the node has the value");
}

#[test]
fn node_that_joined_in_time_outlives_its_token() {
    let mut cluster = Cluster::builder().nodes(1).build();
    let (mut node, token) = create(&cluster, "1h");
    let (bundle, _) = Bundle::from_token(&token).unwrap();
    let table = |cluster: &Cluster| {
        open_runtime().block_on(async {
            let client = Client::new(client_options(cluster, PATIENCE));
            client.rights(Consistency::Linearizable).await.unwrap()
        })
    };
    assert!(table(&cluster).join_tokens.contains_key(&bundle.node_id));
    join(&cluster, &token).ok();
    node.start();
    eventually("the end of the token to be forgotten", || {
        table(&cluster).join_tokens.is_empty()
    });
    node.kill();
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    node.start();
    eventually("n2 to vote", || {
        cluster
            .kvctl_line("health")
            .text()
            .contains("2 of 2 voters")
    });
    assert!(table(&cluster).join_tokens.is_empty());
}

#[test]
fn unusable_tokens_and_bundles_change_nothing() {
    let cluster = Cluster::builder().nodes(1).build();
    let (node, token) = create(&cluster, "1ms");
    assert!(
        cluster
            .kvctl_line("member list --tokens")
            .ok()
            .contains("expired")
    );
    let refused = |ran: Ran, words: &[&str]| {
        let message = ran.expect_code(78).stderr;
        assert!(words.iter().all(|word| message.contains(word)), "{message}");
        assert!(!message.contains(&token[..40]), "a secret is printed");
        assert!(!node.dir.exists());
    };
    refused(join(&cluster, &token), &["the token expired"]);
    refused(join(&cluster, &token[..900]), &["copy it again"]);
    refused(cluster.kvd(&["join", &token, "--dir", "n2"]), &["--token"]);

    let (good, _) = Bundle::from_token(&token).expect("a token");
    let day = Duration::from_secs(86_400);
    let past = Validity {
        not_before: SystemTime::now() - 2 * day,
        not_after: SystemTime::now() - day,
    };
    let certificate = read_certificate(&good.cert_pem).expect("a certificate");
    let cert_pem = cluster
        .authority()
        .renew(&certificate, past)
        .expect("signed");
    let expired = Bundle {
        cert_pem,
        ..good.clone()
    };
    let other = cluster
        .authority()
        .issue_node("n9", 9, 1, &[])
        .expect("signed");
    let foreign = Bundle {
        cert_pem: other.cert_pem,
        key_pem: other.key_pem,
        ..good
    };
    for (bundle, file, why) in [(expired, "a.kvd", "expired"), (foreign, "b.kvd", "node/n9")] {
        bundle
            .write_file(&cluster.home().join(file))
            .expect("a new file");
        refused(cluster.kvd(&["join", file, "--dir", "n2"]), &[file, why]);
    }
}

#[test]
fn member_add_prints_a_token_and_keeps_it_off_the_command_line() {
    let cluster = Cluster::builder().nodes(1).build();
    let two = cluster.kvctl_line("member add n2=127.0.0.1:8 n3=127.0.0.1:9 --token");
    assert!(two.expect_code(2).stderr.contains("one node at a time"));
    let line = format!("member add n2=127.0.0.1:{} --token --ttl 2h", free_port());
    let added = cluster.kvctl_line(&line);
    assert!(added.stderr.contains("kvd join --token - "), "{added:?}");
    assert!(!cluster.home().join("n2.kvd").exists());
    let join = cluster.kvd_command(&["join", "--token", "-", "--dir", "n2"]);
    run_command(join, added.ok().as_bytes()).ok();
    let listed = cluster.kvctl_line("member list --tokens").ok();
    assert!(
        listed.starts_with("n2\t") && listed.contains("waiting\t2"),
        "{listed}"
    );
}

#[test]
fn name_in_a_deny_file_gets_no_token() {
    let cluster = Cluster::builder().nodes(1).build();
    std::fs::write(cluster.nodes[0].dir.join("tls/deny"), "n2\n").unwrap();
    cluster.kvctl_line("node reload").ok();
    let refused = cluster
        .kvctl_line("member add n2=127.0.0.1:1 --token")
        .expect_code(2);
    assert!(
        refused.stderr.contains("kvctl cert allow n2"),
        "{refused:?}"
    );
}

#[test]
#[ignore = "slow"]
fn cluster_refuses_the_token_of_a_bundle_after_its_end() {
    let cluster = Cluster::builder().nodes(1).build();
    let mut node = add_with_bundle(&cluster);
    let token = cluster.kvctl_line("member token n2.kvd --ttl 1ms").ok();
    eventually("the removal", || {
        cluster.kvctl_line("member list").ok().lines().count() == 1
    });
    let (bundle, mut terms) = Bundle::from_token(&token).unwrap();
    terms.expires_s = None;
    join(&cluster, &bundle.to_token(&terms).unwrap()).ok();
    node.start();
    assert_eq!(node.wait_exit(PATIENCE).code(), Some(67));
    cluster.kvctl_line("member token n2.kvd").expect_code(1);
}

#[test]
fn bundle_becomes_a_token_only_while_its_cluster_waits_for_the_node() {
    let cluster = Cluster::builder().nodes(1).build();
    let mut node = add_with_bundle(&cluster);
    let other = Cluster::builder().nodes(1).build();
    add_with_bundle(&other);
    let file = cluster.home().join("n2.kvd").display().to_string();
    let refused = other.kvctl(&["member", "token", &file]).expect_code(1);
    assert!(refused.stderr.contains("does not wait"), "{refused:?}");

    let token = cluster.kvctl_line("member token n2.kvd").ok();
    join(&cluster, &token).ok();
    node.start();
    eventually("n2 to vote", || {
        let health = cluster.kvctl_line("health").text();
        health.contains("2 of 2 voters")
    });
    cluster.kvctl_line("member token n2.kvd").expect_code(1);
}

#[test]
fn learner_that_is_only_down_gets_no_token_that_would_remove_it() {
    let mut cluster = Cluster::builder().nodes(1).build();
    let mut node = add_with_bundle(&cluster);
    let (bundle, _) = Bundle::read_file_with_terms(&cluster.home().join("n2.kvd")).unwrap();
    open_runtime().block_on(async {
        let client = Client::new(client_options(&cluster, PATIENCE));
        let member = bundle.node_id;
        let hold = EtcdChange::HoldLearner { member };
        client.write(hold.into()).await.unwrap();
    });
    cluster.kvd(&["join", "n2.kvd", "--dir", "n2"]).ok();
    node.start();
    cluster.nodes.push(node);
    eventually("n2 to have the data", || {
        let get = ["get", "color", "--consistency", "local"];
        cluster.kvctl_at(1, &get).code == 0
    });
    cluster.nodes[1].stop();
    let refused = cluster.kvctl_line("member token n2.kvd --ttl 1ms");
    assert!(refused.expect_code(7).stderr.contains("has run"));
}

#[test]
fn bundle_becomes_a_token_before_the_first_write_of_its_cluster() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("member add n2=127.0.0.1:9").ok();
    let token = cluster.kvctl_line("member token n2.kvd").ok();
    assert!(token.contains("kvdjoin_"), "{token}");
}
