//! Tests that a new member gets the ports and limits of the others, and what `health` says meanwhile.

use std::net::SocketAddr;
use std::time::Duration;

use kvd::config::{Config, Sources};
use kvd::node::Node;
use kvd_tests::{Cluster, eventually, free_port, run_command};
use toml::Table;

/// Runs a command that makes a bundle for a node, and returns what `kvd join` writes for it.
fn joined(cluster: &Cluster, command: &str, name: &str) -> Table {
    let printed = cluster.kvctl_line(command).ok();
    let file = format!("{name}.kvd");
    if command.contains("--token") {
        cluster
            .kvd(&["join", "--token", printed.trim(), "--dir", name])
            .ok();
    } else {
        cluster.kvd(&["join", &file, "--dir", name]).ok();
    }
    configuration(cluster, name)
}

fn configuration(cluster: &Cluster, name: &str) -> Table {
    let text = std::fs::read_to_string(cluster.home().join(name).join("kvd.toml"));
    text.expect("a configuration").parse().expect("TOML")
}

fn listener(config: &Table, section: &str) -> Option<SocketAddr> {
    config.get(section)?["listen"].as_str()?.parse().ok()
}

fn limit<'a>(config: &'a Table, key: &str) -> Option<&'a toml::Value> {
    config.get("limits")?.get(key)
}

/// Two nodes on 127.0.0.1 and 127.0.0.2, as on two servers, with the same ports for HTTP and etcd.
fn cluster_on_two_hosts(http: u16, etcd: u16) -> Cluster {
    let place = |host| {
        let address = SocketAddr::from(([127, 0, 0, host], free_port()));
        (address.to_string(), address)
    };
    let mut cluster = Cluster::builder()
        .nodes(2)
        .at(vec![place(1), place(2)])
        .set("limits", "key_bytes", "8KiB")
        .set("limits", "value_bytes", "2MiB")
        .set("limits", "request_bytes", "3MiB")
        .set("limits", "txn_ops", 200)
        .not_started()
        .build();
    for node in &mut cluster.nodes {
        let ip = node.address.ip();
        node.http = SocketAddr::new(ip, http);
        node.configure(&[
            ("http", "listen", node.http.to_string().into()),
            ("etcd", "listen", format!("{ip}:{etcd}").into()),
        ]);
    }
    cluster.start_all();
    cluster.leader();
    cluster.wait_converged();
    cluster
}

#[test]
fn every_way_to_add_a_node_gives_it_the_ports_and_limits_of_the_members() {
    let [http, etcd] = [free_port(), free_port()];
    let cluster = cluster_on_two_hosts(http, etcd);
    for (host, way) in [(3, "add"), (4, "replace n2"), (5, "add --token")] {
        let name = format!("n{host}");
        let command = format!("member {way} {name}=127.0.0.{host}:{}", free_port());
        let config = joined(&cluster, &command, &name);
        let at = |port| Some(SocketAddr::from(([127, 0, 0, host], port)));
        assert_eq!(listener(&config, "http"), at(http), "{way}");
        assert_eq!(listener(&config, "etcd"), at(etcd), "{way}");
        let limits = toml::toml! {
            key_bytes = "8KiB"
            value_bytes = "2MiB"
            request_bytes = "3MiB"
            txn_ops = 200
        };
        assert_eq!(config["limits"], limits.into(), "{way}");
        cluster.kvctl(&["member", "remove", &name, "--yes"]).ok();
    }
}

#[test]
fn given_ports_win_and_nodes_of_one_host_get_different_ones() {
    let [http, etcd] = [free_port(), free_port()];
    let cluster = cluster_on_two_hosts(http, etcd);
    let given = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
    let nodes = ["n3", "n4", "n5"].map(|name| format!("{name}=127.0.0.1:{}", free_port()));
    let command = format!(
        "member add {} --http n5={} --etcd n5={}",
        nodes.join(" "),
        given[0],
        given[1]
    );
    cluster.kvctl_line(&command).ok();
    let mut listeners = Vec::new();
    for name in ["n1", "n3", "n4", "n5"] {
        if name != "n1" {
            cluster
                .kvd(&["join", &format!("{name}.kvd"), "--dir", name])
                .ok();
        }
        let config = configuration(&cluster, name);
        for section in ["http", "etcd"] {
            let listen = listener(&config, section).expect("a listener");
            assert!(!listeners.contains(&listen), "{name} {section} {listen}");
            listeners.push(listen);
        }
    }
    assert!(listeners.ends_with(&given), "{listeners:?}");
}

#[test]
fn limit_that_differs_is_a_warning_and_is_not_copied() {
    let cluster = Cluster::builder()
        .nodes(2)
        .set("limits", "txn_ops", 200)
        .build();
    let health = || cluster.kvctl_line("health --wait 30s --require-all").ok();
    assert!(!health().contains("limits."));
    cluster.nodes[1].configure(&[("limits", "value_bytes", "2MiB".into())]);
    cluster.nodes[1].hang_up();
    let warning = "limits.value_bytes differs (1MiB on n1 and 2MiB on n2)";
    eventually("the warning", || health().contains(warning));
    assert!(health().starts_with("healthy: 2 of 2 voters"));
    // Without a certificate, the other member is asked through this one.
    let on_server = run_command(cluster.kvctl_on_server(0, &["health"]), b"");
    assert!(on_server.ok().contains(warning));

    let config = joined(
        &cluster,
        &format!("member add n3=127.0.0.1:{}", free_port()),
        "n3",
    );
    assert_eq!(limit(&config, "value_bytes"), None);
    assert_eq!(limit(&config, "txn_ops"), Some(&200.into()));
    assert_eq!(listener(&config, "etcd"), None);
}

/// The new node is well and knows the leader, but its slow disk keeps it a learner for some seconds.
#[test]
#[ignore = "slow"]
fn require_all_waits_for_a_replacement_while_the_old_member_runs() {
    let cluster = Cluster::start();
    let command = format!(
        "member replace n3 n4=127.0.0.1:{} --http n4=127.0.0.1:{}",
        free_port(),
        free_port()
    );
    joined(&cluster, &command, "n4");
    let sources = Sources {
        file: Some(cluster.home().join("n4/kvd.toml")),
        ..Sources::default()
    };
    let config = Config::load(&sources).expect("a configuration").config;
    let new = Node::start(config).expect("a joined node starts");
    new.slow_disk(Duration::from_secs(1));
    cluster.kvctl_line("health --wait 120s --require-all").ok();
    let members = cluster.kvctl_line("member list").ok();
    assert!(
        !members.contains("n3") && !members.contains("learner"),
        "{members}"
    );
    new.slow_disk(Duration::ZERO);
    new.shutdown();
    new.join().expect("it ends well");
}
