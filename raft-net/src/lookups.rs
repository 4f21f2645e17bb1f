//! Looks names up, and keeps the answers that come late.
//!
//! A resolver whose first server is dead needs seconds for every lookup. A caller that gave up and
//! began again would never get an answer.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::addresses::resolve;
use crate::limits::{LOOKUP_LASTS, QUICK_LOOKUP};

type Found = Result<Vec<SocketAddr>, String>;

/// The last answer for a name, and when it came.
type LastAnswer = Option<(Instant, Found)>;

/// The names that are being looked up, or were a moment ago.
#[derive(Default)]
pub(crate) struct Lookups(Mutex<BTreeMap<String, Name>>);

#[derive(Default)]
struct Name {
    last: watch::Sender<LastAnswer>,
    lookup: Option<JoinHandle<()>>,
}

impl Lookups {
    /// Resolves `HOST:PORT` within `patience`. If DNS is slow, the result is its last answer.
    pub(crate) async fn resolve(&self, address: &str, patience: Duration) -> Found {
        if let Ok(literal) = address.parse() {
            return Ok(vec![literal]);
        }
        let mut answers = self.begin(address);
        let has_recent = is_recent(&answers.borrow());
        let patience = if has_recent {
            patience.min(QUICK_LOOKUP)
        } else {
            patience
        };
        let waited = tokio::time::timeout(patience, answers.changed()).await;
        match &*answers.borrow() {
            Some((_, found)) if has_recent || matches!(waited, Ok(Ok(()))) => found.clone(),
            _ => Err("DNS does not answer".to_owned()),
        }
    }

    /// Begins a lookup, unless one is running. It goes on whatever the caller does.
    fn begin(&self, address: &str) -> watch::Receiver<LastAnswer> {
        // Every critical section leaves the map consistent.
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        names.retain(|_, name| name.is_running() || is_recent(&name.last.borrow()));
        let name = names.entry(address.to_owned()).or_default();
        let answers = name.last.subscribe();
        if !name.is_running() {
            name.lookup = Some(tokio::spawn(look_up(address.to_owned(), name.last.clone())));
        }
        answers
    }
}

impl Name {
    fn is_running(&self) -> bool {
        self.lookup.as_ref().is_some_and(|it| !it.is_finished())
    }
}

fn is_recent(last: &LastAnswer) -> bool {
    last.as_ref()
        .is_some_and(|(at, _)| at.elapsed() < LOOKUP_LASTS)
}

async fn look_up(address: String, last: watch::Sender<LastAnswer>) {
    let begun = Instant::now();
    let found = resolve(&address).await;
    let took = begun.elapsed();
    let is_first = last.send_replace(Some((Instant::now(), found))).is_none();
    if is_first && took > QUICK_LOOKUP {
        tracing::warn!(address, ms = took.as_millis(), "DNS is slow");
    }
}
