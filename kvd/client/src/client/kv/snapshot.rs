//! The keys of a mirror at one revision.

use std::fmt;

use bytes::Bytes;
use kvd_api::command::KeyValue;
use kvd_store::map::CowMap;

use super::Entry;
use crate::client::Revision;

/// All keys of a [`Mirror`](super::Mirror) at one revision. It never changes, and a clone is cheap.
///
/// ```no_run
/// # fn example(mirror: kvd_client::Mirror) -> Result<(), kvd_client::Error> {
/// let settings = mirror.snapshot();
/// for setting in &settings {
///     println!("{} = {}", setting.key_text()?, setting.text()?);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Snapshot {
    revision: u64,
    entries: CowMap<Bytes, Entry>,
}

impl Snapshot {
    pub(super) fn empty() -> Snapshot {
        Snapshot {
            revision: 0,
            entries: CowMap::new(),
        }
    }

    /// A revision at which the cluster had exactly these keys below the prefix.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns a key. `key` includes the prefix.
    ///
    /// ```
    /// # fn example(settings: kvd_client::Snapshot) -> Result<(), kvd_client::Error> {
    /// let workers: u32 = settings.get("config/workers").map_or(Ok(4), |it| it.json())?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&Entry> {
        self.entries.get(key.as_ref())
    }

    /// All keys, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().map(|(_, entry)| entry)
    }

    /// The number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there are no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn add_page(&mut self, revision: u64, items: Vec<KeyValue>) {
        self.revision = revision;
        for item in items {
            self.insert(item);
        }
    }

    pub(super) fn apply(&mut self, revision: Revision) {
        self.revision = revision.revision;
        for change in revision.changes {
            match change.now {
                Some(item) => self.insert(item),
                None => drop(self.entries.remove(&change.key)),
            }
        }
    }

    fn insert(&mut self, item: KeyValue) {
        self.entries.insert(item.key.clone(), item.into());
    }
}

impl<'a> IntoIterator for &'a Snapshot {
    type Item = &'a Entry;
    type IntoIter = Box<dyn Iterator<Item = &'a Entry> + Send + 'a>;

    fn into_iter(self) -> Self::IntoIter {
        Box::new(self.iter())
    }
}

/// Prints a map of keys and values. Bytes that are not UTF-8 are replaced.
impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = String::from_utf8_lossy;
        let pairs = self.iter().map(|it| (text(&it.key), text(&it.value)));
        f.debug_map().entries(pairs).finish()
    }
}
