//! Commands that reach a member through another one, or cannot reach it at all.

use std::net::SocketAddr;

use kvd_tests::{Cluster, Ran, eventually, free_port, run_command};

fn on_server(cluster: &Cluster, node: usize, line: &str) -> Ran {
    let words: Vec<&str> = line.split(' ').collect();
    run_command(cluster.kvctl_on_server(node, &words), b"")
}

fn told(ran: Ran) -> String {
    ran.text() + &ran.stderr
}

fn led_by_n1(nodes: usize) -> Cluster {
    let cluster = Cluster::builder().nodes(nodes).build();
    eventually("n1 to lead", || {
        on_server(&cluster, 1, "leader transfer n1").code == 0
    });
    cluster
}

#[test]
fn socket_takes_a_large_backup_of_another_node_and_removes_the_leader_and_its_own_node() {
    let cluster = led_by_n1(3);
    cluster
        .kvctl_with(&["set", "large", "-"], &vec![b'x'; 900_000])
        .ok();
    on_server(&cluster, 1, "backup save copy --node n3").ok();
    assert!(cluster.home().join("copy").metadata().unwrap().len() > 900_000);
    let health = on_server(&cluster, 1, "health --wait 60s").ok();
    assert!(!health.contains("(key "), "{health}");

    on_server(&cluster, 1, "member remove n1 --yes --timeout 30s").ok();
    eventually("n3 to lead", || {
        on_server(&cluster, 1, "leader transfer n3").code == 0
    });
    on_server(&cluster, 1, "member remove n2 --yes").ok();
    assert_eq!(
        on_server(&cluster, 2, "member list").ok().lines().count(),
        1
    );
}

#[test]
fn rights_and_revocations_hold_in_a_tunnel() {
    let cluster = led_by_n1(2);
    cluster.kvctl_line("cert issue app").ok();
    drop(cluster.hide("n1"));
    let as_app = |line: &str| {
        let n2 = cluster.nodes[1].address;
        cluster.kvctl_line(&format!("-e {n2} --cert app.pem --key app.key {line}"))
    };
    eventually("the right to be missing", || {
        as_app("node reload n1").code == 6
    });
    cluster.nodes[0].wait_logged("tunnel");
    eventually("n1 to answer", || as_app("status --node n1").code == 0);

    // Only n1 knows of this.
    let mut n1 = kvd_tests::RawClient::connect(&cluster.nodes[0]);
    n1.send(kvd_api::protocol::Request::Deny { who: "app".into() });
    assert_eq!(n1.refusal(), None);
    eventually("n1 to refuse", || {
        told(as_app("status --node n1").expect_code(1)).contains("app is on the deny list")
    });
}

#[test]
fn no_caller_takes_all_tunnels() {
    let cluster = led_by_n1(2);
    cluster.kvctl_line("cert issue app").ok();
    let status = cluster.kvctl_line("status --node n1 -o json").json();
    let member = u64::from_str_radix(status["nodes"][0]["id"].as_str().unwrap(), 16).unwrap();
    let open = |_| {
        let mut greedy = kvd_tests::RawClient::connect(&cluster.nodes[1]);
        greedy.send(kvd_api::protocol::Request::Tunnel { member });
        greedy.refusal().is_none().then_some(greedy)
    };
    let held: Vec<_> = (0..200).map_while(open).collect();
    assert!((32..64).contains(&held.len()), "{}", held.len());
    drop(cluster.hide("n1"));
    for flags in ["", " --cert app.pem --key app.key"] {
        let line = format!("-e {} status --node n1{flags}", cluster.nodes[1].address);
        eventually("n1 to answer", || cluster.kvctl_line(&line).code == 0);
    }
}

/// A node on IPv4 cannot dial IPv6. That takes the path of an unknown name, and needs no DNS.
#[test]
fn founders_that_cannot_be_dialled_are_no_reason_to_recover() {
    let place = |host| {
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
        (format!("{host}:{}", address.port()), address)
    };
    let places = ["127.0.0.1", "[::1]", "[::1]"].map(place);
    let mut cluster = Cluster::builder().at(places.to_vec()).not_started().build();
    cluster.nodes[0].start_with(&["--node-listen", &places[0].0]);
    for (address, _) in &places[1..] {
        let problem = format!("{address}: no route");
        cluster.nodes[0].wait_logged(&problem);
        eventually("health to name the address", || {
            told(on_server(&cluster, 0, "health")).contains(&problem)
        });
    }
    for line in [
        "health",
        "status -o table",
        "leader",
        "why",
        "set a 1 --timeout 2s",
    ] {
        let text = told(on_server(&cluster, 0, line));
        assert!(text.contains("could not be asked through n1"), "{text}");
        for claim in ["recover", "start it", "timed out", "do not answer"] {
            assert!(!text.contains(claim), "{line}: {text}");
        }
    }
}
