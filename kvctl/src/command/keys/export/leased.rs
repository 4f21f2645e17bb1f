//! Finds the keys of locks among those that are exported. An import would bring them back without
//! their leases.

use std::collections::HashSet;

use bytes::Bytes;
use kvd_api::command::CmpOp;
use kvd_api::protocol::{Consistency, Refusal};
use kvd_api::transaction::Condition;
use kvd_client::client::{Client, ClientError, Lock};

use crate::output::Printer;

/// The most checks that may find a data key instead of a lock. Each check costs a write, so later
/// keys are exported unchecked.
const MISSES_MAX: u32 = 1_000;

/// The most leases that are asked for one by one. Listing the rest is then quicker.
const SINGLE_QUESTIONS_MAX: u32 = 100;

/// The leases of a cluster, as far as the exported keys name them. A key is left out only if it is
/// certain to belong to a lock.
#[derive(Default)]
pub(super) struct Leased {
    /// The listed leases that have keys.
    leases: HashSet<u64>,
    /// The number of their keys.
    pub(super) keys: u64,
    /// The leases after this one are not listed yet.
    unlisted_after: Option<u64>,
    single_questions: u32,
    pub(super) left_out: u64,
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
        let mut leased = Leased::default();
        leased.list_after(0, client).await?;
        Ok(leased)
    }

    async fn list_after(&mut self, after: u64, client: &Client) -> Result<(), ClientError> {
        let (leases, more) = client.leases(after, 0).await?;
        self.unlisted_after = leases.last().filter(|_| more).map(|lease| lease.id);
        for lease in leases.iter().filter(|lease| lease.keys > 0) {
            self.leases.insert(lease.id);
            self.keys += lease.keys;
        }
        Ok(())
    }

    async fn has_keys(&mut self, id: u64, client: &Client) -> Result<bool, ClientError> {
        while let Some(after) = self.unlisted_after.filter(|after| *after < id) {
            if self.single_questions < SINGLE_QUESTIONS_MAX {
                self.single_questions += 1;
                let (next, _) = client.leases(id - 1, 1).await?;
                return Ok(next.iter().any(|lease| lease.id == id && lease.keys > 0));
            }
            self.list_after(after, client).await?;
        }
        Ok(self.leases.contains(&id))
    }

    /// Whether a key holds a lock or waits for one.
    pub(super) async fn is_left_out(
        &mut self,
        client: &Client,
        key: &Bytes,
    ) -> Result<bool, ClientError> {
        let Some(lease) = Lock::lease_named_by(key).filter(|_| self.misses < MISSES_MAX) else {
            return Ok(false);
        };
        if !self.has_keys(lease, client).await? {
            return Ok(false);
        }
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
        } else if self.unlisted_after.is_some() {
            printer.note("note: the cluster has many leases; if they have keys, an import makes those permanent, because an export has no leases");
        }
    }
}
