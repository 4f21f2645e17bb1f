//! Tests members, alarms, snapshots and probes.

use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::{
    AlarmAction, AlarmRequest, AlarmResponse, AlarmType, Empty, Error, HashKvRequest,
    HashKvResponse, MemberAddRequest, MemberAddResponse, MemberId, MemberListRequest,
    MembersResponse, Method, MoveLeaderRequest, SnapshotResponse, StatusResponse,
};
use kvd_tests::etcd_calls::*;
use kvd_tests::{Cluster, EtcdAccess, http_request, open_runtime};

async fn members(client: &Client) -> MembersResponse {
    let request = MemberListRequest { linearizable: true };
    client
        .call(Method::MemberList, request)
        .await
        .expect("members")
}

async fn status(client: &Client) -> StatusResponse {
    client
        .call(Method::Status, Empty {})
        .await
        .expect("a status")
}

fn probe(cluster: &Cluster, path: &str) -> (u16, String) {
    let answer = http_request(cluster.nodes[0].etcd(), "GET", path, &[], b"").expect("an answer");
    (answer.code, answer.text())
}

#[test]
fn follower_takes_changes_of_members_and_only_the_leader_moves() {
    let cluster = &mut Cluster::builder().etcd(EtcdAccess::Plain).steady().build();
    open_runtime().block_on(async {
        let leader = cluster.leader();
        let (client, at_leader) = (
            cluster.etcd_client((leader + 1) % 3),
            cluster.etcd_client(leader),
        );
        let lists_urls = async || {
            let listed = members(&client).await.members.into_iter();
            let urls: Vec<String> = listed.flat_map(|member| member.client_urls).collect();
            cluster.etcd_urls().iter().all(|url| urls.contains(url))
        };
        soon("the URLs", lists_urls).await;

        let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let peer_urls = vec![format!("https://{}", silent.local_addr().unwrap())];
        let request = MemberAddRequest {
            peer_urls,
            is_learner: false,
        };
        let add = async || {
            client
                .call::<MemberAddResponse>(Method::MemberAdd, request.clone())
                .await
        };
        let new = add().await.unwrap().member.unwrap();
        assert!(new.is_learner && new.name.is_empty() && new.peer_urls == request.peer_urls);
        assert_refused(add().await, Error::PeerUrlExists);
        let change = async |method| {
            client
                .call::<MembersResponse>(method, MemberId { id: new.id })
                .await
        };
        assert_refused(change(Method::MemberPromote).await, Error::LearnerNotReady);
        assert_eq!(change(Method::MemberRemove).await.unwrap().members.len(), 3);
        assert_refused(change(Method::MemberRemove).await, Error::MemberNotFound);

        let target_id = status(&client).await.header.unwrap().member_id;
        let moved = async |at: &Client| {
            at.call::<Empty>(Method::MoveLeader, MoveLeaderRequest { target_id })
                .await
        };
        assert_refused(moved(&client).await, Error::NotLeader);
        moved(&at_leader).await.unwrap();
        assert_eq!(status(&at_leader).await.leader, target_id);
    });
}

#[test]
fn follower_answers_its_own_removal() {
    with_cluster(3, async |cluster| {
        let follower = (cluster.leader() + 1) % 3;
        let client = cluster.etcd_client(follower);
        let id = status(&client).await.header.unwrap().member_id;
        let left: MembersResponse = client
            .call(Method::MemberRemove, MemberId { id })
            .await
            .unwrap();
        assert_eq!(left.members.len(), 2);
    });
}

#[test]
fn client_without_an_administrators_rights_compacts_but_does_not_operate() {
    let mut cluster = Cluster::builder().etcd(EtcdAccess::Tls).steady().build();
    let follower = (cluster.leader() + 1) % 3;
    open_runtime().block_on(async {
        let plain = format!("http://{}", cluster.nodes[follower].etcd());
        let client = kvd_tests::etcd_client(&plain, None);
        let revision = put(&client, "a", "").await;
        let compaction = kvd_etcd_proto::CompactionRequest {
            revision,
            physical: false,
        };
        client
            .call::<Empty>(Method::Compact, compaction)
            .await
            .unwrap();

        let id = status(&client).await.leader;
        let removed = client
            .call::<Empty>(Method::MemberRemove, MemberId { id })
            .await;
        assert_refused(removed, Error::PermissionDenied);
        let raised = client
            .call::<Empty>(
                Method::Alarm,
                alarm(AlarmAction::Activate, AlarmType::Corrupt),
            )
            .await;
        assert_refused(raised, Error::PermissionDenied);
        assert_refused(
            client.call::<Empty>(Method::Snapshot, Empty {}).await,
            Error::PermissionDenied,
        );
    });
}

