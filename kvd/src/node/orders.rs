//! Passes orders of administrators to the program that runs the node, and applies a reloaded
//! configuration.
//!
//! The node does not know where its configuration comes from or how its process logs, and it must
//! not stop inside a program that does not expect it.

use kvd_api::auth::Principal;
use kvd_api::control::NodeOrder;
use kvd_api::protocol::{Refusal, Request, RequestFrame, Response};
use tokio::sync::{mpsc, oneshot};

use super::backup::scheduled::ScheduledBackups;
use super::clients::Reply;
use super::control::{Control, PendingOrder};
use super::event_loop::Shell;
use super::{Node, boot};
use crate::config::Config;
use crate::driver::refuse_rights;

impl Node {
    /// Receives the orders of `kvctl node reload`, `log-level` and `stop`, whose rights are checked.
    /// The node refuses them while there is no receiver, and closes the receiver when it ends.
    pub fn orders(&self) -> mpsc::UnboundedReceiver<PendingOrder> {
        let (sender, receiver) = mpsc::unbounded_channel();
        // If the node has ended, the receiver is closed.
        let _ = self.orders.send(Control::PassOrders(sender));
        receiver
    }

    /// Loads the certificates, and then takes the values that can change without a restart.
    /// [`Loaded::reloaded`](crate::config::Loaded::reloaded) makes such a configuration.
    ///
    /// # Errors
    /// The certificates cannot be used; the text names the file. Nothing has changed.
    pub async fn reconfigure(&self, config: Config) -> Result<(), String> {
        let ended = |_| "the node has ended".to_owned();
        // A send that fails drops `done`.
        let (done, loaded) = oneshot::channel();
        let _ = self
            .orders
            .send(Control::LoadFrom(config.tls.dir.clone(), done));
        loaded.await.map_err(ended)??;
        let (done, applied) = oneshot::channel();
        let _ = self
            .orders
            .send(Control::Reconfigure(Box::new(config), done));
        applied.await.map_err(ended)
    }
}

/// The order in a request, unless the driver carries it out.
pub(super) fn for_owner(frame: &RequestFrame) -> Option<&NodeOrder> {
    let Request::Control(order) = &frame.body else {
        return None;
    };
    (!matches!(order, NodeOrder::Drain | NodeOrder::Undrain)).then_some(order)
}

impl Shell {
    pub(super) fn pass_order(&self, principal: &Principal, order: NodeOrder, reply: Reply) {
        if let Some(refusal) = refuse_rights(principal, &Request::Control(order.clone())) {
            return reply.send(Response::Refused(refusal));
        }
        if self.is_stopping() {
            return reply.send(Response::Refused(Refusal::Stopping));
        }
        tracing::info!(by = principal.name, ?order, "order received");
        if let Err(returned) = self.owner.send(PendingOrder { order, reply }) {
            let why = "the program that runs this node takes no such orders";
            returned.0.answer(Err(why.to_owned()));
        }
    }

    pub(super) fn reconfigure(&mut self, config: &Config) {
        let (limits, every_bytes) = (
            boot::command_limits(config),
            boot::snapshot_every_bytes(config),
        );
        self.driver.reconfigure(limits, every_bytes);
        self.driver
            .limit_coordination(config.watchers, config.leases);
        self.endpoint
            .limit_clients(config.limits.clients, config.limits.clients_per_identity);
        match &self.scheduled {
            Some(scheduled) => scheduled.configure(config),
            None => {
                let started = ScheduledBackups::start(config, self.connector.clone());
                self.driver
                    .note_backup_failure(started.as_ref().err().map(ToString::to_string));
                self.scheduled = started.unwrap_or_default();
            }
        }
    }
}
