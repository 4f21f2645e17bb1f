//! `/livez`, `/readyz` and `/health`.

use axum::extract::RawQuery;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response as HttpResponse};
use kvd_api::health::probe::Query;
use kvd_api::protocol::{Request, Response};
use kvd_api::status::{NodeRole, NodeStatus, StorageState};

use super::{Endpoint, refused};

/// Alive as long as the loop answers. Other nodes do not matter, or an outage would make a
/// supervisor restart healthy nodes.
pub(super) async fn alive(endpoint: Endpoint) -> HttpResponse {
    if endpoint.site.asker.is_alive().await {
        "ok\n".into_response()
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "the node is stopping\n").into_response()
    }
}

/// Ready or not, with warnings in the body, and with `?verbose` also the checks that pass. Load
/// balancers look only at the status code, and may add parameters of their own.
pub(super) async fn ready(endpoint: Endpoint, RawQuery(query): RawQuery) -> HttpResponse {
    let response = endpoint.ask(Request::Health).await;
    let Response::Health { mut reasons, .. } = response else {
        return refused(response);
    };
    let query = Query(query.as_deref().unwrap_or_default());
    let mut healthy = true;
    for (trouble, why) in endpoint.site.asker.troubles(false).await {
        healthy &= !query.fails_readiness(trouble);
        if !reasons.contains(&why) {
            reasons.push(why);
        }
    }
    let mut text = String::new();
    if query.is_verbose() {
        let response = endpoint.ask(Request::Status).await;
        let Response::Status(status) = response else {
            return refused(response);
        };
        let line = |check: &str| format!("[+] {check} ok\n");
        text.extend(passed(&status).map(line));
    }
    let line = |reason: &String| format!("[-] {reason}\n");
    text.extend(reasons.iter().map(line));
    text.push_str(if healthy { "ok\n" } else { "not ready\n" });
    (code(healthy), text).into_response()
}

/// The checks that a node passes. The reasons of a node that is not ready name the others.
fn passed(status: &NodeStatus) -> impl Iterator<Item = &'static str> {
    let checks = [
        ("member", status.role != NodeRole::Removed),
        ("leader", status.leader.is_some()),
        ("disk", status.storage.state != StorageState::Full),
        ("log", status.repair.is_none()),
        ("state", status.state_hash.alarm.is_none()),
    ];
    let passed = checks.into_iter().filter(|(_, is_passed)| *is_passed);
    passed.map(|(check, _)| check)
}

/// The answer of etcd's probe, which tells nothing that needs a right.
pub(super) async fn health(endpoint: Endpoint, RawQuery(query): RawQuery) -> HttpResponse {
    let query = Query(query.as_deref().unwrap_or_default());
    let (is_healthy, json) =
        query.health(&endpoint.site.asker.troubles(query.is_serializable()).await);
    (
        code(is_healthy),
        [(header::CONTENT_TYPE, "application/json")],
        json,
    )
        .into_response()
}

fn code(passes: bool) -> StatusCode {
    if passes {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    }
}
