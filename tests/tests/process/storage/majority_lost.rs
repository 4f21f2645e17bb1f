//! Tests `kvd recover` after the loss of a majority: it reports which writes may be missing, and
//! recovers the cluster without the lost nodes.

mod answering;
mod lines;
mod page;

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use kvd::bootstrap::NewCluster;
use kvd::client::Client;
use kvd::join::join;
use kvd::kv::command::Op;
use kvd::node::Node;
use kvd_tests::{
    Cluster, NodeProcess, PATIENCE, Ran, client_options, dump, eventually, open_runtime,
    scratch_root, wait_for,
};
use tokio::task::LocalSet;

const N1: usize = 0;
const WRITERS: usize = 8;

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let ms = since.expect("it is later than 1970").as_millis();
    ms.try_into().expect("it fits")
}

/// Writes new keys until `stop` is set, and returns when each was acknowledged.
async fn write(client: Client, writer: usize, stop: &AtomicBool) -> BTreeMap<Bytes, u64> {
    let mut acknowledged = BTreeMap::new();
    for number in 0.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let key = Bytes::from(format!("w{writer}/{number:08}"));
        let put = Op::Put {
            key: key.clone(),
            value: key.clone(),
            want_previous: false,
        };
        if client.write(put.into()).await.is_ok() {
            acknowledged.insert(key, now_ms());
        }
    }
    client.close().await;
    acknowledged
}

fn write_all(cluster: &Cluster, stop: &AtomicBool) -> BTreeMap<Bytes, u64> {
    let local = LocalSet::new();
    open_runtime().block_on(local.run_until(async {
        let writers = (0..WRITERS).map(|writer| {
            let client = Client::new(client_options(cluster, Duration::from_secs(2)));
            write(client, writer, stop)
        });
        let mut all = BTreeMap::new();
        let writers: Vec<_> = writers.map(Box::pin).collect();
        for acknowledged in join_all(writers).await {
            all.extend(acknowledged);
        }
        all
    }))
}

/// Runs futures concurrently in this task.
async fn join_all<F: Future + Unpin>(mut futures: Vec<F>) -> Vec<F::Output> {
    let mut outputs: Vec<Option<F::Output>> = futures.iter().map(|_| None).collect();
    std::future::poll_fn(|context| {
        for (future, output) in futures.iter_mut().zip(&mut outputs) {
            if output.is_none()
                && let std::task::Poll::Ready(done) = std::pin::Pin::new(future).poll(context)
            {
                *output = Some(done);
            }
        }
        if outputs.iter().all(Option::is_some) {
            std::task::Poll::Ready(())
        } else {
            std::task::Poll::Pending
        }
    })
    .await;
    outputs.into_iter().flatten().collect()
}

/// All files below a directory, with their modification times and contents.
fn files(dir: &Path) -> BTreeMap<PathBuf, (i64, i64, Vec<u8>)> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(dir).expect("the test owns the directory") {
        let path = entry.expect("the test owns the directory").path();
        let metadata = path.metadata().expect("the test owns the file");
        if metadata.is_dir() {
            found.extend(files(&path));
        }
        let content = std::fs::read(&path).unwrap_or_default();
        found.insert(path, (metadata.mtime(), metadata.mtime_nsec(), content));
    }
    found
}

fn recover(cluster: &Cluster, verb: &str, dirs: &[&Path], flags: &[&str]) -> Ran {
    let dirs = dirs.iter().map(|dir| dir.display().to_string());
    let dirs: Vec<String> = dirs.collect();
    let mut words = vec!["recover", verb];
    words.extend(dirs.iter().map(String::as_str));
    words.extend(flags);
    cluster.kvd(&words)
}

/// Checks that a lost node that comes back is refused at every start, and is told why.
fn assert_shut_out(node: &mut NodeProcess) {
    let (code, line) = node.start_refused(&[]);
    assert_eq!(code, 76, "{line}");
    assert!(line.contains("recovered without this node"), "{line}");
    assert!(line.contains("kvctl member add"), "{line}");
}

