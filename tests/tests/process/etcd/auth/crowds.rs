//! Tests that clients with passwords do not keep each other out.

use kvd_etcd_proto::{
    Error, MemberListRequest, MembersResponse, Method, WatchCreateRequest, WatchRequest,
};
use kvd_tests::etcd_calls::{Watching, assert_refused, with_cluster};
use kvd_tests::{Cluster, EtcdAccess, Https, Presented, open_runtime};
use tokio::task::JoinSet;

use super::tokens::without_certificate;
use super::{PASSWORD, admin, bearing, enable, log_in, read};

fn is_open(connection: &mut Https) -> bool {
    connection
        .send("GET /version HTTP/1.1\r\nHost: node.kvd\r\n\r\n")
        .is_ok()
        && connection.read_until("}").is_ok()
}

#[test]
fn idle_connections_stay_until_a_user_needs_their_place() {
    let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain);
    let cluster = builder.set("limits", "etcd_clients", 101).build();
    open_runtime().block_on(async {
        let (admin, ca) = (admin(&cluster), cluster.secret("ca.pem"));
        enable(&admin).await;
        let mut idle = Vec::new();
        for _ in 0..100 {
            let mut connection =
                Https::connect(cluster.nodes[0].etcd(), &ca, Presented::Nothing).unwrap();
            assert!(is_open(&mut connection));
            idle.push(connection);
        }
        log_in(&without_certificate(&cluster), PASSWORD)
            .await
            .unwrap();
        assert_eq!(idle.iter_mut().map(is_open).filter(|it| *it).count(), 99);
    });
}

#[test]
#[ignore = "slow"]
fn all_get_in_when_they_log_in_at_once() {
    with_cluster(1, async |cluster| {
        enable(&admin(cluster)).await;
        let apart = (0..300).map(|_| without_certificate(cluster));
        let together = vec![without_certificate(cluster); 300];
        let logins: JoinSet<_> = apart
            .chain(together)
            .map(async |it| log_in(&it, PASSWORD).await)
            .collect();
        for token in logins.join_all().await {
            token.unwrap();
        }
    });
}

#[test]
fn wrong_password_does_not_share_the_check_of_a_right_one() {
    with_cluster(1, async |cluster| {
        enable(&admin(cluster)).await;
        let client = without_certificate(cluster);
        let [first, second, wrong] = [PASSWORD, PASSWORD, "wrong"].map(|it| log_in(&client, it));
        let (first, second, wrong) = tokio::join!(biased; first, second, wrong);
        first.and(second).unwrap();
        assert_refused(wrong, Error::AuthFailed);
    });
}

#[test]
fn every_stream_with_an_old_token_is_told_to_log_in() {
    with_cluster(1, async |cluster| {
        enable(&admin(cluster)).await;
        let (stale, mut streams) = (bearing(&without_certificate(cluster), "stale"), Vec::new());
        for _ in 0..300 {
            let mut stream = Watching::open(&stale).await;
            stream.send(WatchRequest {
                create_request: Some(WatchCreateRequest::default()),
                ..WatchRequest::default()
            });
            assert!(
                stream
                    .next()
                    .await
                    .cancel_reason
                    .ends_with("invalid auth token")
            );
            streams.push(stream);
        }
    });
}

#[test]
fn client_urls_are_listed_before_a_login() {
    with_cluster(1, async |cluster| {
        enable(&admin(cluster)).await;
        let stranger = without_certificate(cluster);
        let list: MembersResponse = stranger
            .call(Method::MemberList, MemberListRequest::default())
            .await
            .unwrap();
        assert_eq!(
            (
                list.members[0].client_urls.len(),
                list.members[0].peer_urls.len()
            ),
            (1, 0)
        );
        assert_refused(read(&stranger, "app/").await, Error::UserEmpty);
    });
}
