use std::time::Duration;

use futures_util::FutureExt as _;
use kvd_api::auth::Role;
use tokio::sync::mpsc;

use super::*;
use crate::node::clients::Clients;
use crate::node::inbox::Queued;

/// Stands for the event loop.
struct Node {
    clients: Clients,
    inbox: mpsc::Receiver<Queued>,
}

impl Node {
    /// A node whose inbox has this much room, and a connection to it.
    fn connected(room: usize) -> (Node, Connection) {
        let (sender, inbox) = Inbox::new(room, Default::default());
        let clients = Clients::default();
        let principal = Principal::new(Role::Client, "app");
        let connection = clients.connector(sender).open(principal);
        (Node { clients, inbox }, connection)
    }

    async fn next(&mut self) -> Queued {
        let next = tokio::time::timeout(Duration::from_secs(60), self.inbox.recv());
        next.await.expect("an event arrives").expect("it is open")
    }

    /// Takes the next event, which must be a request, and returns its client and its id.
    async fn request(&mut self) -> (ClientId, u64) {
        let queued = self.next().await;
        let Input::Request { client, frame, .. } = queued.event else {
            panic!("{queued:?}");
        };
        if let Some(outlet) = queued.outlet {
            self.clients.attach(client, outlet);
        }
        (client, frame.id)
    }

    fn answer(&mut self, (client, id): (ClientId, u64), body: Response) {
        self.clients.answer(client, ResponseFrame { id, body });
    }
}

/// Returns whether the request was sent without waiting.
fn sends_at_once(sender: &mut RequestSender) -> bool {
    let body = Request::Status;
    let sending = tokio::task::unconstrained(sender.send(RequestFrame { id: 0, body }));
    matches!(sending.now_or_never(), Some(Ok(())))
}

fn reply(bytes: usize) -> Response {
    let reply = vec![0; bytes].into();
    Response::Replied {
        reply,
        applied: 1,
        local: false,
    }
}

#[tokio::test]
async fn end_is_reported_after_the_requests_even_if_the_inbox_is_full() {
    for room in [1, 2] {
        let (mut node, mut connection) = Node::connected(room);
        assert_eq!(connection.ask(Request::Status).now_or_never(), None);
        drop(connection);
        let (client, _) = node.request().await;
        let end = node.next().await.event;
        assert!(matches!(end, Input::ClientGone(id) if id == client));
    }
}

#[tokio::test]
async fn unused_connection_costs_the_loop_nothing() {
    let (node, connection) = Node::connected(1);
    drop(connection);
    assert!(node.inbox.is_empty());
}

#[tokio::test]
async fn requests_in_flight_are_bounded_until_their_answers_are_read() {
    let (mut node, connection) = Node::connected(2 * IN_FLIGHT_MAX);
    let (mut sender, mut receiver) = connection.split();
    assert!((0..IN_FLIGHT_MAX).all(|_| sends_at_once(&mut sender)));
    let first = node.request().await;
    node.answer(first, Response::Done);
    assert!(!sends_at_once(&mut sender));
    receiver.recv().await.unwrap();
    assert!(sends_at_once(&mut sender));
    assert!(!sends_at_once(&mut sender));
}

#[tokio::test]
async fn answer_to_a_cancelled_call_is_skipped() {
    let (mut node, mut connection) = Node::connected(2);
    assert_eq!(connection.ask(Request::Status).now_or_never(), None);
    let cancelled = node.request().await;
    node.answer(cancelled, reply(1));
    let answering = async {
        let request = node.request().await;
        node.answer(request, reply(2));
    };
    let (answer, ()) = tokio::join!(connection.ask(Request::Status), answering);
    assert_eq!(answer, Some(reply(2)));
}

#[tokio::test]
async fn stop_ends_the_connection_after_its_last_answer() {
    let (mut node, connection) = Node::connected(1);
    let (mut sender, mut receiver) = connection.split();
    assert!(sends_at_once(&mut sender));
    let request = node.request().await;
    node.answer(request, Response::Done);
    drop(node.inbox);
    assert_eq!(receiver.recv().await.map(|batch| batch.len()), Some(1));
    assert_eq!(receiver.recv().now_or_never(), Some(None));
    assert!(!sends_at_once(&mut sender));
}

#[tokio::test]
async fn write_that_a_stopping_node_has_received_has_an_unknown_outcome() {
    let write = Request::Write {
        session: kvd_api::envelope::SessionRef::None,
        sequence: 0,
        done_below: 0,
        command: kvd_api::command::Command::KeepAlive.encode(),
        crc: 0,
        timeout_ms: 1_000,
    };
    let (mut node, mut connection) = Node::connected(1);
    let stop = async move {
        node.request().await;
    };
    let (answer, ()) = tokio::join!(connection.ask_or_refuse(write.clone()), stop);
    let is_unknown = matches!(answer, Response::Refused(Refusal::OutcomeUnknown { .. }));
    assert!(is_unknown, "{answer:?}");
    let not_sent = connection.ask_or_refuse(write).await;
    assert_eq!(not_sent, Response::Refused(Refusal::Stopping));
}
