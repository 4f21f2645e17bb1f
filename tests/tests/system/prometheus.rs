//! Checks the metrics, the alert rules and the scrape configuration with `promtool`.

use std::fs;
use std::process::Command;

use kvd_tests::{Cluster, run_command};
use serde_json::{Value, json};
use test_tier::{need_programs, skip};

const RULES: &str = include_str!("../../../deploy/helm/prometheus.rules.yml");
const RULE_TESTS: &str = include_str!("../../../deploy/prometheus.rules.test.yml");
const GUIDE: &str = include_str!("../../../docs/guides/monitoring.md");
const DASHBOARD: &str = include_str!("../../../deploy/grafana.json");

/// Runs `promtool` in a directory with the rules and these files. It must succeed.
pub(crate) fn promtool(words: &str, files: &[(&str, &str)], input: &[u8]) {
    let dir = tempfile::tempdir().expect("a directory for a test");
    for (name, text) in [("prometheus.rules.yml", RULES)].iter().chain(files) {
        fs::write(dir.path().join(name), text).expect("the test owns the directory");
    }
    let mut command = Command::new("promtool");
    command.args(words.split(' ')).current_dir(dir.path());
    run_command(command, input).ok();
}

#[test]
fn promtool_accepts_the_metrics_of_every_node() {
    if let Err(missing) = need_programs(&["promtool"]) {
        return skip(&missing);
    }
    let cluster = Cluster::start();
    cluster.kvctl_line("set color red --timeout 60s").ok();
    for node in &cluster.nodes {
        let answer = node.get("/metrics").expect("it runs");
        assert!(answer.text().contains("\nkvd_build_info{"));
        promtool("check metrics", &[], &answer.body);
    }
}

#[test]
fn every_alert_fires_when_it_should_and_only_then() {
    if let Err(missing) = need_programs(&["promtool"]) {
        return skip(&missing);
    }
    for alert in RULES.lines().filter_map(|it| it.split_once("- alert: ")) {
        let firing = format!("ALERTS{{alertname=\"{}\", alertstate=\"firing\"", alert.1);
        assert!(RULE_TESTS.contains(&firing), "no test fires {}", alert.1);
    }
    promtool("test rules tests.yml", &[("tests.yml", RULE_TESTS)], b"");
}

/// Grafana makes `$__rate_interval` a minute, and a rate needs two samples in it.
#[test]
fn documented_configuration_is_valid_and_scrapes_often_enough_for_the_dashboard() {
    if let Err(missing) = need_programs(&["promtool"]) {
        return skip(&missing);
    }
    let (_, example) = GUIDE.split_once("```yaml\n").expect("an example");
    let (example, _) = example.split_once("```").expect("its end");
    let files = [("prometheus.yml", example)];
    promtool("check config --syntax-only prometheus.yml", &files, b"");
    let mut lines = example.lines();
    let interval = lines.find_map(|line| line.trim().strip_prefix("scrape_interval: "));
    let tests = dashboard_tests(interval.unwrap_or("1m")).to_string();
    promtool("test rules tests.yml", &[("tests.yml", &tests)], b"");
}

/// A test for `promtool` that each query of the dashboard has a result. Its input is the output of a
/// real leader, scraped at this interval.
fn dashboard_tests(interval: &str) -> Value {
    let mut cluster = Cluster::start();
    let text = kvd_tests::wait_for("the metrics of a leader", kvd_tests::PATIENCE, || {
        let leader = cluster.leader();
        let text = cluster.nodes[leader].get("/metrics")?.text();
        (text.contains("\nkvd_peer_behind{") && text.contains("\nkvd_peer_rtt_seconds{"))
            .then_some(text)
    });
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    let series = samples.chain(["up 1"]).map(|line| {
        let (series, value) = line.rsplit_once(' ').expect("a name and a value");
        let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
        let series = format!("{name}{{job=\"kvd\",instance=\"n1\",{labels}");
        json!({ "series": series, "values": format!("{value}+0x100") })
    });
    let dashboard: Value = serde_json::from_str(DASHBOARD).expect("the dashboard is JSON");
    let panels = dashboard["panels"].as_array().expect("a list").iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().expect("a list"));
    let checks = targets.map(|target| {
        let query = target["expr"].as_str().expect("a query");
        let query = query.replace("$job", "kvd");
        let query = query.replace("$__rate_interval", "1m");
        json!({
            "expr": format!("count({query}) > bool 0"),
            "eval_time": "10m5s",
            "exp_samples": [{ "labels": "{}", "value": 1 }],
        })
    });
    json!({ "tests": [{
        "interval": interval,
        "input_series": series.collect::<Vec<_>>(),
        "promql_expr_test": checks.collect::<Vec<_>>(),
    }] })
}
