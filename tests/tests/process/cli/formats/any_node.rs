//! Runs every command in three ways, on three clusters with the same history. A change runs twice.

use std::net::UdpSocket;

use kvd_tests::{Cluster, Ran, eventually, free_port, run_command};
use serde_json::Value;

use super::{LINES, complete, prepare};

const LEADER: usize = 0;
const FOLLOWER: usize = 2;

/// The changes that the other lines only try.
const CHANGES: &[&str] = &[
    "member remove n9 --yes",
    "why",
    "del key",
    "user remove ann --yes",
    "role remove team --yes",
    "auth enable --yes",
    "backup save other-N --node n2",
    "member add n8=FIRST --id 00000000000000ff",
    "member update n8=SECOND",
    "member remove n8 --yes",
    "leader transfer n2",
    "node stop n1 --yes",
];

/// They need the files of the CA or a context, which a server does not have.
const NEED_FILES: &[&str] = &[
    "context",
    "cert renew",
    "cert issue",
    "cert retire",
    "member add --token",
];

/// They ask no node, or take seconds while other lines go the same way.
const ONLY_LONG: &[&str] = &[
    "context",
    "init",
    "man",
    "completions",
    "schema",
    "bench",
    "check perf",
    "check net",
    "cert renew --authority",
    "cert retire",
    "cert revoke robot --force --dry-run",
    "cert allow",
];

/// They judge the speed of the machine.
const MEASURING: &[&str] = &[
    "bench",
    "check net",
    "check disk",
    "check perf",
    "check linearizable",
];

/// The words of lines that change nothing, and so run only once.
const READING: &str = "--dry-run get ls list show inspect status top health check bench timeline why \
    whoami admins watch history man version completions schema";

/// Their output depends on the caller, the node that is asked, or the moment.
const VARYING: &[&str] = &[
    "whoami",
    "backup save backup",
    "backup inspect",
    "check latency",
    "context",
    "timeline",
    "why",
    "top",
    "node reload",
    "node log-level",
    "cert list",
    "auth admins",
];

/// They depend on how busy the machine is.
const VARYING_FIELDS: &[&str] = &[
    "memory",
    "health",
    "healthy",
    "state",
    "reason",
    "slow",
    "voted_for",
    "warnings",
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    Leader,
    SocketOfFollower,
    OnlyFollower,
}

fn is_among(line: &str, commands: &[&str]) -> bool {
    commands.iter().any(|it| line.starts_with(it))
}

fn lines() -> impl Iterator<Item = &'static str> {
    let is_wanted = |line: &&str| test_tier::long() || !is_among(line, ONLY_LONG);
    LINES.iter().chain(CHANGES).copied().filter(is_wanted)
}

fn run(cluster: &Cluster, way: Way, line: &str) -> Ran {
    let mut command = cluster.kvctl_command(&[]);
    if way == Way::SocketOfFollower && !is_among(line, NEED_FILES) {
        command = cluster.kvctl_on_server(FOLLOWER, &[]);
    } else if !line.starts_with("context") {
        let node = if way == Way::Leader { LEADER } else { FOLLOWER };
        command.env("KVCTL_ENDPOINTS", cluster.nodes[node].address.to_string());
    }
    command
        .arg("-ojson")
        .args(line.split(' '))
        .env("EDITOR", "true");
    run_command(command, b"")
}

/// The runs of each line.
fn run_all(way: Way) -> Vec<Vec<Ran>> {
    let cluster = Cluster::steady();
    prepare(&cluster);
    eventually("n1 to lead", || {
        cluster.kvctl_line("leader transfer n1").code == 0
    });
    let hidden = ["n1", "n2"]
        .into_iter()
        .filter(|_| way == Way::OnlyFollower);
    let silent: Vec<UdpSocket> = hidden.map(|name| cluster.hide(name)).collect();
    let ports =
        ["127.0.0.1:9", "FIRST", "SECOND"].map(|it| (it, format!("127.0.0.1:{}", free_port())));
    let with_ports = |line: &str| {
        ports.iter().fold(line.to_owned(), |line, (word, port)| {
            line.replace(word, port)
        })
    };
    let run_line = |(number, line): (usize, &str)| {
        if line == "member list --tokens" {
            run(
                &cluster,
                way,
                &with_ports("member add --token n9=127.0.0.1:9"),
            )
            .ok();
        }
        let line = complete(&cluster, &with_ports(line), number);
        let is_reading = line
            .split(' ')
            .any(|word| READING.split(' ').any(|it| it == word));
        let times = if is_reading { 1 } else { 2 };
        (0..times).map(|_| run(&cluster, way, &line)).collect()
    };
    let runs = lines().enumerate().map(run_line).collect();
    let members = cluster.kvctl_at(FOLLOWER, &["member", "list"]).ok();
    assert_eq!(
        members.matches("localhost").count(),
        silent.len(),
        "{members}"
    );
    runs
}

/// An answer without what differs between clusters: numbers, ids, addresses and paths.
fn essence(value: &Value) -> Value {
    let is_common = |word: &&str| {
        word.len() <= 3 && word.starts_with('n')
            || !word.contains(|it: char| it.is_ascii_digit() || it == '/')
                && !word.chars().all(|it| it.is_ascii_hexdigit())
    };
    match value {
        Value::Number(_) => Value::Null,
        Value::String(text) => text
            .split(' ')
            .filter(is_common)
            .collect::<Vec<_>>()
            .join(" ")
            .into(),
        Value::Array(items) => {
            let mut items: Vec<Value> = items.iter().map(essence).collect();
            items.sort_by_key(Value::to_string);
            items.into()
        }
        Value::Object(fields) => fields
            .iter()
            .filter(|(name, _)| !VARYING_FIELDS.contains(&name.as_str()))
            .map(|(name, it)| (name.clone(), essence(it)))
            .collect(),
        other => other.clone(),
    }
}

/// What must be the same in all ways.
fn answer(line: &str, ran: &Ran) -> String {
    match serde_json::from_slice::<Value>(&ran.stdout) {
        Ok(value) if is_among(line, MEASURING) => {
            format!(
                "{:?} {}",
                value["results"].as_array().map(Vec::len),
                ran.code > 1
            )
        }
        Ok(value) if ran.code == 0 && !is_among(line, VARYING) => essence(&value).to_string(),
        _ => format!("exit code {}", ran.code),
    }
}

#[test]
#[ignore = "slow"]
fn every_command_has_the_same_answer_at_any_node() {
    let ways = [Way::Leader, Way::SocketOfFollower, Way::OnlyFollower];
    let threads = ways.map(|way| std::thread::spawn(move || run_all(way)));
    let runs = threads
        .map(|it| it.join())
        .map(|it| it.expect("the commands run"));
    let mut faults = Vec::new();
    for (number, line) in lines().enumerate() {
        for (way, all) in ways.iter().zip(&runs) {
            for (time, (ran, model)) in all[number].iter().zip(&runs[0][number]).enumerate() {
                let (found, expected) = (answer(line, ran), answer(line, model));
                let has_failed = ran.code != 0 && time == 0 && !is_among(line, MEASURING);
                if has_failed
                    || found != expected
                    || time == 0 && ran.stderr.contains("not be asked")
                {
                    faults.push(format!(
                        "{line}, {way:?}, run {time}:\n{found}\n{expected}\n{}",
                        ran.stderr
                    ));
                }
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
