//! Addresses are hints: a link is made if either side can reach the other, and there is only one.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use crate::common::{Node, any_port, authority, hello, introduce, node_credentials};
use crate::stranger::try_to_be_served;
use raft_net::{Lane, PEER_ALPN, PeerAddress};

/// An address that receives datagrams and never answers, as long as the socket exists.
fn silent() -> (UdpSocket, String) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = socket.local_addr().unwrap().to_string();
    (socket, address)
}

fn elsewhere(node: &Node, address: &str) -> PeerAddress {
    PeerAddress {
        address: address.to_owned(),
        ..node.address()
    }
}

/// Messages pass in both directions.
async fn assert_linked(first: &mut Node, second: &mut Node) {
    first.up(second.id).await;
    second.up(first.id).await;
    first.send(second.id, Lane::Bulk, "there").unwrap();
    assert_eq!(&second.message().await.2[..], b"there");
    second.send(first.id, Lane::Urgent, "back").unwrap();
    assert_eq!(&first.message().await.2[..], b"back");
}

/// A node has moved: it knows the other one, which dials its old address. It works whichever has
/// the lower id.
#[tokio::test]
async fn link_stands_if_only_one_side_can_reach_the_other() {
    let authority = authority();
    let (_socket, old) = silent();
    for (moved, other) in [(1, 2), (2, 1)] {
        let mut moved = Node::start(&node_credentials(&authority, moved), moved, 1, any_port());
        let mut other = Node::start(&node_credentials(&authority, other), other, 1, any_port());
        other.endpoint.set_peers(vec![elsewhere(&moved, &old)]);
        moved.endpoint.set_peers(vec![other.address()]);
        assert_linked(&mut moved, &mut other).await;
        let stats = other.endpoint.peer_stats(moved.id).unwrap();
        assert_eq!(stats.remote, moved.endpoint.local_addr());
    }
}

/// Both addresses are wrong, and one side gets a hint.
#[tokio::test]
async fn hint_leads_to_a_peer_that_has_moved() {
    let authority = authority();
    let (_socket, old) = silent();
    for (told, other) in [(1, 2), (2, 1)] {
        let mut told = Node::start(&node_credentials(&authority, told), told, 1, any_port());
        let mut other = Node::start(&node_credentials(&authority, other), other, 1, any_port());
        other.endpoint.set_peers(vec![elsewhere(&told, &old)]);
        told.endpoint.set_peers(vec![elsewhere(&other, &old)]);
        let hint = other.endpoint.local_addr().to_string();
        assert!(
            !told
                .endpoint
                .answers(other.id, &told.address().address)
                .await
        );
        assert!(told.endpoint.answers(other.id, &hint).await);
        told.endpoint.set_hints(other.id, vec![old.clone(), hint]);
        assert_linked(&mut told, &mut other).await;
    }
}

/// Both sides dial at the same moment, again and again. Each time one link is made, and it stays.
#[tokio::test]
async fn nodes_that_dial_each_other_at_once_settle_on_one_link() {
    let authority = authority();
    let credentials = [1, 2].map(|id| node_credentials(&authority, id));
    for round in 0..40 {
        let start = |id: u64, own| Node::start(own, id, 1, any_port());
        let mut first = start(1, &credentials[0]);
        let mut second = start(2, &credentials[1]);
        introduce(&first, &second);
        assert_linked(&mut first, &mut second).await;
        for node in [&mut first, &mut second] {
            let quiet = tokio::time::timeout(Duration::from_millis(20), node.events.recv());
            if let Ok(event) = quiet.await {
                panic!("round {round}, node {}: {event:?} after the link", node.id);
            }
        }
    }
}

/// A node of an older release with the higher id dials as well. It used to be refused because it is
/// dialled itself, and is now served.
#[tokio::test]
async fn dialler_with_the_higher_id_is_answered() {
    let authority = authority();
    let (_socket, old) = silent();
    let first = Node::start(&node_credentials(&authority, 1), 1, 1, any_port());
    let own = authority.issue_node("n2", 2, 30, &[]).unwrap();
    first.endpoint.set_peers(vec![PeerAddress {
        id: 2,
        name: "n2".to_owned(),
        address: old,
    }]);
    let remote = first.endpoint.local_addr();
    let served = try_to_be_served(remote, PEER_ALPN, &authority, Some(&own), &hello(2, 1)).await;
    assert_eq!(served, Ok(()));
}

/// A wildcard of either family means both.
#[tokio::test]
async fn wildcard_listens_on_both_families() {
    if UdpSocket::bind("[::1]:0").is_err() {
        println!("no IPv6 on this machine");
        return;
    }
    let authority = authority();
    for wildcard in ["0.0.0.0:0", "[::]:0"] {
        let listen: SocketAddr = wildcard.parse().unwrap();
        let both = Node::start(&node_credentials(&authority, 2), 2, 1, listen);
        let port = both.endpoint.local_addr().port();
        for (own, host) in [("127.0.0.1:0", "127.0.0.1"), ("[::1]:0", "[::1]")] {
            let own: SocketAddr = own.parse().unwrap();
            let mut one = Node::start(&node_credentials(&authority, 1), 1, 1, own);
            let there = elsewhere(&both, &format!("{host}:{port}"));
            both.endpoint.set_peers(vec![one.address()]);
            one.endpoint.set_peers(vec![there]);
            one.up(2).await;
            both.endpoint.set_peers(vec![]);
        }
    }
}
