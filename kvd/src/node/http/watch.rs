//! `GET /watch/{key}`: changes as server-sent events, which browsers and `curl -N` read.
//!
//! Each event has all changes of one revision, with the revision as its id. A client that connects
//! again sends the last id, and continues behind it.

use std::convert::Infallible;

use axum::extract::{ConnectInfo, Path, RawQuery};
use axum::http::{HeaderMap, HeaderName};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response as HttpResponse};
use futures_util::stream;
use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::history::{Changes, KeyChange, Position, WatchQuery};
use kvd_api::protocol::{Consistency, Request, Response};
use kvd_client::text::json;
use serde_json::Value;

use super::caller::Caller;
use super::conditions::{Parsed, flag, number, parameters, unknown};
use super::{Endpoint, TIMEOUT_MS, bad_request, refused};

/// How long the node waits for changes until it answers without any. The certificate of a quiet
/// watcher is checked this often.
const WAIT_MS: u32 = 4_000;

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// What a request asks for, beside the key.
#[derive(Debug, Default, PartialEq, Eq)]
struct Options {
    is_prefix: bool,
    shows_previous: bool,
    /// The first revision.
    from: Option<u64>,
    /// The last revision that the client has.
    last: Option<u64>,
}

impl Options {
    fn parse(query: Option<&str>, headers: &HeaderMap) -> Parsed<Options> {
        let mut options = Options::default();
        for (name, value) in parameters(query)? {
            match name.as_str() {
                "prefix" => options.is_prefix = flag(&name, &value)?,
                "prev" => options.shows_previous = flag(&name, &value)?,
                "rev" => options.from = Some(number(&name, &value)?),
                _ => return Err(unknown(&name, "prefix, prev, rev=N")),
            }
        }
        if let Some(id) = headers.get(LAST_EVENT_ID) {
            let id = id.to_str().unwrap_or_default();
            options.last = Some(number("Last-Event-ID", id)?);
        }
        Ok(options)
    }
}

