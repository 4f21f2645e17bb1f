//! What the first start of a node without a bundle shows and needs.

use std::net::SocketAddr;

use kvd_tests::{SelfStarted, eventually, free_port, http_request};

#[test]
#[ignore = "slow"]
fn waiting_node_is_alive_and_tells_what_it_waits_for() {
    let mut cluster = SelfStarted::with_secret();
    let http = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let node = cluster.spawn(1, &format!("exec kvd run --http-listen {http}"));
    node.wait_for_note("no cluster is founded while a node may have data");
    let code = |path| http_request(http, "GET", path, &[], b"").unwrap().code;
    assert_eq!(["/livez", "/readyz", "/get/k"].map(code), [200, 503, 503]);
    let health = cluster.run(1, "kvctl health --timeout 5s");
    let told = health.text() + &health.stderr;
    assert!(health.code != 0 && told.contains("may have data"), "{told}");

    cluster.start(&[2, 3]);
    eventually("the node to be ready", || {
        assert_eq!(code("/livez"), 200);
        code("/readyz") == 200
    });
}

#[test]
fn single_node_on_loopback_listens_at_its_entry_and_never_waits() {
    let cluster = SelfStarted::alone();
    let line = "unset KVD_NODE_LISTEN KVD_NODE_ADVERTISE; exec kvd run 2>log";
    let _node = cluster.spawn(1, line);
    eventually("a write", || {
        cluster.run(1, "kvctl set k v --timeout 2s").code == 0
    });
    let log = cluster.run(1, "cat log").ok();
    let port = cluster.address(1).replace("127.0.0.1", "");
    let is_serving = |line: &str| line.contains("serving") && line.contains(&port);
    assert!(log.lines().any(is_serving), "{log}");
    for odd in ["waiting", "wrong cluster", "1..=0", "http=None"] {
        assert!(!log.contains(odd), "{log}");
    }
}

#[test]
fn members_may_stand_on_lines_of_their_own() {
    let cluster = SelfStarted::with_secret();
    for between in ["\n", ";", ", "] {
        let members = format!("n1=a:1{between}n2=b:1");
        let line = format!("kvd config show --cluster-members '{members}'");
        let shown = cluster.run(1, &line).ok();
        assert!(shown.contains("\"b:1\""), "{shown}");
    }
}

/// A port that depended on the addresses of the machine could differ from one start to the next.
#[test]
fn only_a_loopback_entry_gives_the_port() {
    let cluster = SelfStarted::with_secret();
    for (host, port) in [("localhost", 1), ("[::1]", 1), ("$(uname -n)", 7400)] {
        let line = format!(
            "unset KVD_NODE_LISTEN KVD_NODE_ADVERTISE
            kvd config show --cluster-members \"n1={host}:1\""
        );
        let shown = cluster.run(1, &line).ok();
        assert!(shown.contains(&format!("\"0.0.0.0:{port}\"")), "{shown}");
    }
}
