//! `GET /watch/{key}`: changes as server-sent events, which browsers and `curl -N` read.
//!
//! Each event has all changes of one revision, with the revision as its id. A client that connects
//! again sends the last id, and continues behind it.

mod events;

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Extension, Path, RawQuery};
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse as _, Response as HttpResponse};
use futures_util::stream;
use kvd_api::auth::Principal;
use kvd_api::cause::{Cause, Limit};
use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::history::{Changes, Position, WatchQuery};
use kvd_api::protocol::{Consistency, Refusal, Request, Response};
use kvd_etcd::Phase;

use self::events::{Events, KEEP_ALIVE};
use super::authors::Authors;
use super::caller::Proofs;
use super::conditions::{Parsed, flag, number, parameters, unknown};
use super::connections::Held;
use super::{Endpoint, TIMEOUT_MS, bad_request, refused, status_code};

const EVENT_STREAM: &str = "text/event-stream";

/// How long the node waits for changes until it answers without any. The certificate and the token
/// of a quiet watcher are checked this often.
const WAIT_MS: u32 = 4_000;

/// How often a watch looks for changes while the node has no slot for it to wait in.
const WITHOUT_SLOT_PAUSE: Duration = Duration::from_millis(500);

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// What a request asks for, beside the key.
#[derive(Debug, Default, PartialEq, Eq)]
struct Options {
    is_prefix: bool,
    shows_previous: bool,
    shows_authors: bool,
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
                "authors" => options.shows_authors = flag(&name, &value)?,
                "rev" => options.from = Some(number(&name, &value)?),
                _ => return Err(unknown(&name, "prefix, prev, authors, rev=N")),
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
    Extension(proofs): Extension<Proofs>,
    Extension(principal): Extension<Principal>,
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
    let accepted = headers.get(header::ACCEPT).and_then(|it| it.to_str().ok());
    let is_event_source = accepted.is_some_and(|it| it.contains(EVENT_STREAM));
    let events = Events::new(options.shows_previous, is_event_source);
    match endpoint.site.watchers.take(principal.borrowed(), None) {
        Ok(_slot) => proofs.caller.standing.hold(Held::Watcher { _slot }),
        Err(refusal) => return not_begun(Response::Refused(refusal), &events),
    }
    let from = match first_revision(&endpoint, &options).await {
        Ok(from) => from,
        // Its position belongs to another history, as after a restore.
        Err(Response::Refused(Refusal::BadRequest { why }))
            if is_event_source && options.last.is_some() =>
        {
            return event_stream(Events::gone(&why));
        }
        Err(response) => return not_begun(response, &events),
    };
    let mut query = WatchQuery::new(range, Position::at(from));
    query.want_previous = options.shows_previous;
    // The first answer comes at once, because a refusal needs the status code.
    let first = match endpoint.changes(&query, options.shows_authors, 1).await {
        Ok(changes) => Some(changes),
        Err(response) => return not_begun(response, &events),
    };
    let watcher = Watcher {
        endpoint,
        proofs,
        query,
        shows_authors: options.shows_authors,
        events,
        first,
    };
    event_stream(Body::from_stream(stream::unfold(Some(watcher), next_part)))
}

/// Where a watch begins.
async fn first_revision(endpoint: &Endpoint, options: &Options) -> Result<u64, Response> {
    let newest = endpoint.newest_revision().await?;
    let next = newest + 1;
    let after_last = options.last.map(|last| last.saturating_add(1));
    let from = after_last.or(options.from).unwrap_or(next);
    if from > next {
        // The node would wait for it without a word.
        let asked = options.last.unwrap_or(from);
        let why = format!("revision {asked} does not exist yet; the newest one is {newest}");
        return Err(Response::Refused(Refusal::BadRequest { why }));
    }
    Ok(from)
}

