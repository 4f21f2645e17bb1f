//! Calls for all keys with a prefix.

use bytes::Bytes;
use kvd_api::command::{KeyRange, Op, OpResult, RangeQuery};
use kvd_api::protocol::Consistency;

use super::entries::Reader;
use super::{Entries, Entry, Error, Kv, owned, with_prefix};
use crate::client::unexpected;

impl Kv {
    /// Returns all keys with this prefix, in order and at one revision. Use [`scan`](Kv::scan) for
    /// more keys than fit into memory.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// for user in kv.get_prefix("users/").await? {
    ///     println!("{} is {}", user.key_text()?, user.text()?);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn get_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<Entry>, Error> {
        let (mut entries, mut all) = (self.scan(prefix), Vec::new());
        while let Some(entry) = entries.next().await? {
            all.push(entry);
        }
        Ok(all)
    }

    /// Streams all keys with this prefix, in order and at one revision. One page of them is in
    /// memory at a time.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let mut orders = kv.scan("orders/");
    /// while let Some(order) = orders.next().await? {
    ///     println!("{}", order.text()?);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn scan(&self, prefix: impl AsRef<[u8]>) -> Entries {
        self.scan_range(with_prefix(prefix))
    }

    /// Like [`scan`](Kv::scan), for any range of keys.
    pub fn scan_range(&self, range: KeyRange) -> Entries {
        Entries::new(&self.client, range)
    }

    /// Like [`get_prefix`](Kv::get_prefix), without reading the values.
    pub async fn keys(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<Bytes>, Error> {
        let mut reader = Reader::without_values(&self.client, with_prefix(prefix));
        let mut keys = Vec::new();
        while let Some(page) = reader.next_page().await? {
            keys.extend(page.into_iter().map(|item| item.key));
        }
        Ok(keys)
    }

    /// Returns the highest key with this prefix. Nodes list keys only upwards, so this takes as long
    /// as [`keys`](Kv::keys), with one page in memory at a time.
    pub async fn last_key(&self, prefix: impl AsRef<[u8]>) -> Result<Option<Bytes>, Error> {
        let mut reader = Reader::without_values(&self.client, with_prefix(prefix));
        let mut last = None;
        while let Some(mut page) = reader.next_page().await? {
            last = page.pop().or(last);
        }
        Ok(last.map(|item| item.key))
    }

    /// Returns the number of keys with this prefix, without reading them.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let waiting = kv.count("jobs/").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn count(&self, prefix: impl AsRef<[u8]>) -> Result<u64, Error> {
        let mut query = RangeQuery::new(with_prefix(prefix));
        query.count_only = true;
        let read = self.client.read(query, Consistency::Linearizable).await?;
        Ok(read.result.count)
    }

    /// Deletes all keys with this prefix in one revision, and returns their number.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let deleted = kv.delete_prefix("sessions/").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::EmptyPrefix`], so that an empty variable does not empty the store. To delete all
    /// keys, give [`KeyRange::All`] to [`Client::write`](crate::Client::write).
    pub async fn delete_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<u64, Error> {
        let delete = deletion(prefix.as_ref())?;
        match self.client.write_checked(delete.into()).await?.results[..] {
            [OpResult::Deleted { count, .. }] => Ok(count),
            _ => Err(unexpected().into()),
        }
    }
}

/// The step that deletes the keys with a prefix.
pub(super) fn deletion(prefix: &[u8]) -> Result<Op, Error> {
    if prefix.is_empty() {
        return Err(Error::EmptyPrefix);
    }
    Ok(Op::Delete {
        range: KeyRange::Prefix(owned(prefix)),
        want_previous: false,
    })
}