/// n1 is paused while the others continue under load. Then all are killed, and only the disk of n1
/// is left.
#[test]
#[ignore = "slow"]
fn cluster_comes_back_from_one_disk_and_lacks_at_most_what_the_plan_named() {
    let mut cluster = Cluster::start();
    let stop = AtomicBool::new(false);
    let acknowledged = std::thread::scope(|scope| {
        let load = scope.spawn(|| write_all(&cluster, &stop));
        let freshness = cluster.nodes[N1].data_dir().join("freshness");
        eventually("n1 to be known as up to date", || freshness.exists());
        let commit = |node| cluster.view(node).map_or(0, |view| view.commit_index);
        let before = commit(1);
        eventually("the load to continue", || commit(1) > before + 200);
        cluster.nodes[N1].pause();
        let before = commit(1).max(commit(2));
        // The paused node may have been the leader.
        eventually("the others to continue", || {
            commit(1).max(commit(2)) > before + 200
        });
        stop.store(true, Ordering::Relaxed);
        load.join().expect("the writers end")
    });
    for node in &mut cluster.nodes {
        node.kill();
    }
    let dir = cluster.nodes[N1].dir.clone();
    let data = cluster.nodes[N1].data_dir();

    let untouched = files(&data);
    let text = recover(&cluster, "plan", &[&dir], &[]).ok();
    for words in [
        "n1",
        "lost",
        "n2            did not answer",
        "n2, n3: 2 of 3 voters",
        "worst loss",
        "kvd recover apply",
    ] {
        assert!(text.contains(words), "`{words}` is missing: {text}");
    }
    let plan = recover(&cluster, "plan", &[&dir], &["-o", "json"]).json();
    let after = plan["loss"]["after_ms"].as_u64().expect("a bound in time");
    let wrong = recover(&cluster, "apply", &[&dir], &["--confirm", "other"]).expect_code(2);
    assert!(wrong.stderr.contains("called test"), "{}", wrong.stderr);
    assert!(files(&data) == untouched, "something was changed");

    let applied = recover(&cluster, "apply", &[&data], &["--confirm", "test"]).ok();
    assert!(applied.contains("n2, n3"), "{applied}");
    let mut gone = cluster.nodes.split_off(1);
    cluster.nodes[N1].start();
    cluster.leader();
    let held = dump(&cluster);
    let held: BTreeMap<&Bytes, &Bytes> = held.iter().map(|it| (&it.key, &it.value)).collect();
    let mut missing = 0;
    for (key, at) in &acknowledged {
        match held.get(key) {
            Some(value) => assert_eq!(*value, key),
            None => {
                assert!(
                    *at >= after,
                    "{key:?} of {at} is missing, and the plan said {after}"
                );
                missing += 1;
            }
        }
    }
    assert!(
        missing > 0,
        "the others have acknowledged writes without n1"
    );
    println!(
        "{} acknowledged, {missing} missing, plan: {plan}",
        acknowledged.len()
    );

    // Both come back at once, because together they were a majority.
    for node in &mut gone {
        node.start();
    }
    for node in &mut gone {
        let status = node.wait_exit(PATIENCE);
        assert_eq!(status.code(), Some(76), "{}", node.log_tail());
        assert_shut_out(node);
    }
    let text = recover(&cluster, "plan", &[&gone[0].dir], &[]).ok();
    for words in [
        "recovered without this node",
        "no recovery: another history",
    ] {
        assert!(text.contains(words), "`{words}` is missing: {text}");
    }
    cluster.add_nodes(&["n4", "n5"], &["add"]);
    eventually("three voters", || {
        let health = cluster.kvctl_at(N1, &["health", "--require-all"]);
        health.code == 0 && health.text().contains("3 of 3 voters")
    });
    cluster.kvctl_at(N1, &["set", "after", "yes"]).ok();
    cluster.wait_converged();
    assert_shut_out(&mut gone[0]);
}

#[track_caller]
fn assert_refused(ran: Ran, code: i32, words: &[&str]) {
    let ran = ran.expect_code(code);
    let line = ran.stderr.lines().next_back().unwrap_or_default();
    for word in words {
        assert!(line.contains(word), "`{word}` is missing: {line}");
    }
}

