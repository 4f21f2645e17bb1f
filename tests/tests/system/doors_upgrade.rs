//! Tests the rules that begin when the last member of 0.1.4 is upgraded: plain HTTP closes, users are
//! held to their roles, and a fencing number needs its own lease.

use std::net::SocketAddr;
use std::process::Command;

use kvd_tests::{
    Background, Cluster, Load, binaries, dump, eventually, free_port, http_events, http_request,
    run_command,
};

use crate::http_clients::HttpClients;
use crate::namespaces::with_namespaces;
use crate::released::with_0_1_4;
use crate::upgrade::upgrade;

/// Number of answers that each client gets between two steps.
const SETTLED: u64 = 10;
/// Exit codes of `kvctl`.
const CONDITION_FAILED: i32 = 1;
const DENIED: i32 = 6;

/// Runs a test with three nodes of 0.1.4 at addresses beyond loopback. `kvctl` is that of 0.1.4.
fn with_servers(test: fn(Cluster)) {
    with_0_1_4(|release| {
        let run = || {
            let places = (1..=3).map(|number| {
                // Each node listens on all addresses, so it needs its own port.
                let address = SocketAddr::from(([10, 9, 9, number], free_port()));
                let mut add = Command::new("ip");
                add.args(["address", "add", &address.ip().to_string(), "dev", "lo"]);
                run_command(add, b"").ok();
                (address.to_string(), address)
            });
            let builder = Cluster::builder().at(places.collect());
            test(with_users(builder.programs(&release.programs).build()));
        };
        with_namespaces(|| Ok(()), run);
    });
}

/// Auth stays off. `app` has a role, `idle` is a user without one, and `guest` is no user.
fn with_users(cluster: Cluster) -> Cluster {
    for line in [
        "set app/color red",
        "set db/password secret",
        "cert issue app --prefix app/",
        "cert issue idle",
        "user add idle",
        "cert issue guest",
    ] {
        cluster.kvctl_line(line).ok();
    }
    cluster
}

fn run_as(cluster: &Cluster, node: usize, name: &str, line: &str) -> i32 {
    let address = cluster.nodes[node].address;
    let line = format!("-e {address} --cert {name}.pem --key {name}.key {line}");
    cluster.kvctl_line(&line).code
}

/// Checks at every node what the clients of [`with_users`] may write.
fn assert_users(cluster: &Cluster, beyond_roles: i32) {
    for node in 0..cluster.nodes.len() {
        let set = |name, key| run_as(cluster, node, name, &format!("set {key} v"));
        assert_eq!([set("app", "app/k"), set("guest", "other")], [0, 0]);
        assert_eq!(
            [set("app", "other"), set("idle", "other")],
            [beyond_roles; 2]
        );
    }
}

/// Only reads, because the new rules must not wait for a write.
fn wait_for_new_rules(cluster: &Cluster) {
    for node in 0..cluster.nodes.len() {
        eventually("a user to be held to its roles", || {
            run_as(cluster, node, "app", "get db/password") == DENIED
        });
    }
}

fn http_code(cluster: &Cluster, node: usize, method: &str, path: &str) -> u16 {
    let answer = http_request(cluster.nodes[node].http, method, path, &[], b"");
    answer.expect("it runs").code
}

fn assert_http_is_closed(cluster: &Cluster, node: usize) {
    for (method, path) in [
        ("GET", "/get/db/password"),
        ("GET", "/get/db/password?consistency=local"),
        ("GET", "/get/?prefix&keys"),
        ("GET", "/history/db/password"),
        ("PUT", "/set/db/password"),
        ("DELETE", "/del/db/password"),
    ] {
        assert_eq!(http_code(cluster, node, method, path), 403, "{path}");
    }
    for path in ["/livez", "/readyz", "/status", "/metrics"] {
        eventually(path, || http_code(cluster, node, "GET", path) == 200);
    }
}

/// An upgraded node applies its log again, so only a comparison beside old nodes shows that both
/// programs decide alike.
fn assert_hashes_agree(cluster: &Cluster) {
    eventually("all members to report one hash", || {
        let hash = |node| cluster.view(node).map(|view| view.state_hash);
        let [first, second, third] = [0, 1, 2].map(hash);
        first.is_some() && first == second && first == third
    });
}

/// Restarts a node from a snapshot that covers the beginning of the new rules.
fn restart_from_a_snapshot(cluster: &mut Cluster, node: usize) {
    let name = cluster.nodes[node].name.clone();
    cluster.kvctl(&["node", "discard-log", &name]).ok();
    upgrade(cluster, node);
}

/// Holds or waits for the lock `job` until the file `enough` exists. It prints its fencing number.
fn lock(cluster: &Cluster) -> Background {
    let job = "echo $KVD_LOCK_FENCE; until [ -e enough ]; do sleep 0.1; done";
    Background::start(cluster.kvctl_command(&["lock", "job", "--ttl=60s", "--", "sh", "-c", job]))
}

