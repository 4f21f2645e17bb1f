//! `POST /txn`: runs a transaction in JSON.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use kvd_api::command::Command;
use kvd_api::protocol::Response;
use kvd_client::text::transaction::{from_json, result_json};

use super::body::WholeBody;
use super::{Endpoint, bad_request, refused};

pub(super) async fn run(endpoint: Endpoint, WholeBody(body): WholeBody) -> HttpResponse {
    let transaction = match from_json(&body) {
        Ok(transaction) => transaction,
        Err(why) => return bad_request(&format!("not a transaction: {why}")),
    };
    let command = Command::strict(transaction);
    let mut response = endpoint.run(&command).await;
    if matches!(&response, Response::Refused(refusal) if refusal.is_for_version())
        && let Some(lenient) = command.lenient()
    {
        response = endpoint.run(&lenient).await;
    }
    let Response::Written { result, .. } = &response else {
        return refused(response);
    };
    if let Some(refusal) = result.refusal() {
        return refused(Response::Refused(refusal));
    }
    let code = match result.succeeded {
        true => StatusCode::OK,
        false => StatusCode::CONFLICT,
    };
    (code, Json(result_json(result))).into_response()
}
