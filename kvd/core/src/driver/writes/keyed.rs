//! Writes with an `Idempotency-Key`. Each key takes a session, so their number is bounded: they must
//! leave room for the sessions of other clients (design note 002).

use kvd_api::auth::Principal;
use kvd_api::cause::Limit;
use kvd_api::envelope::SessionRef;
use kvd_api::limits::SessionLimits;
use kvd_api::protocol::{Refusal, Response};

use super::ticket::envelope;
use super::{Writes, response_of};
use crate::driver::memory::Budgets;
use crate::driver::replica::Replica;
use crate::driver::time::LogTime;
use crate::peers::wire::peer::ForwardedWrite;

/// The highest 32 bits in the name of the session of a key. They are not UTF-8, so no text that is
/// used as a request id has them.
const TAG: u128 = 0xff4b_4559;
const HASH_BITS: u32 = 96;

/// The name of the session for a key with this hash.
pub fn session_of_key(hash: u128) -> u128 {
    (TAG << HASH_BITS) | (hash & ((1 << HASH_BITS) - 1))
}

fn is_keyed(write: &ForwardedWrite) -> bool {
    matches!(write.session, SessionRef::Named(name) if name >> HASH_BITS == TAG)
}

/// Whether a write may register the session of a key.
pub(super) fn opens_session(write: &ForwardedWrite) -> bool {
    is_keyed(write) && write.sequence == 1
}

/// The answer to a retry, if this replica has applied the first attempt. It needs no log entry, so
/// no limit refuses it, and it does not count as a use of the session. A write with a timeout of
/// zero asks only for this answer, and is refused if there is none.
pub(super) fn first_answer(
    principal: &Principal,
    write: &ForwardedWrite,
    replica: &Replica,
) -> Option<Response> {
    if !is_keyed(write) {
        return None;
    }
    let envelope = envelope(principal.borrowed(), write, replica.log_time());
    let earlier = replica.store.earlier_result(&envelope).map(response_of);
    earlier.or_else(|| (write.timeout_ms == 0).then(|| Response::Refused(replica.no_leader())))
}

/// Whether this many sessions are too young to be evicted. Only the leader can tell: on a follower,
/// log time stands still between two entries.
pub(super) fn are_in_use(count: usize, replica: &Replica) -> bool {
    let used_at_ms = replica.store.sessions().used_at_ms(count.saturating_sub(1));
    used_at_ms.is_some_and(|ms| {
        replica.log_time() < LogTime(ms) + SessionLimits::default().kept_at_least_ms
    })
}

impl Writes {
    /// Refuses a new key while three quarters of the table are in use, unless its user has few.
    pub(super) fn check_share(
        &self,
        principal: &Principal,
        write: &ForwardedWrite,
        replica: &Replica,
    ) -> Result<(), Refusal> {
        if !opens_session(write)
            || !replica.is_leader()
            || self.has_few_sessions(principal, replica)
        {
            return Ok(());
        }
        let share = Budgets::of(replica).sessions_max() / 4 * 3;
        if are_in_use(share.saturating_sub(self.new_keys), replica) {
            return Err(Limit::IdempotencyKeys.overloaded(share as u64));
        }
        Ok(())
    }
}
