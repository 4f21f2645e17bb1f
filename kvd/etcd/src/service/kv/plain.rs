//! Runs the simplest puts as kvd's own, which cost every replica less than a nested transaction.

use kvd_api::command::{Command, Op};
use kvd_api::limits;
use kvd_etcd_proto::{Error, PutRequest};
use tonic::Status;

use crate::call::Call;
use crate::node::Standing;

/// Returns the revision of the put; `None` if it needs a nested transaction, and nothing was written.
pub(super) async fn put(call: &Call, request: &PutRequest) -> Result<Option<u64>, Status> {
    let Some(command) = command(request, &call.shared.node.standing()) else {
        return Ok(None);
    };
    call.check_alarms(true)?;
    match call.write(&command).await {
        Ok(result) => Ok(Some(result.revision)),
        // The leader may have lower limits than this node. They do not apply to nested transactions.
        Err(status) if Error::of(&status) == Some(Error::RequestTooLarge) => Ok(None),
        Err(status) => Err(status),
    }
}

/// kvd's own put, if it has the same effect.
fn command(request: &PutRequest, standing: &Standing) -> Option<Command> {
    let has_options =
        request.lease != 0 || request.prev_kv || request.ignore_value || request.ignore_lease;
    // The first nested transaction also prepares the store for this API.
    if has_options || !standing.is_store_prepared {
        return None;
    }
    let command = Command::Op(Op::Put {
        key: request.key.clone(),
        value: request.value.clone(),
        want_previous: false,
    });
    limits::check(&standing.limits, &command).ok()?;
    Some(command)
}
