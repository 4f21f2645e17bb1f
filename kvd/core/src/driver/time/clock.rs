//! The leader relates log time to the time of day, so that the history can tell when a key was
//! changed. In a state without a guard, its first statement also begins [`Feature::GUARD`].

use kvd_api::command::Command;
use kvd_api::feature::Feature;

use super::UnixTime;
use crate::driver::replica::Replica;

/// The most that the time of a change differs from the clock of its leader.
const DRIFT_MS_MAX: u64 = 250;

/// What this leader has said about the time of day.
#[derive(Debug, Default)]
pub(crate) struct Clock {
    /// The time of day minus log time, in the last entry of this leader.
    proposed_offset_ms: Option<i64>,
    /// Whether the last guard that it has proposed closes plain HTTP.
    proposed_guard: Option<bool>,
    /// The cluster was founded with plain HTTP closed.
    pub(crate) is_founded_closed: bool,
    /// A member's address is beyond loopback.
    pub(crate) is_beyond_loopback: bool,
}

impl Clock {
    /// Whether the guard would change somebody's rights, and so must not wait for a write.
    pub(crate) fn is_guard_due(&self, replica: &Replica) -> bool {
        let rights = replica.store.rights();
        self.must_close_http(replica) || rights.table().guard.is_none() && rights.changed_at() > 0
    }

    /// Whether plain HTTP is open only because the state has no decision. An upgrade leaves it open
    /// until its end, so that an administrator can still decide.
    fn must_close_http(&self, replica: &Replica) -> bool {
        replica.store.rights().table().closes_http().is_none()
            && (self.is_founded_closed
                || self.is_beyond_loopback && replica.cluster_knows(Feature::VERSION_10))
    }

    /// States the time if this node leads and the last statement has drifted. To be called before
    /// changes are proposed, so that an idle cluster writes nothing.
    pub(crate) fn state_time(&mut self, replica: &mut Replica) {
        let Some(UnixTime(unix_ms)) = replica.time.of_day.filter(|_| replica.is_leader()) else {
            return;
        };
        let offset_ms = unix_ms.wrapping_sub(replica.log_time().0).cast_signed();
        let stated = self.proposed_offset_ms.or(replica.store.clock_offset_ms());
        let closes_http = self.must_close_http(replica);
        let lacks_guard = replica.store.rights().table().guard.is_none() || closes_http;
        let guards = lacks_guard && self.proposed_guard != Some(closes_http);
        if !guards && stated.is_some_and(|stated| stated.abs_diff(offset_ms) <= DRIFT_MS_MAX)
            || replica.lacks_state()
            || !replica.can_renew()
        {
            return;
        }
        let command = if guards {
            Command::Guard {
                unix_ms,
                closes_http,
            }
        } else {
            Command::Clock { unix_ms }
        };
        // The core refuses during a transfer, or while too much is uncommitted. It refuses the
        // changes then too.
        if replica.propose_internal(&command).is_ok() {
            self.proposed_offset_ms = Some(offset_ms);
            self.proposed_guard = guards.then_some(closes_http).or(self.proposed_guard);
        }
    }

    /// Role, term or leader has changed.
    pub(crate) fn leadership_changed(&mut self) {
        self.proposed_offset_ms = None;
        self.proposed_guard = None;
    }
}
