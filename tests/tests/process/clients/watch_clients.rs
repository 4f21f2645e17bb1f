//! Tests where a client's watch begins, when it leaves its node, and what `kvctl` refuses.

use std::time::{Duration, Instant};

use kvd::client::Client;
use kvd::kv::command::KeyRange;
use kvd_tests::{Background, Cluster, PATIENCE, client_options, open_runtime, retry};
use tokio::time::timeout;

#[test]
fn watch_sees_the_writes_that_its_client_begins_later_and_no_earlier_ones() {
    let cluster = Cluster::builder().nodes(1).build();
    open_runtime().block_on(async {
        let client = Client::new(client_options(&cluster, PATIENCE));
        let writer = client.clone();
        for is_polled in [false, true] {
            client.put("k", "before").await.expect("written");
            let mut watch = client.watch(KeyRange::Key("k".into()));
            if is_polled {
                let mut context = std::task::Context::from_waker(std::task::Waker::noop());
                assert!(std::pin::pin!(watch.next()).poll(&mut context).is_pending());
            }
            let written = tokio::join!(biased; writer.put("k", "1"), writer.put("k", "2"));
            for revision in [written.0, written.1] {
                let next = timeout(PATIENCE, watch.next()).await.expect("a change");
                assert_eq!(next.map(|it| it.revision), revision);
            }
        }
    });
}

/// A paused node stands for a machine that is gone: its port does not refuse. The unit tests of the
/// client show the two seconds. Here it is enough to beat the ten of an idle connection.
#[test]
fn watcher_leaves_a_dead_node() {
    let mut cluster = Cluster::start();
    for is_killed in [false, true] {
        // A busy machine may hold up a watch, but not every one.
        retry("a watch that leaves in time", || {
            time_to_leave(&mut cluster, is_killed) < Duration::from_secs(7)
        });
    }
}

fn time_to_leave(cluster: &mut Cluster, is_killed: bool) -> Duration {
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    cluster.kvctl_line("set k old").ok();
    let mut watch = cluster.kvctl_command(&["watch", "k", "--initial"]);
    watch.args(cluster.endpoint_flags(follower));
    let watch = Background::start(watch);
    assert!(watch.line().ends_with("old"));
    cluster.kvctl_line("set k seen").ok();
    assert!(watch.line().ends_with("seen"));
    // The watch must be quiet for a while, beyond the first look at the port.
    std::thread::sleep(Duration::from_millis(500));
    if is_killed {
        cluster.nodes[follower].kill()
    } else {
        cluster.nodes[follower].pause()
    }
    cluster.kvctl_at(leader, &["set", "k", "new"]).ok();
    let written = Instant::now();
    assert!(watch.line().ends_with("new"));
    let took = written.elapsed();
    println!("killed: {is_killed}, {took:?}");
    if is_killed {
        cluster.start_all()
    } else {
        cluster.nodes[follower].resume()
    }
    took
}

#[test]
fn empty_keys_and_ranges_are_refused_by_name() {
    let cluster = Cluster::builder().nodes(1).build();
    for (words, why) in [
        (
            &["get", "z", "--range", "a"][..],
            "from 'z' to 'a' is empty",
        ),
        (&["get", "a", "--range", "a"], "from 'a' to 'a' is empty"),
        (&["watch", "z", "--range", "a"], "from 'z' to 'a' is empty"),
        (&["watch", ""], "the key is empty"),
    ] {
        let refused = cluster.kvctl(words).expect_code(2);
        assert!(refused.stderr.contains(why), "{refused:?}");
    }
    cluster.kvctl_line("set k v").ok();
    cluster
        .kvctl(&["watch", "", "--prefix", "--initial", "--count", "1"])
        .ok();
}

#[test]
fn command_without_dashes_runs_with_a_warning() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set color red").ok();
    for (line, output, warning) in [
        (
            "lock e echo deploy --yes -q now",
            "deploy now\n",
            "takes --yes, -q for itself, not for echo",
        ),
        ("lock e echo a -- b", "a b\n", "takes -- for itself"),
        (
            "watch color --initial --count 1 cat",
            "red",
            "cat is run as a command",
        ),
        ("lock e --ttl 5s echo plain", "plain\n", ""),
        ("lock e -- echo --yes", "--yes\n", ""),
        ("watch color --initial --count 1 -- cat", "red", ""),
    ] {
        let ran = cluster.kvctl_line(line).expect_code(0);
        assert_eq!(ran.text(), output);
        assert_eq!(ran.stderr.is_empty(), warning.is_empty(), "{ran:?}");
        assert!(ran.stderr.contains(warning), "{ran:?}");
    }
}
