//! Connections inside the process: the way into the node for HTTP and for embedded clients.
//!
//! Their requests pass the same inbox as those from the network, so they share batches and bounds.
//! Nothing is encoded, and opening a connection does not involve the loop.

use std::sync::Arc;

use kvd_account::{Account, Holder};
use kvd_api::audit::Trail;
use kvd_api::auth::Principal;
use kvd_api::protocol::{Refusal, Request, RequestFrame, Response, ResponseFrame};
use kvd_store::view::{Freshness, View};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};

use super::{ClientIds, IN_FLIGHT_MAX};
use crate::node::audit::Audit;
use crate::node::audit::requests::Audited;
use crate::node::inbox::{Inbox, Stopped};
use crate::node::outlet::{Answers, BATCH_BYTES, Outlet};
use kvd_core::driver::{ClientId, Input};
use kvd_read::answer_bytes;

/// Opens connections to one node, from any thread. It does not keep the node alive.
#[derive(Clone)]
pub(in crate::node) struct Connector {
    pub(super) ids: ClientIds,
    pub(super) inbox: Inbox,
    pub(in crate::node) audit: Arc<Audit>,
    /// The runtime of the node.
    pub(super) runtime: Handle,
}

impl Connector {
    /// Opens a connection whose requests have the rights of `principal`.
    pub(in crate::node) fn open(&self, principal: Principal) -> Connection {
        self.open_for(principal, self.account().own(), 1)
    }

    /// As [`open`](Connector::open), on behalf of a client whose answers become up to `growth` times
    /// larger when they are encoded.
    pub(in crate::node) fn open_for(
        &self,
        principal: Principal,
        holder: Arc<Holder>,
        growth: usize,
    ) -> Connection {
        let (outlet, answers) = Outlet::new(holder, growth);
        let permits = Arc::new(Semaphore::new(IN_FLIGHT_MAX));
        let requests = RequestSender {
            client: self.ids.next(),
            principal: Arc::new(principal),
            node: self.clone(),
            permits: permits.clone(),
            outlet: Some(outlet),
        };
        let responses = ResponseReceiver {
            answers,
            permits,
            inbox: self.inbox.clone(),
        };
        Connection {
            requests,
            responses,
            last_id: 0,
        }
    }

    /// Asks for a view of the node's state.
    pub(in crate::node) async fn view(
        &self,
        freshness: Freshness,
        timeout_ms: u32,
    ) -> Result<View, Refusal> {
        let (reply, answer) = oneshot::channel();
        let request = Input::View {
            client: self.ids.next(),
            freshness,
            timeout_ms,
        };
        let sent = self.inbox.send_with_viewer(request, reply).await;
        sent.map_err(|Stopped| Refusal::Stopping)?;
        answer.await.unwrap_or(Err(Refusal::Stopping))
    }

    pub(in crate::node) fn account(&self) -> &Arc<Account> {
        &self.inbox.account
    }

    /// Whether the node takes no more requests.
    pub(super) fn has_stopped(&self) -> bool {
        self.inbox.is_closed()
    }
}

/// A connection to the node. When it is dropped, the node releases its reads, watches and backups.
/// Writes that the node has received go on.
pub(in crate::node) struct Connection {
    requests: RequestSender,
    responses: ResponseReceiver,
    last_id: u64,
}

impl Connection {
    /// Writes its actions and refusals into a trail. To be called before the first request.
    pub(in crate::node) fn audited(mut self, trail: Arc<dyn Trail>) -> Connection {
        let outlet = self
            .requests
            .outlet
            .as_mut()
            .expect("no request has taken it");
        outlet.audited = Some(Audited::new(trail, self.requests.principal.clone()));
        self
    }

    /// Makes a request and waits for its answer. `None` if the node has stopped.
    pub(in crate::node) async fn ask(&mut self, body: Request) -> Option<Response> {
        let id = self.send(body).await.ok()?;
        self.answer_to(id).await
    }

