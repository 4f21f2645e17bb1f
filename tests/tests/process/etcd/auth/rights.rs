//! Tests what a user with a limited role may do, and that waiting calls end with its right.

use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::Code;
use kvd_etcd_proto::{
    Empty, Error, LeaderRequest, LeaderResponse, LeaseId, LeaseLeasesResponse,
    LeaseTimeToLiveRequest, LockRequest, LockResponse, Method, PermissionType, PutRequest,
    RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
};
use kvd_tests::etcd_calls::{
    Watching, assert_refused, grant, prefixed, put, put_of, soon, try_put, with_cluster,
};
use kvd_tests::{Cluster, PATIENCE};

use super::{PASSWORD, admin, bearing, change_password, enable, forbid, log_in, permit, read};

/// An administrator, and the user `app`.
async fn clients(cluster: &Cluster) -> (Client, Client) {
    let (admin, plain) = (admin(cluster), cluster.etcd_client(0));
    enable(&admin).await;
    let token = log_in(&plain, PASSWORD).await.expect("a token");
    (admin, bearing(&plain, &token))
}

#[test]
fn only_administrators_operate() {
    use Method::{
        AuthDisable, AuthEnable, Compact, Defragment, Downgrade, Hash, HashKv, MemberAdd,
        MemberList, MemberPromote, MemberRemove, MemberUpdate, MoveLeader, RoleAdd, RoleDelete,
        RoleGet, RoleGrantPermission, RoleList, RoleRevokePermission, Snapshot, Status, UserAdd,
        UserChangePassword, UserDelete, UserGet, UserGrantRole, UserList, UserRevokeRole,
    };
    let maintenance = [Compact, Defragment, Downgrade, Hash, HashKv, Snapshot];
    let members = [
        MemberAdd,
        MemberPromote,
        MemberRemove,
        MemberUpdate,
        MoveLeader,
    ];
    let auth = [AuthDisable, AuthEnable, UserList, RoleList];
    let users = [
        UserAdd,
        UserChangePassword,
        UserDelete,
        UserGet,
        UserGrantRole,
        UserRevokeRole,
    ];
    let roles = [
        RoleAdd,
        RoleDelete,
        RoleGet,
        RoleGrantPermission,
        RoleRevokePermission,
    ];
    let reserved = [&maintenance[..], &members, &auth, &users, &roles].concat();
    with_cluster(1, async |cluster| {
        let (app, nobody) = (clients(cluster).await.1, cluster.etcd_client(0));
        for (client, error) in [(app, Error::PermissionDenied), (nobody, Error::UserEmpty)] {
            for method in &reserved {
                let status = client.call::<Empty>(*method, Empty {}).await.unwrap_err();
                assert_eq!(Error::of(&status), Some(error), "{method:?}: {status}");
            }
            for method in [Status, MemberList, Method::Alarm] {
                client.call::<Empty>(method, Empty {}).await.unwrap();
            }
        }
    });
}

/// The node cannot know whether the caller was revoked.
#[test]
#[ignore = "slow"]
fn node_without_a_quorum_gives_no_snapshot() {
    with_cluster(2, async |cluster| {
        let client = cluster.etcd_client(0);
        put(&client, "a", "").await;
        cluster.nodes[1].kill();
        let answer = client.call::<Empty>(Method::Snapshot, Empty {}).await;
        assert_eq!(answer.unwrap_err().code(), Code::Unavailable);
    });
}

#[test]
fn keys_and_leases_of_others_tell_nothing() {
    with_cluster(1, async |cluster| {
        let (admin, app) = clients(cluster).await;
        let (theirs, own) = (grant(&admin).await, grant(&app).await);
        let leased = |key, lease| PutRequest {
            lease,
            ..put_of(key, "")
        };
        try_put(&admin, leased("other/a", theirs)).await.unwrap();
        try_put(&app, leased("app/a", own)).await.unwrap();

        let listed: LeaseLeasesResponse = app.call(Method::LeaseLeases, Empty {}).await.unwrap();
        assert_eq!(listed.leases, [LeaseId { id: own }]);
        let times = |id| LeaseTimeToLiveRequest { id, keys: true };
        let _: Empty = app.call(Method::LeaseTimeToLive, times(own)).await.unwrap();
        // Without the right, the revision would be refused as one of the future.
        let future = RangeRequest {
            revision: 999,
            ..prefixed("other/")
        };
        let txn = TxnRequest {
            success: vec![RequestOp {
                request_range: Some(future.clone().into()),
                ..RequestOp::default()
            }],
            ..TxnRequest::default()
        };
        let refused: [Result<Empty, _>; 6] = [
            app.call(Method::Range, future).await,
            app.call(Method::Txn, txn).await,
            app.call(Method::Put, leased("app/b", theirs)).await,
            app.call(Method::LeaseTimeToLive, times(theirs)).await,
            app.call(Method::LeaseRevoke, LeaseId { id: theirs }).await,
            app.call(Method::LeaseKeepAlive, LeaseId { id: theirs })
                .await,
        ];
        for answer in refused {
            assert_refused(answer, Error::PermissionDenied);
        }
    });
}

#[test]
fn watcher_ends_with_its_right_and_the_others_go_on() {
    with_cluster(1, async |cluster| {
        let (admin, app) = clients(cluster).await;
        permit(&admin, "lent/", PermissionType::Read).await;
        let mut stream = Watching::open(&app).await;
        for prefix in ["app/", "lent/"] {
            stream.create(prefix, WatchCreateRequest::default()).await;
        }
        // No key changes, so only the change of the rights can wake it.
        forbid(&admin, "lent/").await;
        let ended = stream.next().await;
        assert!(ended.canceled && ended.watch_id == 1, "{ended:?}");
        assert!(ended.cancel_reason.ends_with("permission denied"));

        put(&admin, "lent/a", "").await;
        put(&admin, "app/a", "").await;
        let events = stream.next().await.events;
        assert_eq!(events[0].kv.as_ref().unwrap().key, "app/a");

        change_password(&admin, "").await;
        let ended = stream.next().await;
        assert!(ended.canceled && ended.watch_id == 0, "{ended:?}");
        assert!(ended.cancel_reason.ends_with("invalid auth token"));
    });
}

#[test]
fn waiter_and_observer_end_with_their_right() {
    with_cluster(1, async |cluster| {
        let (admin, app) = clients(cluster).await;
        let lock = || LockRequest {
            name: "app/lock".into(),
            lease: 0,
        };
        let held: LockResponse = admin.call(Method::Lock, lock()).await.unwrap();
        let request = futures_util::stream::iter([LeaderRequest { name: lock().name }]);
        let observed = app.stream::<LeaderResponse>(Method::Observe, request);
        let mut observed = observed.await.unwrap();
        observed.message().await.unwrap();
        let queue = async || read(&admin, "app/lock/").await.unwrap();
        let take_right = async {
            soon("the waiter", async || queue().await.len() == 2).await;
            permit(&admin, "app/", PermissionType::Write).await;
        };
        let waiting = app.call::<Empty>(Method::Lock, lock());
        let all = async { tokio::join!(waiting, observed.message(), take_right) };
        let (waited, seen, ()) = tokio::time::timeout(PATIENCE, all).await.unwrap();
        assert_refused(waited, Error::PermissionDenied);
        assert_refused(seen, Error::PermissionDenied);
        let holder = [held.key];
        soon("the waiter to leave", async || queue().await == holder).await;
    });
}
