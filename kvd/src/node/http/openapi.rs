//! `GET /openapi.json`: the description of the endpoint, in OpenAPI 3.1.
//!
//! It is written in TOML, which has comments and long texts. Tests compare it with the routes and
//! the answers of a node.

use std::sync::LazyLock;

use axum::http::header;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use serde_json::Value;

/// The files form one document, so the one with keys outside of any table comes first.
const SOURCE: &str = concat!(
    include_str!("openapi/paths.toml"),
    include_str!("openapi/requests.toml"),
    include_str!("openapi/responses.toml"),
    include_str!("openapi/data.toml"),
    include_str!("openapi/auth.toml"),
    include_str!("openapi/cluster.toml"),
);

static JSON: LazyLock<String> = LazyLock::new(|| {
    let mut document: Value = toml::from_str(SOURCE).expect("the description is TOML");
    document["info"]["version"] = env!("CARGO_PKG_VERSION").into();
    format!("{document:#}\n")
});

pub(super) async fn describe() -> HttpResponse {
    ([(header::CONTENT_TYPE, "application/json")], JSON.as_str()).into_response()
}
