//! The network splits, and the leader is on the smaller side.

use std::time::{Duration, Instant};

use kvd_api::status::{NodeRole, NodeStatus};

use super::{Shell, ms_since};

/// How long the client of the old leader waits for an answer.
const TIMEOUT: Duration = Duration::from_secs(2);

impl Shell {
    pub(super) fn split_brain(&mut self, old: &NodeStatus) -> Result<(), String> {
        let (name, others) = (&old.name[..], self.others(&old.name));
        let majority = others.join(" and ");
        self.explain(&format!(
            "{name} leads term {}. The network now separates it from {majority}. A client on its side \
             writes \"left\" through {name}, which still believes that it leads.",
            old.term
        ));
        let write = self.writer("left", Some(name), TIMEOUT)?;
        let cut = Instant::now();
        self.play(&format!("partition {name} | {}", others.join(" ")))?;
        let write = write();

        // Both are looked at in each round, so that the overlap is measured and not assumed.
        let mut gave_up = None;
        let new = self.await_that("a new leader", || {
            let status = self.status_of(name).ok()?;
            if status.role != NodeRole::Leader && gave_up.is_none() {
                gave_up = Some(ms_since(cut));
            }
            self.leader()
                .filter(|it| it.term > old.term && it.name != name)
        })?;
        let elected = ms_since(cut);
        self.explain(&format!(
            "{majority} heard nothing from {name} and are a majority: after {elected} ms {} leads term {}.",
            new.name, new.term
        ));
        match gave_up {
            Some(ms) => self.explain(&format!(
                "{name} had given up after {ms} ms, because no majority answered it."
            )),
            None => self.explain(&format!(
                "{name} does not know that yet: two nodes believe that they lead. That is harmless, \
                 because a write needs a majority, and {name} has none."
            )),
        }
        self.play(&format!("set story right @{}", new.name))?;

        let (outcome, waited) = write.end();
        let Err(why) = outcome else {
            return Err(format!("{name} acknowledged a write without a majority"));
        };
        self.explain(&format!(
            "The client of {name} was told after {} ms that its write is not acknowledged:\n  {why}",
            waited.as_millis()
        ));
        let was_logged = self.log_holds(name, "set story left")?;
        if was_logged {
            self.explain(&format!(
                "The entry is in the log of {name} only, and never was committed:"
            ));
            self.play(&format!("log {name} 2"))?;
        }

        self.explain("The network is repaired.");
        self.play("heal")?;
        let new = self.await_that("a leader", || self.leader())?;
        self.await_follower(name, &new)?;
        if was_logged {
            if self.log_holds(name, "set story left")? {
                return Err(format!(
                    "{name} still has the entry that nobody acknowledged"
                ));
            }
            self.explain(&format!(
                "{name} follows {} and has replaced its entry by those of the majority:",
                new.name
            ));
            self.play(&format!("log {name} 2"))?;
        }
        self.play(&format!("get story @{name}"))?;
        self.play("expect right")
    }
}
