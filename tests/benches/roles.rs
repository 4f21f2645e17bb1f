//! Counts the instructions of a node for one write, without auth and with 1,000 roles. Needs valgrind.
//!
//! `cargo bench -p kvd-tests --bench roles`
//!
//! Each figure is the difference between a long run and a short one, so the start of the node does
//! not count. The cluster has one node, which checks each write twice: as the leader and as a replica.

use std::process::{Child, Command as Process, Stdio};

use kvd_api::command::{Command, Op, command_crc};
use kvd_api::envelope::SessionRef;
use kvd_api::protocol::{Request, RequestFrame, Response, ResponseFrame};
use kvd_api::rights::{Level, Permission, RightsChange};
use kvd_api::span::Span;
use kvd_tests::{Cluster, RawClient, open_runtime};
use raft_net::{ClientOptions, Credentials, connect_client};
use rustix::process::{Pid, Signal, kill_process};

const ROLES: u64 = 1_000;
const IN_FLIGHT: u64 = 64;
const SHORT_RUN: u64 = 50 * IN_FLIGHT;
const LONG_RUN: u64 = 550 * IN_FLIGHT;

fn main() {
    let plain = per_write(0);
    println!("{plain:>7} instructions for a write without auth");
    for held in [1, ROLES] {
        let count = per_write(held);
        let growth = (count as f64 / plain as f64 - 1.0) * 100.0;
        println!(
            "{count:>7} with {ROLES} users and roles, of which the writer has {held}: {growth:+.1} %"
        );
    }
}

/// `held`: the number of roles of the writer; 0 for a cluster without auth.
fn per_write(held: u64) -> u64 {
    (instructions(held, LONG_RUN) - instructions(held, SHORT_RUN)) / (LONG_RUN - SHORT_RUN)
}

fn instructions(held: u64, writes: u64) -> u64 {
    let mut cluster = Cluster::builder()
        .nodes(1)
        .set("log", "segment_bytes", "64MiB")
        .build();
    if held > 0 {
        add_roles(&cluster, held);
    }
    cluster.nodes[0].stop();
    let node = start_counting(&cluster);
    cluster
        .kvctl(&["set", "ready", "yes", "--timeout", "2m"])
        .ok();
    open_runtime().block_on(write(&cluster, writes));
    kill_process(Pid::from_child(&node), Signal::TERM).expect("the node runs");
    let log = node.wait_with_output().expect("the node ends").stderr;
    let log = String::from_utf8_lossy(&log);
    let count = log
        .split("Collected : ")
        .nth(1)
        .and_then(|rest| rest.lines().next()?.parse().ok());
    count.unwrap_or_else(|| panic!("callgrind has not counted: {log}"))
}

fn start_counting(cluster: &Cluster) -> Child {
    Process::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=callgrind.out"])
        .arg(&cluster.programs.kvd)
        .args(["run", "--config"])
        .arg(cluster.nodes[0].config_file())
        .current_dir(cluster.home())
        .env("KVD_LOG", "error")
        .stderr(Stdio::piped())
        .spawn()
        .expect("valgrind is installed")
}

/// The user `team500` writes. It has its own role and `held - 1` others.
fn add_roles(cluster: &Cluster, held: u64) {
    let mut admin = RawClient::connect(&cluster.nodes[0]);
    let team = |number: u64| format!("team{}", number % ROLES);
    let teams = (0..ROLES).map(team).map(|name| {
        let (span, level) = (Span::prefix(format!("{name}/").into()), Level::ReadWrite);
        vec![
            RightsChange::EnsureUser { user: name.clone() },
            RightsChange::AddRole { role: name.clone() },
            RightsChange::GrantKeys {
                role: name.clone(),
                permission: Permission { span, level },
            },
            RightsChange::GrantRole {
                user: name.clone(),
                role: name,
            },
        ]
    });
    let more = (1..held).map(|step| RightsChange::GrantRole {
        user: team(500),
        role: team(500 + step),
    });
    let changes: Vec<_> = teams
        .flatten()
        .chain(more)
        .chain([RightsChange::Enable])
        .collect();
    for changes in changes.chunks(500) {
        admin.write(Command::Rights(changes.to_vec()));
        assert_written(&admin.receive().body);
    }
}

async fn write(cluster: &Cluster, writes: u64) {
    let own = cluster
        .authority()
        .issue_client("team500", 1)
        .expect("a certificate");
    let ca = cluster.secret("ca.pem");
    let credentials = Credentials::from_pem(
        ca.as_bytes(),
        own.cert_pem.as_bytes(),
        own.key_pem.as_bytes(),
    );
    let (credentials, address) = (
        credentials.expect("they fit"),
        cluster.nodes[0].address.to_string(),
    );
    let connected = connect_client(&address, &credentials, None, &ClientOptions::default()).await;
    let mut connection = connected.expect("the node listens");
    for first in (1..=writes).step_by(IN_FLIGHT as usize) {
        let frames: Vec<_> = (first..first + IN_FLIGHT)
            .map(|id| put(id, first).encode())
            .collect();
        connection
            .sender
            .send_all(&frames)
            .await
            .expect("the node reads");
        for _ in &frames {
            let frame = connection
                .receiver
                .recv()
                .await
                .ok()
                .flatten()
                .expect("an answer");
            assert_written(&ResponseFrame::decode(&frame).expect("a response").body);
        }
    }
    connection.handle.close().await;
}

fn put(sequence: u64, done_below: u64) -> RequestFrame {
    let put = Op::Put {
        key: format!("team500/{}", sequence % 1_000).into(),
        value: vec![7; 256].into(),
        want_previous: false,
    };
    let command = Command::from(put).encode();
    let body = Request::Write {
        session: SessionRef::Named(1),
        sequence,
        done_below,
        crc: command_crc(&command),
        command,
        timeout_ms: 60_000,
    };
    RequestFrame { id: sequence, body }
}

fn assert_written(response: &Response) {
    let is_done = matches!(response, Response::Written { result, .. } if result.succeeded);
    assert!(is_done, "{response:?}");
}
