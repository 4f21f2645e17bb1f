//! Watches, leases, locks and transactions with real processes.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};
use std::time::Duration;

use kvd::client::Client;
use kvd::kv::command::{Command, KeyRange, Op};
use kvd_tests::{Cluster, client_options, eventually, open_runtime, reaching};
use test_tier::long;

/// The key that is watched.
const COUNTER: &str = "counter";

/// Writes that may be unanswered at a time.
const IN_FLIGHT: usize = 64;

/// Writes the numbers up to `last`, in order. Each is one revision.
async fn count(client: &Client, last: u64) {
    let mut pending = std::collections::VecDeque::new();
    for number in 1..=last {
        let put = Op::Put {
            key: COUNTER.into(),
            value: number.to_string().into(),
            want_previous: false,
        };
        pending.push_back(client.submit(Command::from(put)).await.expect("open"));
        if pending.len() == IN_FLIGHT
            && let Some(first) = pending.pop_front()
        {
            first.result().await.expect("written");
        }
    }
    for write in pending {
        write.result().await.expect("written");
    }
}

/// Receives all numbers up to `last`. Each must come once, and in order.
async fn receive(client: &Client, last: u64, pause_at: Option<u64>, pause: Duration) {
    let key = || KeyRange::Key(COUNTER.into());
    let mut watch = client.watch(key()).from_revision(1);
    let mut expected = 1;
    while expected <= last {
        let revision = match watch.next().await {
            Ok(revision) => revision,
            // The watch continues after the election.
            Err(error) => {
                println!("after {expected}: {error}");
                continue;
            }
        };
        for change in revision.changes {
            let value = change.now.expect("nothing is deleted").value;
            assert_eq!(value, expected.to_string(), "a gap or a repetition");
            if pause_at == Some(expected) {
                tokio::time::sleep(pause).await;
            }
            expected += 1;
        }
    }
}

/// The leader is killed again and again. One watcher keeps up, another one sleeps in between.
#[test]
fn watchers_receive_every_change_once_though_leaders_die() {
    let (last, kills, pause) = if long() {
        (100_000, 10, Duration::from_secs(60))
    } else {
        (5_000, 2, Duration::from_secs(2))
    };
    let mut cluster = Cluster::start();
    cluster.leader();
    let options = client_options(&cluster, Duration::from_secs(60));
    let watchers = [None, Some(last / 4)].map(|pause_at| {
        let options = options.clone();
        std::thread::spawn(move || {
            open_runtime().block_on(async {
                receive(&Client::new(options), last, pause_at, pause).await;
            });
        })
    });
    let writer = std::thread::spawn(move || {
        open_runtime().block_on(async { count(&Client::new(options), last).await });
    });
    let reached = |cluster: &Cluster, part: u64| {
        let ran = cluster.kvctl(&["get", COUNTER, "--default", "0"]);
        let number: Option<u64> = ran.text().trim().parse().ok();
        number.is_some_and(|number| number >= last * part / (kills + 1))
    };
    for kill in 1..=kills {
        eventually("the next numbers", || reached(&cluster, kill));
        let leader = cluster.kill_leader();
        cluster.nodes[leader].start();
    }
    writer.join().expect("the writer");
    for watcher in watchers {
        watcher.join().expect("a watcher");
    }
    println!("two watchers received {last} changes, the leader died {kills} times");
}

/// Runs a command of kvctl and returns its first line, while it goes on.
fn begin(cluster: &Cluster, words: &[&str]) -> (Child, String) {
    let mut command = cluster.kvctl_command(words);
    command.stdin(Stdio::null()).stdout(Stdio::piped());
    let mut child = command.spawn().expect("kvctl starts");
    let mut line = String::new();
    let output = child.stdout.take().expect("it is piped");
    BufReader::new(output).read_line(&mut line).expect("text");
    (child, line.trim().to_owned())
}

fn signal(child: &Child, signal: rustix::process::Signal) {
    let pid = rustix::process::Pid::from_child(child);
    rustix::process::kill_process(pid, signal).expect("it runs");
}

/// The holder dies, and the next one is stopped for longer than its lease. Both times another client
/// gets the lock, and the late holder can do no harm.
#[test]
#[ignore = "slow"]
fn lock_passes_on_when_its_holder_dies_or_sleeps() {
    let cluster = Cluster::start();
    let lock = ["--timeout", "60s", "lock", "job", "--ttl", "5s", "--"];
    let report = ["sh", "-c", "echo $KVD_LOCK_FENCE; exec sleep 100"];
    let held = [lock.as_slice(), &report].concat();
    let (mut first, first_fence) = begin(&cluster, &held);
    let busy = reaching(|| cluster.kvctl(&["--timeout", "1s", "lock", "job", "--", "true"]));
    assert_eq!(busy.expect_code(4).text().trim(), "");
    first.kill().expect("it runs");
    first.wait().expect("it ends");

    let (mut second, fence) = begin(&cluster, &held);
    let number = |fence: &str| fence.parse::<u64>().expect("a number");
    assert!(number(&fence) > number(&first_fence));
    cluster.kvctl(&["set", "k", "1", "--fence", &fence]).ok();
    signal(&second, rustix::process::Signal::STOP);
    let third = cluster.kvctl(&[lock.as_slice(), &["sh", "-c", "exit 7"]].concat());
    third.expect_code(7);
    let late = cluster.kvctl(&["set", "k", "2", "--fence", &fence]);
    late.expect_code(1);
    assert_eq!(cluster.kvctl(&["get", "k"]).ok(), "1");
    // It notices that it has lost the lock, and stops its command.
    signal(&second, rustix::process::Signal::CONT);
    assert_eq!(second.wait().expect("it ends").code(), Some(5));
}

