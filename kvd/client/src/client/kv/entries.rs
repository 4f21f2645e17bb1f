//! A long list of keys as a stream, at one revision.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::{fmt, vec};

use futures_core::Stream;
use kvd_api::command::{KeyRange, KeyValue, RangeQuery};
use kvd_api::protocol::Consistency;

use super::{Entry, Error};
use crate::client::sync_future::SyncFuture;
use crate::client::{Client, ClientError, Pages};

/// Keys in order, all at one revision. [`Kv::scan`](super::Kv::scan) creates it and has an example.
///
/// Use [`next`](Entries::next), or the [`Stream`]. If the node is lost, the list continues on
/// another one for as long as the cluster keeps that revision.
#[must_use = "nothing is read until `next` is called"]
pub struct Entries {
    page: vec::IntoIter<KeyValue>,
    revision: Option<u64>,
    /// The request for the next page. `None` after the last page and after an error.
    reading: Option<Reading>,
    failure: Option<ClientError>,
}

/// It owns the reader, so a cancelled call of `next` loses nothing.
type Reading = SyncFuture<(Reader, Page)>;

/// `None` after the last page.
type Page = Result<Option<Vec<KeyValue>>, ClientError>;

/// Reads the pages of one revision.
pub(super) struct Reader {
    client: Client,
    /// `after` is the last key that was read.
    query: RangeQuery,
    /// Known from the first page on.
    pub(super) revision: Option<u64>,
    source: Source,
}

enum Source {
    /// One node keeps the state.
    Node(Box<Pages>),
    /// That node has dropped the state, so the rest is read from the history at this revision.
    History(u64),
    End,
}

impl Entries {
    pub(super) fn new(client: &Client, range: KeyRange) -> Entries {
        Entries {
            page: Vec::new().into_iter(),
            revision: None,
            reading: Some(Reader::new(client, range).into_reading()),
            failure: None,
        }
    }

    /// Returns the next key; `None` after the last one. This is cancel safe.
    ///
    /// # Errors
    /// A page cannot be read. Later calls return the same error, so a list never seems complete
    /// when it is not.
    pub async fn next(&mut self) -> Result<Option<Entry>, Error> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone().into());
        }
        let next = poll_fn(|context| Pin::new(&mut *self).poll_next(context));
        next.await.transpose()
    }

    /// The revision of the list, once `next` has returned. A watch from the revision after it
    /// misses no change.
    #[must_use]
    pub fn revision(&self) -> Option<u64> {
        self.revision
    }
}

impl Reader {
    pub(super) fn new(client: &Client, range: KeyRange) -> Reader {
        Reader::of(client, RangeQuery::new(range))
    }

    pub(super) fn without_values(client: &Client, range: KeyRange) -> Reader {
        let mut query = RangeQuery::new(range);
        query.keys_only = true;
        Reader::of(client, query)
    }

    fn of(client: &Client, query: RangeQuery) -> Reader {
        let pages = client.pages(query.clone(), Consistency::Linearizable, None);
        Reader {
            client: client.clone(),
            query,
            revision: None,
            source: Source::Node(Box::new(pages)),
        }
    }

    fn into_reading(mut self) -> Reading {
        SyncFuture::new(async move {
            let page = self.next_page().await;
            (self, page)
        })
    }

    pub(super) async fn next_page(&mut self) -> Page {
        let pages = match &mut self.source {
            Source::Node(pages) => pages,
            &mut Source::History(revision) => return self.past_page(revision).await,
            Source::End => return Ok(None),
        };
        let page = match (pages.next().await, self.revision) {
            (Err(ClientError::Interrupted { .. }), Some(at)) => return self.past_page(at).await,
            (page, _) => page?,
        };
        let Some(page) = page else { return Ok(None) };
        self.revision = Some(page.result.revision);
        self.query.after = page.result.items.last().map(|item| item.key.clone());
        Ok(Some(page.result.items))
    }

    async fn past_page(&mut self, revision: u64) -> Page {
        let query = self.query.clone();
        let read = self
            .client
            .read_at(revision, query, Consistency::Linearizable);
        let (items, after) = read.await?;
        self.source = match after {
            Some(_) => Source::History(revision),
            None => Source::End,
        };
        self.query.after = after;
        Ok(Some(items))
    }
}

/// The stream ends after an error.
impl Stream for Entries {
    type Item = Result<Entry, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(item) = self.page.next() {
                return Poll::Ready(Some(Ok(item.into())));
            }
            let Some(reading) = &mut self.reading else {
                return Poll::Ready(None);
            };
            let (reader, page) = ready!(Pin::new(reading).poll(context));
            self.reading = None;
            self.revision = reader.revision;
            self.failure = page.as_ref().err().cloned();
            if let Some(items) = page? {
                self.page = items.into_iter();
                self.reading = Some(reader.into_reading());
            }
        }
    }
}

impl fmt::Debug for Entries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entries")
            .field("revision", &self.revision)
            .finish_non_exhaustive()
    }
}
