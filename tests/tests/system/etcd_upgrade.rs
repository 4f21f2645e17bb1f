//! Tests the etcd API in a cluster that still has members of a release.

use kvd_etcd_proto::client::tonic::Status;
use kvd_etcd_proto::{Method, PutRequest, PutResponse, RangeRequest, RangeResponse};
use kvd_tests::{Cluster, EtcdAccess, eventually, open_runtime};

use crate::released::with_0_1_4;
use crate::upgrade::upgrade;

/// After each step, every node serves a write, and the next one has it.
#[test]
fn etcd_api_serves_through_old_and_new_nodes() {
    with_0_1_4(|release| {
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
