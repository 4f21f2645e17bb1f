//! The leader relates log time to the time of day, so that the history can tell when a key was
//! changed.

use kvd_api::command::Command;

use super::UnixTime;
use crate::driver::replica::Replica;

/// The most that the time of a change differs from the clock of its leader.
const DRIFT_MS_MAX: u64 = 250;

/// What this leader has said about the time of day.
#[derive(Debug, Default)]
pub(crate) struct Clock {
    /// The time of day minus log time, in the last entry of this leader.
    proposed_offset_ms: Option<i64>,
}

impl Clock {
    /// States the time if this node leads and the last statement has drifted. To be called before
    /// changes are proposed, so that an idle cluster writes nothing.
    pub(crate) fn state_time(&mut self, replica: &mut Replica) {
        let Some(UnixTime(unix_ms)) = replica.time.of_day.filter(|_| replica.is_leader()) else {
            return;
        };
        let offset_ms = unix_ms.wrapping_sub(replica.log_time().0).cast_signed();
        let stated = self.proposed_offset_ms.or(replica.store.clock_offset_ms());
        if stated.is_some_and(|stated| stated.abs_diff(offset_ms) <= DRIFT_MS_MAX)
            || replica.lacks_state()
            || !replica.can_renew()
        {
            return;
        }
        // The core refuses during a transfer, or while too much is uncommitted. It refuses the
        // changes then too. Beside an older member, changes have no time.
        if replica
            .propose_internal(&Command::Clock { unix_ms })
            .is_ok()
        {
            self.proposed_offset_ms = Some(offset_ms);
        }
    }

    /// Role, term or leader has changed.
    pub(crate) fn leadership_changed(&mut self) {
        self.proposed_offset_ms = None;
    }
}
