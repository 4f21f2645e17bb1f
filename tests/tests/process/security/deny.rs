//! Tests the deny list: the nodes disconnect the identities on it, and no others.

use std::path::Path;
use std::time::{Duration, Instant};

use kvd::client::{Client, ClientOptions as KvdOptions};
use kvd::kv::command::Op;
use kvd_client::durable_file;
use kvd_tests::{Cluster, Load, PATIENCE, client_options, eventually, open_runtime};
use raft_net::pki::CertificateFacts;
use raft_net::{
    ClientConnection, ClientOptions, ConnectError, Credentials, Refusal, connect_client,
};

/// Documented time within which a denied identity is disconnected.
const PROMISED: Duration = Duration::from_secs(10);

/// Number of answers that each client gets between two steps.
const SETTLED: u64 = 20;

fn client(cluster: &Cluster, name: &str) -> Credentials {
    let authority = cluster.authority();
    let issued = authority.issue_client(name, 9).expect("a certificate");
    let (ca, cert, key) = (authority.ca_pem(), issued.cert_pem, issued.key_pem);
    let loaded = Credentials::from_pem(ca.as_bytes(), cert.as_bytes(), key.as_bytes());
    loaded.expect("just issued")
}

async fn connect(
    cluster: &Cluster,
    node: usize,
    credentials: &Credentials,
) -> Result<ClientConnection, ConnectError> {
    let address = cluster.nodes[node].address.to_string();
    connect_client(&address, credentials, None, &ClientOptions::default()).await
}

fn deny(cluster: &Cluster, node: usize, names: &str) {
    let file = cluster.nodes[node].dir.join("tls/deny");
    write(&file, names);
}

fn write(file: &Path, text: &str) {
    durable_file::replace(file, text.as_bytes(), 0o644).expect("the test owns the file");
}

/// All nodes close the connections of a denied client and refuse new ones. Other clients keep their
/// connections.
#[test]
fn denied_client_is_cut_off_on_every_node_and_others_notice_nothing() {
    let cluster = Cluster::start();
    let load = Load::writing_and_reading(&cluster, 4, "others");
    load.wait_for_each(SETTLED);
    let (mallory, good) = (client(&cluster, "mallory"), client(&cluster, "good"));
    open_runtime().block_on(async {
        let mut denied = Vec::new();
        let mut kept = Vec::new();
        for node in 0..cluster.nodes.len() {
            denied.push(connect(&cluster, node, &mallory).await.expect("served"));
            kept.push(connect(&cluster, node, &good).await.expect("served"));
        }
        let since = Instant::now();
        for node in 0..cluster.nodes.len() {
            deny(&cluster, node, "# stolen\nmallory\n");
        }
        for connection in &mut denied {
            let ended = tokio::time::timeout(PROMISED, connection.receiver.recv()).await;
            let ended = ended.expect("it ends in time").expect_err("it was cut off");
            assert!(ended.to_string().contains("deny list"), "{ended}");
        }
        println!("cut off after {:?}", since.elapsed());
        assert!(since.elapsed() < PROMISED, "{:?}", since.elapsed());
        for node in 0..cluster.nodes.len() {
            let refused = connect(&cluster, node, &mallory).await.map(|_| ());
            let Err(ConnectError::Rejected(reason)) = refused else {
                panic!("{refused:?}");
            };
            assert_eq!(reason.refusal, Some(Refusal::Denied));
        }
        for connection in &mut kept {
            let silence = Duration::from_millis(10);
            let ended = tokio::time::timeout(silence, connection.receiver.recv()).await;
            assert!(
                ended.is_err(),
                "the connection of another client: {ended:?}"
            );
        }
    });
    load.wait_for_each(SETTLED);
    assert_eq!(load.finish().failures(), Vec::<String>::new());
}

/// The serial number of a certificate, as in a deny list: the first number after the version.
fn serial(credentials: &Credentials) -> String {
    let der = credentials.certificate();
    let version = [0xa0, 0x03, 0x02, 0x01, 0x02, 0x02];
    let at = der.windows(version.len()).position(|it| it == version);
    let (count, rest) = der[at.expect("X.509 version 3") + version.len()..]
        .split_first()
        .expect("a length");
    let digits = rest[..usize::from(*count)].iter();
    digits.map(|byte| format!("{byte:02x}")).collect()
}

/// A program that has got its new certificate continues without a failed request when the old one
/// is denied.
#[test]
fn client_goes_on_with_its_new_certificate() {
    let cluster = Cluster::builder().nodes(1).build();
    let (before, after) = (client(&cluster, "program"), client(&cluster, "program"));
    let options = KvdOptions {
        credentials: Some(before.clone()),
        ..client_options(&cluster, Duration::from_secs(40))
    };
    open_runtime().block_on(async {
        let program = Client::new(options);
        let put = |value: &str| Op::Put {
            key: "k".into(),
            value: value.to_owned().into(),
            want_previous: false,
        };
        program.write(put("1").into()).await.expect("served");
        program.use_credentials(after);
        let mut beside = connect(&cluster, 0, &before).await.expect("served");
        deny(&cluster, 0, &serial(&before));
        beside.receiver.recv().await.expect_err("it was cut off");
        program.write(put("2").into()).await.expect("served");
        program.close().await;
    });
}

