//! `GET /`: a page that shows the cluster live, and `GET /events`.

use std::sync::LazyLock;

use axum::Json;
use axum::extract::RawQuery;
use axum::http::header;
use axum::response::{Html, IntoResponse as _, Response as HttpResponse};
use kvd_timeline::Record;
use serde_json::{Value, json};

use super::conditions::{Parsed, number, parameters, unknown};
use super::{Endpoint, bad_request};

/// The scripts share one scope. Each uses only those before it.
const SCRIPT: &str = concat!(
    include_str!("page/elements.js"),
    include_str!("page/nodes.js"),
    include_str!("page/lanes.js"),
    include_str!("page/graphs.js"),
    include_str!("page/chart.js"),
    include_str!("page/keys.js"),
    include_str!("page/login.js"),
    include_str!("page/follow.js"),
);

/// The page, with `NONCE` where its own style and script are marked as such.
static PAGE: LazyLock<String> = LazyLock::new(|| {
    include_str!("page/index.html")
        .replacen("SCRIPT", SCRIPT, 1)
        .replacen("STYLE", include_str!("page/style.css"), 1)
});

/// The page needs nothing from elsewhere, and nothing that gets into it by mistake is carried out.
pub(super) async fn page() -> HttpResponse {
    let nonce = format!("{:032x}", rand::random::<u128>());
    let policy = format!(
        "default-src 'none'; style-src 'nonce-{nonce}'; script-src 'nonce-{nonce}'; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    );
    let headers = [
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::CACHE_CONTROL, "no-store".to_owned()),
        (header::REFERRER_POLICY, "no-referrer".to_owned()),
    ];
    (headers, Html(PAGE.replace("NONCE", &nonce))).into_response()
}

/// The latest events of this node: records as `kvctl timeline --list -o json` prints them, each with a text
/// for people.
pub(super) async fn events(endpoint: Endpoint, RawQuery(query): RawQuery) -> HttpResponse {
    let after = match after(query.as_deref()) {
        Ok(after) => after,
        Err(why) => return bad_request(&why),
    };
    let events = endpoint.site.recent.since(after);
    let events: Vec<Value> = events.iter().map(event_json).collect();
    Json(json!({ "v": 1, "events": events })).into_response()
}

/// The number in `?after=N`, or 0.
fn after(query: Option<&str>) -> Parsed<u64> {
    let mut after = 0;
    for (name, value) in parameters(query)? {
        if name != "after" {
            return Err(unknown(&name, "after=N"));
        }
        after = number(&name, &value)?;
    }
    Ok(after)
}

pub(super) fn event_json(record: &Record) -> Value {
    let mut json = json!(record);
    // Events that have a text of their own say the same.
    json["text"] = json!(record.event.to_string());
    json
}
