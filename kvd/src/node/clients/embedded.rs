//! Clients in the same process as the node: the ordinary client over a
//! [`Connection`](super::connection::Connection).

use std::sync::Arc;
use std::time::Duration;

use kvd_api::auth::{Principal, Role};
use kvd_api::protocol::{RequestFrame, ResponseFrame};
use kvd_client::client::{Client, Dial, Link, Pending, Reachability, Target};
use tokio::sync::mpsc;

use super::connection::{Connector, RequestSender, ResponseReceiver};

/// The name of the caller.
const OWN: &str = "embedded";

/// Makes a client whose requests all enter the cluster at this node.
pub(in crate::node) fn client(connector: Connector, timeout: Duration) -> Client {
    Client::embedded(Arc::new(connector), timeout)
}

impl Dial for Connector {
    fn dial(&self, _: Target) -> Pending<Result<Link, Reachability>> {
        let connector = self.clone();
        Box::pin(async move {
            if connector.has_stopped() {
                return Err(Reachability::Ended);
            }
            // No rights are withheld: the program that runs the node can read its data anyway.
            let trail = connector.audit.trail("embedded", None, None);
            let (sender, receiver) = connector
                .open(Principal::new(Role::Admin, OWN))
                .audited(trail)
                .split();
            Ok(Link::with_tasks(
                |queued| pass_requests(queued, sender),
                |arrived| pass_responses(receiver, arrived),
            ))
        })
    }

    /// A dial fails at once when the node has ended, and a connection ends with the node, so there
    /// is nothing to probe.
    fn refused(&self, _: Target) -> Pending<()> {
        Box::pin(std::future::pending())
    }
}

async fn pass_requests(
    mut queued: mpsc::UnboundedReceiver<RequestFrame>,
    mut sender: RequestSender,
) {
    while let Some(frame) = queued.recv().await {
        if sender.send(frame).await.is_err() {
            return;
        }
    }
}

async fn pass_responses(
    mut receiver: ResponseReceiver,
    arrived: mpsc::Sender<Result<Vec<ResponseFrame>, String>>,
) {
    while let Some(batch) = receiver.recv().await {
        if arrived.send(Ok(batch)).await.is_err() {
            return;
        }
    }
}
