//! Applies heavy entries on another thread, so that the loop keeps answering.

use tokio::sync::mpsc::UnboundedSender;

use super::log_thread::FromLog;
use crate::exit::{ExitCode, Failure};
use crate::node::inbox::Inbox;
use kvd_core::driver::{ApplyOrder, Input};

/// Applies the entry, and reports the outcome to the inbox. A panic ends the node, which could
/// otherwise go on as a leader that applies nothing.
pub(super) fn apply(order: ApplyOrder, inbox: Inbox, failures: UnboundedSender<FromLog>) {
    tokio::spawn(async move {
        // The sends fail if the loop has ended.
        match tokio::task::spawn_blocking(move || order.carry_out()).await {
            Ok(outcome) => _ = inbox.send(Input::Applied(Box::new(outcome))).await,
            Err(error) => {
                let what = format!("a large command could not be applied: {error}");
                _ = failures.send(FromLog::Failed(Failure::new(ExitCode::MachineFailed, what)));
            }
        }
    });
}
