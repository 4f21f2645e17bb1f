//! The endpoints for probes and monitoring: `/health`, `/livez`, `/readyz`, `/version`, `/metrics`.

use http::request::Parts;
use http::{Method, Response, StatusCode};
use kvd_api::health::probe::{CHECKS, Query, Trouble};
use prometheus_client::encoding::prometheus_text;
use prometheus_client::registry::Registry;

use crate::ETCD_VERSION;
use crate::shared::Shared;
use crate::wire::{self, Body};

/// `stranger`: why the caller gets neither metrics nor the names of members.
pub(crate) async fn respond(
    shared: &Shared,
    head: &Parts,
    stranger: Option<&'static str>,
) -> Response<Body> {
    let query = Query(head.uri.query().unwrap_or_default());
    let (path, check) = split_check(head.uri.path());
    if !["/health", "/livez", "/readyz", "/version", "/metrics"].contains(&path) {
        return not_found();
    }
    if ![Method::GET, Method::HEAD].contains(&head.method) {
        return wire::wrong_method("GET, HEAD");
    }
    match path {
        "/health" => {
            let (is_healthy, json) =
                query.health(&shared.node.troubles(query.is_serializable()).await);
            shared.metrics.note_health(is_healthy);
            wire::json(code_of(is_healthy), json)
        }
        "/version" => version(),
        "/metrics" => match stranger {
            Some(why) => wire::text(StatusCode::UNAUTHORIZED, why),
            None => metrics(shared).await,
        },
        _ => {
            let all = if path == "/livez" {
                &CHECKS[..1]
            } else {
                &CHECKS
            };
            let names: Vec<_> = all
                .iter()
                .copied()
                .filter(|it| check.is_none_or(|only| only == *it))
                .collect();
            checks(shared, names, query, stranger.is_none()).await
        }
    }
}

/// Each check of a probe also has a path of its own.
fn split_check(path: &str) -> (&str, Option<&str>) {
    match path.rsplit_once('/') {
        Some((probe @ ("/livez" | "/readyz"), check)) => (probe, Some(check)),
        _ => (path, None),
    }
}

/// Why the node is not ready, in words for anybody.
pub(crate) async fn why_not_ready(shared: &Shared) -> Option<&'static str> {
    let troubles = shared
        .node
        .troubles(false)
        .await
        .into_iter()
        .map(|(it, _)| it);
    troubles
        .filter(|it| Query::default().fails_readiness(*it))
        .min()
        .map(Trouble::words)
}

async fn checks(
    shared: &Shared,
    mut names: Vec<&str>,
    query: Query<'_>,
    is_known: bool,
) -> Response<Body> {
    if names.is_empty() {
        return not_found();
    }
    names.retain(|name| !query.excludes(name));
    let is_local = names
        .iter()
        .all(|name| Some(*name) != Trouble::Stuck.check());
    let troubles = shared.node.troubles(is_local).await;
    let failure = |name: &str| troubles.iter().find(|(it, _)| it.check() == Some(name));
    let is_ok = names.iter().all(|name| failure(name).is_none());
    let mut text = String::new();
    if !is_ok || query.is_verbose() {
        text.extend(names.iter().map(|name| match failure(name) {
            None => format!("[+]{name} ok\n"),
            Some((_, why)) if is_known => format!("[-]{name} failed: {why}\n"),
            Some((trouble, _)) => format!("[-]{name} failed: {}\n", trouble.words()),
        }));
    }
    text.extend(is_ok.then_some("ok\n"));
    wire::text(code_of(is_ok), text)
}

pub(crate) fn not_found() -> Response<Body> {
    wire::text(StatusCode::NOT_FOUND, "404 page not found\n")
}

fn code_of(is_healthy: bool) -> StatusCode {
    if is_healthy {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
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
    let mut registry = Registry::default();
    shared
        .metrics
        .register(shared.hub.watcher_count(), &mut registry);
    match prometheus_text::encode(&mut text, &registry) {
        Ok(()) => wire::typed(StatusCode::OK, prometheus_text::CONTENT_TYPE, text),
        Err(error) => wire::text(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")),
    }
}
