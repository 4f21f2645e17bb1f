//! Decides whether the account has room for a call.

use std::sync::Arc;

use kvd_account::{ALLOWANCE_BYTES, Charge, Holder, Kind};
use kvd_etcd_proto::Method::{
    self, Campaign, Compact, DeleteRange, LeaseKeepAlive, LeaseRevoke, Lock, Observe, Resign,
    Status, Unlock, Watch,
};

use crate::wire::SHORT_BYTES;

/// The memory of a call without its request.
const CALL_BYTES: usize = 6 << 10;
/// The keys that a streamed range collects before it waits for room, with their allocations.
const FIRST_PART_BYTES: usize = 3 * SHORT_BYTES;

/// Probes, renewals and calls that free something have room that others cannot take.
pub(super) fn of_new_call(
    holder: &Arc<Holder>,
    method: impl FnOnce() -> Option<Method>,
) -> Option<Charge> {
    let is_vital = |it| {
        matches!(
            it,
            Status | LeaseKeepAlive | LeaseRevoke | DeleteRange | Compact | Unlock | Resign
        )
    };
    match holder.try_charge(Kind::Request, CALL_BYTES) {
        None if method().is_none_or(is_vital) => holder.try_charge_spare(Kind::Request, CALL_BYTES),
        charge => charge,
    }
}

/// Calls that may wait for ever count as watchers, so that they keep no other call out.
pub(super) fn of_method(method: Method, charge: Charge, holder: &Arc<Holder>) -> Option<Charge> {
    match method {
        Watch | Observe | Lock | Campaign => holder.try_charge(Kind::Watcher, CALL_BYTES),
        // The calls of one packet were all admitted before any had its stream, so these ask again.
        Method::RangeStream | Method::Snapshot => {
            holder.try_charge(Kind::Request, CALL_BYTES + FIRST_PART_BYTES)
        }
        LeaseKeepAlive => {
            let is_modest = holder.held(Kind::Request) <= ALLOWANCE_BYTES / 2;
            holder
                .try_charge_spare(Kind::Watcher, CALL_BYTES)
                .or(is_modest.then_some(charge))
        }
        _ => Some(charge),
    }
}

#[cfg(test)]
mod tests {
    use kvd_account::{Account, Listener};

    use super::*;

    #[test]
    fn without_room_a_connection_gets_one_streamed_range_of_a_burst() {
        let account = Arc::new(Account::default());
        account.tick(0, 0);
        let holder = account.connect(Listener::Etcd);
        let admit = |_| of_new_call(&holder, || Some(Method::RangeStream));
        let admitted: Vec<Charge> = (0..15).filter_map(admit).collect();
        let begin = |charge| of_method(Method::RangeStream, charge, &holder);
        let streams: Vec<Charge> = admitted.into_iter().filter_map(begin).collect();
        assert_eq!(streams.len(), 1);
    }
}
