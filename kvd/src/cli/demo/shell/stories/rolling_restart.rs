//! All nodes are restarted one after the other, as for an upgrade, while a client writes.

use kvd_api::status::NodeStatus;
use kvd_api::wording::counted;

use super::{PATIENCE, Shell};

impl Shell {
    pub(super) fn rolling_restart(&mut self, leader: &NodeStatus) -> Result<(), String> {
        self.explain(&format!(
            "{} leads term {}. All nodes are restarted one after the other, the leader last, while a \
             client writes without a pause.",
            leader.name, leader.term
        ));
        let stream = self.stream(PATIENCE)?;
        let restarted = self.restart_all(leader);
        let streamed = stream.end();
        restarted?;
        if let Some(error) = streamed.failed {
            return Err(format!("a write failed: {error}"));
        }
        self.explain(&format!(
            "All nodes were restarted. Meanwhile the client wrote {}. No write failed, and the \
             slowest took {} ms.",
            counted(streamed.written, "time"),
            streamed.longest.as_millis()
        ));
        self.play("get story")?;
        self.play(&format!("expect {}", streamed.written))
    }

    fn restart_all(&mut self, leader: &NodeStatus) -> Result<(), String> {
        let mut nodes = self.others(&leader.name);
        nodes.push(leader.name.clone());
        for name in nodes {
            let is_leader = self.leader().is_some_and(|it| it.name == name);
            self.play(&format!("shutdown {name}"))?;
            let now = self.await_that("a leader", || self.leader())?;
            if is_leader {
                self.explain(&format!(
                    "{name} handed over before it stopped, and {} leads term {}.",
                    now.name, now.term
                ));
            }
            self.play(&format!("restart {name}"))?;
            let now = self.await_that("a leader", || self.leader())?;
            self.await_follower(&name, &now)?;
        }
        Ok(())
    }
}
