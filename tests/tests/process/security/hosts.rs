//! Tests the hosts in the certificates of nodes, and the etcd addresses in their bundles.

use std::fs;
use std::net::SocketAddr;

use kvd::bundle::Bundle;
use kvd_tests::{Cluster, eventually, free_port};
use raft_net::pki::CertificateFacts;

const LOOPBACK: &str = "localhost 127.0.0.1 ::1";

/// Nothing is sent to these addresses, which are reserved for documentation.
const INIT: &str = "init prod --no-context a=192.0.2.1 b=DB.example.org c=[2001:db8::3]:7400";

fn hosts(certificate: &str) -> String {
    let facts = CertificateFacts::of_pem(certificate.as_bytes()).expect("a certificate");
    assert!(!facts[0].has_ed25519_key);
    facts[0].hosts.join(" ")
}

fn read(cluster: &Cluster, file: &str) -> String {
    fs::read_to_string(cluster.home().join(file)).expect("the command has written it")
}

fn etcd_listen(cluster: &Cluster, dir: &str) -> Option<String> {
    let config = read(cluster, &format!("{dir}/kvd.toml"));
    let config: toml::Table = config.parse().expect("join writes TOML");
    Some(config.get("etcd")?["listen"].as_str()?.to_owned())
}

#[test]
fn init_names_the_hosts_of_each_node_and_join_writes_its_etcd_address() {
    let cluster = Cluster::builder().nodes(1).not_started().build();
    let flags = "--etcd a=198.51.100.1:2379 --etcd b=0.0.0.0:2379 --http c=[2001:db8::4]:80 \
                 --host lb.example.org --host a=a.example.org";
    let made = cluster.kvctl_line(&format!("{INIT} {flags}")).ok();
    let command = "etcdctl --endpoints https://198.51.100.1:2379,https://DB.example.org:2379 \
                   --cacert prod/ca.pem --cert prod/admin.pem --key prod/admin.key";
    assert!(made.contains(command), "{made}");
    for (node, etcd, own) in [
        (
            "a",
            Some("198.51.100.1:2379"),
            "192.0.2.1 127.0.0.1 198.51.100.1 lb.example.org a.example.org localhost ::1",
        ),
        (
            "b",
            Some("0.0.0.0:2379"),
            "db.example.org 127.0.0.1 lb.example.org localhost ::1",
        ),
        (
            "c",
            None,
            &format!("2001:db8::3 2001:db8::4 lb.example.org {LOOPBACK}"),
        ),
    ] {
        let file = format!("prod/{node}.kvd");
        // This version can close plain HTTP.
        assert!(read(&cluster, &file).starts_with("kvd-bundle 5\n"));
        cluster.kvd(&["join", &file, "--dir", node]).ok();
        assert_eq!(hosts(&read(&cluster, &format!("{node}/tls/node.pem"))), own);
        assert_eq!(etcd_listen(&cluster, node).as_deref(), etcd);
    }
    assert_eq!(hosts(&read(&cluster, "prod/admin.pem")), "");
}

#[test]
fn wrong_hosts_and_etcd_addresses_are_refused_before_anything_is_written() {
    let cluster = Cluster::builder().nodes(1).not_started().build();
    for (flags, why) in [
        ("--host a=B.node.kvd.", "identify the nodes"),
        ("--host *.node.kvd", "wildcard"),
        ("--host a=db.example.org", "a could pass for b"),
        ("--host 192.0.2.1", "b could pass for a"),
        ("--host lb:2379", "without a port"),
        ("--host d=lb", "d is not among the nodes (a, b, c)"),
        ("--etcd d=0.0.0.0:2379", "d is not among the nodes"),
        ("--etcd a=localhost:2379", "the IP address and the port"),
        ("--etcd a=0.0.0.0:7480", "a listens on that port"),
        ("--etcd a=0.0.0.0:1 --etcd a=0.0.0.0:2", "a has one already"),
    ] {
        let ran = cluster
            .kvctl_line(&format!("{INIT} {flags}"))
            .expect_code(2);
        assert!(ran.stderr.contains(why), "{ran:?}");
        assert!(!cluster.home().join("prod").exists(), "{flags}");
    }
}

