//! The service `grpc.health.v1.Health`. It knows only the server as a whole, whose name is empty.

use kvd_etcd_proto::{HealthCheckRequest, HealthCheckResponse, ServingStatus};
use std::time::Duration;
use tonic::Status;

use crate::call::Call;
use crate::probes::why_not_ready;
use crate::wire::{Answer, Sink};

/// The time between two checks of a watched status.
const PAUSE: Duration = Duration::from_secs(1);

pub(crate) async fn check(call: &Call, request: &HealthCheckRequest) -> Result<Answer, Status> {
    match status(call, request).await {
        ServingStatus::ServiceUnknown => Err(Status::not_found("unknown service")),
        status => Ok(answer(call, status)),
    }
}

pub(crate) async fn watch(
    call: &Call,
    request: &HealthCheckRequest,
    sink: &mut Sink,
) -> Result<(), Status> {
    let mut told = None;
    loop {
        let status = status(call, request).await;
        if told.replace(status) != Some(status) {
            sink.send(answer(call, status)).await?;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn status(call: &Call, request: &HealthCheckRequest) -> ServingStatus {
    if !request.service.is_empty() {
        return ServingStatus::ServiceUnknown;
    }
    why_not_ready(&call.shared)
        .await
        .map_or(ServingStatus::Serving, |_| ServingStatus::NotServing)
}

fn answer(call: &Call, status: ServingStatus) -> Answer {
    let status = status as i32;
    call.answer(&HealthCheckResponse { status })
}
