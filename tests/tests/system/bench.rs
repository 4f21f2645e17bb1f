//! Tests `kvctl bench` with a real etcd.

use kvd_tests::{Cluster, Ran, RealEtcd};
use serde_json::Value;
use test_tier::skip;

fn bench(cluster: &Cluster, etcd: &str, flags: &str) -> Ran {
    let load = "--mix mixed --clients 4 --keys 50 --duration 100ms --rounds 2 --timeout 60s";
    cluster.kvctl_line(&format!("bench {load} --etcd {etcd} {flags}"))
}

fn ctl(etcd: &RealEtcd, line: &str) -> String {
    etcd.etcdctl(&line.split(' ').collect::<Vec<_>>()).ok()
}

#[test]
fn rounds_alternate_between_the_leaders_and_etcd_is_cleaned() {
    if let Err(missing) = crate::need_etcd() {
        return skip(&missing);
    }
    let members = RealEtcd::start_cluster(&["a", "b", "c"]);
    let cluster = Cluster::builder().nodes(1).build();
    ctl(&members[0], "put kvctl-bench/mine 1");
    let urls = members
        .iter()
        .map(RealEtcd::url)
        .collect::<Vec<_>>()
        .join(",");
    let ran = bench(&cluster, &urls, "-o json");
    let rounds = ran.stderr.lines().filter_map(|it| it.split_once(", round"));
    let order: Vec<&str> = rounds.map(|(store, _)| store).collect();
    assert_eq!(order, ["kvd", "etcd", "kvd", "etcd"]);
    assert!(ran.stderr.contains("without TLS"), "{ran:?}");

    let result: Value = ran.json();
    let [kvd, etcd] = [0, 1].map(|place| &result["stores"][place]);
    assert_eq!(etcd["at_leader"], true, "{result}");
    let ratio = |n: usize| kvd["rounds"][n].as_f64().unwrap() / etcd["rounds"][n].as_f64().unwrap();
    let median = result["ratio"]["median"].as_f64().unwrap();
    assert!(
        (median - ratio(0).midpoint(ratio(1))).abs() < 1e-6,
        "{result}"
    );
    let left = ctl(&members[0], "get kvctl-bench/ --prefix --keys-only");
    assert_eq!(left.trim(), "kvctl-bench/mine");

    let line = format!("bench --clients 1 --duration 1ms --timeout 60s -o json --etcd-api {urls}");
    let alone: Value = cluster.kvctl_line(&line).json();
    assert_eq!(alone["stores"][0]["name"], "etcd");
}

#[test]
fn etcd_with_users_needs_a_password() {
    if let Err(missing) = crate::need_etcd() {
        return skip(&missing);
    }
    let etcd = RealEtcd::start_with(&["--bcrypt-cost=4"]);
    let cluster = Cluster::builder().nodes(1).build();
    for line in [
        "user add root:secret",
        "user grant-role root root",
        "auth enable",
    ] {
        ctl(&etcd, line);
    }
    for flags in ["--quiet", "--etcd-user root:wrong"] {
        bench(&cluster, &etcd.url(), flags).expect_code(6);
        assert_eq!(cluster.kvctl_line("export").ok(), "");
    }
    bench(&cluster, &etcd.url(), "--etcd-user root:secret").ok();
}
