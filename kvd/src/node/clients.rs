//! Serves clients. A stream has one task that reads requests and one that writes answers; a
//! [`connection`] inside the process needs none.

pub(super) mod concurrent;
pub(super) mod connection;
pub(super) mod embedded;
mod in_flight;
mod stream;
pub(super) mod unix_socket;
mod upload;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kvd_account::{Charge, Holder, Listener};
use kvd_api::audit::Trail;
use kvd_api::auth::Principal;
use kvd_api::protocol::{Refusal, RequestFrame, Response, ResponseFrame};
use kvd_store::view::View;
use raft_net::{FrameReceiver, FrameSender};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinSet;

use self::connection::Connector;
use self::in_flight::InFlight;
use self::stream::{read_requests, write_answers};
use super::audit::Audit;
use super::audit::requests::Audited;
use super::inbox::{Inbox, ViewReply};
use super::outlet::{Answers, Outlet};
use kvd_core::driver::{ClientId, Input};

/// Unanswered requests of one connection. Beyond this limit the connection is not read, and the
/// stream's window slows the client down.
const IN_FLIGHT_MAX: usize = 4096;

/// Numbers the clients of one node, on any thread.
#[derive(Clone, Default)]
struct ClientIds(Arc<AtomicU64>);

impl ClientIds {
    /// Returns an id that no client has had.
    fn next(&self) -> ClientId {
        ClientId(self.0.fetch_add(1, Ordering::Relaxed) + 1)
    }
}

/// Answers one request from outside the loop.
#[derive(Debug)]
pub(crate) struct Reply {
    id: u64,
    /// `None` if the client has disconnected.
    outlet: Option<Outlet>,
}

impl Reply {
    /// Whether the client has many unread answers.
    pub(super) fn is_slow(&self) -> bool {
        self.outlet
            .as_ref()
            .is_some_and(|outlet| outlet.holder.is_behind())
    }

    /// Waits for room to build a large answer. `None` if the client has disconnected.
    pub(super) async fn reserve(&self, bytes: usize) -> Option<Charge> {
        self.outlet.as_ref()?.reserve(bytes).await
    }

    pub(super) fn send(self, body: Response) {
        if let Some(outlet) = self.outlet {
            outlet.send(ResponseFrame { id: self.id, body });
        }
    }

    /// Sends a response, or why the request could not be carried out.
    pub(super) fn send_result(self, result: Result<Response, String>) {
        self.send(result.unwrap_or_else(|why| Response::Refused(Refusal::BadRequest { why })));
    }
}

/// The answer channels of all clients.
#[derive(Default)]
pub(super) struct Clients {
    outlets: HashMap<ClientId, Outlet>,
    /// Those who wait for a view.
    viewers: HashMap<ClientId, ViewReply>,
    writers: JoinSet<()>,
    ids: ClientIds,
    pub(super) audit: Arc<Audit>,
}

impl Clients {
    pub(super) fn new(audit: Arc<Audit>) -> Clients {
        Clients {
            audit,
            ..Clients::default()
        }
    }

    /// Opens connections inside the process. To be called on the runtime of the node.
    pub(super) fn connector(&self, inbox: Inbox) -> Connector {
        Connector {
            ids: self.ids.clone(),
            audit: self.audit.clone(),
            inbox,
            runtime: tokio::runtime::Handle::current(),
        }
    }

    /// Adds a client, and returns its id and the queue of its answers.
    pub(super) fn add(&mut self, holder: Arc<Holder>) -> (ClientId, Answers) {
        let id = self.ids.next();
        let (outlet, answers) = Outlet::new(holder, 1);
        self.attach(id, outlet);
        (id, answers)
    }

    /// Sends the answers for `client` to this outlet.
    pub(super) fn attach(&mut self, client: ClientId, outlet: Outlet) {
        self.outlets.insert(client, outlet);
    }

    /// Keeps the way back for a request for a view.
    pub(super) fn attach_viewer(&mut self, client: ClientId, reply: ViewReply) {
        self.viewers.insert(client, reply);
    }

