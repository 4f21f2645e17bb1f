//! Remembers which members take scheduled backups, so that the cluster notices when none is left.

use std::collections::BTreeSet;

use kvd_api::command::{CommandResult, OpResult, ScheduleChange};
use kvd_api::protocol::MEMBERS_CEILING;

use crate::store::Store;

impl Store {
    /// Whether this member has told the cluster that it takes scheduled backups.
    #[doc(hidden)]
    pub fn has_backup_schedule(&self, member: u64) -> bool {
        self.backup_members()
            .is_some_and(|members| members.contains(&member))
    }

    /// Whether the cluster has had scheduled backups, and no present member takes them.
    #[doc(hidden)]
    pub fn has_lost_backup_schedule(&self) -> bool {
        self.backup_members()
            .is_some_and(|members| members.iter().all(|id| self.members.is_removed(*id)))
    }

    fn backup_members(&self) -> Option<&BTreeSet<u64>> {
        self.version_10.as_ref()?.backup_members.as_ref()
    }

    pub(crate) fn change_backup_schedule(&mut self, change: ScheduleChange) -> CommandResult {
        match self.try_schedule_change(change) {
            Ok(()) => self.without_results(),
            Err(why) => self.without_change(OpResult::WriteRefused { why: why.into() }),
        }
    }

    fn try_schedule_change(&mut self, change: ScheduleChange) -> Result<(), &'static str> {
        let is_lost = self.has_lost_backup_schedule();
        let version = self.version_10.as_mut().ok_or("version 10 has not begun")?;
        match (change, &mut version.backup_members) {
            (ScheduleChange::Begin { member }, members) => {
                let members = members.get_or_insert_default();
                members.retain(|id| !self.members.is_removed(*id));
                if members.len() >= MEMBERS_CEILING {
                    return Err("too many members take backups");
                }
                members.insert(member);
            }
            (ScheduleChange::End { member }, Some(members)) => _ = members.remove(&member),
            // A member that is down could not tell of its schedule again.
            (ScheduleChange::Forget, Some(_)) if !is_lost => {
                return Err("a member still has a schedule of backups");
            }
            (ScheduleChange::Forget, members) => *members = None,
            (ScheduleChange::End { .. }, None) => {}
            _ => crate::unknown_variant(),
        }
        Ok(())
    }
}