fn alarm(action: AlarmAction, alarm: AlarmType) -> AlarmRequest {
    AlarmRequest {
        action: action as i32,
        member_id: 0,
        alarm: alarm as i32,
    }
}

#[test]
fn alarm_stops_puts_and_health_across_a_restart_until_it_is_cleared() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        put(&client, "a", "").await;
        let raise = alarm(AlarmAction::Activate, AlarmType::NoSpace);
        let _: AlarmResponse = client.call(Method::Alarm, raise).await.unwrap();
        cluster.nodes[0].stop();
        cluster.start_all();
        cluster.leader();

        let client = cluster.etcd_client(0);
        assert_eq!(delete(&client, "a").await.deleted, 1);
        assert_refused(try_put(&client, put_of("a", "")).await, Error::NoSpace);
        let unhealthy = r#"{"health":"false","reason":"ALARM NOSPACE"}"#;
        assert_eq!(probe(cluster, "/health"), (503, unhealthy.to_owned()));
        assert_eq!(probe(cluster, "/health?exclude=NOSPACE").0, 200);
        let clear = alarm(AlarmAction::Deactivate, AlarmType::None);
        let cleared: AlarmResponse = client.call(Method::Alarm, clear).await.unwrap();
        assert_eq!(cleared.alarms.len(), 1);
        put(&client, "a", "").await;
    });
}

#[test]
fn probes_tell_a_living_node_from_a_ready_one() {
    with_cluster(2, async |cluster| {
        put(&cluster.etcd_client(0), "a", "").await;
        assert_eq!(probe(cluster, "/readyz"), (200, "ok\n".to_owned()));
        assert!(
            probe(cluster, "/metrics")
                .1
                .contains("\netcd_server_has_leader 1\n")
        );
        cluster.kvctl_line("node drain n1 --force").ok();
        let paths = ["/readyz", "/readyz/linearizable_read", "/readyz/unknown"];
        kvd_tests::eventually("n1 to know its successor", || {
            paths.map(|path| probe(cluster, path).0) == [503, 200, 404]
        });
        cluster.kvctl_line("node drain n1 --undo").ok();
        cluster.nodes[1].kill();
        let codes = [
            "/readyz",
            "/health",
            "/health?serializable=true",
            "/livez",
            "/version",
        ];
        assert_eq!(
            codes.map(|path| probe(cluster, path).0),
            [503, 503, 200, 200, 200]
        );
    });
}

#[test]
fn snapshot_has_the_ending_of_etcd_and_restores_the_same_keys() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        fill(&client, "k", 100, vec![1; 10_000].into()).await;
        let request = futures_util::stream::iter([Empty {}]);
        let mut parts = client
            .stream::<SnapshotResponse>(Method::Snapshot, request)
            .await
            .unwrap();
        let mut bytes = Vec::new();
        while let Some(part) = parts.message().await.unwrap() {
            bytes.extend(part.blob);
            assert_eq!(part.remaining_bytes == 0, bytes.len() % 512 == 32);
        }
        let file = cluster.home().join("etcd.db");
        for wrong in [&bytes[..bytes.len() - 1], &[&bytes[..], &[0]].concat()] {
            std::fs::write(&file, wrong).unwrap();
            let inspected = cluster.kvctl(&["backup", "inspect", file.to_str().unwrap()]);
            assert!(
                inspected.stderr.contains("bytes after the end"),
                "{}",
                inspected.stderr
            );
        }
        std::fs::write(&file, bytes).unwrap();

        let restored = Cluster::builder()
            .nodes(1)
            .etcd(EtcdAccess::Plain)
            .restored_from(&file)
            .build();
        let other = restored.etcd_client(0);
        let hash = async |of: &Client| {
            of.call::<HashKvResponse>(Method::HashKv, HashKvRequest::default())
                .await
                .unwrap()
                .hash
        };
        assert_eq!(range(&other, prefixed("k")).await.count, 100);
        assert_eq!(hash(&other).await, hash(&client).await);
        put(&other, "k", "").await;
        assert_ne!(hash(&other).await, hash(&client).await);
    });
}
