//! A link of a retired authority ends unless its own other end has a new certificate.

use std::net::SocketAddr;

use raft_net::PeerAddress;
use raft_net::pki::Authority;
use tokio::net::UdpSocket;
use tokio::sync::watch;

use crate::common::{CLUSTER, Node, any_port, authority, node_credentials};

/// Passes the handshakes of `dialler` to the last of the nodes, and its other packets to all.
async fn relay(socket: UdpSocket, dialler: SocketAddr, nodes: watch::Receiver<Vec<SocketAddr>>) {
    let mut packet = vec![0; 1 << 16];
    loop {
        let (bytes, from) = socket.recv_from(&mut packet).await.unwrap();
        let is_handshake = packet[0] & 0x80 != 0;
        let targets = match from == dialler {
            true if is_handshake => Vec::from_iter(nodes.borrow().last().copied()),
            true => nodes.borrow().clone(),
            false => vec![dialler],
        };
        for target in targets {
            socket.send_to(&packet[..bytes], target).await.unwrap();
        }
    }
}

#[tokio::test]
async fn link_of_an_old_key_ends_although_the_new_key_answers_at_its_address() {
    let (old, new) = (authority(), Authority::create(CLUSTER, "new", 30).unwrap());
    let start = |authority, id| Node::start(&node_credentials(authority, id), id, 1, any_port());
    let (mut first, mut copy, real) = (start(&old, 1), start(&old, 2), start(&new, 2));
    let socket = UdpSocket::bind(any_port()).await.unwrap();
    let silent = UdpSocket::bind(any_port()).await.unwrap();
    let at = |node: &Node, socket: &UdpSocket| {
        let address = socket.local_addr().unwrap().to_string();
        vec![PeerAddress {
            address,
            ..node.address()
        }]
    };
    copy.endpoint.set_peers(at(&first, &silent));
    real.endpoint.set_peers(at(&first, &silent));
    first.endpoint.set_peers(at(&copy, &socket));
    let (behind, nodes) = watch::channel(vec![copy.endpoint.local_addr()]);
    tokio::spawn(relay(socket, first.endpoint.local_addr(), nodes));
    first.up(2).await;

    behind.send_modify(|nodes| nodes.push(real.endpoint.local_addr()));
    first
        .endpoint
        .reload_and_retire(node_credentials(&new, 1))
        .unwrap();
    let reason = copy.down(1).await;
    assert!(reason.contains("retired"), "{reason}");
}
