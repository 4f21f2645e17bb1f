//! The power fails while a node writes to its log.

use kvd_api::status::NodeStatus;

use super::Shell;

impl Shell {
    pub(super) fn torn_write(&mut self, leader: &NodeStatus) -> Result<(), String> {
        let others = self.others(&leader.name);
        let name = others.first().ok_or("there is no follower")?;
        self.explain(&format!(
            "{} leads term {}, and {name} follows.",
            leader.name, leader.term
        ));
        self.play("set story whole")?;
        let leader = self.await_that("a leader", || self.leader())?;
        self.await_follower(name, &leader)?;
        self.explain(&format!(
            "Now {name} stops, and its log is left as if the power had failed while it wrote the next \
             entry: a part of the bytes is on the disk, the rest is not."
        ));
        say!(Command: "> crash {name} torn");
        let torn = self.crash_torn(name)?;
        self.explain(&format!(
            "{name} never confirmed entry {}, because no sync had returned. So it may drop the torn \
             bytes. Damage to bytes that were synced would be reported, and repaired from the others.",
            torn.index
        ));
        self.play(&format!("restart {name}"))?;
        let leader = self.await_that("a leader", || self.leader())?;
        self.await_follower(name, &leader)?;
        let status = self.status_of(name)?;
        if status.last_applied < torn.index || status.repair.is_some() {
            return Err(format!("{name} has not got entry {} again", torn.index));
        }
        self.explain(&format!(
            "{name} has dropped them and got entry {} again from {}:",
            torn.index, leader.name
        ));
        self.play(&format!("log {name} 2"))?;
        self.play(&format!("get story @{name}"))?;
        self.play("expect torn")
    }
}