#[test]
#[ignore = "slow"]
fn directories_that_cannot_be_used_are_named_and_nothing_is_changed() {
    let mut cluster = Cluster::start();
    cluster.kvctl(&["set", "k", "v"]).ok();
    cluster.wait_converged();
    let never = other_cluster(&cluster.home().join("never"), false);
    let other = other_cluster(&cluster.home().join("other"), true);
    let dirs: Vec<PathBuf> = cluster.nodes.iter().map(|node| node.dir.clone()).collect();
    let (n1, n2) = (&*dirs[0], &*dirs[1]);
    let both = |dirs: &[&Path], code, words: &[&str]| {
        assert_refused(recover(&cluster, "plan", dirs, &[]), code, words);
        let apply = recover(&cluster, "apply", dirs, &["--confirm", "test"]);
        assert_refused(apply, code, words);
    };
    both(&[n1], 75, &["n1/data", "stop the node"]);
    for node in &mut cluster.nodes {
        node.stop();
    }
    let before: Vec<_> = dirs.iter().map(|dir| files(dir)).collect();
    let both = |dirs: &[&Path], code, words: &[&str]| {
        assert_refused(recover(&cluster, "plan", dirs, &[]), code, words);
        let apply = recover(&cluster, "apply", dirs, &["--confirm", "test"]);
        assert_refused(apply, code, words);
    };
    both(&[n1, &n1.join("data")], 2, &["n1/data", "twice"]);
    both(&[&cluster.home().join("none")], 2, &["/none", "No such"]);
    both(&[&cluster.secrets()], 76, &["secrets", "no identity"]);
    both(&[&never], 76, &["never started", "nothing in it"]);
    // With a majority of the disks, no recovery is needed.
    let two = recover(&cluster, "apply", &[n1, n2], &["--confirm", "test"]);
    assert_refused(two, 2, &["majority", "start them"]);
    let nobody = recover(&cluster, "apply", &[n1], &[]);
    assert_refused(nobody, 2, &["test", "n1/data"]);
    let after: Vec<_> = dirs.iter().map(|dir| files(dir)).collect();
    assert!(before == after, "something was changed");

    let identity = n2.join("data/identity");
    std::fs::write(&identity, vec![0; 16 << 10]).expect("the test owns the file");
    both(
        &[n1, n2],
        65,
        &["n2/data/identity", "leave this directory out"],
    );
    both(&[n1, &other], 76, &["n1", "belongs to cluster other"]);
}

/// A recovered or restored directory may hold the only copy of the data before its first start. An
/// operator who is told that it is empty may delete it.
#[test]
fn directory_with_data_is_not_called_empty_before_its_first_start() {
    let check = |mut cluster: Cluster, what: &str| {
        let dir = cluster.nodes[N1].dir.clone();
        let before = files(&dir);
        for (verb, flags) in [("plan", &[][..]), ("apply", &["--confirm", "test"])] {
            let ran = recover(&cluster, verb, &[&dir], flags);
            assert_refused(ran, 76, &[what, "start the node"]);
        }
        assert!(files(&dir) == before, "something was changed");
        cluster.nodes[N1].start();
        cluster.leader();
        assert_eq!(cluster.kvctl_at(N1, &["get", "k"]).ok().trim_end(), "v");
    };
    let scratch = tempfile::tempdir_in(scratch_root()).expect("a directory for a test");
    let backup = scratch.path().join("test.kvdbackup");

    let mut recovered = Cluster::start();
    recovered.kvctl(&["set", "k", "v"]).ok();
    recovered
        .kvctl(&["backup", "save", &backup.display().to_string()])
        .ok();
    recovered.wait_converged();
    for node in &mut recovered.nodes {
        node.kill();
    }
    recovered.nodes.truncate(1);
    let dir = &recovered.nodes[N1].dir;
    recover(&recovered, "apply", &[dir], &["--confirm", "test"]).ok();
    check(recovered, "already recovered");

    let restored = Cluster::builder().nodes(1).restored_from(&backup);
    check(restored.not_started().build(), "restored backup");
}

