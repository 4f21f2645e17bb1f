//! One forwarded port leads to the whole cluster.

use std::net::TcpStream;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use kvd::client::{Client, ClientOptions};
use kvd_tests::{
    Background, Cluster, PATIENCE, Proxy, client_options, eventually, open_runtime, run_command,
    target_dir,
};
use test_tier::{need_long, need_programs};

use super::{shell, with_firewall};
use crate::namespaces::with_namespaces;

/// Only the nodes, and connections from `source`, reach the ports of the nodes.
fn shut_out_clients(cluster: &Cluster, source: &str) {
    let ports = cluster.nodes.iter().map(|it| it.address.port().to_string());
    let ports = ports.collect::<Vec<_>>().join(",");
    shell(&format!(
        "iptables -A INPUT -p udp -m multiport --sports {ports} -j ACCEPT
        iptables -A INPUT {source} -j ACCEPT
        iptables -A INPUT -p udp -m multiport --dports {ports} -j DROP
        iptables -A INPUT -p tcp -m multiport --dports {ports} -j DROP"
    ));
}

/// `port` leads to the first node.
fn work_through(cluster: &Cluster, port: &str) {
    let kvctl = |who: &str, line: &str| {
        let file = |name: &str| cluster.secrets().join(name).display().to_string();
        let mut command = cluster.kvctl_command(&["--endpoints", port, "--timeout", "20s"]);
        command.args(["--ca", &file("ca.pem")]);
        command.args(["--cert", &file(&format!("{who}.pem"))]);
        command.args(["--key", &file(&format!("{who}.key"))]);
        command.args(line.split(' '));
        command
    };
    let run = |who: &str, line: &str| run_command(kvctl(who, line), b"").ok();
    run("team", "set team/step 0");
    let watcher = Background::start(kvctl("team", "watch team/step --initial"));
    assert!(watcher.line().contains("team/step"));
    let mut holder = Background::start(kvctl("team", "lock team/job -- sleep 600"));
    for leader in ["n2", "n3", "n1"] {
        run("admin", &format!("leader transfer {leader}"));
        run("team", &format!("set team/step {leader}"));
        assert!(watcher.line().contains(leader));
        run("team", "lock team/other -- true");
        let status = run("admin", "status -o json");
        let status: serde_json::Value = serde_json::from_str(&status).expect("JSON");
        let nodes = status["nodes"].as_array().expect("a list");
        assert!(
            nodes.iter().all(|node| node["reachable"] == true),
            "{status}"
        );
        assert_eq!(nodes.len(), 3, "{status}");
        run("admin", &format!("backup save {leader}.backup"));
    }
    assert_eq!(holder.status(), None, "the lock was lost");
    run("admin", "check scrub");
    let checked = run("admin", "check linearizable --duration 2s");
    assert!(
        checked.contains("through n1, n2, n3, 0 failed"),
        "{checked}"
    );

    let options = ClientOptions {
        endpoints: vec![port.to_owned()],
        ..client_options(cluster, PATIENCE)
    };
    let status = open_runtime().block_on(async { Client::new(options).cluster_status().await });
    assert_eq!(status.answers().count(), 3, "{status:?}");
}

fn cluster_with_a_team() -> Cluster {
    let cluster = Cluster::steady();
    cluster.kvctl_line("cert issue team --prefix team/").ok();
    for file in ["team.pem", "team.key"] {
        let moved = std::fs::rename(cluster.home().join(file), cluster.secrets().join(file));
        moved.expect("the test owns the directory");
    }
    cluster
}

#[test]
fn one_port_of_a_proxy_is_enough() {
    with_firewall(|| {
        let cluster = cluster_with_a_team();
        let proxy = Proxy::to(cluster.nodes[0].address);
        shut_out_clients(&cluster, "-s 127.0.0.9");
        work_through(&cluster, &proxy.address.to_string());
    });
}

#[test]
fn each_member_is_reached_at_its_own_forwarded_port() {
    with_firewall(|| {
        let cluster = Cluster::steady();
        let proxies = [0, 1, 2].map(|node| Proxy::to(cluster.nodes[node].address));
        shut_out_clients(&cluster, "-s 127.0.0.9");
        let ports = proxies.each_ref().map(|proxy| proxy.address.to_string());
        let ports = ports.join(",");
        cluster.kvctl_line(&format!("-e {ports} check scrub")).ok();
    });
}

