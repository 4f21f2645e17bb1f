//! Watches of a key or a prefix.

use bytes::Bytes;
use kvd_api::command::KeyRange;

use super::{Entry, Kv, owned, with_prefix};
use crate::client::{Revision, Watch};

/// What a revision has done to one key. [`Kv::watch_prefix`] has an example.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// The key after the change; `None` if it was deleted.
    pub now: Option<Entry>,
    /// The key before the change, if it existed and the watch is
    /// [`with_previous`](Watch::with_previous).
    pub previous: Option<Entry>,
}

impl Kv {
    /// Watches one key. See [`watch_prefix`](Kv::watch_prefix).
    pub fn watch(&self, key: impl AsRef<[u8]>) -> Watch {
        self.client.watch(KeyRange::Key(owned(key)))
    }

    /// Watches all keys with this prefix: returns every later change once and in order, also
    /// through a change of the leader. [`Client::watch`](crate::Client::watch) says where it
    /// begins. Use [`mirror`](Kv::mirror) if you need the present values instead of each change.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let mut watch = kv.watch_prefix("jobs/");
    /// loop {
    ///     for change in watch.next().await? {
    ///         match change.now {
    ///             Some(job) => println!("{} is {}", job.key_text()?, job.text()?),
    ///             None => println!("{} is gone", change.key.escape_ascii()),
    ///         }
    ///     }
    /// }
    /// # }
    /// ```
    pub fn watch_prefix(&self, prefix: impl AsRef<[u8]>) -> Watch {
        self.client.watch(with_prefix(prefix))
    }
}

/// The changes, with values that can be read as text or JSON.
impl IntoIterator for Revision {
    type Item = Change;
    type IntoIter = std::vec::IntoIter<Change>;

    fn into_iter(self) -> Self::IntoIter {
        let changes = self.changes.into_iter().map(|change| Change {
            key: change.key,
            now: change.now.map(Entry::from),
            previous: change.previous.map(Entry::from),
        });
        changes.collect::<Vec<_>>().into_iter()
    }
}
