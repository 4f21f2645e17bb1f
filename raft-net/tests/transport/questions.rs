//! Questions between nodes that have no link.

use std::time::Duration;

use bytes::Bytes;
use raft_net::pki::Authority;
use raft_net::{ClusterId, ConnectError, NetEvent, Question, ask};

use crate::common::{Node, any_port, authority, credentials, name, node_credentials};
use crate::stranger::Stranger;

const PATIENCE: Duration = Duration::from_secs(20);

async fn question(node: &mut Node) -> Question {
    let question = |event| match event {
        NetEvent::Question(question) => Some(question),
        NetEvent::PeerUp { .. } => panic!("a question makes no link"),
        _ => None,
    };
    node.until(question).await
}

#[tokio::test]
async fn node_that_is_no_peer_gets_an_answer_and_no_link() {
    let authority = authority();
    let mut asked = Node::start(&node_credentials(&authority, 1), 1, 1, any_port());
    let (address, own) = (asked.address().address, node_credentials(&authority, 2));
    let answering = async {
        let question = question(&mut asked).await;
        assert_eq!((question.from, &question.payload[..]), (2, &b"who"[..]));
        question.answer(Bytes::from_static(b"me"));
    };
    let asking = ask(&address, &own, Bytes::from_static(b"who"), PATIENCE);
    let answer = tokio::join!(asking, answering).0.unwrap();
    assert_eq!((answer.node, answer.name), (1, name(1)));
    assert_eq!(answer.payload.as_deref(), Some(&b"me"[..]));
    assert!(asked.endpoint.peer_stats(2).is_none());

    let asking = ask(&address, &own, Bytes::new(), PATIENCE);
    let dropped = tokio::join!(asking, async { drop(question(&mut asked).await) }).0;
    assert!(
        matches!(dropped, Err(ConnectError::Rejected(_))),
        "{dropped:?}"
    );
}

#[tokio::test]
async fn only_nodes_of_the_cluster_may_ask() {
    let authority = authority();
    let asked = Node::start(&node_credentials(&authority, 1), 1, 1, any_port());
    let client = credentials(&authority, &authority.issue_client("app", 9).unwrap());
    let other = Authority::create(ClusterId(77), "other", 9).unwrap();
    for own in [client, node_credentials(&other, 2)] {
        let error = ask(&asked.address().address, &own, Bytes::new(), PATIENCE).await;
        let is_refused = matches!(
            error,
            Err(ConnectError::Rejected(_) | ConnectError::BadServer { .. })
        );
        assert!(is_refused, "{error:?}");
    }
}

#[tokio::test]
async fn question_of_a_release_before_0_1_4_is_refused_and_reported() {
    let authority = authority();
    let mut asked = Node::start(&node_credentials(&authority, 1), 1, 1, any_port());
    let remote = asked.address().address.parse().unwrap();
    let own = authority.issue_node(&name(2), 2, 9, &[]).unwrap();
    let alpn = b"kvd-question/1";
    let asker = Stranger::connect(remote, "node.kvd", alpn, &authority, Some(&own)).await;
    let asker = asker.unwrap();
    let too_old = |event| match event {
        NetEvent::TooOld { node, .. } => node.node_id(),
        NetEvent::Question(_) => panic!("the question is passed on"),
        _ => None,
    };
    assert_eq!(asked.until(too_old).await, 2);
    let reason = asker.connection.closed().await.to_string();
    assert!(reason.contains("no common protocol version"), "{reason}");
}
