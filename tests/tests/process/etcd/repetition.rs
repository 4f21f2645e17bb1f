//! Tests that a status makes clients repeat what is harmless, and nothing else.

use kvd_etcd_proto::client::tonic::Code;
use kvd_etcd_proto::{AuthenticateRequest, AuthenticateResponse, Error, Method};
use kvd_tests::etcd_calls::{put, put_of, try_put};
use kvd_tests::{Cluster, EtcdAccess, open_runtime};

#[test]
#[ignore = "slow"]
fn without_a_quorum_logins_may_be_repeated_and_begun_writes_may_not() {
    let builder = Cluster::builder().nodes(2).etcd(EtcdAccess::Plain);
    // The leader must still lead when the writes arrive.
    let mut cluster = builder.set("raft", "election_timeout", "2s").build();
    open_runtime().block_on(async {
        let leader = cluster.leader();
        let client = cluster.etcd_client(leader);
        put(&client, "a", "").await;
        cluster.nodes[1 - leader].pause();
        let strict = client.clone().with("hasleader", "true".parse().unwrap());
        let login = client.call(Method::Authenticate, AuthenticateRequest::default());
        let (first, second, login) = tokio::join!(
            try_put(&client, put_of("b", "")),
            try_put(&strict, put_of("c", "")),
            login
        );
        for status in [first.unwrap_err(), second.unwrap_err()] {
            assert_eq!(
                (status.code(), Error::of(&status)),
                (Code::Unknown, Some(Error::Timeout))
            );
        }
        let status = login.map(drop::<AuthenticateResponse>).unwrap_err();
        assert_eq!(
            (status.code(), Error::of(&status)),
            (Code::Unavailable, None)
        );
    });
}
