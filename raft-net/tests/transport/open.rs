//! Endpoints without a hello from the application, and peers without names.

use std::net::SocketAddr;

use raft_net::pki::Authority;
use raft_net::{BindError, Credentials, Endpoint, FrameError, NetEvent, TransferError};
use tokio::sync::mpsc::Receiver;

use crate::common::{DEADLINE, any_port, authority};

fn open(authority: &Authority, id: u64) -> (Endpoint, Receiver<NetEvent>) {
    Endpoint::open(any_port(), authority.node_credentials(id).unwrap()).unwrap()
}

/// An address at which no node answers, as long as the socket lives.
fn silent() -> (std::net::UdpSocket, SocketAddr) {
    let socket = std::net::UdpSocket::bind(any_port()).unwrap();
    let address = socket.local_addr().unwrap();
    (socket, address)
}

async fn until(events: &mut Receiver<NetEvent>, wanted: fn(&NetEvent) -> bool) -> NetEvent {
    loop {
        let event = tokio::time::timeout(DEADLINE, events.recv()).await;
        if let Some(event) = event.unwrap().filter(wanted) {
            return event;
        }
    }
}

fn is_up(event: &NetEvent) -> bool {
    matches!(event, NetEvent::PeerUp { .. })
}

#[tokio::test]
async fn peer_is_admitted_again_after_its_clock_was_set_back() {
    let authority = authority();
    let (earlier, later) = (open(&authority, 2), open(&authority, 2));
    let ((one, mut events), (_socket, nowhere)) = (open(&authority, 1), silent());
    one.add_peer(2, nowhere);
    for (two, _events) in [later, earlier] {
        two.add_peer(1, one.local_addr());
        until(&mut events, is_up).await;
        two.close("restart").await;
    }
}

#[tokio::test]
async fn another_node_does_not_pass_for_a_peer_without_a_name() {
    let authority = authority();
    let ((one, _events1), (three, _events3)) = (open(&authority, 1), open(&authority, 3));
    let ((two, _events2), (_socket, nowhere)) = (open(&authority, 2), silent());
    one.add_peer(2, nowhere);
    assert!(one.answers(2, &two.local_addr().to_string()).await);
    assert!(!one.answers(2, &three.local_addr().to_string()).await);
}

#[tokio::test]
async fn credentials_of_a_client_open_no_endpoint() {
    let credentials: Credentials = authority().client_credentials("ann").unwrap();
    let refused = Endpoint::open(any_port(), credentials);
    assert!(matches!(refused, Err(BindError::Identity { .. })));
}

#[tokio::test]
async fn snapshot_is_read_up_to_the_limit_and_no_further() {
    let authority = authority();
    let ((one, mut events1), (two, mut events2)) = (open(&authority, 1), open(&authority, 2));
    one.add_peer(2, two.local_addr());
    two.add_peer(1, one.local_addr());
    until(&mut events1, is_up).await;
    for limit in [6, 5] {
        let mut transfer = one.send_snapshot(2, "header".into()).await.unwrap();
        transfer.write("abc".into()).await.unwrap();
        transfer.write("def".into()).await.unwrap();
        tokio::spawn(transfer.finish());
        let event = until(&mut events2, |it| matches!(it, NetEvent::Snapshot(_))).await;
        let NetEvent::Snapshot(mut incoming) = event else {
            unreachable!()
        };
        match (limit, incoming.read_to_end(limit).await) {
            (6, Ok(data)) => assert_eq!(data, "abcdef"),
            (5, Err(TransferError::Protocol(FrameError::TooLarge { .. }))) => {}
            other => panic!("{other:?}"),
        }
    }
}
