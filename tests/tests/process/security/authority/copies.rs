//! Somebody else has a copy of the authority's key, and begins a replacement too.

use std::fs;

use kvd::client::Client;
use kvd_api::control::TrustChange;
use kvd_client::durable_file;
use kvd_tests::{Cluster, EtcdAccess, PATIENCE, client_options, eventually, open_runtime};
use raft_net::pki::{Authority, Validity, read_certificate};
use serde_json::json;

use super::{copy_secrets, fingerprint, from_copy, has_logged, trusted_by_nodes};

/// A cluster that trusts three authorities: the first, its successor, and that of the copy.
fn replaced_twice(nodes: usize) -> (Cluster, [Authority; 3]) {
    let cluster = Cluster::builder().nodes(nodes).build();
    let first = cluster.authority();
    copy_secrets(&cluster);
    cluster.kvctl_line("cert renew --authority").ok();
    from_copy(&cluster, "cert renew --authority").ok();
    let [own, other] = [cluster.secrets(), cluster.home().join("copy")].map(|dir| {
        let [ca, keys] = ["ca.pem", "ca.key"].map(|name| fs::read_to_string(dir.join(name)));
        let all = Authority::all_from_pem(cluster.id, &ca.expect("a file"), &keys.expect("a file"));
        all.expect("two authorities").remove(1)
    });
    (cluster, [first, own, other])
}

/// Sends signed changes to the first node, and returns whether it has taken all of them.
fn tell(cluster: &Cluster, changes: &[(&Authority, bool, &Authority)]) -> bool {
    open_runtime().block_on(async {
        let client = Client::new(client_options(cluster, PATIENCE));
        let node = &client.cluster_status().await.nodes[0];
        let mut has_taken = true;
        for (authority, trusted, signer) in changes {
            let signature = signer.sign_trust(authority, *trusted).expect("signed");
            let change = TrustChange {
                authority: authority.own_pem(),
                trusted: *trusted,
                signature: signature.into(),
            };
            has_taken &= client.change_trust(node, change).await.is_ok();
        }
        has_taken
    })
}

fn assert_only(cluster: &Cluster, authority: &Authority) {
    assert_eq!(cluster.secret("ca.pem"), authority.own_pem());
    for trusted in trusted_by_nodes(cluster) {
        assert_eq!(trusted, authority.own_pem());
    }
    assert_ne!(from_copy(cluster, "member list --timeout 2s").code, 0);
}

#[test]
fn list_and_health_show_what_the_nodes_trust() {
    let (cluster, [first, _, other]) = replaced_twice(2);
    let key = fingerprint(other.ca_pem());
    let trust = &cluster.kvctl_line("cert list -o json").json()["trust"];
    let all = trust["authorities"].as_array().unwrap();
    assert_eq!(all.len(), 3, "{trust}");
    let listed = all.iter().find(|it| it["fingerprint"] == key).unwrap();
    assert_eq!(listed["nodes"], json!(["n1", "n2"]));
    let lacks = format!("(key {key:.32}), which your ca.pem lacks");
    assert!(cluster.kvctl_line("cert list").stderr.contains(&lacks));
    let health = cluster.kvctl_line("health --wait 60s").ok();
    assert!(
        health.contains(&lacks) && !health.contains("different"),
        "{health}"
    );

    let extra = Authority::create(cluster.id, "extra", 9).unwrap();
    assert!(tell(&cluster, &[(&extra, true, &first)]));
    for line in ["health --wait 60s", "cert list -o json", "status -o json"] {
        let told = cluster.kvctl_line(line).ok();
        assert!(told.contains("different CAs: only n1 trusts"), "{told}");
    }
}

