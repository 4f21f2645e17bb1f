//! Finds the leader of a cluster, and follows it when it changes.

use super::cluster::Cluster;
use super::status::NodeView;
use super::wait::{PATIENCE, eventually};

impl Cluster {
    /// Waits for a leader that a majority agrees on, and returns its index in `nodes`.
    ///
    /// # Panics
    /// There is none within a minute.
    pub fn leader(&mut self) -> usize {
        let deadline = std::time::Instant::now() + PATIENCE;
        loop {
            let leader = self.agreed_leader();
            if let Some(leader) = leader {
                return leader;
            }
            assert!(
                std::time::Instant::now() < deadline,
                "no leader: {:?}",
                self.status()
            );
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
    }

    /// The leader that a majority currently agrees on.
    #[must_use]
    pub fn agreed_leader(&self) -> Option<usize> {
        let views: Vec<NodeView> = (0..self.nodes.len())
            .filter_map(|node| self.view(node))
            .collect();
        let leader = views
            .iter()
            .filter(|view| view.role == "leader")
            .max_by_key(|view| view.term)?;
        let agreed = views
            .iter()
            .filter(|view| view.leader.as_deref() == Some(&*leader.name))
            .count();
        let position = self
            .nodes
            .iter()
            .position(|node| node.name == leader.name)?;
        (agreed * 2 > self.nodes.len()).then_some(position)
    }

    /// Waits until a condition holds for the leader, which is looked up again for each question.
    ///
    /// # Panics
    /// It does not hold within a minute.
    pub fn eventually_at_leader(&self, what: &str, mut holds: impl FnMut(usize) -> bool) {
        eventually(what, || self.agreed_leader().is_some_and(&mut holds));
    }

    /// Kills the node that leads at this moment, and returns its index in `nodes`.
    ///
    /// # Panics
    /// There is no leader within a minute.
    pub fn kill_leader(&mut self) -> usize {
        let leader = self.leader();
        self.nodes[leader].kill();
        leader
    }
}
