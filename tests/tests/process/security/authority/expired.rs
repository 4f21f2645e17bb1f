//! The expiry of the cluster's own CA stops no cluster and no renewal.

use std::fs;
use std::time::{Duration, SystemTime};

use kvd_tests::{Cluster, eventually, http_request};
use raft_net::pki::{Authority, CertificateFacts};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};

use super::codes;

/// Restarts all nodes with a certificate of their CA that ended yesterday, and with `further` CAs.
fn expire(cluster: &mut Cluster, further: &str) {
    let facts = CertificateFacts::of_pem(cluster.secret("ca.pem").as_bytes()).expect("a CA");
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, &facts[0].common_name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.not_after = (SystemTime::now() - Duration::from_secs(86_400)).into();
    let key = KeyPair::from_pem(&cluster.secret("ca.key")).expect("a key");
    let all = params.self_signed(&key).expect("a certificate").pem() + further;
    for node in &mut cluster.nodes {
        node.kill();
        fs::write(node.dir.join("tls/ca.pem"), &all).expect("our file");
    }
    fs::write(cluster.secrets().join("ca.pem"), &all).expect("our file");
    fs::write(cluster.home().join("old.pem"), &all).expect("our file");
    cluster.nodes.iter_mut().for_each(|node| node.start());
    eventually("a write", || {
        let answer = http_request(cluster.nodes[0].http, "PUT", "/set/color", &[], b"red");
        answer.is_ok_and(|answer| answer.code == 200)
    });
}

#[test]
fn expired_authority_is_renewed_or_replaced_and_its_clients_stay() {
    for replacement in ["--authority --same-key", "--authority"] {
        let mut cluster = Cluster::builder().nodes(2).build();
        expire(&mut cluster, "");
        for line in [
            "cert renew",
            "cert issue app",
            &format!("cert renew {replacement}"),
        ] {
            cluster.kvctl_line(line).ok();
        }
        assert_eq!(codes(&cluster, "app", "old.pem"), [0; 2]);
        cluster.kvctl_line("cert renew --file app.pem").ok();
        assert_eq!(codes(&cluster, "app", "secrets/ca.pem"), [0; 2]);
        cluster.kvctl_line("cert retire --if-exists").ok();
        cluster.kvctl_line("health --wait 60s --require-all").ok();
    }
}

#[test]
fn nodes_of_an_expired_authority_serve_beside_one_in_force() {
    let mut cluster = Cluster::builder().nodes(2).build();
    cluster.kvctl_line("cert issue app").ok();
    let next = Authority::create(cluster.id, "next", 99).unwrap();
    let issued = next.issue_client("new", 9).unwrap();
    for (file, text) in [("new.pem", issued.cert_pem), ("new.key", issued.key_pem)] {
        kvd_client::durable_file::replace(&cluster.home().join(file), text.as_bytes(), 0o600)
            .unwrap();
    }
    expire(&mut cluster, next.ca_pem());
    assert_eq!(codes(&cluster, "new", "old.pem"), [0; 2]);
    assert_eq!(codes(&cluster, "app", "old.pem"), [6; 2]);
}
