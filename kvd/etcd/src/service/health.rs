//! The service `grpc.health.v1.Health`. It knows only the server as a whole, whose name is empty.

use kvd_etcd_proto::{HealthCheckRequest, HealthCheckResponse, ServingStatus};
use tonic::Status;

use crate::call::Call;
use crate::wire::{Answer, Sink};

pub(crate) fn check(call: &Call, request: &HealthCheckRequest) -> Result<Answer, Status> {
    match request.service.is_empty() {
        true => Ok(answer(call, ServingStatus::Serving)),
        false => Err(Status::not_found("unknown service")),
    }
}

/// The status never changes while the server runs.
pub(crate) async fn watch(
    call: &Call,
    request: &HealthCheckRequest,
    sink: &mut Sink,
) -> Result<(), Status> {
    let unknown = |_| answer(call, ServingStatus::ServiceUnknown);
    sink.send(check(call, request).unwrap_or_else(unknown))
        .await?;
    std::future::pending().await
}

fn answer(call: &Call, status: ServingStatus) -> Answer {
    let status = status as i32;
    call.answer(&HealthCheckResponse { status })
}
