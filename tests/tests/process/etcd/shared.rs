//! Tests that share one node, and change only their own keys.

use std::process::Stdio;

use bytes::Bytes;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::Status;
use kvd_etcd_proto::{
    AuthUserAddRequest, Empty, Error, HeaderResponse, LockRequest, LockResponse, Method,
    UnlockRequest,
};
use kvd_tests::etcd_calls::*;
use kvd_tests::{Cluster, EtcdAccess, SharedCluster, open_runtime};
use tokio::task::JoinHandle;

fn with_shared_cluster(test: impl AsyncFnOnce(&Cluster)) {
    static SHARED: SharedCluster = SharedCluster::new();
    let cluster = SHARED.get(|| Cluster::builder().nodes(1).etcd(EtcdAccess::Plain).build());
    open_runtime().block_on(test(&cluster));
}

fn lock(
    client: &Client,
    name: &'static str,
    lease: i64,
) -> JoinHandle<Result<LockResponse, Status>> {
    let (client, name) = (client.clone(), name.into());
    tokio::spawn(async move { client.call(Method::Lock, LockRequest { name, lease }).await })
}

async fn unlock(client: &Client, held: LockResponse) {
    let request = UnlockRequest { key: held.key };
    let _: HeaderResponse = client
        .call(Method::Unlock, request)
        .await
        .expect("an unlock");
}

async fn wait_for_participants(client: &Client, count: i64) {
    let counted = async || range(client, prefixed("job/")).await.count == count;
    soon("the participants", counted).await;
}

/// kvd's own limits are lower. Its pages must still get past such keys.
#[test]
fn keys_and_values_may_be_as_large_as_in_etcd() {
    with_shared_cluster(async |cluster| {
        let client = cluster.etcd_client(0);
        let value = Bytes::from(vec![b'v'; 1_500_000]);
        for key in ["k".repeat(65_536), "l".repeat(5_000), "m".to_owned()] {
            put(&client, &key, value.clone()).await;
        }
        assert_eq!(range(&client, prefixed("k")).await.kvs[0].value, value);
        assert_eq!(
            cluster.kvctl_line("export").ok().matches("vvv\n").count(),
            3
        );
        let longer = put_of(&"k".repeat(65_537), "");
        assert_refused(try_put(&client, longer).await, Error::RequestTooLarge);
    });
}

#[test]
fn locks_of_both_apis_take_turns() {
    with_shared_cluster(async |cluster| {
        let client = cluster.etcd_client(0);
        let first = lock(&client, "job", grant(&client).await)
            .await
            .unwrap()
            .unwrap();
        let mut command = cluster.kvctl_command(&["lock", "job", "--", "cat"]);
        let mut second = command.stdin(Stdio::piped()).spawn().unwrap();
        wait_for_participants(&client, 2).await;
        let third = lock(&client, "job", 0);
        wait_for_participants(&client, 3).await;

        unlock(&client, first).await;
        let while_second_holds = put(&client, "other", "").await;
        assert!(second.wait().unwrap().success());
        assert!(revision(third.await.unwrap().unwrap().header) > while_second_holds);
    });
}

#[test]
fn holder_with_a_negative_lease_keeps_kvctl_out() {
    with_shared_cluster(async |cluster| {
        let client = cluster.etcd_client(0);
        let request = kvd_etcd_proto::LeaseGrantRequest { ttl: 600, id: -26 };
        let _: HeaderResponse = client.call(Method::LeaseGrant, request).await.unwrap();
        assert_eq!(
            lock(&client, "task", -26).await.unwrap().unwrap().key,
            "task/-1a"
        );
        cluster
            .kvctl_line("lock task --no-wait -- true")
            .expect_code(4);
    });
}

#[test]
fn password_that_cannot_be_kept_is_refused_with_its_cause() {
    with_shared_cluster(async |cluster| {
        for (password, hashed, cause) in [
            (String::new(), "JDJhJDEw", "hashedPassword"),
            ("x".repeat(1_025), "", "password"),
        ] {
            let request = AuthUserAddRequest {
                name: "app".to_owned(),
                password,
                options: None,
                hashed_password: hashed.to_owned(),
            };
            let added = cluster
                .etcd_client(0)
                .call::<Empty>(Method::UserAdd, request)
                .await;
            let status = added.unwrap_err();
            assert!(status.message().contains(cause), "{status}");
        }
    });
}
