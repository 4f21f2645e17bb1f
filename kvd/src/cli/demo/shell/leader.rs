//! Who leads: for the prompt, the banner and the command `leader`.

use std::time::Instant;

use kvd_api::status::{NodeRole, NodeStatus};

use super::{PAUSE, Shell, TIMEOUT};
use crate::cli::demo::banner;
use crate::cli::demo::cluster::DemoNode;
use crate::cli::demo::prompt::Leading;

impl Shell {
    /// Prints the banner.
    pub(in crate::cli::demo) fn greet(&mut self) {
        self.is_greeted = true;
        banner::greet(&self.cluster, self.shown_node());
    }

    /// The node for the live page and for `etcdctl`. It is the last follower, which survives
    /// `crash leader` and `crash follower`.
    pub(super) fn shown_node(&self) -> Option<&DemoNode> {
        let leader = self.settled_leader().map(|leader| leader.name);
        let nodes = self.cluster.nodes().iter();
        nodes.max_by_key(|node| Some(&node.name) != leader.as_ref())
    }

    /// The leader for the prompt.
    pub(in crate::cli::demo) fn leading(&self) -> Option<Leading> {
        let NodeStatus { name, term, .. } = self.settled_leader()?;
        Some(Leading { name, term })
    }

    /// The leader, if it reaches a majority. Waits for an election that can succeed.
    pub(super) fn settled_leader(&self) -> Option<NodeStatus> {
        let deadline = Instant::now() + TIMEOUT;
        let is_able = |it: &NodeStatus| self.cluster.electable().any(|node| node.name == it.name);
        self.cluster.electable().next()?;
        loop {
            let leader = self.leader().filter(is_able);
            if leader.is_some() || Instant::now() >= deadline {
                return leader;
            }
            self.pause_for(PAUSE).ok()?;
        }
    }

    /// The node that claims to lead the highest term. A deposed leader may not know yet that it was
    /// replaced.
    pub(super) fn leader(&self) -> Option<NodeStatus> {
        self.statuses()
            .into_iter()
            .filter(|status| status.role == NodeRole::Leader)
            .max_by_key(|status| status.term)
    }

    /// Prints the leader. Waits for an election that is under way.
    pub(super) fn show_leader(&self) -> Result<(), String> {
        let leader = self.settled_leader().or_else(|| self.leader());
        let leader = leader.ok_or_else(|| self.no_leader())?;
        say!("{} leads term {}", leader.name, leader.term);
        Ok(())
    }
}
