//! What an operator and bad luck do to a cluster during a storm.

use std::time::Duration;

use super::stock::Stock;
use crate::memory::rig::Rig;

#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    Snapshots,
    Backup,
    LargeDelete,
    Restart(usize),
    CrashOfLeader,
    /// A follower is away while the others change data and drop their logs.
    ReturnToSnapshot,
    NewMember,
}

impl Event {
    pub(super) fn happen(self, rig: &mut Rig, stock: &mut Stock) {
        rig.note(format!("{self:?}"));
        match self {
            Event::Snapshots => rig.discard_logs(),
            Event::Backup => back_up(rig),
            Event::LargeDelete => stock.delete(rig, "bulk"),
            Event::Restart(node) => {
                rig.stop(node);
                rig.start_stopped_under_load();
            }
            Event::CrashOfLeader => {
                rig.crash(rig.leader());
                rig.start_stopped_under_load();
            }
            Event::ReturnToSnapshot => {
                rig.crash((rig.leader() + 1) % 3);
                stock.delete(rig, "spare");
                stock.top_up(rig, Duration::from_secs(1));
                rig.discard_logs();
                rig.start_stopped_under_load();
            }
            Event::NewMember => rig.cluster.add_node("n4", &["add", "--timeout", "60s"]),
        }
    }
}

/// A backup is a reader like any other, so a node may refuse or end it.
fn back_up(rig: &Rig) {
    let ran = rig.cluster.kvctl_line("backup save storm.kvdbackup");
    rig.note(format!("the backup exits with {}", ran.code));
}
