//! Tests the etcd API in a cluster that still has members of a release.

use std::net::TcpStream;

use kvd_etcd_proto::client::tonic::Code;
use kvd_etcd_proto::{Method, PutRequest, PutResponse};
use kvd_tests::{Cluster, etcd_client, eventually, open_runtime};

use crate::released::with_each_release;
use crate::upgrade::{assert_all_serve, upgrade};

#[test]
fn etcd_api_writes_only_when_all_members_can_read_its_commands() {
    with_each_release(|release| {
        let (old, runtime) = (&release.programs, open_runtime());
        let mut cluster = Cluster::builder().programs(old).build();
        cluster.kvctl_line("set before 1").ok();
        let address = cluster.nodes[0].etcd();
        upgrade(&mut cluster, 0);
        cluster.nodes[0].stop();
        cluster.nodes[0].configure(&[("etcd", "listen", address.to_string().into())]);
        cluster.nodes[0].start();
        eventually("the listener", || TcpStream::connect(address).is_ok());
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
            cluster.leader();
            cluster.kvctl(&["leader", "transfer", leader]).ok();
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
