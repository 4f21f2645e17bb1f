//! The leader dies, and a client writes at the same moment.

use std::time::Instant;

use kvd_api::status::NodeStatus;

use super::{PATIENCE, Shell, ms_since};

impl Shell {
    pub(super) fn lost_leader(&mut self, old: &NodeStatus) -> Result<(), String> {
        let name = &old.name[..];
        self.explain(&format!(
            "{name} leads term {}. A first write is acknowledged:",
            old.term
        ));
        self.play("set story before")?;
        self.explain(&format!(
            "Now {name} dies: nothing is flushed, and nobody is told. A client writes \"after\" at the \
             same moment."
        ));
        let write = self.writer("after", None, PATIENCE)?;
        let died = Instant::now();
        self.play(&format!("crash {name}"))?;
        let write = write();
        let new = self.await_successor(old)?;
        let elected = ms_since(died);
        self.explain(&format!(
            "After {elected} ms {} leads term {}: the others had heard nothing for an election timeout, \
             and voted for it.",
            new.name, new.term
        ));
        let (outcome, waited) = write.end();
        outcome.map_err(|error| format!("the write at the moment of the crash failed: {error}"))?;
        self.explain(&format!(
            "The client noticed only that its write took {} ms. Both writes are there:",
            waited.as_millis()
        ));
        self.play("get story")?;
        self.play("expect after")?;

        self.explain(&format!("{name} comes back and gets what it missed."));
        let begun = Instant::now();
        self.play(&format!("restart {name}"))?;
        let leader = self.await_that("a leader", || self.leader())?;
        self.await_follower(name, &leader)?;
        self.explain(&format!(
            "{name} has caught up after {} ms.",
            ms_since(begun)
        ));
        self.play(&format!("get story @{name}"))?;
        self.play("expect after")
    }
}
