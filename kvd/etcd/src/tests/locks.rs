//! Tests the services `Lock` and `Election`.

use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::Status;
use kvd_etcd_proto::{
    CampaignRequest, CampaignResponse, Error, HeaderResponse, LeaderRequest, LeaderResponse,
    LeaseId, LockRequest, LockResponse, Method, ProclaimRequest, ResignRequest, UnlockRequest,
};
use tokio::task::JoinHandle;

use super::calls::*;
use super::served::with_server;

fn lock(client: &Client, lease: i64) -> JoinHandle<Result<LockResponse, Status>> {
    let (client, name) = (client.clone(), "job".into());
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
    soon(counted).await;
}

#[test]
fn waiter_leaves_with_its_call_or_its_lease_and_never_gets_the_lock() {
    with_server(async |server| {
        let client = server.client();
        let holder = lock(&client, 0).await.unwrap().unwrap();
        let id = grant(&client).await;
        let waiters = [lock(&client, id), lock(&client, grant(&client).await)];
        wait_for_participants(&client, 3).await;
        let [revoked, cancelled] = waiters;

        let _: HeaderResponse = client
            .call(Method::LeaseRevoke, LeaseId { id })
            .await
            .unwrap();
        assert_refused(revoked.await.unwrap(), Error::SessionExpired);
        cancelled.abort();
        wait_for_participants(&client, 1).await;
        assert_eq!(
            range(&client, prefixed("job/")).await.kvs[0].key,
            holder.key
        );
    });
}

/// The client has given up on the first call, and the server notices that late.
#[test]
fn cancelled_call_leaves_the_key_to_its_repetition() {
    with_server(async |server| {
        let client = server.client();
        let holder = lock(&client, 0).await.unwrap().unwrap();
        let lease = grant(&client).await;
        let first = lock(&client, lease);
        wait_for_participants(&client, 2).await;
        let repeated = lock(&client, lease);
        let is_repeated = async || {
            range(&client, prefixed("job/"))
                .await
                .kvs
                .iter()
                .any(|kv| kv.version == 2)
        };
        soon(is_repeated).await;

        first.abort();
        let cancelled = r#"grpc_code="Canceled",grpc_method="Lock""#;
        let is_cancelled = async || server.metrics().await.contains(cancelled);
        soon(is_cancelled).await;
        put(&client, "after the attempt to leave", "").await;
        unlock(&client, holder).await;
        repeated.await.unwrap().unwrap();
        wait_for_participants(&client, 1).await;
    });
}

#[test]
fn key_leaves_with_the_last_of_its_calls() {
    with_server(async |server| {
        let client = server.client();
        lock(&client, 0).await.unwrap().unwrap();
        let lease = grant(&client).await;
        let calls = [lock(&client, lease), lock(&client, lease)];
        // Each call watches its own key and the one ahead.
        let both_wait = async || server.metric("etcd_debugging_mvcc_watcher_total").await == 4;
        soon(both_wait).await;
        calls.iter().for_each(JoinHandle::abort);
        wait_for_participants(&client, 1).await;
    });
}

#[test]
fn observer_hears_every_leader_and_a_former_leader_cannot_proclaim() {
    with_server(async |server| {
        let client = server.client();
        let campaign = async |value: &'static str| {
            let request = CampaignRequest {
                name: "job".into(),
                lease: 0,
                value: value.into(),
            };
            client
                .call::<CampaignResponse>(Method::Campaign, request)
                .await
                .unwrap()
                .leader
        };
        let leader = campaign("a").await;
        let request = futures_util::stream::iter([LeaderRequest { name: "job".into() }]);
        let mut observed = client
            .stream::<LeaderResponse>(Method::Observe, request)
            .await
            .unwrap();
        let mut next = async || observed.message().await.unwrap().unwrap().kv.unwrap().value;
        assert_eq!(next().await, "a");

        let proclaim = async |value: &'static str| {
            let request = ProclaimRequest {
                leader: leader.clone(),
                value: value.into(),
            };
            client
                .call::<HeaderResponse>(Method::Proclaim, request)
                .await
        };
        proclaim("b").await.unwrap();
        proclaim("c").await.unwrap();
        let resign = ResignRequest {
            leader: leader.clone(),
        };
        let _: HeaderResponse = client.call(Method::Resign, resign).await.unwrap();
        campaign("d").await;
        assert_refused(proclaim("e").await, Error::ElectionNotLeader);
        assert_eq!([next().await, next().await, next().await], ["b", "c", "d"]);
    });
}
