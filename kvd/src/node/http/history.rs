//! `GET /history/{key}`: the kept changes of a key in pages, the newest first.

use std::time::Duration;

use axum::Json;
use axum::http::Uri;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use bytes::Bytes;
use kvd_account::{Charge, Kind, TimeSlice};
use kvd_api::command::{ANSWER_ITEMS_CEILING, KeyRange};
use kvd_api::history::{Position, WatchQuery};
use kvd_api::protocol::{Refusal, Response};
use kvd_read::changes_bytes;
use kvd_read::pages::{self, HistoryPage};
use kvd_store::Store;
use kvd_store::view::Freshness;
use serde_json::{Value, json};

use super::authors::Authors;
use super::conditions::{Parsed, flag, number, unknown};
use super::target::{Target, encode, limit};
use super::{Endpoint, JSON_GROWTH, SHORT_BYTES, TIMEOUT_MS, bad_request, refused};

/// Changes in a page without `?limit`.
const LIMIT_DEFAULT: u32 = 100;

/// Which page is wanted.
struct Wanted {
    key: Bytes,
    limit: u32,
    /// The newest revision of interest.
    revision: Option<u64>,
    shows_authors: bool,
}

struct Page {
    found: HistoryPage,
    authors: Authors,
    /// The oldest revision whose changes are kept.
    oldest: u64,
}

impl Wanted {
    fn parse(uri: &Uri) -> Parsed<Wanted> {
        const KNOWN: &str = "limit=N, rev=N, authors, key=KEY";
        let target = Target::parse(uri)?;
        if target.key.is_empty() {
            return Err("the path lacks a key".to_owned());
        }
        if target.after.is_some() {
            return Err(unknown("after", KNOWN));
        }
        let mut wanted = Wanted {
            key: target.key,
            limit: LIMIT_DEFAULT,
            revision: None,
            shows_authors: false,
        };
        for (name, value) in target.parameters {
            match name.as_str() {
                "limit" => wanted.limit = limit(&value, ANSWER_ITEMS_CEILING as u32)?,
                "rev" => wanted.revision = Some(number(&name, &value)?),
                "authors" => wanted.shows_authors = flag(&name, &value)?,
                _ => return Err(unknown(&name, KNOWN)),
            }
        }
        Ok(wanted)
    }

    fn json(&self, page: &Page) -> Value {
        let (key, limit) = (encode(&self.key), self.limit);
        let flag = if self.shows_authors { "&authors" } else { "" };
        let link = |revision| format!("/history/?key={key}&rev={revision}&limit={limit}{flag}");
        let changes = page.found.changes.iter();
        let changes = changes.map(|change| page.authors.change_json(change, false));
        json!({
            "v": 1,
            "changes": changes.collect::<Vec<_>>(),
            "oldest_revision": page.oldest,
            "next": page.found.rest.map(link),
        })
    }

    fn read(&self, store: &Store, newest: u64, charge: &Charge) -> Page {
        let mut found = pages::history(store, &self.key, newest, self.limit as usize, charge);
        let oldest = store.oldest_change();
        if !self.shows_authors {
            return Page {
                found,
                oldest,
                authors: Authors::default(),
            };
        }
        let mut authors: Vec<_> = found
            .changes
            .iter()
            .map(|change| store.authorship(change.revision))
            .collect();
        // The history may have dropped the change that has made the present value.
        if self.revision.is_none()
            && found.changes.is_empty()
            && let Some((item, author)) = store.authored(&KeyRange::Key(self.key.clone()))
            && item.mod_revision < oldest
        {
            found.changes.push(item.into());
            authors.push(Some(author));
        }
        Page {
            authors: Authors::of(&found.changes, authors),
            found,
            oldest,
        }
    }
}

pub(super) async fn history(endpoint: Endpoint, uri: Uri) -> HttpResponse {
    match Wanted::parse(&uri) {
        Ok(wanted) => answer(&endpoint, &wanted).await.unwrap_or_else(refused),
        Err(why) => bad_request(&why),
    }
}

async fn answer(endpoint: &Endpoint, wanted: &Wanted) -> Result<HttpResponse, Response> {
    let newest = endpoint.newest_revision().await?;
    let asked = wanted.revision.unwrap_or(newest);
    if asked > newest {
        let why = format!("revision {asked} does not exist yet; the newest one is {newest}");
        return Err(Response::Refused(Refusal::BadRequest { why }));
    }
    // No history begins at 0. So the node refuses this, after it has checked the right to the key. The
    // page has no change from after that check.
    let query = WatchQuery::new(KeyRange::Key(wanted.key.clone()), Position::at(0));
    match endpoint.changes(&query, wanted.shows_authors, 1).await {
        Ok(_) | Err(Response::Refused(Refusal::NoSuchRevision { .. })) => {}
        Err(response) => return Err(response),
    }
    let mut charge = endpoint.holder.charge(Kind::Answer, 0);
    let page = loop {
        let view = endpoint
            .site
            .asker
            .connector
            .view(Freshness::Local, TIMEOUT_MS)
            .await;
        let page = wanted.read(&view.map_err(Response::Refused)?.store, asked, &charge);
        let bytes = changes_bytes(&page.found.changes);
        if charge.cover(bytes) {
            break page;
        }
        drop(page);
        let patience = Duration::from_millis(TIMEOUT_MS.into());
        let reserved = tokio::time::timeout(patience, endpoint.holder.reserve(bytes)).await;
        charge = reserved
            .map_err(|_| Response::Refused(endpoint.holder.account().no_room_to_answer()))?;
    };
    if charge.bytes() > SHORT_BYTES {
        let _waiting = endpoint.holder.build(charge.bytes() * JSON_GROWTH);
        TimeSlice::wait().await;
    }
    Ok(Json(wanted.json(&page)).into_response())
}
