//! The endpoints for probes and monitoring: `/health`, `/livez`, `/readyz`, `/version`, `/metrics`.

use http::request::Parts;
use http::{Method, Response, StatusCode};
use kvd_etcd_proto::AlarmType;
use prometheus_client::encoding::prometheus_text;
use serde_json::json;

use crate::ETCD_VERSION;
use crate::node::Standing;
use crate::shared::Shared;
use crate::wire::{self, Body};

/// `is_known`: the caller has rights.
pub(crate) async fn respond(shared: &Shared, head: &Parts, is_known: bool) -> Response<Body> {
    let query = head.uri.query().unwrap_or_default();
    let has = |parameter: &str| query.split('&').any(|given| given == parameter);
    let (path, check) = split_check(head.uri.path());
    if !["/health", "/livez", "/readyz", "/version", "/metrics"].contains(&path) {
        return not_found();
    }
    if ![Method::GET, Method::HEAD].contains(&head.method) {
        return wire::wrong_method("GET, HEAD");
    }
    match path {
        "/health" => health(shared, has).await,
        "/version" => version(),
        "/metrics" if is_known => metrics(shared).await,
        "/metrics" => wire::text(StatusCode::UNAUTHORIZED, "a client certificate is needed\n"),
        _ => checks(shared, path == "/readyz", check, has).await,
    }
}

/// Each check of a probe also has a path of its own.
fn split_check(path: &str) -> (&str, Option<&str>) {
    match path.rsplit_once('/') {
        Some((probe @ ("/livez" | "/readyz"), check)) => (probe, Some(check)),
        _ => (path, None),
    }
}

/// The alarms that stop this node: its own, and those that were raised by hand for any member.
pub(crate) fn alarms(
    standing: &Standing,
) -> impl Iterator<Item = (AlarmType, &'static str)> + use<> {
    let is_full = standing.is_full || standing.has_space_alarm;
    let is_corrupt = standing.has_diverged || standing.has_corruption_alarm;
    let full = is_full.then_some((AlarmType::NoSpace, "NOSPACE"));
    let corrupt = is_corrupt.then_some((AlarmType::Corrupt, "CORRUPT"));
    full.into_iter().chain(corrupt)
}

async fn health(shared: &Shared, has: impl Fn(&str) -> bool) -> Response<Body> {
    let standing = shared.node.standing();
    let is_local = has("serializable=true");
    let views = if is_local {
        &shared.local
    } else {
        &shared.linearizable
    };
    let alarm = alarms(&standing).find(|(_, name)| !has(&format!("exclude={name}")));
    let reason = match alarm {
        Some((_, name)) => format!("ALARM {name}"),
        None if !is_local && standing.leader.is_none() => "RAFT NO LEADER".to_owned(),
        // The reason of the node names members, which a caller without rights must not learn.
        None if views.next().await.is_err() => "RANGE ERROR".to_owned(),
        None => String::new(),
    };
    let is_healthy = reason.is_empty();
    let body = json!({ "health": is_healthy.to_string(), "reason": reason });
    wire::json(code_of(is_healthy), body.to_string())
}

/// A node is alive while its loop answers. Other nodes do not matter for that, or an outage would
/// make a supervisor restart healthy nodes.
async fn checks(
    shared: &Shared,
    is_readiness: bool,
    only: Option<&str>,
    has: impl Fn(&str) -> bool,
) -> Response<Body> {
    let is_corrupt = |(alarm, _)| alarm == AlarmType::Corrupt;
    let has_diverged = shared.node.standing().has_diverged;
    let is_alive = shared.local.next().await.is_ok() || has_diverged;
    let mut checks = vec![("serializable_read", is_alive)];
    if is_readiness {
        let is_sound = !alarms(&shared.node.standing()).any(is_corrupt);
        checks.push(("data_corruption", is_sound));
        checks.push(("not_drained", !shared.node.standing().is_drained));
        checks.push((
            "linearizable_read",
            shared.linearizable.next().await.is_ok(),
        ));
    }
    checks.retain(|(name, _)| only.is_none_or(|only| only == *name));
    if checks.is_empty() {
        return not_found();
    }
    checks.retain(|(name, _)| !has(&format!("exclude={name}")));
    let is_ok = checks.iter().all(|(_, passed)| *passed);
    let mut text = String::new();
    if !is_ok || has("verbose") || has("verbose=true") {
        text.extend(checks.iter().map(|(name, passed)| match passed {
            true => format!("[+]{name} ok\n"),
            false => format!("[-]{name} failed\n"),
        }));
    }
    text.extend(is_ok.then_some("ok\n"));
    wire::text(code_of(is_ok), text)
}

fn not_found() -> Response<Body> {
    wire::text(StatusCode::NOT_FOUND, "404 page not found\n")
}

fn code_of(is_healthy: bool) -> StatusCode {
    match is_healthy {
        true => StatusCode::OK,
        false => StatusCode::SERVICE_UNAVAILABLE,
    }
}

fn version() -> Response<Body> {
    let version = ETCD_VERSION;
    let body =
        format!(r#"{{"etcdserver":"{version}","etcdcluster":"{version}","storage":"{version}"}}"#);
    wire::json(StatusCode::OK, body)
}

async fn metrics(shared: &Shared) -> Response<Body> {
    let Some(mut text) = shared.node.metrics().await else {
        return wire::text(StatusCode::SERVICE_UNAVAILABLE, "the node is stopping\n");
    };
    match shared.metrics.render(shared.hub.watcher_count(), &mut text) {
        Ok(()) => wire::typed(StatusCode::OK, prometheus_text::CONTENT_TYPE, text),
        Err(error) => wire::text(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")),
    }
}
