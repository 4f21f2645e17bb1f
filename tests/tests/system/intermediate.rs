//! Founds and runs a cluster below an RSA root with an intermediate CA, both made by OpenSSL.

use std::fs;
use std::process::Command;

use kvd_tests::{Cluster, run_command};
use raft_net::pki::CertificateFacts;
use test_tier::{need_programs, skip};

const MAKE_CAS: &str = "
    new='openssl req -x509 -newkey rsa:2048 -nodes -addext keyUsage=keyCertSign'
    $new -subj /C=DE/O=Example/CN=Root -days 900 -keyout root.key -out root.pem
    $new -subj /C=DE/O=Example/CN=Issuing -days 90 -keyout int.key -out int.pem -CA root.pem -CAkey root.key
    cat root.pem int.pem >chain.pem
    rm -r secrets";

/// Two successors of the intermediate: with the same key, and with another.
const RENEW_CA: &str = "
    new='openssl req -x509 -nodes -days 800 -CA root.pem -CAkey root.key'
    $new -subj /C=DE/O=Example/CN=Issuing -key int.key | cat root.pem - >same.pem
    $new -subj /CN=Next -newkey rsa:2048 -keyout next.key | cat same.pem - >all.pem";

fn shell(cluster: &Cluster, script: &str) {
    let mut command = Command::new("sh");
    command.args(["-ec", script]).current_dir(cluster.home());
    run_command(command, b"").ok();
}

fn runs_below(ca: &str) -> Cluster {
    let mut cluster = Cluster::builder().nodes(1).not_started().build();
    shell(&cluster, MAKE_CAS);
    let (address, http) = (cluster.nodes[0].address, cluster.nodes[0].http);
    let init = format!("init test n1={address} --http n1={http} --dir secrets");
    cluster
        .kvctl_line(&format!("{init} --ca root.pem --ca-key int.key"))
        .expect_code(2);
    cluster
        .kvctl_line(&format!("{init} --ca {ca} --ca-key int.key"))
        .ok();
    cluster.join_again(0);
    cluster.start_all();
    cluster.leader();
    cluster.add_node("n2", &["add", "--ca-key", "int.key"]);
    cluster.wait_converged();
    for line in [
        "cert issue app --ca-key int.key",
        "cert renew --ca-key int.key",
        "cert renew --new-key",
        "cert renew --file app.pem",
        "health --wait 60s --require-all",
        "set color red --cert app.pem --key app.key",
    ] {
        let said = cluster.kvctl_line(line).expect_code(0).stderr;
        assert!(!said.contains("warning"), "{line}: {said}");
    }
    for file in [
        "app.pem",
        "secrets/admin.pem",
        "n1/tls/node.pem",
        "n2/tls/node.pem",
    ] {
        shell(
            &cluster,
            &format!("openssl verify -CAfile root.pem -untrusted {file} {file}"),
        );
        let pem = fs::read(cluster.home().join(file)).expect("it was verified");
        let chain = CertificateFacts::of_pem(&pem).expect("certificates");
        assert_eq!(chain.len(), 2, "{file}");
        assert_eq!(chain[0].validity.not_after, chain[1].validity.not_after);
    }
    cluster
}

#[test]
fn nodes_trust_the_root_or_only_the_intermediate() {
    if let Err(missing) = need_programs(&["openssl"]) {
        return skip(&missing);
    }
    let cluster = runs_below("chain.pem");
    cluster.kvctl_line("cert renew --authority").expect_code(2);
    shell(&cluster, RENEW_CA);
    for line in [
        "cert renew --days 200 --ca same.pem --ca-key int.key",
        "cert renew",
        "cert renew --days 365 --ca all.pem --ca-key next.key",
        "cert renew --ca-key next.key",
        "health --require-all",
    ] {
        cluster.kvctl_line(line).ok();
    }
    cluster.kvctl_line("cert issue late").expect_code(2);
    let cluster = runs_below("int.pem");
    for line in [
        "cert renew --authority",
        "cert retire --force",
        "cert renew",
    ] {
        cluster.kvctl_line(line).ok();
    }
}
