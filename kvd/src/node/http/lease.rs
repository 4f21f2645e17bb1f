//! `/lease`: grants, lists, shows, renews and revokes leases.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path, RawQuery};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response as HttpResponse};
use kvd_api::command::{ANSWER_ITEMS_CEILING, Command, OpResult};
use kvd_api::lease::{LEASE_TTL_MS_MAX, LeaseChange, LeaseInfo};
use kvd_api::protocol::{Refusal, Request, Response};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::body::WholeBody;
use super::conditions::{Parsed, has_conditions, number, parameters, unknown};
use super::target::limit;
use super::writer::{WriteError, Writer};
use super::{Endpoint, PAUSE, TIMEOUT_MS, bad_request, ms_until, refused};
use crate::config::unit::parse_duration;

const LIMIT_MAX: u32 = ANSWER_ITEMS_CEILING as u32;

/// `?ttl=`: a duration with its unit, or a number of seconds.
pub(super) fn ttl_ms(value: &str) -> Parsed<u64> {
    let duration = match value.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        Err(_) => parse_duration(value).ok(),
    };
    let ms = duration.and_then(|duration| u64::try_from(duration.as_millis()).ok());
    ms.filter(|ms| (1..=LEASE_TTL_MS_MAX).contains(ms))
        .ok_or_else(|| {
            format!("ttl takes a duration like 30s, from 1ms to ten years, found {value:?}")
        })
}

/// `POST /lease?ttl=30s`.
pub(super) async fn grant(
    mut writer: Writer,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    WholeBody(body): WholeBody,
) -> Result<HttpResponse, WriteError> {
    refuse_extras(&headers, &body)?;
    let ttl_ms = match &parameters(query.as_deref())?[..] {
        [(name, value)] if name == "ttl" => ttl_ms(value)?,
        _ => {
            let why = "a lease takes one parameter, such as ?ttl=30s";
            return Err(why.to_owned().into());
        }
    };
    let (id, ttl_ms) = create(&mut writer, ttl_ms).await?;
    Ok(Json(json!({ "id": id, "text": id.to_string(), "ttl_ms": ttl_ms })).into_response())
}

/// `GET /lease`.
pub(super) async fn list(endpoint: Endpoint, RawQuery(query): RawQuery) -> HttpResponse {
    let (after, limit) = match wanted_page(query.as_deref()) {
        Ok(wanted) => wanted,
        Err(why) => return bad_request(&why),
    };
    let (leases, more) = match page(&endpoint, after, limit).await {
        Ok(page) => page,
        Err(response) => return refused(response),
    };
    let last = leases.last().filter(|_| more);
    let next = last.map(|last| format!("/lease?after={}&limit={limit}", last.id));
    let leases: Vec<Value> = leases.iter().map(lease_json).collect();
    Json(json!({ "v": 1, "leases": leases, "next": next })).into_response()
}

