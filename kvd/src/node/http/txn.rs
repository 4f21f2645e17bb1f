//! `POST /txn`: runs a transaction in JSON.

use axum::Json;
use axum::extract::RawQuery;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response as HttpResponse};
use kvd_api::command::Command;
use kvd_api::protocol::Response;
use kvd_client::text::transaction::{from_json, result_json};

use super::body::WholeBody;
use super::conditions::conditions;
use super::{Endpoint, bad_request, refused};

pub(super) async fn run(
    endpoint: Endpoint,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    WholeBody(body): WholeBody,
) -> HttpResponse {
    if !conditions(query.as_deref(), &headers).is_ok_and(|found| found.is_empty()) {
        return bad_request(
            "a transaction takes no parameters, If-Match or If-None-Match: put conditions into its \
             \"if\"",
        );
    }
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