    pub(super) fn hand_view(&mut self, client: ClientId, view: View) {
        self.answer_viewer(client, Ok(view));
    }

    fn answer_viewer(&mut self, client: ClientId, answer: Result<View, Refusal>) {
        if let Some(reply) = self.viewers.remove(&client) {
            // The send fails if the asker has given up.
            let _ = reply.send(answer);
        }
    }

    /// Serves a client: one task reads its requests, one writes its answers, until either side ends
    /// the stream.
    ///
    /// Each request is answered once, so the answers that wait for the writer are bounded by the
    /// requests that the client may have in flight.
    pub(super) fn serve<R, W>(&mut self, client: NewClient<R, W>, inbox: Inbox)
    where
        R: AsyncRead + Unpin + Send + 'static,
        W: AsyncWrite + Unpin + Send + 'static,
    {
        let holder = inbox.account.connect(client.listener);
        let (id, principal) = (self.ids.next(), Arc::new(client.principal));
        let (mut outlet, answers) = Outlet::new(holder.clone(), 1);
        outlet.audited = Some(Audited::new(client.trail, principal.clone()));
        self.attach(id, outlet);
        let outlet = self.outlets[&id].downgrade();
        while self.writers.try_join_next().is_some() {}
        let in_flight = Arc::new(InFlight::new(holder));
        self.writers
            .spawn(write_answers(client.sender, answers, in_flight.clone()));
        let (receiver, slot) = (client.receiver, client.slot);
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = in_flight.holder.ended() => {}
                why = in_flight.holder.dismissed() => in_flight.refuse_watchers(&why, &outlet),
                () = read_requests(id, principal, receiver, &outlet, &inbox, &in_flight) => {}
            }
            drop(slot);
            // The inbox is closed only when the node stops, and then clients no longer matter.
            let _ = inbox.send(Input::ClientGone(id)).await;
        });
    }

    /// Shows a request to the audit trail, which may change its id. Returns the holder of its client.
    pub(super) fn begin(&self, client: ClientId, frame: &mut RequestFrame) -> Option<&Arc<Holder>> {
        let outlet = self.outlets.get(&client)?;
        if let Some(audited) = &outlet.audited {
            audited.begin(frame);
        }
        Some(&outlet.holder)
    }

    /// Hands an answer to the client's writer. It is dropped if the client has disconnected.
    pub(super) fn answer(&mut self, client: ClientId, frame: ResponseFrame) {
        if let Some(outlet) = self.outlets.get(&client) {
            // The outlet stays as long as requests may come, because it has their trail.
            outlet.send(frame);
        } else if let Response::Refused(refusal) = frame.body {
            self.answer_viewer(client, Err(refusal));
        }
    }

    pub(super) fn reply(&self, client: ClientId, id: u64) -> Reply {
        let outlet = self.outlets.get(&client).cloned();
        Reply { id, outlet }
    }

    /// Leaves all further answers to the caller. The stream ends when the outlet is dropped.
    pub(super) fn detach(&mut self, client: ClientId) -> Option<Outlet> {
        self.outlets.remove(&client)
    }

    pub(super) fn forget(&mut self, client: ClientId) {
        self.outlets.remove(&client);
    }

    /// Ends all streams once their answers have reached the clients, or after `patience`.
    pub(super) async fn drain(&mut self, patience: Duration) {
        self.outlets.clear();
        let all = async { while self.writers.join_next().await.is_some() {} };
        if tokio::time::timeout(patience, all).await.is_err() {
            tracing::debug!("clients left without their last answers");
        }
    }
}

/// A stream of requests, with the principal at its other end.
pub(crate) struct NewClient<R, W> {
    pub(super) listener: Listener,
    pub(super) principal: Principal,
    pub(super) trail: Arc<dyn Trail>,
    pub(super) receiver: FrameReceiver<R>,
    pub(super) sender: FrameSender<W>,
    /// Released when the client stops sending requests.
    pub(super) slot: Option<OwnedSemaphorePermit>,
}
