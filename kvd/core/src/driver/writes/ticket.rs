//! One write that has not been answered, and what may be said about its outcome.

use std::sync::Arc;

use kvd_account::SMALL_ANSWER_BYTES;
use kvd_api::auth::{ETCD_LISTENER, Principal, PrincipalRef, Role};
use kvd_api::envelope::{CommandEnvelope, SessionRef};
use kvd_api::feature::Feature;
use kvd_api::protocol::{Outcome, Refusal, Response};

use super::Origin;
use crate::driver::memory::admission::Cost;
use crate::driver::space::ENTRY_OVERHEAD_BYTES;
use crate::driver::time::{LogTime, Micros, Uptime};
use crate::peers::wire::peer::ForwardedWrite;

#[derive(Debug)]
pub(super) struct Ticket {
    /// Ids ascend in the order of arrival.
    pub(super) id: u64,
    pub(super) origin: Origin,
    pub(super) principal: Arc<Principal>,
    pub(super) write: ForwardedWrite,
    pub(super) deadline: Uptime,
    /// From then on it is refused while it waits and something hinders it.
    pub(super) patient_until: Uptime,
    pub(super) arrived: Micros,
    /// An earlier attempt may still take effect, so a later refusal leaves the outcome unknown.
    pub(super) in_doubt: bool,
    pub(super) traits: Traits,
}

/// What the checks have found out about a command, so that it need not be decoded again.
#[derive(Clone, Copy, Debug)]
pub(super) struct Traits {
    /// What all members must know before it is proposed.
    pub(super) feature: Feature,
    /// It may be the first command of its version of a state machine.
    pub(super) raises_version: bool,
    /// It creates a lease.
    pub(super) is_grant: bool,
    /// It is proposed even if no quorum has room.
    pub(super) frees_space: bool,
    pub(super) cost: Cost,
}

impl Traits {
    /// Whether it takes no memory to speak of, like a delete or a renewal.
    pub(super) fn is_light(&self) -> bool {
        self.cost.state == 0 && self.cost.result <= SMALL_ANSWER_BYTES as u64
    }
}

impl Ticket {
    /// False for what a node writes by itself.
    pub(super) fn is_of_client(&self) -> bool {
        self.principal.role != Role::Internal && self.principal.name != ETCD_LISTENER
    }

    /// Its memory, with that of its result. A result is copied on its way from the leader, and again
    /// for its client.
    pub(super) fn memory_bytes(&self) -> u64 {
        self.bytes() + size_of::<Ticket>() as u64 + 4 * self.traits.cost.result
    }

    /// Its size in the log.
    pub(super) fn bytes(&self) -> u64 {
        self.write.command.len() as u64 + ENTRY_OVERHEAD_BYTES
    }

    pub(super) fn opens_session(&self) -> bool {
        matches!(self.write.session, SessionRef::Named(_)) && self.write.sequence <= 1
    }

    /// Whether a repetition is harmless even if an earlier attempt took effect.
    pub(super) fn is_repeatable(&self) -> bool {
        self.write.session != SessionRef::None || self.is_renewal()
    }

    pub(super) fn is_renewal(&self) -> bool {
        matches!(self.origin, Origin::Renewing { .. })
    }

    pub(super) fn envelope(&self, log_time: LogTime) -> CommandEnvelope<'_> {
        envelope(self.principal.borrowed(), &self.write, log_time)
    }

    /// Turns a refusal into an unknown outcome if an earlier attempt is in doubt. This includes an
    /// expired session: the client would assume that its only attempt failed, and retry in another
    /// session. The owner of a lease relies only on the renewals that were acknowledged.
    pub(super) fn honest(&self, response: Response) -> Response {
        if let Response::Refused(refusal) = &response
            && self.in_doubt
            && !self.is_renewal()
            && (refusal.outcome() == Outcome::Definite || *refusal == Refusal::SessionExpired)
        {
            return unknown(&format!(
                "an earlier attempt may take effect; the last one was refused: {refusal}"
            ));
        }
        response
    }
}

pub(super) fn envelope<'a>(
    principal: PrincipalRef<'a>,
    write: &'a ForwardedWrite,
    log_time: LogTime,
) -> CommandEnvelope<'a> {
    CommandEnvelope {
        principal,
        session: write.session,
        sequence: write.sequence,
        done_below: write.done_below,
        log_time_ms: log_time.0,
        command_crc: write.crc,
        command: &write.command,
    }
}

pub(super) fn unknown(why: &str) -> Response {
    Response::Refused(Refusal::OutcomeUnknown { why: why.into() })
}
