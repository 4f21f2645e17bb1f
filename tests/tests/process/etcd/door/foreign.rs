//! Tests `etcd.cert`, `etcd.key` and `etcd.client_ca`.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, SystemTime};

use kvd_client::durable_file;
use kvd_tests::{Cluster, EtcdAccess, PATIENCE, eventually, wait_for};
use raft_net::pki::{Authority, Validity, read_certificate};

use super::{Client, assert_closed};

/// A node that is not started, and the authority whose files it has.
fn prepared() -> (Cluster, Authority) {
    let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Tls);
    let builder = builder
        .set("etcd", "cert", "etcd.pem")
        .set("etcd", "key", "etcd.key");
    let cluster = builder
        .set("etcd", "client_ca", "clients.pem")
        .not_started()
        .build();
    let authority = install(&cluster, "foreign");
    (cluster, authority)
}

/// Gives the node the files of a new authority, which claims to be that of the cluster.
fn install(cluster: &Cluster, name: &str) -> Authority {
    let authority = Authority::create(cluster.id, name, 9).expect("an authority");
    let own = authority
        .issue_node("server", 1, 9, &[])
        .expect("a certificate");
    write(cluster, "etcd.pem", &own.cert_pem);
    write(cluster, "etcd.key", &own.key_pem);
    write(cluster, "clients.pem", authority.ca_pem());
    authority
}

fn write(cluster: &Cluster, name: &str, text: &str) {
    let file = cluster.nodes[0].dir.join(name);
    durable_file::replace(&file, text.as_bytes(), 0o600).expect("the test owns it");
}

fn trusting(authority: &Authority, client: Client) -> Client {
    let ca = authority.ca_pem().to_owned();
    Client { ca, ..client }
}

#[test]
fn the_common_name_is_the_user_and_only_root_is_an_administrator() {
    let (mut cluster, foreign) = prepared();
    cluster.start_all();
    let named = |name| trusting(&foreign, Client::named(&cluster, &foreign, name));
    let admin_of = |authority: &Authority| {
        let issued = authority.issue_admin("ops", 9).expect("a certificate");
        trusting(&foreign, Client::new(&cluster, Some(issued)))
    };
    let app = named("app");
    eventually("a write", || app.may_write());
    assert!(!app.is_admin() && named("root").is_admin());
    assert!(!admin_of(&foreign).is_admin() && admin_of(&cluster.authority()).is_admin());
    let own_root = Client::named(&cluster, &cluster.authority(), "root");
    assert!(!trusting(&foreign, own_root).is_admin());

    let open = app.watch().expect("a watch");
    cluster.kvctl_line("cert revoke app --force").ok();
    assert_closed(open);
    assert!(!app.may_write());
    // Names of other authorities may have colons.
    cluster.kvctl_line("cert revoke system:app --force").ok();
}

#[test]
fn changed_files_are_loaded_unless_they_cannot_be_used() {
    let (mut cluster, old) = prepared();
    cluster.start_all();
    let client = trusting(&old, Client::named(&cluster, &old, "app"));
    let open = wait_for("a watch", PATIENCE, || client.watch());
    write(&cluster, "clients.pem", "");
    cluster.nodes[0].wait_logged("the etcd listener keeps its certificates");
    assert!(client.may_write());

    let new = install(&cluster, "new");
    let successor = trusting(&new, Client::named(&cluster, &new, "app"));
    eventually("the new files", || successor.may_write());
    assert_closed(open);
    assert!(!trusting(&new, client).may_write());
}

#[test]
fn a_file_that_cannot_be_used_is_named_at_the_start() {
    let (mut cluster, foreign) = prepared();
    write(&cluster, "etcd.key", foreign.key_pem());
    let (_, line) = cluster.nodes[0].start_refused(&[]);
    assert!(
        line.contains("etcd.key") && line.contains("does not belong"),
        "{line}"
    );

    let dir = &cluster.nodes[0].dir;
    let readable = Permissions::from_mode(0o644);
    std::fs::set_permissions(dir.join("etcd.key"), readable).expect("the test owns it");
    let checked = cluster.kvd(&["config", "check", &dir.display().to_string()]);
    assert!(
        checked.stderr.contains("etcd.key has mode 0644"),
        "{}",
        checked.stderr
    );
}

#[test]
fn health_warns_of_the_end_of_the_certificate() {
    let (mut cluster, foreign) = prepared();
    let text = std::fs::read_to_string(cluster.nodes[0].dir.join("etcd.pem")).unwrap();
    let (now, day) = (SystemTime::now(), Duration::from_secs(24 * 3_600));
    let validity = Validity {
        not_before: now - 9 * day,
        not_after: now - 3 * day,
    };
    let ended = foreign.renew(&read_certificate(&text).unwrap(), validity);
    write(&cluster, "etcd.pem", &ended.unwrap());
    cluster.start_all();
    eventually("the warning", || {
        let ran = cluster.kvctl_line("health");
        (ran.text() + &ran.stderr).contains("etcd.cert expired 3 days ago")
    });
}

/// A join writes a new deny list.
#[test]
fn authorities_of_clients_are_not_taken_over_by_a_join() {
    let (cluster, _) = prepared();
    let node = &cluster.nodes[0];
    std::fs::remove_dir_all(node.data_dir()).unwrap();
    let ran = cluster.join(node).expect_code(0);
    assert!((ran.text() + &ran.stderr).contains("was not taken over"));
    let settings = std::fs::read_to_string(node.config_file()).unwrap();
    assert!(
        settings.contains("etcd.pem") && !settings.contains("client_ca"),
        "{settings}"
    );
}