#[test]
fn added_and_restored_nodes_get_hosts_and_etcd_addresses() {
    let cluster = Cluster::builder().nodes(1).build();
    let flags = |node| format!("--etcd {node}=127.0.0.9:2379 --host lb");
    let add = |node| {
        format!(
            "member add {node}=127.0.0.2:{} {}",
            free_port(),
            flags(node)
        )
    };
    cluster.kvctl_line("backup save old.backup").ok();
    cluster.kvctl_line(&add("n2")).ok();
    let token = cluster.kvctl_line(&format!("{} --token", add("n3"))).ok();
    let restore = "restore old.backup --dir new --no-context --member n4=127.0.0.2";
    let restore = format!("{restore} {}", flags("n4"));
    cluster.kvd(&restore.split(' ').collect::<Vec<_>>()).ok();

    for (node, source) in [
        ("n2", &["n2.kvd"][..]),
        ("n3", &["--token", &token]),
        ("n4", &["new/n4.kvd"]),
    ] {
        cluster
            .kvd(&[&["join", "--dir", node], source].concat())
            .ok();
        let certificate = read(&cluster, &format!("{node}/tls/node.pem"));
        let expected = "127.0.0.2 127.0.0.1 127.0.0.9 lb localhost ::1";
        assert_eq!(hosts(&certificate), expected, "{node}");
        let listen = etcd_listen(&cluster, node);
        assert_eq!(listen.as_deref(), Some("127.0.0.9:2379"), "{node}");
    }
    let bundle = Bundle::read_file(&cluster.home().join("n2.kvd")).expect("a bundle");
    assert!(bundle.later);
}

/// Restarts a node on another address of loopback, and tells the cluster.
fn move_to(cluster: &mut Cluster, node: usize, host: u8) {
    let process = &mut cluster.nodes[node];
    process.stop();
    process.address.set_ip([127, 0, 0, host].into());
    process.configure(&[("node", "listen", process.address.to_string().into())]);
    process.start();
    let place = format!("{}={}", process.name, process.address);
    eventually("the cluster to take the new address", || {
        let update = cluster.kvctl_at(node, &["member", "update", &place]);
        update.code == 0
    });
}

/// n2 moves, and n1 takes its former host.
#[test]
fn renewal_follows_the_hosts_of_the_members() {
    let places = [2, 3].map(|host| SocketAddr::from(([127, 0, 0, host], free_port())));
    let places = places.map(|place| (place.to_string(), place));
    let mut cluster = Cluster::builder().nodes(2).at(places.into()).build();
    let etcd = format!("127.0.0.9:{}", free_port());
    cluster.nodes[1].configure(&[("etcd", "listen", etcd.into())]);
    move_to(&mut cluster, 1, 4);
    move_to(&mut cluster, 0, 3);
    cluster.wait_converged();

    let refused = cluster.kvctl_at(0, &["cert", "renew", "--host", "127.0.0.4"]);
    assert!(
        refused
            .expect_code(2)
            .stderr
            .contains("n1 could pass for n2")
    );
    let renewed = cluster.kvctl_at(0, &["cert", "renew", "--host", "n1=lb", "-o", "json"]);
    let renewed = renewed.json();
    assert_eq!(renewed["certificates"][2]["removed_hosts"][0], "127.0.0.3");
    assert_eq!(renewed["certificates"][2]["new_key"], false);
    cluster.kvctl_at(0, &["cert", "renew"]).ok();
    for (node, expected) in [
        ("n1", "127.0.0.3 127.0.0.2 127.0.0.1 localhost ::1 lb"),
        ("n2", "127.0.0.4 127.0.0.1 localhost ::1 127.0.0.9"),
    ] {
        assert_eq!(
            hosts(&read(&cluster, &format!("{node}/tls/node.pem"))),
            expected
        );
    }
}
