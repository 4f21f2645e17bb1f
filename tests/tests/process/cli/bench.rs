//! Tests `kvctl bench`. The system tier runs it against a real etcd.

use kvd_tests::{Background, Cluster, EtcdAccess, Ran, Terminal, eventually, free_port};
use rustix::process::Signal;
use serde_json::Value;

/// A load that is over quickly.
const SHORT: &str = "bench --clients 4 --keys 50 --duration 100ms --timeout 60s";

fn one_node() -> Cluster {
    Cluster::builder().nodes(1).build()
}

fn with_etcd_api() -> Cluster {
    Cluster::builder().nodes(1).etcd(EtcdAccess::Plain).build()
}

fn short(cluster: &Cluster, flags: &str) -> Ran {
    cluster.kvctl_line(&format!("{SHORT} {flags}"))
}

fn start(cluster: &Cluster, line: &str) -> Background {
    Background::start(cluster.kvctl_command(&line.split(' ').collect::<Vec<_>>()))
}

fn keys(cluster: &Cluster) -> Vec<String> {
    let pairs = cluster.kvctl_line("export").ok();
    let keys = pairs.lines().filter_map(|line| line.split('\t').next());
    keys.map(str::to_owned).collect()
}

fn number(value: &Value) -> f64 {
    value.as_f64().expect("a number")
}

#[track_caller]
fn assert_refused(ran: Ran, code: i32, words: &str) {
    let ran = ran.expect_code(code);
    assert!(ran.stderr.contains(words), "{ran:?}");
}

#[test]
fn a_run_goes_to_the_leader_and_removes_only_its_own_keys() {
    let mut cluster = Cluster::steady();
    cluster.kvctl_line("set kvctl-bench/000001 mine").ok();
    let follower = (cluster.leader() + 1) % 3;
    let line = format!("{SHORT} --mix mixed --rounds 2 -o json");
    let result = cluster.kvctl_at(follower, &line.split(' ').collect::<Vec<_>>());
    let store = &result.json()["stores"][0];
    assert_eq!(store["at_leader"], true, "{store}");
    assert_eq!(store["rounds"].as_array().unwrap().len(), 2);
    assert!(number(&store["own_cpu_percent"]) > 0.0, "{store}");
    for (place, name) in ["put", "get"].into_iter().enumerate() {
        let requests = &store["requests"][place];
        assert_eq!(requests["request"], name);
        let times = ["p50_us", "p90_us", "p99_us", "max_us"].map(|it| number(&requests[it]));
        assert!(times[0] > 0.0 && times.is_sorted(), "{requests}");
    }
    assert_eq!(keys(&cluster), ["kvctl-bench/000001"]);
}

#[test]
fn each_client_sends_a_request_in_the_shortest_round() {
    let line = "bench --clients 3 --duration 1ns --timeout 60s -o json";
    let result = one_node().kvctl_line(line).json();
    assert_eq!(result["stores"][0]["requests"][0]["answered"], 3);
}

#[test]
fn kept_keys_have_the_number_and_the_sizes_that_were_asked_for() {
    let cluster = one_node();
    let flags = "--fill --keep --prefix b/ --key-bytes 40 --value-bytes 1KiB -o json";
    let result = short(&cluster, flags).json();
    let prefix = result["stores"][0]["prefix"].as_str().unwrap();
    let pairs = cluster.kvctl_line("export").ok();
    assert_eq!(pairs.lines().count(), 50);
    for (key, value) in pairs.lines().filter_map(|line| line.split_once('\t')) {
        assert!(key.starts_with(prefix), "{key}");
        assert_eq!((key.len(), value.len()), (40, 1024));
    }
}

/// All requests are due within a millisecond, and one client sends them one after the other. So
/// the last one has waited for the whole round.
#[test]
fn with_a_rate_times_count_from_when_a_request_was_due() {
    let line = "bench --clients 1 --rate 100000 --duration 1ms --timeout 60s -o json";
    let result = one_node().kvctl_line(line).json();
    let puts = &result["stores"][0]["requests"][0];
    assert_eq!(puts["answered"], 100);
    let round_us = 100.0 / number(&puts["per_second"]) * 1e6;
    assert!(number(&puts["max_us"]) > round_us / 2.0, "{puts}");
}

