//! The service `Lock`.

use bytes::Bytes;
use kvd_etcd_proto::{Error, LockRequest, LockResponse, UnlockRequest};
use tonic::Status;

use super::queue;
use crate::call::Call;
use crate::wire::Answer;

pub(crate) async fn lock(call: &Call, request: LockRequest) -> Result<Answer, Status> {
    let won = queue::win(call, &request.name, request.lease, Bytes::new()).await?;
    Ok(call.answer(&LockResponse {
        header: call.header(won.revision),
        key: won.key.key,
    }))
}

pub(crate) async fn unlock(call: &Call, request: UnlockRequest) -> Result<Answer, Status> {
    if request.key.is_empty() {
        return Err(Error::EmptyKey.into());
    }
    call.check_alarms(false)?;
    let result = queue::run_if(call, Vec::new(), queue::delete(&request.key)).await?;
    Ok(call.done(result.revision))
}
