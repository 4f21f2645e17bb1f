//! `?ttl=`: writes a key with a lease of its own.
//!
//! The lease is granted first, so the key never exists without it. If the key is not written, the
//! lease is revoked. A lease that a failure leaves behind has no key, and ends by itself.

use kvd_api::command::{Command, CommandResult, OpResult};
use kvd_api::lease::LeaseChange;
use kvd_api::protocol::{Outcome, Refusal, Response};

use super::{Put, Written};
use crate::node::http::lease;
use crate::node::http::writer::{WriteError, Writer};

/// No lease has this id, so a write with it is undone after its conditions were tested.
const NO_LEASE: u64 = 0;

/// The most leases for one write. Another one is needed if a lease ends before the key is written.
const LEASES_MAX: u32 = 4;

/// A lease that has run this long is renewed before it gets its key.
const STALE_MS: u64 = 250;

pub(super) async fn put(writer: Writer, put: Put, ttl_ms: u64) -> Result<Written, WriteError> {
    // A handler is dropped when its client goes away, which would leave the lease behind.
    let task = tokio::spawn(check_and_put(writer, put, ttl_ms));
    task.await.unwrap_or(Err(WriteError::Unexpected))
}

async fn check_and_put(mut writer: Writer, put: Put, ttl_ms: u64) -> Result<Written, WriteError> {
    // A trial finds a condition that fails, or a limit, before there is a lease to clean up. It is
    // also the first command of a request with a key, which must have the mark.
    if !put.compare.is_empty() {
        let trial = writer.run(&put.with_lease(NO_LEASE)).await;
        let result = trial.map_err(before_the_write)?;
        if !lacks_its_lease(&result) {
            return Ok((result, None));
        }
    }
    let mut leases = 0;
    loop {
        let granted = lease::create(&mut writer, ttl_ms).await;
        let (id, _) = granted.map_err(before_the_write)?;
        let result = attach(&mut writer, &put, id).await?;
        leases += 1;
        if !lacks_its_lease(&result) || leases == LEASES_MAX {
            return Ok((result, Some(id)));
        }
    }
}

/// Writes the key with a new lease, or revokes that.
async fn attach(writer: &mut Writer, put: &Put, id: u64) -> Result<CommandResult, WriteError> {
    let write = put.with_lease(id);
    if writer.has_key() && !writer.has_run(&write).await {
        refresh(writer, id).await?;
    }
    let outcome = writer.run(&write).await;
    let is_unused = match &outcome {
        Ok(result) => !result.succeeded && !lacks_its_lease(result),
        Err(WriteError::Refused(refusal)) => refusal.outcome() == Outcome::Definite,
        // With a key, another attempt may write with this lease.
        Err(_) => false,
    };
    let revoke = Command::Lease(LeaseChange::Revoke { id });
    if is_unused && let Err(error) = writer.run(&revoke).await {
        tracing::debug!(lease = id, ?error, "an unused lease is left to expire");
    }
    outcome
}

/// Renews a lease that an earlier attempt has granted without writing the key, which is due its whole
/// time to live. A repetition does not prolong the life of a key that was written.
async fn refresh(writer: &Writer, id: u64) -> Result<(), WriteError> {
    let endpoint = &writer.endpoint;
    let renewed = match lease::find(endpoint, id).await {
        Ok(found) if found.keys == 0 && found.left_ms + STALE_MS < found.ttl_ms => {
            lease::keep(endpoint, id).await.map(drop)
        }
        found => found.map(drop),
    };
    match renewed {
        Ok(()) | Err(Response::Refused(Refusal::NoSuchLease { .. })) => Ok(()),
        Err(response) => Err(writer.error(response)),
    }
}

fn lacks_its_lease(result: &CommandResult) -> bool {
    matches!(result.results[..], [OpResult::NoSuchLease { .. }])
}

/// Whatever has become of a command that only prepares the write, the key was not written.
fn before_the_write(error: WriteError) -> WriteError {
    let WriteError::Refused(Refusal::OutcomeUnknown { .. }) = error else {
        return error;
    };
    WriteError::Refused(Refusal::NoLeader {
        detail: "the quorum was lost, or this node stopped, before the key was written".to_owned(),
    })
}