#[test]
fn requests_that_cannot_be_sent_in_time_have_failed() {
    let line = "bench --clients 1 --rate 100000000 --duration 10ms -o json";
    let ran = one_node().kvctl_line(line).expect_code(1);
    let result: Value = serde_json::from_slice(&ran.stdout).unwrap();
    let (store, puts) = (&result["stores"][0], &result["stores"][0]["requests"][0]);
    assert_eq!(number(&puts["answered"]) + number(&puts["failed"]), 1e6);
    assert!(
        store["failures"].to_string().contains("not sent"),
        "{store}"
    );
}

#[test]
fn failures_during_a_run_are_counted_with_their_reason() {
    let cluster = one_node();
    let mut bench = start(
        &cluster,
        &format!("{SHORT} --mix get --rate 50 --rounds 20 -o json"),
    );
    bench.wait_for_note("filling");
    bench.send(Signal::STOP);
    cluster.kvctl_line("del kvctl-bench/ --prefix").ok();
    bench.send(Signal::CONT);
    let result: Value = serde_json::from_str(&bench.line()).unwrap();
    assert_eq!(bench.end(), Some(1));
    let store = &result["stores"][0];
    let failure = &store["failures"][0];
    assert_eq!(failure["reason"], "a key that was written is missing");
    assert_eq!(failure["count"], store["requests"][0]["failed"]);
    let unmeasured = &store["failures"][1]["reason"];
    assert_eq!(
        unmeasured,
        "in the warm-up: a key that was written is missing"
    );
}

#[test]
fn failures_that_differ_only_in_their_key_are_counted_together() {
    let cluster = one_node();
    cluster.kvctl_line("auth enable").ok();
    cluster.kvctl_line("cert issue app --prefix app/").ok();
    let flags = "--cert app.pem --key app.key --prefix app/ --keep --rate 50 --rounds 10 -o json";
    let mut bench = start(&cluster, &format!("{SHORT} {flags}"));
    bench.wait_for_note("round 1 of");
    bench.send(Signal::STOP);
    cluster.kvctl_line("role revoke app app/ --prefix").ok();
    bench.send(Signal::CONT);
    let result: Value = serde_json::from_str(&bench.line()).unwrap();
    let store = &result["stores"][0];
    let failures = store["failures"].as_array().unwrap().iter();
    let reasons = failures.map(|it| it["reason"].as_str().unwrap());
    let denials: Vec<_> = reasons
        .filter(|it| it.starts_with("not authorised"))
        .collect();
    assert_eq!(denials.len(), 1, "{store}");
}

#[test]
fn finished_rounds_are_reported_when_the_store_is_gone() {
    let mut cluster = with_etcd_api();
    let flags = format!("--etcd-api {} --rate 50 --rounds 100", cluster.etcd_url(0));
    let mut bench = start(&cluster, &format!("{SHORT} {flags} -o json"));
    bench.wait_for_note("round 1 of");
    cluster.nodes[0].kill();
    let result: Value = serde_json::from_str(&bench.line()).unwrap();
    let rounds = result["stores"][0]["rounds"].as_array();
    assert_eq!(result["load"]["rounds"], rounds.expect("figures").len());
    bench.wait_for_note("of 100 rounds");
    bench.wait_for_note("keeps the keys below");
    assert_eq!(bench.end(), Some(3));
}

/// Through the etcd API no put is repeated, so the end of the node leaves an outcome unknown.
#[test]
fn the_prefix_is_named_after_a_put_with_unknown_outcome() {
    let mut cluster = with_etcd_api();
    let load = "bench --clients 1 --duration 10m --timeout 60s --etcd-api";
    let mut bench = start(&cluster, &format!("{load} {}", cluster.etcd_url(0)));
    eventually("its keys", || keys(&cluster).len() > 1);
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    cluster.leader();
    bench.send(Signal::TERM);
    assert_eq!(bench.end(), Some(143));
    bench.wait_for_note("may still get keys below 'kvctl-bench/");
}

#[test]
fn a_signal_ends_the_load_and_the_keys_are_removed() {
    let cluster = one_node();
    for flags in ["--keys 1000000", "--keys 1000000 --fill", "--rate 1"] {
        let mut bench = start(
            &cluster,
            &format!("bench --duration 10m --timeout 60s {flags}"),
        );
        eventually("its keys", || keys(&cluster).len() > 1);
        bench.send(Signal::TERM);
        assert_eq!(bench.end(), Some(143), "{flags}");
        assert_eq!(keys(&cluster), [""; 0], "{flags}");
    }
}

