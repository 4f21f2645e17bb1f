//! Runs the test suites of client libraries. They insist on port 2379, so each one gets a network
//! namespace with one new node.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;

use kvd_tests::{Cluster, EtcdAccess, eventually, http_request, run_build, target_dir};

use super::tools;
use crate::namespaces::with_namespaces;

const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 2379);

/// Tests of `aetcd` that are left out, and why.
const AETCD_LEFT_OUT: [(&str, &str); 3] = [
    ("test_snapshot", "reads the snapshot as a file of etcd"),
    ("test_member_list", "expects the names of its own cluster"),
    (
        "test_get_key_with_serializable",
        "stops processes of its own cluster by their names",
    ),
];

/// Tests of `etcd-client` that are left out, and why.
const ETCD_CLIENT_LEFT_OUT: [(&str, &str); 1] =
    [("test_cluster", "expects a script to start a fourth etcd")];

#[test]
fn all_tests_of_etcd3gw_pass() {
    let needs = || tools::install_with_pip("etcd3gw");
    with_namespaces(needs, || {
        let cluster = node_at_the_usual_port();
        let mut pytest = pytest("etcd3gw", cluster.home());
        pytest.args(["--pyargs", "etcd3gw.tests"]);
        assert_summary(&mut pytest, "39 passed in ");
    });
}

#[test]
fn tests_of_aetcd_pass() {
    let needs = || {
        test_tier::need_long()?;
        crate::need_etcd()?;
        tools::install_with_pip("aetcd")?;
        tools::install_with_pip("aetcd-tests")
    };
    with_namespaces(needs, || {
        let cluster = node_at_the_usual_port();
        let left_out = AETCD_LEFT_OUT.map(|(name, _)| format!("not {name}"));
        let mut pytest = pytest("aetcd", cluster.home());
        pytest.arg(tools::directory("aetcd-tests").join("tests"));
        pytest.args(["--asyncio-mode=auto", "-k", &left_out.join(" and ")]);
        pytest.env("PATH", path_with_etcdctl());
        assert_summary(&mut pytest, "90 passed, 3 deselected in ");
    });
}

#[test]
fn tests_of_etcd_client_pass() {
    let needs = || test_tier::need_long().and_then(|()| tools::install("etcd-client", &["protoc"]));
    with_namespaces(needs, || {
        let _cluster = node_at_the_usual_port();
        add_root();
        let programs = tools::directory("etcd-client");
        let mut client = Command::new(programs.join("client"));
        // Two tests are ignored because they need `RangeStream` of etcd 3.7.
        client.args(["--test-threads=1", "--include-ignored", "--exact"]);
        for (name, _) in ETCD_CLIENT_LEFT_OUT {
            client.args(["--skip", name]);
        }
        let counts = "ok. 27 passed; 0 failed; 0 ignored; 0 measured; 1 filtered out";
        assert_summary(&mut client, &format!("test result: {counts}"));
        let mut namespace = Command::new(programs.join("namespace"));
        assert_summary(&mut namespace, "test result: ok. 1 passed;");
    });
}

fn node_at_the_usual_port() -> Cluster {
    let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain);
    // The tests of `etcd-client` wait 4 s for the end of a token.
    let builder = builder.set("limits", "token_lifetime", "3s");
    let cluster = builder.set("etcd", "listen", ADDRESS.to_string()).build();
    eventually("the listener to be ready", || {
        let health = http_request(ADDRESS, "GET", "/health", &[], b"");
        health.is_ok_and(|answer| answer.code == 200)
    });
    cluster
}

/// Adds the user that the tests of `etcd-client` expect.
fn add_root() {
    for (path, body) in [
        (
            "/v3/auth/user/add",
            r#"{"name":"root","password":"rootpwd"}"#,
        ),
        ("/v3/auth/user/grant", r#"{"user":"root","role":"root"}"#),
    ] {
        let answer = http_request(ADDRESS, "POST", path, &[], body.as_bytes());
        assert_eq!(answer.expect("an answer").code, 200, "{path}");
    }
}

fn pytest(library: &str, dir: &Path) -> Command {
    let mut command = Command::new("python3");
    command.args(["-m", "pytest", "--quiet", "--tb=short", "--color=no"]);
    // The number of warnings would be part of the summary.
    command.args(["-p", "no:cacheprovider", "-p", "no:warnings"]);
    command.env("PYTHONPATH", tools::directory(library));
    command.env("no_proxy", "*").current_dir(dir);
    command
}

fn path_with_etcdctl() -> String {
    let path = std::env::var("PATH").expect("PATH is set");
    format!("{}:{path}", target_dir().join("tools/bin").display())
}

/// Runs a suite. Its last line must begin with this text.
fn assert_summary(suite: &mut Command, start: &str) {
    let printed = run_build(suite);
    let summary = printed.trim_end().lines().last().unwrap_or_default();
    assert!(summary.starts_with(start), "{printed}");
    println!("{summary}");
}
