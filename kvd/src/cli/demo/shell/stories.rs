//! `story NAME`: plays an incident on the running nodes, and explains each step with what really
//! happened. A story whose claims do not hold fails.

mod lost_leader;
mod minority;
mod rolling_restart;
mod split_brain;
mod torn_write;
mod writer;

use std::time::Instant;

use kvd_api::status::{NodeRole, NodeStatus};
use kvd_api::wording::counted;

use super::{PATIENCE, Shell};
use crate::cli::demo::output;
use crate::cli::demo::story::Story;
use crate::cli::demo::text::Tone;

/// The key that the stories write.
pub(super) const KEY: &str = "story";

impl Shell {
    /// Plays a story. Afterwards all nodes run and are connected, also if it failed.
    pub(super) fn tell(&mut self, story: Story) -> Result<(), String> {
        let leader = self.healthy_leader()?;
        self.cluster.board().mute(true);
        let told = match story {
            Story::SplitBrain => self.split_brain(&leader),
            Story::LostLeader => self.lost_leader(&leader),
            Story::Minority => self.minority(&leader),
            Story::TornWrite => self.torn_write(&leader),
            Story::RollingRestart => self.rolling_restart(&leader),
        };
        let repaired = self.repair(told.is_ok());
        self.cluster.board().mute(false);
        told.and(repaired)
    }

    /// The leader of a cluster in which nothing is wrong yet.
    fn healthy_leader(&self) -> Result<NodeStatus, String> {
        let nodes = self.cluster.nodes();
        if nodes.len() < 3 {
            return Err("a story needs at least 3 nodes: cluster 3".into());
        }
        if let Some(node) = nodes.iter().find(|node| node.answering().is_none()) {
            let name = &node.name;
            return Err(format!(
                "a story begins with all nodes running, and {name} is not"
            ));
        }
        if self.cluster.has_bad_links() {
            return Err("a story begins with good links: heal".into());
        }
        self.await_that("a leader", || self.leader())
    }

    /// Ends everything that a story may have left, and says that the cluster is healthy.
    fn repair(&mut self, is_told: bool) -> Result<(), String> {
        let stopped = self
            .cluster
            .nodes()
            .iter()
            .filter(|node| !node.is_running());
        let stopped: Vec<String> = stopped.map(|node| node.name.clone()).collect();
        for name in &stopped {
            self.execute(&format!("restart {name}"))?;
        }
        if self.cluster.has_bad_links() {
            self.heal();
        }
        let leader = self.await_that("a leader", || self.leader())?;
        for name in self.node_names() {
            self.await_follower(&name, &leader)?;
        }
        let leader = self.await_that("a leader", || self.leader())?;
        let nodes = self.node_names().join(", ");
        let term = leader.term;
        let entries = counted(leader.commit_index, "entry");
        let (tone, word) = if is_told {
            (Tone::Good, "The")
        } else {
            (Tone::Warning, "The story failed, and the")
        };
        let end = format!(
            "\n{word} cluster is healthy: {} leads term {term}, and {nodes} each have {entries}.",
            leader.name
        );
        output::paragraph(tone, &end);
        Ok(())
    }

    /// Explains something.
    fn explain(&self, text: &str) {
        output::paragraph(Tone::Plain, &format!("\n{text}"));
    }

    /// Executes a line as if the user had typed it.
    fn play(&mut self, line: &str) -> Result<(), String> {
        say!(Command: "> {line}");
        self.execute(line).map(drop)
    }

    /// Waits for a leader of a later term.
    fn await_successor(&self, old: &NodeStatus) -> Result<NodeStatus, String> {
        let later = |it: &NodeStatus| it.term > old.term;
        self.await_that("a new leader", || self.leader().filter(later))
    }

    /// Waits until a node has everything that the leader had committed.
    fn await_follower(&self, name: &str, leader: &NodeStatus) -> Result<(), String> {
        self.await_that(&format!("{name} to catch up"), || {
            let status = self.status_of(name).ok()?;
            let knows = status.role == NodeRole::Leader || status.leader.is_some();
            let is_current =
                status.term >= leader.term && status.last_applied >= leader.commit_index;
            (knows && is_current).then_some(())
        })
    }

    /// The names of all nodes but one.
    fn others(&self, name: &str) -> Vec<String> {
        let names = self.node_names().into_iter();
        names.filter(|other| other != name).collect()
    }

    /// The last entries of a node's log, in words.
    fn log_holds(&self, name: &str, text: &str) -> Result<bool, String> {
        let lines = self.log_lines(name, 8)?;
        Ok(lines.iter().any(|line| line.ends_with(text)))
    }
}

/// Milliseconds since a moment, for people.
fn ms_since(begun: Instant) -> u128 {
    begun.elapsed().as_millis()
}
