//! Checks what commands print as JSON when they fail, and when the cluster is not well.

use std::collections::BTreeSet;
use std::fs;
use std::process::Stdio;

use kvd_tests::{Background, Cluster, Ran, eventually, run_command};
use serde_json::{Value, json};

use super::schema::{SCHEMA, Validator, elements, fields};

struct Script {
    cluster: Cluster,
    validator: Validator,
}

impl Script {
    fn start(nodes: usize) -> Script {
        Script {
            cluster: Cluster::builder().nodes(nodes).build(),
            validator: Validator::new(),
        }
    }

    fn run(&self, line: &str) -> Ran {
        self.cluster.kvctl_line(&format!("-o json {line}"))
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.cluster.home().join(file), text).expect("a file");
    }

    /// Checks that a line prints only a failure, with this exit code, name and facts.
    fn fails(&self, line: &str, code: i32, name: &str, facts: Value) -> Value {
        let failure = self.failure(&self.run(line).expect_code(code));
        assert_eq!(failure["error"], name, "`{line}`: {failure}");
        for (name, value) in fields(&facts) {
            assert_eq!(failure[name], *value, "{name} of `{line}`: {failure}");
        }
        failure
    }

    fn failure(&self, ran: &Ran) -> Value {
        let failure = self.validator.parse("failure", &ran.text(), &ran.command);
        assert_eq!(
            (&failure["ok"], &failure["exit_code"]),
            (&json!(false), &json!(ran.code))
        );
        failure
    }

    /// Checks that a line prints its result and nothing else.
    fn answers(&mut self, line: &str, code: i32) -> Value {
        let text = self.run(line).expect_code(code).text();
        let mut objects = self.validator.check(line, "json", &text);
        assert_eq!(objects.len(), 1, "`{line}`: {text}");
        objects.remove(0)
    }
}

#[test]
fn a_failure_has_a_name_and_its_facts() {
    let script = Script::start(1);
    script.cluster.kvctl_line("set k one").ok();
    let revision = script.run("set k two").json()["revision"].clone();
    script
        .cluster
        .kvctl_line(&format!("set most {}", i64::MAX))
        .ok();
    script.cluster.kvctl_line("incr n --request-id once").ok();
    script.write("steps", "put a 1\nfrob\n");
    script.write("pairs.tsv", "a\t1\nb\n");
    script.write("long.tsv", &format!("{}\t1\n", "k".repeat(5000)));
    let long_key = format!("set {} v", "k".repeat(100_000));
    let present = json!({ "key": "k", "version": 2, "mod_revision": revision });
    let table = [
        ("get absent", 1, "no_such_key", json!({ "key": "absent" })),
        ("cas k one three", 1, "condition_failed", present.clone()),
        ("set k v --if-absent", 1, "condition_failed", present),
        (
            "cas absent 1 2",
            1,
            "condition_failed",
            json!({ "version": null }),
        ),
        ("incr k", 1, "not_a_number", json!({ "key": "k" })),
        ("incr most", 1, "overflow", json!({ "key": "most" })),
        (
            "del k --fence 9999",
            1,
            "lock_not_held",
            json!({ "fence": 9999 }),
        ),
        ("lease show 77", 1, "no_such_lease", json!({ "id": 77 })),
        (
            "set k v --lease 77",
            7,
            "no_such_lease",
            json!({ "id": 77 }),
        ),
        (
            "get k --rev 9999",
            7,
            "no_such_revision",
            json!({ "revision": 9999 }),
        ),
        ("elect boss --show", 1, "no_leader", json!({})),
        (
            "context use nope",
            1,
            "no_such_context",
            json!({ "context": "nope" }),
        ),
        ("backup inspect steps", 1, "bad_backup", json!({})),
        (
            "status --node n7",
            2,
            "no_such_node",
            json!({ "members": ["n1"] }),
        ),
        (
            "get k --node n7",
            2,
            "no_such_node",
            json!({ "node": "n7", "members": ["n1"] }),
        ),
        (
            "member remove n7",
            7,
            "no_such_node",
            json!({ "node": "n7", "members": ["n1"] }),
        ),
        (
            "leader transfer n7",
            7,
            "no_such_node",
            json!({ "node": "n7", "members": ["n1"] }),
        ),
        ("txn steps", 2, "usage", json!({ "line": 2 })),
        ("import pairs.tsv", 2, "usage", json!({ "line": 2 })),
        (
            "import long.tsv",
            7,
            "too_large",
            json!({ "line": 1, "written": 0 }),
        ),
        (
            "incr m --request-id once",
            7,
            "request_id_reused",
            json!({}),
        ),
        (
            "node stop n1",
            7,
            "quorum_at_risk",
            json!({ "reachable": 0, "quorum": 1 }),
        ),
        ("man steps/pages", 70, "internal", json!({})),
        (
            &long_key,
            7,
            "too_large",
            json!({ "what": "key", "size": 100_000, "limit": 4096 }),
        ),
    ];
    for (line, code, name, facts) in table {
        script.fails(line, code, name, facts);
    }
}

