//! Tests that all probes of all ports agree.

use std::time::Instant;

use kvd_etcd_proto::{HealthCheckRequest, HealthCheckResponse, Method, ServingStatus};
use kvd_tests::{
    Cluster, EtcdAccess, etcdctl_command, eventually, http_request, open_runtime, run_command,
};
use rustix::process::Signal;
use test_tier::{need_programs, need_root, skip};

use crate::hanging::hang_syncs;

fn pass(cluster: &Cluster, node: usize, paths: &[&str]) -> Vec<bool> {
    let node = &cluster.nodes[node];
    let passes = |to, path| http_request(to, "GET", path, &[], b"").is_ok_and(|it| it.code == 200);
    paths
        .iter()
        .flat_map(|path| [node.http, node.etcd()].map(|to| passes(to, path)))
        .collect()
}

/// Waits until every probe of readiness gives this answer. Those of liveness pass meanwhile.
fn wait_for_all(cluster: &Cluster, node: usize, is_ready: bool) {
    let began = Instant::now();
    eventually(&format!("readiness to be {is_ready}"), || {
        let check = async {
            cluster
                .etcd_client(node)
                .call(Method::HealthCheck, HealthCheckRequest::default())
                .await
        };
        let grpc = open_runtime()
            .block_on(check)
            .is_ok_and(|it: HealthCheckResponse| it.status == ServingStatus::Serving as i32);
        let etcdctl = etcdctl_command(
            &cluster.etcd_url(node),
            &["endpoint", "health", "--command-timeout=1s"],
        );
        grpc == is_ready
            && pass(cluster, node, &["/readyz", "/health"]) == [is_ready; 4]
            && (run_command(etcdctl, b"").code == 0) == is_ready
    });
    println!(
        "node {node} is ready: {is_ready}, after {:.1?}",
        began.elapsed()
    );
    assert_eq!(
        pass(cluster, node, &["/livez", "/health?serializable=true"]),
        [true; 4]
    );
}

#[test]
fn hanging_disks_a_drain_and_a_lost_quorum_fail_every_probe_of_readiness() {
    if let Err(missing) = need_root()
        .and_then(|()| need_programs(&["strace"]))
        .and_then(|()| crate::need_etcd())
    {
        return skip(&missing);
    }
    let mut cluster = Cluster::builder().etcd(EtcdAccess::Plain).build();
    let leader = cluster.leader();
    let [first, second] = [1, 2].map(|step| (leader + step) % 3);
    let mut hanging = Vec::new();
    for (disk, failing) in [(first, first), (second, leader)] {
        wait_for_all(&cluster, failing, true);
        hanging.push(hang_syncs(&cluster, disk));
        // A node finds its own disk out without a write.
        if disk != failing {
            assert_ne!(
                cluster
                    .kvctl_at(leader, &["set", "a", "1", "--timeout", "2s"])
                    .code,
                0
            );
        }
        wait_for_all(&cluster, failing, false);
    }
    hanging
        .iter_mut()
        .for_each(|strace| strace.send(Signal::KILL));
    (0..3).for_each(|node| wait_for_all(&cluster, node, true));

    cluster.kvctl_line("node drain n1").ok();
    wait_for_all(&cluster, 0, false);
    cluster.kvctl_line("node drain n1 --undo").ok();
    wait_for_all(&cluster, 0, true);

    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    wait_for_all(&cluster, 0, false);
    assert_eq!(
        pass(&cluster, 0, &["/readyz?exclude=linearizable_read"]),
        [true; 2]
    );
    cluster.start_all();
    wait_for_all(&cluster, 0, true);
}