#[test]
#[ignore = "slow"]
fn past_revisions_leases_and_transactions_from_the_command_line() {
    let cluster = Cluster::start();
    let ok = |words: &[&str]| cluster.kvctl(words).ok().trim_end().to_owned();
    for value in ["red", "blue"] {
        ok(&["set", "color", value]);
    }
    assert_eq!(ok(&["get", "color", "--rev", "1"]), "red");
    assert_eq!(
        ok(&["history", "color"]),
        "1\tput\tcolor\tred\n2\tput\tcolor\tblue"
    );
    let watched = ok(&["watch", "color", "--rev", "2", "--count", "1", "-o", "json"]);
    let watched: serde_json::Value = serde_json::from_str(&watched).expect("an object");
    assert_eq!(
        (&watched["value"], &watched["event"]),
        (&"blue".into(), &"put".into())
    );
    let reload = "printf '%s %s ' $KVD_EVENT $KVD_KEY; cat";
    let watch = ["watch", "co", "--prefix", "--initial", "--count", "1", "--"];
    assert_eq!(
        ok(&[watch.as_slice(), &["sh", "-c", reload]].concat()),
        "put color blue"
    );

    // The lease must outlast the next two commands on a busy machine.
    let lease = ok(&["lease", "grant", "--ttl", "5s"]);
    ok(&["set", "session", "here", "--lease", &lease]);
    assert!(ok(&["lease", "list"]).starts_with(&lease));
    eventually("the end of the lease", || {
        cluster.kvctl(&["get", "session"]).code == 1
    });
    cluster
        .kvctl(&["lease", "keep-alive", &lease, "--once"])
        .expect_code(7);
    cluster
        .kvctl(&["set", "session", "late", "--lease", &lease])
        .expect_code(7);

    let sell = b"if value color = blue\nput color sold\nput buyer 'ann b'\nelse\nget color";
    let txn = |text: &[u8]| cluster.kvctl_with(&["txn"], text);
    txn(sell).expect_code(0);
    assert_eq!(txn(sell).expect_code(1).text(), "get\tcolor\tsold\n");
    assert_eq!(ok(&["get", "buyer"]), "ann b");
    let twice = txn(b"put a 1\nput a 2").expect_code(7);
    assert!(twice.stderr.contains("writes a twice"), "{}", twice.stderr);

    ok(&["compact"]);
    cluster
        .kvctl_line("get color --rev 1 -o json")
        .expect_error(7, "no_such_revision");
    cluster
        .kvctl_line("watch color --rev 999 -o json")
        .expect_error(2, "no_such_revision");
}

/// A node reads at most 4096 unanswered requests of one connection.
#[test]
fn watch_is_not_held_up_by_thousands_of_waiting_ones_of_its_client() {
    let cluster = Cluster::builder().nodes(1).build();
    open_runtime().block_on(async {
        let client = Client::new(client_options(&cluster, Duration::from_secs(60)));
        client.put(COUNTER, "1").await.expect("written");
        let watch = |key: &'static str| client.watch(KeyRange::Key(key.into())).from_revision(1);
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        for _ in 0..5_000 {
            // The request stays on the node although the watch is dropped.
            let mut quiet = watch("quiet");
            assert!(std::pin::pin!(quiet.next()).poll(&mut context).is_pending());
        }
        // The waiting requests end after 30 s.
        let mut last = watch(COUNTER);
        let change = tokio::time::timeout(Duration::from_secs(20), last.next()).await;
        assert_eq!(change.expect("in time").expect("a change").revision, 1);
    });
}

#[test]
fn dry_runs_count_and_destroy_nothing() {
    let cluster = Cluster::builder().nodes(1).build();
    let lease = cluster.kvctl_line("lease grant --ttl 1h").ok();
    let lease = lease.trim();
    for color in ["red", "green", "blue"] {
        cluster
            .kvctl_line(&format!("set color {color} --lease {lease}"))
            .ok();
    }
    let plan = |line: &str| {
        cluster
            .kvctl_line(&format!("{line} --dry-run -o json"))
            .json()
    };
    assert_eq!(plan(&format!("lease revoke {lease}"))["deleted"], 1);
    assert_eq!(plan("compact")["dropped"], 2);
    assert_eq!(plan("compact --max-bytes 1KiB")["max_bytes"], 1024);
    assert_eq!(cluster.kvctl_line("get color --rev 1").ok(), "red");
    assert_eq!(cluster.kvctl_line("get color").ok(), "blue");
}

#[test]
fn compact_keeps_the_limit_that_is_not_given() {
    let cluster = Cluster::builder().nodes(1).build();
    let limits = |flag: &str| {
        let set = cluster
            .kvctl_line(&format!("compact {flag} -o json"))
            .json();
        (set["max_age_ms"].as_u64(), set["max_bytes"].as_u64())
    };
    assert_eq!(limits("--max-age 2h"), (Some(7_200_000), Some(0)));
    assert_eq!(limits("--max-bytes 1GiB"), (Some(7_200_000), Some(1 << 30)));
    assert_eq!(limits("--max-age 1s"), (Some(1_000), Some(1 << 30)));
}

#[test]
fn command_under_a_lock_may_use_huge_pages() {
    let cluster = Cluster::builder().nodes(1).build();
    let line = |status: String| {
        status
            .lines()
            .find(|it| it.starts_with("THP_enabled"))
            .map(str::to_owned)
    };
    let own = std::fs::read_to_string("/proc/self/status").unwrap();
    let its = line(cluster.kvctl_line("lock job -- cat /proc/self/status").ok());
    assert!(its >= line(own), "{its:?}");
}
