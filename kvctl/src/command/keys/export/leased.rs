//! Finds the keys of locks among those that are exported. An import would bring them back without
//! their leases.

use std::collections::HashSet;

use bytes::Bytes;
use kvd_api::command::CmpOp;
use kvd_api::protocol::{Consistency, Refusal};
use kvd_api::transaction::Condition;
use kvd_client::client::{Client, ClientError, Lock};

use crate::command::all_leases;
use crate::output::Printer;

/// The most checks that may find a data key instead of a lock. Each check costs a write, so later
/// keys are exported unchecked.
const MISSES_MAX: u32 = 1_000;

/// The leases of a cluster. A key is left out only if it is certain to belong to a lock.
#[derive(Default)]
pub(super) struct Leased {
    /// The leases that have keys.
    leases: HashSet<u64>,
    /// The number of keys of all leases.
    keys: u64,
    left_out: u64,
    misses: u32,
}

impl Leased {
    pub(super) async fn read(
        client: &Client,
        consistency: Consistency,
    ) -> Result<Leased, ClientError> {
        // A local export must work without a quorum.
        if consistency == Consistency::Local {
            return Ok(Leased::default());
        }
        let mut leases = all_leases(client).await?;
        leases.retain(|lease| lease.keys > 0);
        Ok(Leased {
            leases: leases.iter().map(|lease| lease.id).collect(),
            keys: leases.iter().map(|lease| lease.keys).sum(),
            ..Leased::default()
        })
    }

    /// Whether a key holds a lock or waits for one.
    pub(super) async fn is_left_out(
        &mut self,
        client: &Client,
        key: &Bytes,
    ) -> Result<bool, ClientError> {
        let named = Lock::lease_named_by(key).filter(|lease| self.leases.contains(lease));
        let Some(lease) = named.filter(|_| self.misses < MISSES_MAX) else {
            return Ok(false);
        };
        let (key, op) = (key.clone(), CmpOp::Equal);
        let check = client.txn().when(Condition::Lease { key, op, lease });
        let is_of_lock = match check.run().await {
            // An export must work on full disks.
            Err(ClientError::Refused(Refusal::NoSpace)) => false,
            checked => checked?.succeeded,
        };
        if is_of_lock {
            self.left_out += 1
        } else {
            self.misses += 1
        }
        Ok(is_of_lock)
    }

    /// Says what an import of the output would not bring back.
    pub(super) fn tell(&self, printer: &Printer) {
        if self.left_out > 0 {
            let count = self.left_out;
            printer.note(format_args!(
                "note: keys of locks that were left out: {count}"
            ));
        }
        if self.keys > self.left_out {
            printer.note("note: the cluster has keys with leases; an export has no leases, so an import makes such keys permanent");
        }
    }
}
