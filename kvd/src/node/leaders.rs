//! Tells the owner of a node who leads.

use kvd_core::driver::Driver;
use raft_core::NodeId;
use tokio::sync::watch;

/// Who leads the cluster, as one node sees it.
///
/// A node learns late that it was replaced, so two may take themselves for the leader at once. Work
/// that must not run twice needs a lock, or a command of a state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Leader {
    /// The node itself.
    ThisNode,
    /// The member of this name.
    Other(String),
    /// The node knows of no leader.
    Unknown,
}

/// Follows the leader. [`Node::leaders`](super::Node::leaders) creates it and has an example.
#[derive(Clone, Debug)]
pub struct Leaders(watch::Receiver<Leader>);

/// The side of the loop.
pub(super) struct Herald {
    told: Option<NodeId>,
    leader: watch::Sender<Leader>,
}

impl Leaders {
    /// Returns the present leader at the first call. Later calls wait for a change; a slow caller
    /// gets only the newest one. `None` once the node has ended. This is cancel safe.
    pub async fn next(&mut self) -> Option<Leader> {
        self.0.changed().await.ok()?;
        let is_running = self.0.has_changed().is_ok();
        is_running.then(|| self.0.borrow_and_update().clone())
    }
}

impl Herald {
    pub(super) fn new() -> (Herald, Leaders) {
        let (leader, mut changes) = watch::channel(Leader::Unknown);
        changes.mark_changed();
        (Herald { told: None, leader }, Leaders(changes))
    }

    pub(super) fn follow(&mut self, driver: &Driver) {
        if self.told == driver.leader() {
            return;
        }
        self.told = driver.leader();
        self.leader.send_replace(match self.told {
            Some(id) if id == driver.node().id() => Leader::ThisNode,
            Some(id) => Leader::Other(driver.name_of(id)),
            None => Leader::Unknown,
        });
    }
}