impl Endpoint {
    pub(super) async fn newest_revision(&self) -> Result<u64, Response> {
        let mut query = RangeQuery::new(KeyRange::EMPTY);
        query.count_only = true;
        let request = Request::Read {
            consistency: Consistency::Linearizable,
            query,
            timeout_ms: TIMEOUT_MS,
        };
        let response = self.ask(request).await;
        let Response::Range { result, .. } = response else {
            return Err(response);
        };
        Ok(result.revision)
    }

    pub(super) async fn changes(
        &self,
        query: &WatchQuery,
        shows_authors: bool,
        timeout_ms: u32,
    ) -> Result<(Changes, Authors), Response> {
        let query = query.clone();
        let request = if shows_authors {
            Request::WatchAuthors { query, timeout_ms }
        } else {
            Request::Watch { query, timeout_ms }
        };
        match self.ask_with_history(request).await {
            Response::Changes(changes) => Ok((changes, Authors::default())),
            Response::AuthoredChanges { changes, authors } => {
                let authors = Authors::of(&changes.changes, authors);
                Ok((changes, authors))
            }
            response => Err(response),
        }
    }
}

/// A client that receives changes.
struct Watcher {
    endpoint: Endpoint,
    proofs: Proofs,
    query: WatchQuery,
    shows_authors: bool,
    events: Events,
    /// The answer that showed that the watch can begin.
    first: Option<(Changes, Authors)>,
}

/// Waits for the next part of the stream. After a refusal there is one more, which says why there
/// are no others.
async fn next_part(
    watcher: Option<Watcher>,
) -> Option<(Result<String, Infallible>, Option<Watcher>)> {
    let mut watcher = watcher?;
    let (endpoint, query) = (&watcher.endpoint, &watcher.query);
    let answer = match watcher.first.take() {
        Some(changes) => Ok(changes),
        None => tokio::select! {
            biased;
            () = endpoint.site.farewell.reached(Phase::Leaving) => Err(Response::Refused(Refusal::Stopping)),
            why = endpoint.holder.dismissed() => Err(Response::Refused(why)),
            answer = endpoint.changes(query, watcher.shows_authors, WAIT_MS) => answer,
        },
    };
    // The stream is one request, so its certificate and token are not checked anywhere else again.
    if let Err(why) = watcher.proofs.principal(&endpoint.site).await {
        return Some((Ok(watcher.events.end(&why.to_string())), None));
    }
    match answer {
        Ok((changes, authors)) => {
            watcher.query.from = changes.next;
            Some((Ok(watcher.events.take(&changes, &authors)), Some(watcher)))
        }
        // Another watcher has taken its slot between two requests. This one has begun, and so goes on.
        Err(Response::Refused(refusal))
            if refusal.cause() == Some(Cause::Overloaded(Limit::Watchers)) =>
        {
            tokio::time::sleep(WITHOUT_SLOT_PAUSE).await;
            Some((Ok(KEEP_ALIVE.to_owned()), Some(watcher)))
        }
        Err(Response::Refused(refusal)) => Some((Ok(watcher.events.refuse(&refusal)), None)),
        Err(_) => None,
    }
}

fn event_stream(body: impl Into<Body>) -> HttpResponse {
    let headers = [
        (header::CONTENT_TYPE, EVENT_STREAM),
        (header::CACHE_CONTROL, "no-cache"),
        // Without it, nginx holds the events back.
        (HeaderName::from_static("x-accel-buffering"), "no"),
    ];
    (headers, body.into()).into_response()
}

/// The answer to a watch that cannot begin. An `EventSource` never connects again after another
/// status than 200, and does not show why. So it gets passing trouble and lost history as events.
fn not_begun(response: Response, events: &Events) -> HttpResponse {
    if let Response::Refused(refusal) = &response
        && events.is_event_source
        && matches!(
            status_code(refusal),
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::GONE
        )
    {
        return event_stream(events.refuse(refusal));
    }
    refused(response)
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
            shows_authors: true,
            from: Some(7),
            last: None,
        };
        assert_eq!(parse("prefix&prev&authors&rev=7", &headers), Ok(all));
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
