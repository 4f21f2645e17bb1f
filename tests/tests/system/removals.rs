//! No number of removed members stops a node, or lets one of them return.

use std::ops::Range;
use std::time::Duration;

use kvd::client::{Client, ClientError, MemberRequest};
use kvd_api::protocol::MemberAddress;
use kvd_tests::{Cluster, PATIENCE, binaries, client_options, open_runtime};

use crate::namespaces::with_namespaces;
use crate::released::with_0_1_2;

/// Members that come and go in one change.
const BATCH: usize = 10;

/// Adds members that never start, and removes them. Their ids are as long as random ones.
fn come_and_go(cluster: &Cluster, ports: Range<u16>, timeout: Duration) -> Result<(), ClientError> {
    let member = |port: u16| MemberAddress {
        name: format!("m{port}"),
        id: u64::MAX - u64::from(port),
        address: format!("127.0.0.2:{port}"),
    };
    open_runtime().block_on(async {
        let client = Client::new(client_options(cluster, timeout));
        for batch in Vec::from_iter(ports.map(member)).chunks(BATCH) {
            let add = batch.iter().cloned().map(MemberRequest::Add);
            let names = batch.iter().map(|it| it.name.clone());
            let remove = names.map(|name| MemberRequest::Remove { name });
            client.change_members(add.collect(), false).await?;
            client.change_members(remove.collect(), false).await?;
        }
        Ok(())
    })
}

#[test]
fn nodes_start_after_2000_removals_and_the_first_removed_one_stays_out() {
    with_namespaces(
        || Ok(()),
        || {
            let mut cluster = Cluster::builder().nodes(4).build();
            cluster.kvctl_line("set color red").ok();
            let mut first = cluster.nodes.pop().unwrap();
            first.stop();
            cluster.kvctl_line("member remove n4 --yes").ok();
            come_and_go(&cluster, 1..2_001, PATIENCE).unwrap();

            for node in &mut cluster.nodes {
                node.kill();
            }
            // It dials them while they replay the tables that list it.
            first.start();
            cluster.start_all();
            assert_eq!(first.wait_exit(PATIENCE).code(), Some(67));
            cluster.kvctl_line("health --require-all --wait 60s").ok();
            let read = cluster.kvctl_line("get color --timeout 60s");
            assert_eq!(read.ok().trim(), "red");
        },
    );
}

#[test]
fn cluster_that_its_removals_have_stopped_starts_after_the_upgrade() {
    with_0_1_2(|release| {
        let run = || {
            let builder = Cluster::builder().nodes(1).programs(&release.programs);
            let mut cluster = builder.build();
            cluster.kvctl_line("set color red").ok();
            come_and_go(&cluster, 1..2_001, Duration::from_secs(10)).unwrap_err();
            assert_eq!(cluster.nodes[0].wait_exit(PATIENCE).code(), Some(74));
            cluster.nodes[0].program.clone_from(&binaries().kvd);
            cluster.start_all();
            // The node replays all changes first, and the last learners never answer.
            let read = cluster.kvctl_at(0, &["get", "color", "--timeout", "60s"]);
            assert_eq!(read.ok().trim(), "red");
            come_and_go(&cluster, 3_001..3_101, PATIENCE).unwrap();
        };
        with_namespaces(|| Ok(()), run);
    });
}