#[test]
fn a_failure_is_json_however_that_was_asked_for_and_standard_error_stays() {
    let script = Script::start(1);
    for line in [
        "get absent",
        "get",
        "frob",
        "get k --frob",
        "--timeout x get k",
        "lease",
    ] {
        let plain = script.cluster.kvctl_line(line);
        assert_eq!(plain.text(), "", "{line}");
        let mut by_variable = script.cluster.kvctl_command(&[]);
        by_variable
            .args(line.split(' '))
            .env("KVCTL_OUTPUT", "json");
        let options = ["-o json", "-qojsonl", "--output=json", "--output jsonl"];
        let runs = options.map(|it| script.cluster.kvctl_line(&format!("{line} {it}")));
        for ran in runs.into_iter().chain([run_command(by_variable, b"")]) {
            let ran = ran.expect_code(plain.code);
            let failure = script.failure(&ran);
            // The help of a group, which the parser prints without any option, has no such line.
            if let Some(first) = plain
                .stderr
                .strip_prefix("error: ")
                .and_then(|it| it.lines().next())
            {
                let message = failure["message"].as_str().expect("a message");
                assert!(message.starts_with(first), "{failure}");
                assert!(ran.stderr.contains(first), "{}", ran.stderr);
            }
        }
    }
    assert_eq!(script.cluster.kvctl_line("frob -- -o json").text(), "");
    assert!(!script.run("--version").ok().contains('{'));
}

#[test]
fn a_result_with_an_exit_code_stays_the_only_object() {
    let mut script = Script::start(1);
    script.write("steps", "if exists absent ; put a 1\n");
    assert_eq!(script.answers("txn steps", 1)["succeeded"], false);
    assert_eq!(script.answers("txn steps --each", 1)["succeeded"], false);
    assert_eq!(script.run("lock job -- false").expect_code(1).text(), "");
}

#[test]
fn a_command_that_goes_on_ends_its_output_with_the_failure() {
    let script = Script::start(1);
    let words = ["-o", "json", "elect", "boss", "me", "--ttl", "10s"];
    let mut elected = Background::start(script.cluster.kvctl_command(&words));
    script.validator.parse("elect", &elected.line(), "elect");
    script.fails(
        "lock boss --no-wait -- true",
        4,
        "lock_busy",
        json!({ "holder": "me" }),
    );
    script.run("del boss --prefix").ok();
    let failure = script.validator.parse("failure", &elected.line(), "elect");
    assert_eq!(
        (&failure["error"], elected.end()),
        (&json!("lock_lost"), Some(5))
    );
}

#[test]
fn a_full_pipe_does_not_hold_up_the_end_of_a_lost_lock() {
    let script = Script::start(1);
    let (_unread, pipe) = std::io::pipe().expect("a pipe");
    let words = [
        "-o",
        "json",
        "lock",
        "job",
        "--",
        "sh",
        "-c",
        "echo runs >&2; exec yes",
    ];
    let mut holder =
        Background::with_output(script.cluster.kvctl_command(&words), Stdio::from(pipe));
    holder.wait_for_note("runs");
    script.run("del job --prefix").ok();
    assert_eq!(holder.end(), Some(5));
}

#[test]
#[ignore = "slow"]
fn the_output_about_a_cluster_that_is_not_well_fits_the_schema() {
    let mut script = Script::start(3);
    let leader = script.cluster.kill_leader();
    eventually("a new leader", || script.run("set k v").code == 0);
    for line in [
        "status",
        "top --count 1",
        "why leader",
        "timeline",
        "cert list",
        "cert revoke robot --force --dry-run",
        "member list",
        "debug -",
    ] {
        script.answers(line, 0);
    }
    for line in [
        "health --require-all",
        "check ping --count 1",
        "check scrub",
        "check disk",
        "node discard-log --dry-run",
        "cert allow robot --dry-run",
    ] {
        script.answers(line, 1);
    }
    script.answers("node reload", 3);

    script.cluster.nodes[(leader + 1) % 3].kill();
    assert_eq!(script.answers("health", 1)["state"], "unavailable");
    let failure = script.fails("get k --timeout 5s", 4, "no_quorum", json!({}));
    assert!(
        elements(&failure["asked"]["nodes"]).count() > 0,
        "{failure}"
    );

    script.cluster.nodes[(leader + 2) % 3].kill();
    for line in ["status --timeout 300ms", "export --timeout 300ms"] {
        let failure = script.fails(line, 3, "unreachable", json!({}));
        assert_eq!(failure["asked"]["reachable"], 0, "{failure}");
    }
}

#[test]
fn the_page_lists_the_name_of_every_error() {
    let page = include_str!("../../../../../docs/reference/kvctl.md");
    let (_, table) = page.split_once("`error` in JSON").expect("a column");
    let cells = table.lines().filter_map(|row| row.split('|').nth(3));
    let listed = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    let listed: BTreeSet<&str> = listed.collect();
    let variants = elements(&SCHEMA["$defs"]["Failure"]["oneOf"]);
    let names = variants.filter_map(|it| it["properties"]["error"]["const"].as_str());
    assert_eq!(listed, names.collect());
}
