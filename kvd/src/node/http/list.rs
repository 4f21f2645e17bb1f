//! `GET /get/{prefix}?prefix`: keys in pages, all at one revision.
//!
//! The node remembers nothing between two pages. Each answer has a link to the next one, with the
//! revision and the last key, which any node can answer.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use bytes::Bytes;
use kvd_api::command::{ANSWER_ITEMS_CEILING, KeyRange, KeyValue, RangeQuery};
use kvd_api::protocol::{Consistency, ReadSource, Refusal, Request, Response};
use kvd_client::text::documents::{Item, Key};
use serde_json::{Value, json};

use super::conditions::{Parsed, consistency, flag, number, unknown};
use super::target::{Target, encode, limit};
use super::{Endpoint, JSON_GROWTH, TIMEOUT_MS, bad_request, refused, status_code};

const LIMIT_MAX: u32 = ANSWER_ITEMS_CEILING as u32;

/// A longer page becomes JSON on another thread, where it delays no heartbeat.
const SHORT_PAGE_BYTES: usize = 64 << 10;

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
    /// One for each item.
    leases: Vec<u64>,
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
            ..RangeQuery::new(if self.prefix.is_empty() {
                KeyRange::All
            } else {
                KeyRange::Prefix(self.prefix.clone())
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

    fn json(&self, page: &Page) -> Value {
        let item = |(item, lease): (&KeyValue, &u64)| {
            if self.is_keys_only {
                json!(Key::with_lease(item, Some(*lease)))
            } else {
                json!(Item::with_lease(item, Some(*lease)))
            }
        };
        json!({
            "v": 1,
            "revision": page.revision,
            "items": page.items.iter().zip(&page.leases).map(item).collect::<Vec<_>>(),
            "next": page.after.as_ref().map(|after| self.link(page.revision, after)),
        })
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
        Ok(page) => respond(&endpoint, listing, page).await,
        Err(Response::Refused(refusal @ Refusal::NoSuchRevision { asked, newest, .. }))
            if asked <= newest =>
        {
            let text = format!("{refusal}; list again from the first page, without rev\n");
            (status_code(&refusal), text).into_response()
        }
        Err(response) => refused(response),
    }
}

async fn respond(endpoint: &Endpoint, listing: Listing, page: Page) -> HttpResponse {
    let size = |it: &KeyValue| size_of::<KeyValue>() + it.key.len() + it.value.len();
    let bytes: usize = page.items.iter().map(size).sum();
    let build = move || Json(listing.json(&page)).into_response();
    if bytes <= SHORT_PAGE_BYTES {
        return build();
    }
    let charge = endpoint.holder.build(bytes * JSON_GROWTH);
    let turn = endpoint.site.long_page.clone().lock_owned().await;
    // The thread keeps both, because it goes on if the client hangs up.
    let built = tokio::task::spawn_blocking(move || (build(), charge, turn)).await;
    built.map_or_else(
        |error| (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response(),
        |(response, ..)| response,
    )
}

async fn present_page(endpoint: &Endpoint, listing: &Listing) -> Result<Page, Response> {
    let request = Request::ReadWithLeases {
        source: ReadSource::Present,
        consistency: listing.consistency,
        query: listing.query(),
        timeout_ms: TIMEOUT_MS,
    };
    let response = endpoint.ask(request).await;
    let Response::RangeWithLeases { result, leases, .. } = response else {
        return Err(response);
    };
    let last = result.items.last().filter(|_| result.more);
    Ok(Page {
        after: last.map(|item| item.key.clone()),
        revision: result.revision,
        items: result.items,
        leases,
    })
}

async fn past_page(
    endpoint: &Endpoint,
    listing: &Listing,
    revision: u64,
) -> Result<Page, Response> {
    let request = Request::ReadWithLeases {
        source: ReadSource::Past(revision),
        consistency: listing.consistency,
        query: listing.query(),
        timeout_ms: TIMEOUT_MS,
    };
    let response = endpoint.ask_with_history(request).await;
    let Response::PastWithLeases {
        items,
        after,
        leases,
    } = response
    else {
        return Err(response);
    };
    Ok(Page {
        items,
        leases,
        revision,
        after,
    })
}