#[test]
fn authorities_of_the_etcd_listener_are_shown_apart() {
    let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Tls);
    let mut cluster = builder.not_started().build();
    let foreign = Authority::create(cluster.id, "foreign", 9).unwrap();
    let file = cluster.home().join("clients.pem");
    fs::write(&file, foreign.ca_pem()).unwrap();
    cluster.nodes[0].configure(&[("etcd", "client_ca", file.to_str().unwrap().into())]);
    cluster.start_all();
    cluster.leader();
    let trust = &cluster.kvctl_line("cert list -o json").json()["trust"];
    assert_eq!(
        trust["authorities"][1]["used_for"], "etcd.client_ca",
        "{trust}"
    );
    assert_eq!(
        trust["authorities"][1]["fingerprint"],
        fingerprint(foreign.ca_pem())
    );
    assert_eq!(trust["warnings"], json!([]));
}

#[test]
fn retirement_leaves_one_authority_and_no_statement_brings_one_back() {
    let (mut cluster, [first, own, other]) = replaced_twice(2);
    let third = Authority::create(cluster.id, "third", 9).unwrap();
    assert!(tell(&cluster, &[(&third, true, &other)]));
    let retired = cluster.kvctl_line("cert retire -o json").json();
    assert_only(&cluster, &own);
    assert_eq!(retired["retired"].as_array().unwrap().len(), 3, "{retired}");
    let words = ["CA retired", "admin", &fingerprint(other.ca_pem())];
    assert!(cluster.nodes.iter().all(|node| has_logged(node, &words)));

    assert!(!tell(&cluster, &[(&other, true, &first)]));
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.start_all();
    cluster.kvctl_line("health --wait 60s --require-all").ok();
    assert_only(&cluster, &own);
}

#[test]
fn retirement_removes_authorities_that_are_added_while_it_runs() {
    let (cluster, [first, own, _]) = replaced_twice(1);
    let options = client_options(&cluster, PATIENCE);
    let add_until_refused = async {
        let client = Client::new(options);
        let node = &client.cluster_status().await.nodes[0];
        for number in 0..500 {
            let next = Authority::create(first.cluster(), &format!("more{number}"), 9).unwrap();
            let change = TrustChange {
                authority: next.own_pem(),
                trusted: true,
                signature: first.sign_trust(&next, true).unwrap().into(),
            };
            if client.change_trust(node, change).await.is_err() {
                break;
            }
        }
    };
    let retire = cluster.kvctl_command(&["cert", "retire"]);
    let retiring = std::thread::spawn(|| kvd_tests::run_command(retire, b"").ok());
    open_runtime().block_on(add_until_refused);
    retiring.join().unwrap();
    assert_only(&cluster, &own);
}

#[test]
fn retirement_brings_back_the_new_authority_that_the_copy_has_removed() {
    let (cluster, [_, own, other]) = replaced_twice(1);
    let key = fingerprint(own.ca_pem());
    // The removal ends the connection that asks for it, so its answer may be lost.
    let _ = tell(&cluster, &[(&own, false, &other)]);
    eventually("the removal", || {
        has_logged(&cluster.nodes[0], &["CA retired", &key])
    });
    cluster.kvctl_line("cert retire").ok();
    assert_only(&cluster, &own);
}

#[test]
fn retirement_takes_back_a_node_with_a_certificate_of_the_copy() {
    let (cluster, [_, own, other]) = replaced_twice(1);
    let file = cluster.nodes[0].certificate_file();
    let present = read_certificate(&fs::read_to_string(&file).unwrap()).unwrap();
    let renewed = other.renew(&present, Validity::days(900)).unwrap();
    durable_file::replace(&file, renewed.as_bytes(), 0o644).unwrap();
    eventually("n1 to show it", || {
        cluster.kvctl_line("status --timeout 2s").code != 0
    });
    let refused = cluster.kvctl_line("cert retire");
    assert!(
        refused.code != 0 && refused.stderr.contains("append the tls/ca.pem"),
        "{refused:?}"
    );

    let all = cluster.secret("ca.pem") + &trusted_by_nodes(&cluster)[0];
    fs::write(cluster.secrets().join("ca.pem"), all).unwrap();
    cluster.kvctl_line("cert retire").ok();
    assert_only(&cluster, &own);
}
