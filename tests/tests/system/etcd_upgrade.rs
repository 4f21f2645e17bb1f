//! Tests the etcd API in a cluster that still has members of a release.

use kvd_etcd_proto::client::tonic::{Code, Status};
use kvd_etcd_proto::{Method, PutRequest, PutResponse, RangeRequest, RangeResponse};
use kvd_tests::{Cluster, EtcdAccess, etcd_client, eventually, open_runtime};

use crate::released::{with_each_0_1_0, with_each_since_0_1_1};
use crate::upgrade::{assert_all_serve, upgrade};

#[test]
fn etcd_api_writes_only_when_all_members_can_read_its_commands() {
    with_each_0_1_0(|release| {
        let (old, runtime) = (&release.programs, open_runtime());
        let mut cluster = Cluster::builder().programs(old).build();
        cluster.kvctl_line("set before 1").ok();
        let address = cluster.nodes[0].etcd();
        upgrade(&mut cluster, 0);
        cluster.nodes[0].stop();
        cluster.nodes[0].configure(&[("etcd", "listen", address.to_string().into())]);
        cluster.nodes[0].start();
        // Before a node has met another member, it cannot know that they are older.
        eventually("n1 to know the leader", || {
            cluster.view(0).is_some_and(|view| view.leader.is_some())
        });
        let put = || {
            let request = PutRequest {
                key: "a".into(),
                ..PutRequest::default()
            };
            let client = async { etcd_client(&format!("http://{address}"), None) };
            runtime.block_on(async { client.await.call::<PutResponse>(Method::Put, request).await })
        };

        // The first refusal comes from an old leader, the second from a new one.
        for leader in ["n2", "n1"] {
            // The first release refuses a transfer to the leader itself.
            let present = cluster.leader();
            if cluster.nodes[present].name != leader {
                cluster.kvctl(&["leader", "transfer", leader]).ok();
            }
            let status = put().unwrap_err();
            assert_eq!(status.code(), Code::Unavailable, "{status}");
            assert!(
                status.message().contains("all members are upgraded"),
                "{status}"
            );
        }
        assert_all_serve(&mut cluster, old);

        upgrade(&mut cluster, 1);
        upgrade(&mut cluster, 2);
        eventually("a write", || put().is_ok());
        assert_all_serve(&mut cluster, old);
    });
}

/// After each step, every node serves a write, and the next one has it.
#[test]
fn etcd_api_serves_through_old_and_new_nodes() {
    with_each_since_0_1_1(|release| {
        let builder = Cluster::builder().programs(&release.programs);
        let (mut cluster, runtime) = (builder.etcd(EtcdAccess::Tls).build(), open_runtime());
        for upgraded in 0..3 {
            upgrade(&mut cluster, upgraded);
            for node in 0..3 {
                let key = format!("{upgraded}/{node}");
                eventually("a write and a read", || {
                    let passed = put_and_count(&cluster, [node, (node + 1) % 3], &key);
                    let count = runtime.block_on(passed);
                    count.inspect(|count| assert_eq!(*count, 1)).is_ok()
                });
            }
        }
    });
}

/// Writes a key through one node, and counts it through another one.
async fn put_and_count(cluster: &Cluster, nodes: [usize; 2], key: &str) -> Result<i64, Status> {
    let [writer, reader] = nodes.map(|node| cluster.etcd_client(node));
    let put = PutRequest {
        key: key.to_owned().into(),
        ..PutRequest::default()
    };
    let range = RangeRequest {
        key: put.key.clone(),
        ..RangeRequest::default()
    };
    writer.call::<PutResponse>(Method::Put, put).await?;
    let found = reader.call::<RangeResponse>(Method::Range, range).await?;
    Ok(found.count)
}