/// `timeout` sends TERM twice. Two different signals cannot merge into one on their way.
#[test]
fn signals_that_come_together_count_as_one() {
    let cluster = one_node();
    let mut bench = start(&cluster, "bench --duration 10m --rate 20 --timeout 60s");
    eventually("its keys", || keys(&cluster).len() > 1);
    for signal in [Signal::STOP, Signal::INT, Signal::TERM, Signal::CONT] {
        bench.send(signal);
    }
    assert_eq!(bench.end(), Some(130));
    assert_eq!(keys(&cluster), [""; 0]);
}

#[test]
fn a_later_signal_ends_the_cleaning() {
    let cluster = one_node();
    let mut bench = start(&cluster, "bench --duration 10m --rate 20 --timeout 10m");
    eventually("its keys", || keys(&cluster).len() > 1);
    cluster.nodes[0].pause();
    eventually("its end", || {
        bench.send(Signal::TERM);
        bench.status().is_some()
    });
    bench.wait_for_note("kvd keeps the keys below 'kvctl-bench/");
}

#[test]
fn a_terminal_shows_progress_and_ctrl_c_cleans_up() {
    let cluster = one_node();
    let command = cluster.kvctl_command(&["bench", "--duration", "10m", "--rate", "20"]);
    let mut terminal = Terminal::start(&command, 80, 24);
    terminal.wait_for(&["kvd, round 1 of 1", "requests/s, 0 failed"]);
    terminal.press("\x03");
    assert_eq!(terminal.end().0, 130);
    assert_eq!(keys(&cluster), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn keys_that_cannot_be_removed_are_named() {
    let mut cluster = one_node();
    let mut bench = start(&cluster, "bench --duration 10m --rate 20");
    eventually("its keys", || keys(&cluster).len() > 1);
    cluster.nodes[0].kill();
    bench.send(Signal::TERM);
    bench.wait_for_note("kvd keeps the keys below 'kvctl-bench/");
    assert_eq!(bench.end(), Some(143));
}

#[test]
fn the_etcd_api_of_the_cluster_is_not_called_etcd() {
    let cluster = Cluster::builder().nodes(1).etcd(EtcdAccess::Tls).build();
    let url = cluster.etcd_url(0);
    let flags = format!("--mix mixed --rounds 2 --etcd {url} --svg b.svg -o table");
    let text = short(&cluster, &flags).ok();
    assert!(text.contains("times the rate of kvd (etcd API)"), "{text}");
    let svg = std::fs::read_to_string(cluster.home().join("b.svg")).unwrap();
    // Two rates, and the percentiles of two kinds of requests in two stores.
    assert_eq!(svg.matches("<polyline").count(), 6, "{svg}");
    assert!(!svg.contains("NaN"), "{svg}");
    let plain = short(&cluster, &format!("--etcd-api {url}"));
    assert!(plain.stderr.contains("% of a processor"), "{plain:?}");
    let plain = plain.ok();
    assert!(plain.starts_with("kvd (etcd API)\tput\t"), "{plain}");
    assert_eq!(keys(&cluster), [""; 0]);
}

#[test]
fn a_user_needs_a_prefix_that_it_may_write() {
    let cluster = one_node();
    cluster.kvctl_line("auth enable").ok();
    cluster.kvctl_line("cert issue app --prefix app/").ok();
    let user = "--cert app.pem --key app.key --mix mixed";
    let refused = short(&cluster, user);
    assert!(!refused.stderr.contains("keeps the keys"), "{refused:?}");
    assert_refused(refused, 6, "--prefix");
    short(&cluster, &format!("{user} --prefix app/")).ok();
    assert_eq!(keys(&cluster), [""; 0]);
}

#[test]
fn an_impossible_load_is_refused_before_it_begins() {
    let cluster = one_node();
    let nobody = format!("--etcd 127.0.0.1:{}", free_port());
    for (flags, code, words) in [
        (
            "--clients 513 --connections 1",
            2,
            "--connections 2 or more",
        ),
        ("--clients 1 --connections 2", 2, "1 client cannot use"),
        ("--clients 2000 --value-bytes 1MiB", 2, "in flight"),
        ("--key-bytes 8", 2, "at least 23"),
        ("--keys 1 --value-bytes 2MiB", 7, "[limits]"),
        ("--etcd-ca secrets/ca.pem", 2, "--etcd <ADDR"),
        ("--svg secrets/admin.key", 70, "cannot be written"),
        ("--svg missing/b.svg", 70, "cannot be written"),
        (&nobody, 3, "nobody answers at --etcd"),
    ] {
        let line = format!("bench --duration 10m {flags}");
        assert_refused(cluster.kvctl_line(&line), code, words);
    }
    assert_eq!(keys(&cluster), [""; 0]);
}
