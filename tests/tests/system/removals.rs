//! No number of removed members stops a node, or lets one of them return.

use std::ops::Range;

use kvd::client::{Client, ClientError, MemberRequest};
use kvd_api::protocol::MemberAddress;
use kvd_tests::{Cluster, PATIENCE, client_options, open_runtime};

use crate::namespaces::with_namespaces;

/// Members that come and go in one change.
const BATCH: usize = 10;

/// Adds members that never start, and removes them. Their ids are as long as random ones.
fn come_and_go(cluster: &Cluster, ports: Range<u16>) -> Result<(), ClientError> {
    let member = |port: u16| MemberAddress {
        name: format!("m{port}"),
        id: u64::MAX - u64::from(port),
        address: format!("127.0.0.2:{port}"),
    };
    open_runtime().block_on(async {
        let client = Client::new(client_options(cluster, PATIENCE));
        for batch in ports.map(member).collect::<Vec<_>>().chunks(BATCH) {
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
            come_and_go(&cluster, 1..2_001).unwrap();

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
