//! Blocking lists, watches and mirrors.

use std::pin::Pin;
use std::time::Duration;

use futures_core::Stream;

use super::background::{Driven, within};
use crate::client::{self, Entry, Error, Revision, Snapshot};

/// An iterator over keys in order, all at one revision. It ends after an error.
/// See [`client::Entries`].
#[derive(Debug)]
#[must_use = "nothing is read until `next` is called"]
pub struct Entries(pub(super) Driven<client::Entries>);

/// The changes of some keys, in order. See [`client::Watch`].
#[derive(Debug)]
#[must_use = "a watch does nothing until `next` is called"]
pub struct Watch(pub(super) Driven<client::Watch>);

/// A local copy of all keys with a prefix. See [`client::Mirror`].
#[derive(Clone, Debug)]
pub struct Mirror(pub(super) Driven<client::Mirror>);

impl Entries {
    /// The revision of the list, once `next` has returned.
    #[must_use]
    pub fn revision(&self) -> Option<u64> {
        self.0.inner.revision()
    }
}

impl Watch {
    /// Begins with the changes of this revision, which may be in the past.
    pub fn from_revision(self, revision: u64) -> Watch {
        Watch(self.0.map(|it| it.from_revision(revision)))
    }

    /// Includes the previous value of each key.
    pub fn with_previous(self) -> Watch {
        Watch(self.0.map(client::Watch::with_previous))
    }

    /// Includes who has made each revision, and when.
    pub fn with_authors(self) -> Watch {
        Watch(self.0.map(client::Watch::with_authors))
    }

    /// Waits for the next revision that changes one of the keys.
    #[expect(clippy::should_implement_trait, reason = "a watch has no end")]
    pub fn next(&mut self) -> Result<Revision, Error> {
        Ok(self.0.wait_mut(async |it| it.next().await)?)
    }

    /// Like [`next`](Watch::next), but returns `None` after `timeout`. No change is lost.
    pub fn next_timeout(&mut self, timeout: Duration) -> Result<Option<Revision>, Error> {
        let next = self.0.wait_mut(async |it| within(timeout, it.next()).await);
        Ok(next.transpose()?)
    }

    /// Like [`next`](Watch::next), but returns `None` after all changes up to this revision.
    pub fn next_until(&mut self, revision: u64) -> Result<Option<Revision>, Error> {
        Ok(self.0.wait_mut(async |it| it.next_until(revision).await)?)
    }
}

impl Mirror {
    /// Returns a key from the copy. `key` includes the prefix.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<Entry> {
        self.0.inner.get(key)
    }

    /// All keys as the copy has them.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.0.inner.snapshot()
    }

    /// Returns the present keys at the first call. Later calls wait for a newer state.
    #[expect(clippy::should_implement_trait, reason = "a mirror has no end")]
    pub fn next(&mut self) -> Result<Snapshot, Error> {
        self.0.wait_mut(async |it| it.next().await)
    }

    /// Like [`next`](Mirror::next), but returns `None` after `timeout`.
    pub fn next_timeout(&mut self, timeout: Duration) -> Result<Option<Snapshot>, Error> {
        let next = self.0.wait_mut(async |it| within(timeout, it.next()).await);
        next.transpose()
    }

    /// Why the copy may be stale. See [`client::Mirror::failure`].
    #[must_use]
    pub fn failure(&self) -> Option<Error> {
        self.0.inner.failure()
    }
}

impl Iterator for Entries {
    type Item = Result<Entry, Error>;

    fn next(&mut self) -> Option<Result<Entry, Error>> {
        self.0.wait_mut(async |entries| {
            std::future::poll_fn(|context| Pin::new(&mut *entries).poll_next(context)).await
        })
    }
}