pub(super) async fn watch(
    endpoint: Endpoint,
    ConnectInfo(caller): ConnectInfo<Caller>,
    key: Option<Path<String>>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> HttpResponse {
    let options = match Options::parse(query.as_deref(), &headers) {
        Ok(options) => options,
        Err(why) => return bad_request(&why),
    };
    let key = key.map_or_else(String::new, |Path(key)| key);
    let range = match (options.is_prefix, key.is_empty()) {
        (true, true) => KeyRange::All,
        (true, false) => KeyRange::Prefix(key.into()),
        (false, true) => return bad_request("the path lacks a key; ?prefix watches all keys"),
        (false, false) => KeyRange::Key(key.into()),
    };
    let from = match first_revision(&endpoint, &options).await {
        Ok(from) => from,
        Err(response) => return response,
    };
    let mut query = WatchQuery::new(range, Position::at(from));
    query.want_previous = options.shows_previous;
    // The first answer comes at once, because a refusal needs the status code.
    let changes = match endpoint.changes(&query, 1).await {
        Ok(changes) => changes,
        Err(response) => return refused(response),
    };
    let watcher = Watcher::new(endpoint, caller, query, changes);
    let events = stream::unfold(Some(watcher), next_event);
    Sse::new(events)
        .keep_alive(KeepAlive::default())
        .into_response()
}

/// Where a watch begins.
async fn first_revision(endpoint: &Endpoint, options: &Options) -> Result<u64, HttpResponse> {
    if let Some(last) = options.last {
        return Ok(last.saturating_add(1));
    }
    let mut query = RangeQuery::new(KeyRange::All);
    query.count_only = true;
    let request = Request::Read {
        consistency: Consistency::Linearizable,
        query,
        timeout_ms: TIMEOUT_MS,
    };
    let response = endpoint.ask(request).await;
    let Response::Range { result, .. } = response else {
        return Err(refused(response));
    };
    let next = result.revision + 1;
    match options.from {
        // The node would wait for it without a word.
        Some(from) if from > next => Err(bad_request(&format!(
            "revision {from} does not exist yet; the newest one is {}",
            result.revision
        ))),
        Some(from) => Ok(from),
        None => Ok(next),
    }
}

impl Endpoint {
    async fn changes(&self, query: &WatchQuery, timeout_ms: u32) -> Result<Changes, Response> {
        let request = Request::Watch {
            query: query.clone(),
            timeout_ms,
        };
        let response = self.ask_with_history(request).await;
        let Response::Changes(changes) = response else {
            return Err(response);
        };
        Ok(changes)
    }
}

/// A client that receives changes.
struct Watcher {
    endpoint: Endpoint,
    caller: Caller,
    query: WatchQuery,
    /// Changes that were received and not sent yet.
    received: std::vec::IntoIter<KeyChange>,
}

impl Watcher {
    fn new(endpoint: Endpoint, caller: Caller, query: WatchQuery, changes: Changes) -> Watcher {
        let mut watcher = Watcher {
            endpoint,
            caller,
            query,
            received: Vec::new().into_iter(),
        };
        watcher.take(changes);
        watcher
    }

    fn take(&mut self, changes: Changes) {
        self.query.from = changes.next;
        self.received = changes.changes.into_iter();
    }

    /// The next event. Only one that completes its revision has an id: after a loss of the
    /// connection, the client gets an incomplete revision again as a whole.
    fn event(&mut self) -> Option<Event> {
        let revision = self.received.as_slice().first()?.revision;
        let changes = self.received.as_slice();
        let count = changes.partition_point(|it| it.revision == revision);
        let changes = self.received.by_ref().take(count);
        let changes: Vec<Value> = changes
            .map(|it| json::change_json(&it, self.query.want_previous))
            .collect();
        let event = Event::default().data(json::text(&Value::from(changes)));
        Some(match revision < self.query.from.revision {
            true => event.id(revision.to_string()),
            false => event,
        })
    }
}

/// Waits for the next event. After a refusal there is one more, which says why there are no others.
async fn next_event(
    watcher: Option<Watcher>,
) -> Option<(Result<Event, Infallible>, Option<Watcher>)> {
    let mut watcher = watcher?;
    loop {
        // The stream is one request, so its certificate is not checked anywhere else again.
        if let Err(why) = watcher.caller.principal(&watcher.endpoint.site) {
            let event = Event::default().event("end").data(why.trim_end());
            return Some((Ok(event), None));
        }
        if let Some(event) = watcher.event() {
            return Some((Ok(event), Some(watcher)));
        }
        match watcher.endpoint.changes(&watcher.query, WAIT_MS).await {
            Ok(changes) => watcher.take(changes),
            Err(Response::Refused(refusal)) => {
                let event = Event::default().event("end").data(refusal.to_string());
                return Some((Ok(event), None));
            }
            Err(_) => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_come_from_parameters_and_from_the_last_event() {
        let mut headers = HeaderMap::new();
        let parse = |query, headers: &HeaderMap| Options::parse(Some(query), headers);
        let all = Options {
            is_prefix: true,
            shows_previous: true,
            from: Some(7),
            last: None,
        };
        assert_eq!(parse("prefix&prev&rev=7", &headers), Ok(all));
        for (query, word) in [
            ("rev=x", "rev"),
            ("prefix=no", "prefix"),
            ("after=1", "after"),
        ] {
            let refusal = parse(query, &headers).expect_err(query);
            assert!(refusal.contains(word), "{refusal}");
        }
        headers.insert(LAST_EVENT_ID, "18204".parse().expect("a header"));
        assert_eq!(parse("", &headers).map(|it| it.last), Ok(Some(18204)));
        headers.insert(LAST_EVENT_ID, "x".parse().expect("a header"));
        assert!(parse("", &headers).is_err());
    }
}