/// `GET /lease/{id}`.
pub(super) async fn show(
    endpoint: Endpoint,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> HttpResponse {
    let id = match id_of(&id, query.as_deref()) {
        Ok(id) => id,
        Err(why) => return bad_request(&why),
    };
    match find(&endpoint, id).await {
        Ok(lease) => Json(lease_json(&lease)).into_response(),
        Err(response) => absent_or_refused(response),
    }
}

/// `POST /lease/{id}/renew`. It renews each time, whatever its `Idempotency-Key` is: a second
/// renewal does no harm, but an answer without a renewal would.
pub(super) async fn renew(
    writer: Writer,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    WholeBody(body): WholeBody,
) -> Result<HttpResponse, WriteError> {
    refuse_extras(&headers, &body)?;
    let id = id_of(&id, query.as_deref())?;
    // A handler is dropped when its client goes away, which would cancel the renewal.
    let renewal = tokio::spawn(async move { keep(&writer.endpoint, id).await });
    Ok(match renewal.await.map_err(|_| WriteError::Unexpected)? {
        Ok(ttl_ms) => Json(json!({ "id": id, "ttl_ms": ttl_ms })).into_response(),
        Err(response) => absent_or_refused(response),
    })
}

/// `DELETE /lease/{id}`.
pub(super) async fn revoke(
    mut writer: Writer,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    WholeBody(body): WholeBody,
) -> Result<HttpResponse, WriteError> {
    refuse_extras(&headers, &body)?;
    let id = id_of(&id, query.as_deref())?;
    let command = Command::Lease(LeaseChange::Revoke { id });
    let result = writer.run(&command).await?;
    if let Some(refusal) = result.refusal() {
        return Ok(absent_or_refused(Response::Refused(refusal)));
    }
    let [OpResult::Deleted { count, .. }] = result.results[..] else {
        return Err(WriteError::Unexpected);
    };
    Ok(Json(json!({ "id": id, "deleted": count })).into_response())
}

/// Grants a lease. Returns its id and its time to live, which may have been raised.
pub(super) async fn create(writer: &mut Writer, ttl_ms: u64) -> Result<(u64, u64), WriteError> {
    let command = Command::Lease(LeaseChange::Grant { id: 0, ttl_ms });
    let result = writer.run(&command).await?;
    let [OpResult::LeaseGranted { id, ttl_ms }] = result.results[..] else {
        return Err(WriteError::of(&result, &[]));
    };
    Ok((id, ttl_ms))
}

/// Renews a lease, also through a change of the leader. Returns its time to live.
pub(super) async fn keep(endpoint: &Endpoint, id: u64) -> Result<u64, Response> {
    let deadline = Instant::now() + Duration::from_millis(TIMEOUT_MS.into());
    loop {
        let timeout_ms = ms_until(deadline);
        let response = endpoint.ask(Request::KeepLease { id, timeout_ms }).await;
        if let Response::LeaseKept { ttl_ms } = response {
            return Ok(ttl_ms);
        }
        let lacks_a_leader = matches!(
            response,
            Response::Refused(
                Refusal::NotLeader { .. }
                    | Refusal::NoLeader { .. }
                    | Refusal::OutcomeUnknown { .. }
            )
        );
        if !lacks_a_leader || Instant::now() >= deadline {
            return Err(response);
        }
        sleep(PAUSE).await;
    }
}

pub(super) async fn find(endpoint: &Endpoint, id: u64) -> Result<LeaseInfo, Response> {
    let (leases, _) = page(endpoint, id.saturating_sub(1), 1).await?;
    let found = leases.into_iter().find(|lease| lease.id == id);
    found.ok_or(Response::Refused(Refusal::NoSuchLease { id }))
}

/// The leases after this id, and whether more follow.
async fn page(
    endpoint: &Endpoint,
    after: u64,
    limit: u32,
) -> Result<(Vec<LeaseInfo>, bool), Response> {
    let request = Request::Leases {
        after,
        limit,
        timeout_ms: TIMEOUT_MS,
    };
    let response = endpoint.ask_with_history(request).await;
    let Response::Leases { leases, more } = response else {
        return Err(response);
    };
    Ok((leases, more))
}

/// `?after=ID` and `?limit=N`.
fn wanted_page(query: Option<&str>) -> Parsed<(u64, u32)> {
    let (mut after, mut count) = (0, LIMIT_MAX);
    for (name, value) in parameters(query)? {
        match name.as_str() {
            "after" => after = number(&name, &value)?,
            "limit" => count = limit(&value, LIMIT_MAX)?,
            _ => return Err(unknown(&name, "limit=N, after=ID")),
        }
    }
    Ok((after, count))
}

/// The id in a path that takes no parameters.
fn id_of(id: &str, query: Option<&str>) -> Parsed<u64> {
    if let Some((name, _)) = parameters(query)?.first() {
        return Err(unknown(name, "none"));
    }
    let number = id.parse();
    number.map_err(|_| format!("the id of a lease is a number, found {id:?}"))
}

fn refuse_extras(headers: &HeaderMap, body: &[u8]) -> Parsed<()> {
    if has_conditions(headers) {
        return Err("a lease has no ETag for If-Match or If-None-Match".to_owned());
    }
    if !body.is_empty() {
        return Err("a lease takes no body; POST /lease?ttl=30s grants one".to_owned());
    }
    Ok(())
}

fn lease_json(lease: &LeaseInfo) -> Value {
    json!({
        "id": lease.id,
        "text": lease.id.to_string(),
        "ttl_ms": lease.ttl_ms,
        "left_ms": lease.left_ms,
        "keys": lease.keys,
    })
}

/// The path names the lease, so an unknown one is not found.
fn absent_or_refused(response: Response) -> HttpResponse {
    let Response::Refused(refusal @ Refusal::NoSuchLease { .. }) = &response else {
        return refused(response);
    };
    (StatusCode::NOT_FOUND, format!("{refusal}\n")).into_response()
}
