//! `kvctl set --ttl`: writes a key with a lease of its own.

use std::time::Duration;

use bytes::Bytes;
use kvd_api::command::{Command, CommandResult, KeyRange, OpResult};
use kvd_api::lease::LeaseChange;
use kvd_api::protocol::Refusal;
use kvd_api::rights::Level;
use kvd_client::client::{Client, ClientError};

use crate::output::Printer;

/// Turns the id of a write into the id of its grant. Any number serves that no user would choose as
/// the difference of two ids.
const GRANT_MASK: u128 = u128::from_le_bytes(*b"lease of a key\0\xff");

/// Grants a lease, and writes the command that is made with its id.
pub(super) async fn write(
    client: &Client,
    key: &Bytes,
    ttl: Duration,
    command: impl FnOnce(u64) -> Command,
    request_id: Option<u128>,
    printer: &Printer,
) -> Result<CommandResult, ClientError> {
    let lease = match grant(client, ttl, request_id).await {
        Ok(lease) => lease,
        Err(error) => return Err(name_missing_right(client, key, error).await),
    };
    let result = super::write(client, command(lease), request_id).await;
    if is_unused(&result, request_id.is_some())
        && let Err(error) = client.revoke_lease(lease).await
    {
        printer.trace(format_args!(
            "the unused lease {lease} expires by itself: {error}"
        ));
    }
    result
}

/// A repeated command gets the same lease. With another one its write would not be a repetition.
async fn grant(
    client: &Client,
    ttl: Duration,
    request_id: Option<u128>,
) -> Result<u64, ClientError> {
    let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
    let grant = Command::Lease(LeaseChange::Grant { id: 0, ttl_ms });
    let result = super::write(client, grant, request_id.map(|id| id ^ GRANT_MASK)).await?;
    if let [OpResult::LeaseGranted { id, .. }] = result.results[..] {
        return Ok(id);
    }
    let refusal = result.refusal().unwrap_or(Refusal::Unsupported);
    Err(ClientError::Refused(refusal))
}

/// The refusal of a lease names no key. This asks for one that says how to grant the right.
async fn name_missing_right(client: &Client, key: &Bytes, error: ClientError) -> ClientError {
    if !matches!(error, ClientError::NotAuthorised { .. }) {
        return error;
    }
    let checked = client.check_rights(KeyRange::Key(key.clone()), Level::Write);
    match checked.await {
        Err(named @ ClientError::NotAuthorised { .. }) => named,
        Ok(()) | Err(_) => error,
    }
}

/// Whether the lease has no key and will get none. Revoking it otherwise could delete a written key.
fn is_unused(result: &Result<CommandResult, ClientError>, has_request_id: bool) -> bool {
    match result {
        Ok(result) => !result.succeeded,
        // An earlier run with the same id may have used the lease, and a later one may need it.
        Err(ClientError::Refused(_) | ClientError::NotAuthorised { .. }) => !has_request_id,
        // The outcome is unknown, or the cluster cannot be asked.
        Err(_) => false,
    }
}
