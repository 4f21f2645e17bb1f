//! The state and `check net` while single links are missing, slow or lose packets.

use std::io::Write as _;
use std::process::{Child, Command, Stdio};

use kvd_tests::{
    PATIENCE, Ran, binaries, eventually, http_request, retry_for, run_command, wait_for,
};
use serde_json::{Value, json};
use tempfile::TempDir;

/// A demo of three nodes, led by n1. Only a demo can disturb single links.
struct Demo {
    child: Child,
    home: TempDir,
}

fn command(program: &std::path::Path, home: &TempDir, words: &str) -> Command {
    let mut command = Command::new(program);
    command.args(words.split(' ')).current_dir(home.path());
    command.env("TMPDIR", home.path()).env("HOME", home.path());
    command.env("KVCTL_CONFIG", home.path().join("contexts"));
    command
}

impl Demo {
    /// Starts a demo, and returns when it has executed these lines.
    fn with(faults: &str) -> Demo {
        let home = tempfile::tempdir_in(kvd_tests::scratch_root()).expect("a directory");
        let mut command = command(&binaries().kvd, &home, "demo");
        let child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
        let child = child.expect("kvd starts");
        let mut demo = Demo { child, home };
        let input = demo.child.stdin.as_mut().expect("piped");
        writeln!(input, "leader\ntransfer n1\n{faults}\nset ready yes").expect("the demo reads");
        eventually("the faults", || demo.kvctl("get ready").code == 0);
        demo
    }

    fn kvctl(&self, words: &str) -> Ran {
        let words = format!("--context demo {words}");
        run_command(command(&binaries().kvctl, &self.home, &words), b"")
    }

    /// Waits until `kvctl` and all nodes report this state, and returns the report of `kvctl`.
    fn wait_for_state(&self, state: &str, reasons: &[&str]) -> Value {
        wait_for(&format!("all to say {state}"), PATIENCE, || {
            let status: Value =
                serde_json::from_slice(&self.kvctl("status -o json").stdout).ok()?;
            let mut reports = vec![status["health"].clone()];
            for node in status["nodes"].as_array()? {
                // A demo serves HTTP on the port of QUIC.
                let address = node["address"].as_str()?.parse().ok()?;
                let answer = http_request(address, "GET", "/status", &[], b"").ok()?;
                reports.push(answer.json()["health"].clone());
            }
            println!("{}", json!(reports));
            let agrees = |it: &Value| it["state"] == state && it["reasons"] == json!(reasons);
            reports.iter().all(agrees).then_some(status)
        })
    }

    /// The line of `check net` about a link.
    fn check(&self, link: &str) -> String {
        let text = self.kvctl("check net").text();
        let line = text.lines().find(|line| line.contains(link));
        line.unwrap_or_default().to_owned()
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        // This fails if the process has ended by itself, which is fine.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn missing_link_degrades_the_cluster_and_keeps_the_leader_from_being_stopped() {
    let demo = Demo::with("disconnect n2 n3");
    let status = demo.wait_for_state("degraded", &["n2 and n3 have no link"]);
    assert_eq!(status["health"]["survives"], 0);
    assert!(status["warnings"].to_string().contains("have no link"));
    eventually("the stop to be refused for the link", || {
        let ran = demo.kvctl("node stop n1 --dry-run");
        ran.code != 0 && ran.stderr.contains("n2 and n3 have no link")
    });
}

#[test]
fn nodes_wait_for_the_report_of_a_member_that_is_far_away() {
    Demo::with("delay n1 n3 300ms").wait_for_state("healthy", &[]);
}

#[test]
fn check_net_measures_a_link_between_followers_at_the_time_of_the_check() {
    let demo = Demo::with("delay n2 n3 100ms");
    // A busy machine can lose a link for a moment. The first number counts.
    let ms: f64 = retry_for("a round trip", || {
        let line = demo.check("n2<->n3");
        line.split(['\t', ' ']).nth(2)?.parse().ok()
    });
    assert!(ms >= 200.0, "{ms}");
}

#[test]
fn check_net_fails_for_a_link_that_loses_packets() {
    let demo = Demo::with("loss n1 n2 30%");
    eventually("the loss to show", || {
        let line = demo.check("n1<->n2");
        line.starts_with("FAIL") && line.contains("were lost")
    });
}
