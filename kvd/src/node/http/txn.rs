//! `POST /txn`: runs a transaction in JSON.

use axum::Json;
use axum::extract::RawQuery;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response as HttpResponse};
use kvd_api::command::{Command, Op};
use kvd_api::protocol::Refusal;
use kvd_api::transaction::Step;
use kvd_client::text::transaction::{from_json, result_json};

use super::body::WholeBody;
use super::conditions::{has_conditions, parameters};
use super::writer::{WriteError, Writer};

/// The command needs no mark for an `Idempotency-Key`: it says all that the request says.
pub(super) async fn run(
    mut writer: Writer,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    WholeBody(body): WholeBody,
) -> Result<HttpResponse, WriteError> {
    if !parameters(query.as_deref())?.is_empty() || has_conditions(&headers) {
        let why = "a transaction takes no parameters, If-Match or If-None-Match: put conditions \
                   into its \"if\"";
        return Err(why.to_owned().into());
    }
    let transaction = from_json(&body).map_err(|why| format!("not a transaction: {why}"))?;
    if transaction
        .then
        .iter()
        .chain(&transaction.otherwise)
        .any(returns_values)
    {
        // No further results are made while earlier ones wait for room.
        drop(writer.endpoint.holder.reserve(0).await);
    }
    let command = Command::strict(transaction);
    let mut outcome = writer.run(&command).await;
    if let Err(error) = &outcome
        && error.refusal().is_some_and(Refusal::is_for_version)
        && let Some(lenient) = command.lenient()
    {
        outcome = writer.run(&lenient).await;
    }
    let result = outcome?;
    if let Some(refusal) = result.refusal() {
        return Err(WriteError::Refused(refusal));
    }
    let code = if result.succeeded {
        StatusCode::OK
    } else {
        StatusCode::CONFLICT
    };
    Ok((code, Json(result_json(&result))).into_response())
}

fn returns_values(step: &Step) -> bool {
    match step {
        Step::Op(Op::Put { want_previous, .. } | Op::Delete { want_previous, .. })
        | Step::PutLeased { want_previous, .. } => *want_previous,
        Step::Op(Op::Range(query)) => !query.count_only,
        _ => false,
    }
}
