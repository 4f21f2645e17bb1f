//! Stops, starts and slows down nodes at the request of a [script](super::script).

use std::thread::sleep;
use std::time::Duration;

use kvd_tests::{Cluster, NodeProcess, eventually};

/// A request for one node ends with its index.
pub(super) fn serve(request: &str, cluster: &mut Cluster) {
    let index = |word: &str| word.parse::<usize>().expect("the index of a node");
    match request.split_once(' ') {
        Some(("kill", "the leader")) => {
            cluster.kill_leader();
        }
        Some(("kill", "the leader and a follower")) => {
            let follower = (cluster.kill_leader() + 1) % cluster.nodes.len();
            cluster.nodes[follower].kill();
        }
        Some(("throttle", "the leader")) => {
            let leader = cluster.leader();
            throttle(&cluster.nodes[leader]);
        }
        Some(("start", "all nodes")) => start_all(cluster),
        Some(("restart", node)) => restart(&mut cluster.nodes[index(node)]),
        Some(("drain", node)) => {
            let name = &cluster.nodes[index(node)].name;
            cluster
                .kvctl(&["node", "drain", name, "--timeout=60s"])
                .ok();
        }
        _ => panic!("unknown request: {request}"),
    }
}

/// For four seconds the node runs a fifth of the time, as under the limit of a container.
fn throttle(node: &NodeProcess) {
    for _ in 0..40 {
        node.pause();
        sleep(Duration::from_millis(80));
        node.resume();
        sleep(Duration::from_millis(20));
    }
}

fn start_all(cluster: &mut Cluster) {
    cluster.start_all();
    for node in &mut cluster.nodes {
        node.wait_listening();
    }
    cluster.leader();
}

fn restart(node: &mut NodeProcess) {
    node.stop();
    node.start();
    eventually("the restarted node to be ready", || {
        node.get("/readyz").is_some_and(|answer| answer.code == 200)
    });
}
