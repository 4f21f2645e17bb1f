//! `GET /get/{prefix}?prefix`: keys in pages, all at one revision.
//!
//! The node remembers nothing between two pages. Each answer has a link to the next one, with the
//! revision and the last key, which any node can answer.

use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use bytes::Bytes;
use kvd_account::Kind;
use kvd_api::command::{ANSWER_ITEMS_CEILING, KeyRange, KeyValue, RangeQuery};
use kvd_api::protocol::{Consistency, Refusal, Request, Response};
use kvd_client::text::json::{key_only, key_value};
use serde_json::Value;
use tokio::sync::Mutex;

use super::conditions::{Parsed, consistency, flag, number, unknown};
use super::target::{Target, encode, limit};
use super::{Endpoint, JSON_GROWTH, TIMEOUT_MS, bad_request, refused, status_code};
use crate::node::pace::Pace;

const LIMIT_MAX: u32 = ANSWER_ITEMS_CEILING as u32;

/// The JSON of a page is written without a pause up to this length.
const AT_ONCE_BYTES: usize = 32 << 10;

/// Which page is wanted.
#[derive(Debug, Default)]
struct Listing {
    prefix: Bytes,
    after: Option<Bytes>,
    limit: Option<u32>,
    revision: Option<u64>,
    is_keys_only: bool,
    consistency: Consistency,
}

struct Page {
    items: Vec<KeyValue>,
    revision: u64,
    /// The next page begins after this key.
    after: Option<Bytes>,
}

impl Listing {
    fn parse(target: Target) -> Parsed<Listing> {
        let mut listing = Listing {
            prefix: target.key,
            after: target.after,
            ..Listing::default()
        };
        for (name, value) in target.parameters {
            match name.as_str() {
                "prefix" => _ = flag(&name, &value)?,
                "keys" => listing.is_keys_only = flag(&name, &value)?,
                "limit" => listing.limit = Some(limit(&value, LIMIT_MAX)?),
                "rev" => listing.revision = Some(number(&name, &value)?),
                "consistency" => listing.consistency = consistency(&value)?,
                _ => {
                    let known = "prefix, keys, limit=N, after=KEY, rev=N, consistency, key=KEY";
                    return Err(unknown(&name, known));
                }
            }
        }
        Ok(listing)
    }

    fn query(&self) -> RangeQuery {
        RangeQuery {
            after: self.after.clone(),
            limit: self.limit.unwrap_or(LIMIT_MAX),
            keys_only: self.is_keys_only,
            ..RangeQuery::new(match self.prefix.is_empty() {
                true => KeyRange::All,
                false => KeyRange::Prefix(self.prefix.clone()),
            })
        }
    }

    /// The link to the page that begins after this key.
    fn link(&self, revision: u64, after: &[u8]) -> String {
        let (prefix, after) = (encode(&self.prefix), encode(after));
        let mut link = format!("/get/?prefix&key={prefix}&rev={revision}&after={after}");
        if let Some(limit) = self.limit {
            link += &format!("&limit={limit}");
        }
        if self.is_keys_only {
            link += "&keys";
        }
        if self.consistency == Consistency::Local {
            link += "&consistency=local";
        }
        link
    }

    /// Megabytes at once would delay heartbeats. Long pages take turns, so that only one is half built.
    async fn json(&self, page: &Page, long_page: &Mutex<()>) -> String {
        let item = match self.is_keys_only {
            true => key_only,
            false => key_value,
        };
        let mut text = String::from(r#"{"items":["#);
        let (pace, mut turn) = (Pace::default(), None);
        for (number, found) in page.items.iter().enumerate() {
            if text.len() > AT_ONCE_BYTES {
                if turn.is_none() {
                    turn = Some(long_page.lock().await);
                }
                pace.wait_for_turn().await;
            }
            if number > 0 {
                text.push(',');
            }
            text += &item(found).to_string();
        }
        let next = page.after.as_ref().map(|it| self.link(page.revision, it));
        let (next, revision) = (Value::from(next), page.revision);
        text + &format!(r#"],"next":{next},"revision":{revision},"v":1}}"#)
    }
}

pub(super) async fn list(endpoint: Endpoint, target: Target) -> HttpResponse {
    let listing = match Listing::parse(target) {
        Ok(listing) => listing,
        Err(why) => return bad_request(&why),
    };
    let page = match listing.revision {
        Some(revision) => past_page(&endpoint, &listing, revision).await,
        None => present_page(&endpoint, &listing).await,
    };
    match page {
        Ok(page) => {
            let bytes = page
                .items
                .iter()
                .map(|it| size_of_val(it) + it.key.len() + it.value.len());
            let _building = endpoint
                .holder
                .charge(Kind::Answer, bytes.sum::<usize>() * JSON_GROWTH);
            let text = listing.json(&page, &endpoint.site.long_page).await;
            ([(CONTENT_TYPE, "application/json")], text).into_response()
        }
        Err(Response::Refused(refusal @ Refusal::NoSuchRevision { asked, newest, .. }))
            if asked <= newest =>
        {
            let text = format!("{refusal}; list again from the first page, without rev\n");
            (status_code(&refusal), text).into_response()
        }
        Err(response) => refused(response),
    }
}

async fn present_page(endpoint: &Endpoint, listing: &Listing) -> Result<Page, Response> {
    let request = Request::Read {
        consistency: listing.consistency,
        query: listing.query(),
        timeout_ms: TIMEOUT_MS,
    };
    let response = endpoint.ask(request).await;
    let Response::Range { result, .. } = response else {
        return Err(response);
    };
    let last = result.items.last().filter(|_| result.more);
    Ok(Page {
        after: last.map(|item| item.key.clone()),
        revision: result.revision,
        items: result.items,
    })
}

async fn past_page(
    endpoint: &Endpoint,
    listing: &Listing,
    revision: u64,
) -> Result<Page, Response> {
    let request = Request::ReadAt {
        revision,
        consistency: listing.consistency,
        query: listing.query(),
        timeout_ms: TIMEOUT_MS,
    };
    let response = endpoint.ask_with_history(request).await;
    let Response::Past { items, after } = response else {
        return Err(response);
    };
    Ok(Page {
        items,
        revision,
        after,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn long_page_lets_other_tasks_run_and_is_whole() {
        let item = KeyValue {
            key: "\"".into(),
            value: vec![b'\n'; AT_ONCE_BYTES].into(),
            create_revision: 1,
            mod_revision: 2,
            version: 2,
        };
        let page = Page {
            items: vec![item.clone(); 3],
            revision: 7,
            after: Some("k".into()),
        };
        let other = tokio::spawn(async {});
        let text = Listing::default().json(&page, &Mutex::new(())).await;
        assert!(other.is_finished());
        let expected = serde_json::json!({
            "items": vec![key_value(&item); 3],
            "next": "/get/?prefix&key=&rev=7&after=k",
            "revision": 7,
            "v": 1,
        });
        assert_eq!(text, expected.to_string());
    }
}
