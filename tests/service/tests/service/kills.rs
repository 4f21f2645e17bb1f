//! Three real processes, whose leader is killed again and again.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command as Program, Output};
use std::time::Duration;

use raft_service::client::Client;
use raft_service::member::SNAPSHOT_EVERY;
use raft_service::names::Command;
use tokio::sync::mpsc;

const PATIENCE: Duration = Duration::from_secs(60);
const WRITERS: u64 = 4;

/// A running member. Dropping it kills it.
struct Process(Child);

impl Process {
    fn start(dir: &Path, id: u64) -> Process {
        let log = File::options()
            .create(true)
            .append(true)
            .open(dir.join("output"));
        let mut program = program(dir, &["serve", &format!("n{id}")]);
        Process(program.stderr(log.unwrap()).spawn().unwrap())
    }

    fn assert_running(&mut self, dir: &Path) {
        assert_eq!(self.0.try_wait().unwrap(), None, "{}", output(dir));
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

fn program(dir: &Path, args: &[&str]) -> Program {
    let mut program = Program::new(env!("CARGO_BIN_EXE_raft-service"));
    program.current_dir(dir).args(args);
    program
}

fn output(dir: &Path) -> String {
    fs::read_to_string(dir.join("output")).unwrap()
}

/// Each test process has a loopback address of its own. The ports are below those that the system
/// hands out, so they stay free while a member is down.
fn init(dir: &Path) -> Output {
    let [low, middle, high, _] = std::process::id().to_le_bytes();
    let address = |port: u16| format!("127.{}.{middle}.{low}:{port}", high + 100);
    let mut init = program(dir, &["init", "."]);
    init.args([7301, 7302, 7303].map(address)).output().unwrap()
}

/// Adds names until nobody listens. Reports each acknowledged one, with the member that answered.
async fn write(mut client: Client, writer: u64, acknowledged: mpsc::Sender<(String, u64)>) {
    for number in 0.. {
        let name = format!("{writer}-{number}");
        client
            .call(&Command::Add(name.clone()), PATIENCE)
            .await
            .unwrap();
        let leader = client.leader.as_ref().unwrap().server.node_id().unwrap();
        if acknowledged.send((name, leader)).await.is_err() {
            return;
        }
    }
}

/// Waits for enough names to purge the log. Returns the member that acknowledged the last one.
async fn collect(reports: &mut mpsc::Receiver<(String, u64)>, names: &mut BTreeSet<String>) -> u64 {
    let mut leader = 0;
    // With a prime, the rounds end at every distance from a snapshot in turn.
    for _ in 0..SNAPSHOT_EVERY + 37 {
        let (name, member) = reports.recv().await.expect("the writers gave up");
        names.insert(name);
        leader = member;
    }
    leader
}

#[tokio::test]
async fn no_acknowledged_name_is_lost_when_the_leader_is_killed_again_and_again() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();
    assert!(init(dir).status.success());
    let start = |id| Some(Process::start(dir, id));
    let client = || Client::load(&dir.join("client")).unwrap();
    let mut members = [1, 2, 3].map(start);
    let (report, mut reports) = mpsc::channel(1);
    let writers = (0..WRITERS).map(|writer| tokio::spawn(write(client(), writer, report.clone())));
    let writers: Vec<_> = writers.collect();
    drop(report);

    // A killed member stays away for a round, and returns when the next leader is killed. So it
    // needs a snapshot, and nothing is committed until it has installed one.
    let (kills, mut acknowledged) = (if test_tier::long() { 50 } else { 4 }, BTreeSet::new());
    for _ in 0..kills {
        let leader = collect(&mut reports, &mut acknowledged).await;
        for (id, member) in (1..).zip(&mut members) {
            match member {
                Some(process) => process.assert_running(dir),
                None => *member = start(id),
            }
        }
        members[leader as usize - 1] = None;
    }
    collect(&mut reports, &mut acknowledged).await;
    drop(members);
    writers.iter().for_each(|writer| writer.abort());

    let _members = [1, 2, 3].map(start);
    let listed = client().call(&Command::List, PATIENCE).await.unwrap();
    let listed = BTreeSet::from_iter(listed);
    let lost: Vec<_> = acknowledged.difference(&listed).collect();
    assert!(lost.is_empty(), "lost {lost:?}\n{}", output(dir));
    let installed = output(dir).matches("installed snapshot").count();
    println!(
        "kills: {kills}, names: {}, installed snapshots: {installed}",
        acknowledged.len()
    );
    assert!(installed >= kills / 2, "{}", output(dir));

    // An entry of this size would not fit into the log.
    let refused = client()
        .call(&Command::Add("x".repeat(1 << 16)), PATIENCE)
        .await;
    assert!(refused.unwrap_err().to_string().contains("too long"));
}

#[test]
fn second_init_keeps_the_certificates() {
    let dir = tempfile::tempdir().unwrap();
    assert!(init(dir.path()).status.success());
    let read = || fs::read(dir.path().join("client/ca.pem")).unwrap();
    let before = read();
    let second = init(dir.path());
    assert!(!second.status.success());
    assert!(String::from_utf8_lossy(&second.stderr).contains("client/ca.pem"));
    assert_eq!(read(), before);
}
