//! Tests the warning about a cluster whose scheduled backups have no member left.

use kvd_tests::{Cluster, eventually};

const WARNING: &str = "no member takes scheduled backups";

/// Turns the schedule of a running node on or off.
fn schedule(cluster: &Cluster, node: usize, is_on: bool) {
    let node = &cluster.nodes[node];
    let dir = node.dir.join("backups").display().to_string();
    let dir = if is_on { dir } else { String::new() };
    node.configure(&[("backup", "dir", dir.into())]);
    cluster.kvctl(&["node", "reload", &node.name]).ok();
}

/// The cluster refuses to forget a schedule that it knows a member to have.
fn wait_until_known(cluster: &Cluster) {
    eventually("the cluster to know of the schedule", || {
        let ran = cluster.kvctl_line("backup forget-schedule");
        ran.code != 0 && ran.stderr.contains("still has a schedule")
    });
}

/// Waits until `health`, `status` and the metrics of every running node say this.
fn wait_for_warning(cluster: &Cluster, is_warned: bool) {
    let metric = format!("kvd_backup_schedule_lost {}", u8::from(is_warned));
    eventually(&metric, || {
        let mut running = cluster.nodes.iter().filter(|node| node.is_started());
        let agrees = |line| {
            let ran = cluster.kvctl_line(line);
            ran.code == 0 && (ran.text() + &ran.stderr).contains(WARNING) == is_warned
        };
        ["health", "status -o table"].into_iter().all(agrees)
            && running.all(|node| {
                let answer = node.get("/metrics");
                answer.is_some_and(|answer| answer.text().contains(&metric))
            })
    });
}

#[test]
#[ignore = "slow"]
fn replacing_the_only_node_with_backups_warns_until_another_takes_them() {
    let mut cluster = Cluster::start();
    schedule(&cluster, 0, true);
    cluster.nodes[0].wait_logged("backup written");
    cluster.add_node("n4", &["replace", "n1"]);
    eventually("the warning", || {
        cluster.kvctl_line("health").text().contains(WARNING)
    });
    cluster.nodes.remove(0).kill();
    wait_for_warning(&cluster, true);
    eventually("the cluster to be healthy", || {
        let health = cluster.kvctl_line("health --require-all");
        health.code == 0 && health.text().starts_with("healthy: 3 of 3 voters")
    });

    // The state must come from the snapshots.
    cluster.kvctl_line("node discard-log n2").ok();
    for node in &mut cluster.nodes {
        node.kill();
    }
    cluster.start_all();
    wait_for_warning(&cluster, true);
    cluster.wait_converged();

    schedule(&cluster, 2, true);
    wait_for_warning(&cluster, false);
}

#[test]
#[ignore = "slow"]
fn member_with_backups_counts_while_it_is_down_but_not_after_its_removal() {
    let mut cluster = Cluster::start();
    schedule(&cluster, 0, true);
    wait_until_known(&cluster);
    cluster.nodes[0].kill();
    wait_until_known(&cluster);
    wait_for_warning(&cluster, false);
    cluster.kvctl_line("member remove n1").ok();
    wait_for_warning(&cluster, true);
    cluster.kvctl_line("backup forget-schedule").ok();
    wait_for_warning(&cluster, false);
}

#[test]
#[ignore = "slow"]
fn ended_schedule_warns_until_an_administrator_forgets_it_and_stays_out_of_backups() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set color red").ok();
    wait_for_warning(&cluster, false);
    schedule(&cluster, 0, true);
    wait_until_known(&cluster);
    schedule(&cluster, 0, false);
    wait_for_warning(&cluster, true);

    let file = cluster.home().join("saved");
    cluster.save(&file);
    let restored = Cluster::builder().nodes(1).restored_from(&file).build();
    wait_for_warning(&restored, false);

    cluster.kvctl_line("cert issue app").ok();
    let as_client = "--cert app.pem --key app.key backup forget-schedule";
    cluster.kvctl_line(as_client).expect_code(6);
    for _ in 0..2 {
        cluster.kvctl_line("backup forget-schedule").ok();
        wait_for_warning(&cluster, false);
    }
}
