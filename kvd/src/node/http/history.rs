//! `GET /history/{key}`: the kept changes of a key in pages, the newest first.

mod search;

use axum::Json;
use axum::http::Uri;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use bytes::Bytes;
use kvd_api::command::{ANSWER_ITEMS_CEILING, KeyRange};
use kvd_api::history::{Position, WatchQuery};
use kvd_api::protocol::{Consistency, Refusal, Request, Response};
use serde_json::{Value, json};

use self::search::Search;
use super::authors::Authors;
use super::conditions::{Parsed, flag, number, unknown};
use super::target::{Target, encode, limit};
use super::{Endpoint, TIMEOUT_MS, bad_request, refused};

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

    fn json(&self, search: &Search, authors: &Authors) -> Value {
        let (key, limit) = (encode(&self.key), self.limit);
        let flag = if self.shows_authors { "&authors" } else { "" };
        let link = |revision| format!("/history/?key={key}&rev={revision}&limit={limit}{flag}");
        let changes = search
            .found()
            .iter()
            .map(|it| authors.change_json(it, false));
        json!({
            "v": 1,
            "changes": changes.collect::<Vec<_>>(),
            "oldest_revision": search.oldest(),
            "next": search.rest().map(link),
        })
    }
}

pub(super) async fn history(endpoint: Endpoint, uri: Uri) -> HttpResponse {
    let wanted = match Wanted::parse(&uri) {
        Ok(wanted) => wanted,
        Err(why) => return bad_request(&why),
    };
    match find(&endpoint, &wanted).await {
        Ok((search, authors)) => Json(wanted.json(&search, &authors)).into_response(),
        Err(response) => refused(response),
    }
}

async fn find(endpoint: &Endpoint, wanted: &Wanted) -> Result<(Search, Authors), Response> {
    let newest = endpoint.newest_revision().await?;
    let asked = wanted.revision.unwrap_or(newest);
    if asked > newest {
        let why = format!("revision {asked} does not exist yet; the newest one is {newest}");
        return Err(Response::Refused(Refusal::BadRequest { why }));
    }
    let mut search = Search::new(asked, wanted.limit as usize);
    let mut authors = Authors::default();
    while let Some(from) = search.question() {
        let query = WatchQuery::new(KeyRange::Key(wanted.key.clone()), Position::at(from));
        match endpoint.changes(&query, wanted.shows_authors, 1).await {
            Ok((answer, more)) => {
                search.take(from, answer);
                authors.extend(more);
            }
            Err(Response::Refused(Refusal::NoSuchRevision { oldest, .. })) => {
                search.note_oldest(oldest);
            }
            Err(response) => return Err(response),
        }
    }
    if wanted.shows_authors && wanted.revision.is_none() && search.found().is_empty() {
        add_present(endpoint, &wanted.key, &mut search, &mut authors).await?;
    }
    Ok((search, authors))
}

/// Adds the change that has made the present value, if the history has dropped it.
async fn add_present(
    endpoint: &Endpoint,
    key: &Bytes,
    search: &mut Search,
    authors: &mut Authors,
) -> Result<(), Response> {
    let request = Request::Authored {
        consistency: Consistency::Local,
        key: KeyRange::Key(key.clone()),
        timeout_ms: TIMEOUT_MS,
    };
    let found = match endpoint.ask(request).await {
        Response::Authored(found) => found,
        response => return Err(response),
    };
    if let Some((item, author)) = found
        .map(|it| *it)
        .filter(|(item, _)| item.mod_revision < search.oldest())
    {
        authors.insert(item.mod_revision, author);
        search.end_with(item.into());
    }
    Ok(())
}