/// The data directory of another cluster with one node, which has run once or never.
fn other_cluster(home: &Path, runs: bool) -> PathBuf {
    let founding = NewCluster::on_loopback("other", 1).expect("a free port");
    let bundles = founding
        .write(&home.join("keys"))
        .expect("the test owns the directory");
    let dir = home.join("n1");
    let config = join(&bundles[0], Some(&dir)).expect("it joins").config;
    if runs {
        let node = Node::start(config).expect("it starts");
        node.shutdown();
        node.join().expect("it ends well");
    }
    dir
}

/// The log is damaged after the last snapshot: the plan names the first entry that cannot be used,
/// and the entries before it are recovered.
#[test]
#[ignore = "slow"]
fn damaged_log_is_used_up_to_the_damage() {
    let mut cluster = Cluster::start();
    for number in 0..20 {
        cluster
            .kvctl(&["set", &format!("k{number}"), &format!("value-{number}-")])
            .ok();
    }
    cluster.wait_converged();
    for node in &mut cluster.nodes {
        node.stop();
    }
    let n1 = &cluster.nodes[N1];
    damage(&n1.log_dir(), b"value-15-");
    let plan = recover(&cluster, "plan", &[&n1.dir], &["-o", "json"]).json();
    let (last, usable) = (
        &plan["directories"][0]["last"],
        &plan["directories"][0]["usable"],
    );
    assert!(usable["index"].as_u64() < last["index"].as_u64(), "{plan}");
    assert!(
        plan["loss"]["entries_at_least"].as_u64() >= Some(5),
        "{plan}"
    );
    recover(&cluster, "apply", &[&n1.dir], &["--confirm", "test"]).ok();
    cluster.nodes.truncate(1);
    cluster.nodes[N1].start();
    cluster.leader();
    cluster.kvctl_at(N1, &["get", "k14"]).ok();
    cluster.kvctl_at(N1, &["get", "k15"]).expect_code(1);
}

/// Changes a byte at the only place in a log with these bytes.
fn damage(log: &Path, bytes: &[u8]) {
    for entry in std::fs::read_dir(log).expect("the test owns the directory") {
        let file = entry.expect("the test owns the directory").path();
        let mut content = std::fs::read(&file).expect("the test owns the file");
        let place = content.windows(bytes.len()).position(|it| it == bytes);
        if let Some(place) = place {
            content[place] ^= 1;
            std::fs::write(&file, content).expect("the test owns the file");
            return;
        }
    }
    panic!("no log file has these bytes");
}

/// `kill -9` of `apply` at any time leaves the old or the new state, and the node serves after
/// `apply` is run again.
#[test]
fn apply_that_is_killed_leaves_one_whole_state() {
    let mut cluster = Cluster::start();
    cluster.kvctl(&["set", "k", "v"]).ok();
    cluster.wait_converged();
    for node in &mut cluster.nodes {
        node.kill();
    }
    cluster.nodes.truncate(1);
    let dir = cluster.nodes[N1].dir.display().to_string();
    let words = ["recover", "apply", &dir, "--confirm", "test"];
    for ms in (0..).step_by(3) {
        let mut child = std::process::Command::new(&cluster.programs.kvd)
            .args(words)
            .stdout(std::process::Stdio::null())
            .stderr(std::process::Stdio::null())
            .spawn()
            .expect("kvd starts");
        std::thread::sleep(Duration::from_millis(ms));
        child.kill().expect("a child can be signalled");
        let ended = child.wait().expect("a child can be signalled");
        let plan = cluster.kvd(&["recover", "plan", &dir]);
        if ended.success() || plan.code != 0 {
            // The kill can also come between the last step and the end of the process.
            let is_complete = plan.stderr.contains("already recovered");
            let is_interrupted = !ended.success() && plan.stderr.contains("interrupted");
            assert!(is_complete || is_interrupted, "{plan:?}");
            break;
        }
    }
    cluster.nodes[N1].start();
    cluster.leader();
    let value = wait_for("the value", PATIENCE, || {
        let ran = cluster.kvctl_at(N1, &["get", "k"]);
        (ran.code == 0).then(|| ran.text())
    });
    assert_eq!(value.trim_end(), "v");
}
