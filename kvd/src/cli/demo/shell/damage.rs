//! Commands that damage a node's log, and that find the damage.

use kvd_api::protocol::{Request, Response, ScrubReport};
use kvd_api::wording::counted;

use super::Shell;
use crate::cli::demo::cluster::Damage;

impl Shell {
    pub(super) fn corrupt(&self, name: &str, index: Option<u64>) -> Result<(), String> {
        // An earlier damage of the same entry must be reported first.
        self.report_repairs();
        let Damage {
            index,
            file,
            offset,
        } = self.cluster.corrupt(name, index)?;
        let file = file.file_name().unwrap_or_default().to_string_lossy();
        say!(Warning: "a bit of entry {index} of {name} is flipped, in {file} at {offset}");
        let node = self.cluster.node(name)?;
        if node.is_running() {
            say!("{name} checks its log in the background; scrub {name} checks it at once")
        } else {
            say!("{name} checks its log when it starts: restart {name}")
        }
        self.cluster.repairs().follow(name, node.log_dir(), index);
        Ok(())
    }

    /// As `kvctl check scrub`, and waits until the damage is repaired.
    pub(super) fn scrub(&self, name: &str) -> Result<(), String> {
        let ScrubReport {
            entries, damaged, ..
        } = self.read_through(name)?;
        say!(
            "{name} has read {}, {damaged} damaged",
            counted(entries, "entry")
        );
        let repairs = self.cluster.repairs();
        for line in repairs.take_reported(name) {
            say!(Good: "{line}");
        }
        if damaged > 0 {
            self.await_repair(name)?;
        }
        self.report_repairs();
        repairs.take_reported(name);
        if damaged > 0 {
            say!(Good: "the log of {name} is whole again");
        }
        Ok(())
    }

    /// Prints the repairs that have happened since the last look.
    pub(super) fn report_repairs(&self) {
        for line in self.cluster.repairs().news() {
            say!(Good: "{line}");
        }
    }

    fn await_repair(&self, name: &str) -> Result<(), String> {
        if self.cluster.len() > 1 && self.cluster.reached_by(name) == 1 {
            return Err(format!(
                "{name} reaches no other node, and needs one for the repair"
            ));
        }
        self.await_that("the repair", || {
            let report = self.read_through(name).ok()?;
            (report.damaged == 0).then_some(())
        })
    }

    fn read_through(&self, name: &str) -> Result<ScrubReport, String> {
        let answer = self.ask(name, Request::Scrub)?;
        let Response::Scrubbed(report) = answer else {
            return Err(format!("{name} answered {answer:?}"));
        };
        Ok(report)
    }
}
