//! Passes orders of administrators to the program that runs the node.
//!
//! The node does not know where its configuration comes from or how its process logs, and it must
//! not stop inside a program that does not expect it.

use kvd_api::auth::Principal;
use kvd_api::control::NodeOrder;
use kvd_api::protocol::{Refusal, Response};
use tokio::sync::mpsc;

use super::clients::Reply;
use super::control::PendingOrder;

/// The program that runs the node.
pub(super) struct Owner {
    /// Closed unless the program takes orders.
    orders: mpsc::UnboundedSender<PendingOrder>,
}

impl Owner {
    pub(super) fn new(orders: mpsc::UnboundedSender<PendingOrder>) -> Owner {
        Owner { orders }
    }

    /// An owner that takes no orders.
    pub(super) fn absent() -> Owner {
        Owner::new(mpsc::unbounded_channel().0)
    }

    /// Passes an order on, or refuses it.
    pub(super) fn pass(
        &self,
        principal: &Principal,
        order: NodeOrder,
        is_stopping: bool,
        reply: Reply,
    ) {
        if is_stopping {
            return reply.send(Response::Refused(Refusal::Stopping));
        }
        tracing::info!(by = principal.user(), ?order, "order received");
        if let Err(returned) = self.orders.send(PendingOrder { order, reply }) {
            let why = "the program that runs this node takes no such orders";
            returned.0.answer(Err(why.to_owned()));
        }
    }
}
