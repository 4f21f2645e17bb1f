//! What the owner of a node and its loop tell each other, apart from requests.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use kvd_api::control::NodeOrder;
use kvd_api::health::probe::Troubles;
use kvd_api::protocol::Response;
use tokio::sync::{mpsc, oneshot};

use super::clients::Reply;
use super::links::overview::Overview;
use super::memory::Allocator;
use crate::config::Config;

/// What the owner of a node may ask of it.
pub(crate) enum Control {
    Shutdown,
    Crash,
    /// Load the certificates now.
    Reload,
    /// Load the certificates of this directory, and watch it if they can be used.
    LoadFrom(PathBuf, oneshot::Sender<Result<(), String>>),
    /// Take the values that can change while the node runs.
    Reconfigure(Box<Config>, oneshot::Sender<Result<(), String>>),
    /// Measure the memory of the process, and return freed memory with this function.
    OwnProcess(Allocator),
    /// Send orders of administrators here.
    PassOrders(mpsc::UnboundedSender<PendingOrder>),
    /// Ask what is wrong with the node. The answer shows that the loop runs.
    Probe(oneshot::Sender<Troubles>),
    /// Ask all members for reports.
    Survey(oneshot::Sender<Overview>),
    /// Drop or delay datagrams to and from these addresses.
    Impair(BTreeMap<SocketAddr, raft_net::Path>),
    /// Pause until `resume` yields a value or is closed; `paused` is sent to when the pause has
    /// begun.
    Pause {
        paused: std::sync::mpsc::Sender<()>,
        resume: std::sync::mpsc::Receiver<Crash>,
    },
    /// Wait this long before each write to the log.
    SlowDisk(Duration),
}

/// Ends a paused node.
#[derive(Debug)]
pub(crate) struct Crash;

/// An order of an administrator that waits for its answer. See
/// [`Node::orders`](crate::node::Node::orders).
#[derive(Debug)]
pub struct PendingOrder {
    /// What to do.
    pub order: NodeOrder,
    pub(super) reply: Reply,
}

impl PendingOrder {
    /// Answers with a response, or with the reason why nothing was changed.
    pub fn answer(self, result: Result<Response, String>) {
        self.reply.send_result(result);
    }
}