    /// As [`ask`](Connection::ask), with a refusal if the node has stopped. A write that it has
    /// received by then may be in the log, so its outcome is unknown.
    pub(in crate::node) async fn ask_or_refuse(&mut self, body: Request) -> Response {
        let changes_something = body.row().changes_something;
        let Ok(id) = self.send(body).await else {
            return Response::Refused(Refusal::Stopping);
        };
        let answer = self.answer_to(id).await;
        answer.unwrap_or_else(|| unanswered(changes_something))
    }

    /// Returns the id of the request.
    async fn send(&mut self, body: Request) -> Result<u64, Stopped> {
        self.last_id += 1;
        let id = self.last_id;
        self.requests.send(RequestFrame { id, body }).await?;
        Ok(id)
    }

    async fn answer_to(&mut self, id: u64) -> Option<Response> {
        loop {
            // Other answers belong to calls that were cancelled.
            let answers = self.responses.recv().await?;
            if let Some(answer) = answers.into_iter().find(|answer| answer.id == id) {
                return Some(answer.body);
            }
        }
    }

    /// The two directions, for many requests at a time. The sender ends the connection when it is
    /// dropped.
    pub(super) fn split(self) -> (RequestSender, ResponseReceiver) {
        (self.requests, self.responses)
    }
}

/// The answer to a request that a node has received before it stopped.
pub(super) fn unanswered(changes_something: bool) -> Response {
    Response::Refused(if changes_something {
        Refusal::OutcomeUnknown {
            why: "the node stopped before it could answer".to_owned(),
        }
    } else {
        Refusal::Stopping
    })
}

/// The half of a [`Connection`] that sends.
pub(super) struct RequestSender {
    client: ClientId,
    principal: Arc<Principal>,
    node: Connector,
    /// One for each further request that may be in flight.
    permits: Arc<Semaphore>,
    /// Goes to the loop with the first request. Until then the loop does not know the connection.
    outlet: Option<Outlet>,
}

impl RequestSender {
    /// Waits while too many requests are in flight or the inbox is full. If the call is cancelled,
    /// nothing was sent.
    pub(super) async fn send(&mut self, frame: RequestFrame) -> Result<(), Stopped> {
        let permit = self.permits.acquire().await.map_err(|_| Stopped)?;
        let request = Input::Request {
            client: self.client,
            principal: self.principal.clone(),
            frame,
        };
        let inbox = &self.node.inbox;
        inbox.send_with_outlet(request, &mut self.outlet).await?;
        permit.forget();
        Ok(())
    }
}

impl Drop for RequestSender {
    fn drop(&mut self) {
        if self.outlet.is_none() {
            let gone = Input::ClientGone(self.client);
            self.node.inbox.send_soon(gone, &self.node.runtime);
        }
    }
}

/// The half of a [`Connection`] that receives.
pub(super) struct ResponseReceiver {
    answers: Answers,
    permits: Arc<Semaphore>,
    inbox: Inbox,
}

impl ResponseReceiver {
    /// Waits for answers, and returns a batch of those that have arrived. `None` if the connection
    /// has ended.
    pub(super) async fn recv(&mut self) -> Option<Vec<ResponseFrame>> {
        let first = tokio::select! {
            biased;
            answer = self.answers.recv() => answer,
            // The last answers may have arrived just before the end.
            () = self.inbox.closed() => self.answers.try_recv(),
        }?;
        let mut bytes = answer_bytes(&first.body);
        let mut batch = vec![first];
        while bytes < BATCH_BYTES
            && let Some(answer) = self.answers.try_recv()
        {
            bytes += answer_bytes(&answer.body);
            batch.push(answer);
        }
        self.permits.add_permits(batch.len());
        Some(batch)
    }
}

impl Drop for ResponseReceiver {
    fn drop(&mut self) {
        // No permit comes back any more, so the sender must not wait for one.
        self.permits.close();
    }
}

#[cfg(test)]
mod tests;