#[test]
fn another_cluster_at_the_listed_addresses_is_passed_by() {
    with_firewall(|| {
        let (cluster, other) = (Cluster::steady(), Cluster::builder().nodes(1).build());
        let proxy = Proxy::to(cluster.nodes[0].address);
        for node in &cluster.nodes {
            let (port, to) = (node.address.port(), other.nodes[0].address);
            shell(&format!(
                "for protocol in udp tcp; do
                    iptables -t nat -A OUTPUT -p $protocol --dport {port} -m owner --gid-owner 7 -j DNAT --to {to}
                done"
            ));
        }
        let port = proxy.address.to_string();
        let mut health = cluster.kvctl_command(&["-e", &port, "health", "--require-all"]);
        health.gid(7);
        run_command(health, b"").ok();
    });
}

#[test]
fn cluster_behind_a_distant_port_is_healthy() {
    with_firewall(|| {
        let cluster = Cluster::steady();
        shut_out_clients(&cluster, "-s 127.0.0.9");
        let health = "health --require-all";
        for (delay_ms, line) in [(190, health), (300, health), (250, "check ping --count 1")] {
            let proxy = Proxy::delayed(cluster.nodes[0].address, Duration::from_millis(delay_ms));
            let line = format!("-e {} --timeout 20s {line}", proxy.address);
            cluster.kvctl_line(&line).ok();
        }
    });
}

#[test]
fn commands_with_short_waits_reach_each_member_behind_a_distant_port() {
    with_firewall(|| {
        let cluster = Cluster::steady();
        cluster.kvctl_line("leader transfer n2").ok();
        shut_out_clients(&cluster, "-s 127.0.0.9");
        let proxy = Proxy::delayed(cluster.nodes[0].address, Duration::from_millis(250));
        let kvctl = |line: &str| {
            let line = format!("-e {} --timeout 20s {line}", proxy.address);
            cluster.kvctl_line(&line).ok()
        };
        kvctl("node discard-log n3");
        let look = kvctl("top --count 1 -o json");
        assert_eq!(look.matches(r#""reachable":true"#).count(), 3, "{look}");
        // Only the leader answers this.
        kvctl("member remove n3 --dry-run");
    });
}

#[test]
fn one_port_of_ssh_is_enough() {
    let bin = target_dir().join("tools/ssh/bin");
    let sshd = bin.join("sshd").display().to_string();
    let needs = || need_long().and_then(|()| need_programs(&["iptables", &sshd]));
    with_namespaces(needs, || {
        let cluster = cluster_with_a_team();
        let (home, node) = (cluster.home().display(), cluster.nodes[0].address);
        // Only the server of SSH dials 127.0.0.9, which leads to the first node.
        shut_out_clients(&cluster, "-s 127.0.0.9");
        shell(&format!(
            "cd {home}; {bin:?}/ssh-keygen -qN '' -t ed25519 -f key
            (grep -v ^sshd: /etc/passwd; echo sshd:x:65533:65533::/:/bin/false) >passwd
            mount --bind passwd /etc/passwd
            mount -t tmpfs none /var; mkdir /var/empty
            iptables -t nat -A OUTPUT -p tcp -d 127.0.0.9 -j DNAT --to {node}
            iptables -t nat -A POSTROUTING -m conntrack --ctorigdst 127.0.0.9 -j SNAT --to 127.0.0.9"
        ));
        let server = format!(
            "{sshd} -i -f /dev/null -h {home}/key -o AuthorizedKeysFile={home}/key.pub -o StrictModes=no"
        );
        let mut ssh = Command::new(bin.join("ssh"));
        ssh.args(["-F", "/dev/null", "-i", &format!("{home}/key")]);
        ssh.args([
            "-o",
            "StrictHostKeyChecking=no",
            "-o",
            "UserKnownHostsFile=/dev/null",
        ]);
        ssh.args(["-o", &format!("ProxyCommand={server}")]);
        ssh.args(["-N", "-L", "17400:127.0.0.9:7400", "bastion"]);
        let _ssh = Background::start(ssh);
        eventually("the forwarded port", || {
            TcpStream::connect("127.0.0.1:17400").is_ok()
        });
        work_through(&cluster, "127.0.0.1:17400");
    });
}
