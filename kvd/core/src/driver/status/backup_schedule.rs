//! Tells the cluster whether this node takes scheduled backups, and warns if no member does any more.

use kvd_api::command::{Command, ScheduleChange};
use kvd_api::feature::Feature;

use crate::driver::replica::Replica;
use crate::driver::writes::Writes;

/// Asks the leader to correct the state, if that says something else about this node.
pub(in crate::driver) fn announce(has_schedule: bool, writes: &mut Writes, replica: &mut Replica) {
    let member = replica.id.0;
    if replica.store.has_backup_schedule(member) == has_schedule
        || replica.leader.is_none()
        || replica.lacks_state()
        || replica.is_removed()
        || replica.is_halted()
        || !replica.cluster_knows(Feature::BACKUP_MEMBERS)
    {
        return;
    }
    let change = if has_schedule {
        ScheduleChange::Begin { member }
    } else {
        ScheduleChange::End { member }
    };
    writes.take_own(&Command::BackupSchedule(change), replica);
}

pub(super) fn warning(replica: &Replica) -> Option<String> {
    let text = "no member takes scheduled backups any more; set backup.dir on one, or end this \
                warning with kvctl backup forget-schedule";
    let is_lost = replica.store.has_lost_backup_schedule();
    is_lost.then(|| text.to_owned())
}