/// The fencing number of a lock whose key was written again with another lease.
fn fence_under_another_lease(cluster: &Cluster) -> String {
    let grant = || -> u64 {
        let id = cluster.kvctl_line("lease grant --ttl 1h").ok();
        id.trim().parse().expect("a number")
    };
    let own = grant();
    let set = |lease: u64| {
        let line = format!("set taken/{own:x} v --lease {lease} -o json");
        cluster.kvctl_line(&line).json()["revision"].to_string()
    };
    let fence = set(own);
    set(grant());
    fence
}

fn write_with(cluster: &Cluster, fence: &str) -> i32 {
    cluster
        .kvctl(&["set", "fenced", "v", "--fence", fence])
        .code
}

#[test]
fn cluster_with_users_locks_and_http_clients_is_closed_when_its_upgrade_ends() {
    with_servers(|mut cluster| {
        let mut holder = lock(&cluster);
        let fence = holder.line();
        let mut waiter = lock(&cluster);
        eventually("the waiter to be in the queue", || {
            cluster.kvctl_line("ls job/").ok().lines().count() == 2
        });
        let foreign = fence_under_another_lease(&cluster);

        for node in 0..2 {
            let load = Load::writing(&cluster, 2, &format!("native/{node}"));
            let http = HttpClients::start(&cluster, &format!("http/{node}"));
            http.wait_for_each(SETTLED);
            upgrade(&mut cluster, node);
            // Only a new leader could begin the rules too early.
            let name = cluster.nodes[node].name.clone();
            eventually("the new node to lead", || {
                cluster.kvctl(&["leader", "transfer", &name]).code == 0
            });
            load.wait_for_each(SETTLED);
            http.wait_for_each(SETTLED);
            assert_users(&cluster, 0);
            assert_eq!(
                [&fence, &foreign].map(|fence| write_with(&cluster, fence)),
                [0, 0]
            );
            let mut outcomes = load.finish();
            outcomes.merge(http.finish());
            assert_eq!(outcomes.failures(), Vec::<String>::new());
            outcomes.check(&dump(&cluster));
            assert_hashes_agree(&cluster);
        }

        let load = Load::writing(&cluster, 2, "native/2");
        let http = HttpClients::start(&cluster, "http/2");
        let mut watch = http_events(cluster.nodes[0].http, "/watch/db/password", &[]).unwrap();
        http.wait_for_each(SETTLED);
        upgrade(&mut cluster, 2);
        wait_for_new_rules(&cluster);
        load.wait_for_each(SETTLED);
        let mut outcomes = load.finish();
        assert_eq!(outcomes.failures(), Vec::<String>::new());
        outcomes.merge(http.finish());
        outcomes.check(&dump(&cluster));

        cluster.kvctl_line("set db/password changed").ok();
        assert_eq!(watch.find(|event| event.name.is_none()), None);
        restart_from_a_snapshot(&mut cluster, 1);
        for node in 0..3 {
            assert_http_is_closed(&cluster, node);
        }
        assert_users(&cluster, DENIED);
        assert_eq!(write_with(&cluster, &foreign), CONDITION_FAILED);
        assert_eq!(write_with(&cluster, &fence), 0);
        // A backup job may keep its `kvctl`, although the state records the new rules.
        cluster.kvctl_line("backup save after").ok();

        std::fs::write(cluster.home().join("enough"), "").unwrap();
        assert_eq!([holder.end(), waiter.end()], [Some(0); 2]);
        assert!(waiter.line().parse::<u64>().unwrap() > fence.parse().unwrap());
        assert_eq!(write_with(&cluster, &fence), CONDITION_FAILED);
        assert_hashes_agree(&cluster);
    });
}

#[test]
fn http_that_was_opened_before_the_upgrade_refuses_no_request() {
    with_servers(|mut cluster| {
        let http = HttpClients::start(&cluster, "http");
        cluster.kvctl_line("auth http open").ok();
        for node in 0..3 {
            http.wait_for_each(SETTLED);
            upgrade(&mut cluster, node);
        }
        wait_for_new_rules(&cluster);
        for node in 0..3 {
            http.wait_for_each(SETTLED);
            restart_from_a_snapshot(&mut cluster, node);
        }
        http.wait_for_each(SETTLED);
        let outcomes = http.finish();
        assert_eq!(outcomes.failures(), Vec::<String>::new());
        outcomes.check(&dump(&cluster));
        assert_hashes_agree(&cluster);
    });
}

#[test]
fn idle_cluster_is_closed_without_a_write_and_can_be_opened_afterwards() {
    with_servers(|mut cluster| {
        for node in 0..3 {
            upgrade(&mut cluster, node);
        }
        cluster.programs = binaries().clone();
        wait_for_new_rules(&cluster);
        for node in 0..3 {
            assert_http_is_closed(&cluster, node);
        }
        cluster.kvctl_line("auth http open").ok();
        HttpClients::start(&cluster, "http").wait_for_each(SETTLED);
    });
}

#[test]
fn cluster_on_loopback_stays_open_and_holds_users_to_their_roles() {
    with_0_1_4(|release| {
        let builder = Cluster::builder().nodes(1).programs(&release.programs);
        let mut cluster = with_users(builder.build());
        upgrade(&mut cluster, 0);
        wait_for_new_rules(&cluster);
        assert_users(&cluster, DENIED);
        assert_eq!(http_code(&cluster, 0, "GET", "/get/db/password"), 200);
    });
}