/// The other nodes disconnect a denied node and continue. After it is removed from the list, it
/// comes back.
#[test]
fn denied_node_is_cut_off_and_comes_back_when_it_is_taken_off_the_list() {
    let mut cluster = Cluster::steady();
    let leader = cluster.leader();
    let (denied, others): (Vec<usize>, Vec<usize>) = (0..3).partition(|it| *it == (leader + 1) % 3);
    let name = cluster.nodes[denied[0]].name.clone();
    for node in &others {
        deny(&cluster, *node, &name);
    }
    let is_alone = || {
        let table = cluster
            .kvctl_at(leader, &["member", "list", "-o", "json"])
            .json();
        let members = table["members"].as_array().expect("a list");
        let found = members.iter().find(|member| member["name"] == *name);
        found.expect("it is a member")["reachable"] == false
    };
    eventually("the leader to cut the node off", is_alone);
    let written = cluster.kvctl_at(leader, &["set", "without", &name]);
    assert!(written.ok().contains("OK"));
    for node in &others {
        deny(&cluster, *node, "");
    }
    cluster.wait_converged();
}

/// A program gets its certificate from `kvctl cert issue` and loses its access by `revoke`.
#[test]
fn an_issued_certificate_works_until_it_is_revoked() {
    let cluster = Cluster::start();
    cluster.kvctl(&["cert", "issue", "robot"]).ok();
    cluster.kvctl(&["cert", "issue", "worker"]).ok();
    let of = |name: &'static str| {
        let (certificate, key) = (format!("{name}.pem"), format!("{name}.key"));
        cluster.kvctl(&["--cert", &certificate, "--key", &key, "set", "color", name])
    };
    of("robot").ok();
    of("worker").ok();
    let inspected = cluster.kvctl(&["cert", "inspect", "robot.pem"]).ok();
    assert!(inspected.starts_with("robot\tclient\t"), "{inspected}");

    let again = cluster.kvctl(&["cert", "issue", "robot"]).expect_code(2);
    assert!(again.stderr.contains("never overwritten"), "{again:?}");
    let member = cluster.kvctl(&["cert", "revoke", "n1"]).expect_code(2);
    assert!(member.stderr.contains("member remove n1"), "{member:?}");
    let own = cluster.kvctl(&["cert", "revoke", "admin"]).expect_code(2);
    assert!(own.stderr.contains("this command uses"), "{own:?}");
    let odd = cluster.kvctl(&["cert", "revoke", "a b"]).expect_code(1);
    assert!(odd.text().contains("neither the name"), "{odd:?}");
    of("robot").ok();

    cluster.kvctl(&["cert", "revoke", "robot"]).ok();
    // The command may be repeated.
    cluster.kvctl(&["cert", "revoke", "robot"]).ok();
    of("robot").expect_code(6);
    of("worker").ok();
    let listed = cluster.kvctl_line("cert list").ok();
    assert_eq!(listed.matches("robot\trevoked").count(), 1, "{listed}");
}

fn serial_in(file: &Path) -> String {
    let all = CertificateFacts::of_pem(&std::fs::read(file).expect("a file"));
    all.expect("a certificate").remove(0).serial
}

/// `kvctl` refuses them before any node is told, and a node refuses them from any other program.
#[test]
fn files_nodes_and_authorities_cannot_be_revoked() {
    let cluster = Cluster::builder().nodes(2).build();
    cluster.kvctl_line("cert issue app").ok();
    let wrong = [
        "app.pem".to_owned(),
        "app.key".to_owned(),
        "n2".to_owned(),
        serial_in(&cluster.nodes[0].certificate_file()),
        serial_in(&cluster.nodes[1].certificate_file()).to_uppercase(),
        serial_in(&cluster.secrets().join("ca.pem")),
    ];
    for who in &wrong {
        cluster.kvctl(&["cert", "revoke", who]).expect_code(2);
    }
    let file = cluster.kvctl_line("cert revoke ./app.pem").expect_code(2);
    assert!(
        file.stderr
            .contains("kvctl cert revoke app --file ./app.pem;"),
        "{file:?}"
    );
    open_runtime().block_on(async {
        let client = Client::new(client_options(&cluster, PATIENCE));
        for node in &client.cluster_status().await.nodes {
            for who in &wrong {
                client.deny(node, who).await.expect_err(who);
            }
            assert_eq!(client.deny_list(node).await.expect("it answers"), [""; 0]);
        }
    });
}

#[test]
fn revoking_a_client_that_was_never_seen_warns() {
    let cluster = Cluster::builder().nodes(1).build();
    let (app, odd) = (client(&cluster, "app"), client(&cluster, "odd.key"));
    open_runtime().block_on(async {
        for credentials in [&app, &odd] {
            connect(&cluster, 0, credentials).await.expect("served");
        }
    });
    cluster.kvctl_line("cert issue unused").ok();
    for (who, warns, code) in [
        ("ap", true, 1),
        (&serial(&client(&cluster, "app")), true, 1),
        (&serial(&app), false, 0),
        ("app", false, 0),
        ("odd.key", false, 0),
        ("unused", false, 0),
    ] {
        let ran = cluster.kvctl(&["cert", "revoke", who]).expect_code(code);
        assert_eq!(ran.stderr.contains("never seen"), warns, "{ran:?}");
    }
}
