//! Corrupts the state of a replica in memory, and checks how its node reports and repairs the
//! divergence.

use kvd::kv::command::{Command, HashAt};
use kvd::kv::envelope::CommandEnvelope;
use kvd_api::status::NodeStatus;
use kvd_core::driver::Input;
use kvd_core::storage::snapshots::{Divergence, SnapshotDirError};
use raft_core::{EntryId, EntryKind};

use super::World;
use crate::sim::{Place, node};
use crate::watch::Violation;

impl World {
    /// Flips a bit of a value in the memory of a node. Returns false if its process does not run,
    /// or the key has no value.
    pub fn rot_value(&mut self, place: Place, key: &str) -> bool {
        let rotted = self.nodes[place].process.as_mut();
        let rotted = rotted.is_some_and(|process| process.driver.rot(key.as_bytes()));
        self.may_differ |= rotted;
        rotted
    }

    /// The status that a node reports to clients, if its process runs.
    pub fn node_status(&self, place: Place) -> Option<NodeStatus> {
        let process = self.nodes[place].process.as_ref();
        process.map(|process| process.driver.status())
    }

    /// The state hashes on which majorities agreed, in the order of the log.
    pub fn agreed_hashes(&self) -> Vec<HashAt> {
        let entries = self.committed().iter();
        let commands = entries.filter(|entry| entry.kind == EntryKind::Command);
        let agreed = commands.filter_map(|entry| {
            let envelope = CommandEnvelope::decode(&entry.payload).ok()?;
            match Command::decode(envelope.command) {
                Ok(Command::StateHash(agreed)) => Some(agreed),
                Ok(_) | Err(_) => None,
            }
        });
        agreed.collect()
    }

    /// Handles the report of a node that its state differs from that of the majority.
    pub(super) fn report_divergence(
        &mut self,
        place: Place,
        suspect: &Divergence,
    ) -> Result<(), Violation> {
        let text = format!(
            "its state at {} is not that of the majority",
            suspect.agreed.index
        );
        self.timeline.note(self.now, place, &text);
        if !self.may_differ {
            return Err(Violation {
                rule: "same state",
                text: format!("{}: {text}, though no store was changed", node::name(place)),
            });
        }
        let Some(process) = &self.nodes[place].process else {
            return Ok(());
        };
        let marked = process.snapshots.quarantine(suspect);
        self.report_files(place, marked, Input::Quarantined)
    }

    /// Handles the report of a node that it has rebuilt its state from this snapshot.
    pub(super) fn report_rebuilt(&mut self, place: Place, id: EntryId) -> Result<(), Violation> {
        let text = format!("its state is that of snapshot {id}");
        self.timeline.note(self.now, place, &text);
        let Some(process) = &self.nodes[place].process else {
            return Ok(());
        };
        let trusted = process.snapshots.end_quarantine(id);
        self.report_files(place, trusted, Input::QuarantineEnded)
    }

    fn report_files(
        &mut self,
        place: Place,
        changed: Result<(), SnapshotDirError>,
        report: fn(bool) -> Input,
    ) -> Result<(), Violation> {
        if self.nodes[place].disk.is_stopped() {
            return self.power_went(place);
        }
        match changed {
            Err(error) if error.is_fatal() => self.storage_failed(place, &error.to_string()),
            changed => {
                self.tell_at(self.now, place, report(changed.is_ok()));
                Ok(())
            }
        }
    }
}
