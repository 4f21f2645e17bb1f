//! Calls for one key.

use kvd_api::command::{Op, OpResult, RangeQuery};
use kvd_api::protocol::Consistency;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Entry, Error, Kv, owned};
use crate::client::unexpected;

impl Kv {
    /// Returns a key with its value and versions, or `None` if it does not exist.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// match kv.get("color").await? {
    ///     Some(color) => println!("{}, version {}", color.text()?, color.version),
    ///     None => println!("no color"),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Entry>, Error> {
        Ok(self.client.get(owned(key)).await?.map(Entry::from))
    }

    /// Like [`get`](Kv::get), but asks only the connected node. This works without a quorum, and
    /// the answer may be stale.
    pub async fn get_local(&self, key: impl AsRef<[u8]>) -> Result<Option<Entry>, Error> {
        let query = RangeQuery::key(owned(key));
        let mut read = self.client.read(query, Consistency::Local).await?;
        Ok(read.result.items.pop().map(Entry::from))
    }

    /// Returns the value of a key as text. A value that is not UTF-8 is an [`Error::Data`].
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let color = kv.get_text("color").await?.unwrap_or("black".into());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn get_text(&self, key: impl AsRef<[u8]>) -> Result<Option<String>, Error> {
        let entry = self.get(key).await?;
        entry.map(|it| it.text().map(str::to_owned)).transpose()
    }

    /// Returns the value of a key, read as JSON. A value of another form is an [`Error::Data`].
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let ports: Option<Vec<u16>> = kv.get_json("ports").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn get_json<T: DeserializeOwned>(
        &self,
        key: impl AsRef<[u8]>,
    ) -> Result<Option<T>, Error> {
        self.get(key).await?.map(|it| it.json()).transpose()
    }

    /// Sets a key, and takes it out of its lease if it has one. Returns the revision of the write.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv, name: &str) -> Result<(), kvd_client::Error> {
    /// kv.put(name, "red").await?;
    /// kv.put(format!("icons/{name}"), [0x89, 0x50]).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<u64, Error> {
        Ok(self.client.put(owned(key), owned(value)).await?)
    }

    /// Sets a key to the JSON of a value. Returns the revision of the write.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// #[derive(serde::Serialize)]
    /// struct Limits {
    ///     connections: u32,
    /// }
    ///
    /// kv.put_json("limits", &Limits { connections: 100 }).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn put_json<T: Serialize + ?Sized>(
        &self,
        key: impl AsRef<[u8]>,
        value: &T,
    ) -> Result<u64, Error> {
        let json = to_json(key.as_ref(), value)?;
        Ok(self.client.put(owned(key), json).await?)
    }

    /// Sets a key unless it exists. Returns whether it was set.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// if !kv.put_if_absent("names/ann", "user 7").await? {
    ///     println!("the name is taken");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn put_if_absent(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<bool, Error> {
        let create = self.txn().if_absent(&key).put(&key, value);
        Ok(create.run().await?.succeeded)
    }

    /// Sets a key if it exists and has the expected value. Returns whether it was set. Like
    /// [`put`](Kv::put), this takes the key out of its lease.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let is_mine = kv.compare_and_swap("seats/1", "free", "Ann").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn compare_and_swap(
        &self,
        key: impl AsRef<[u8]>,
        expected: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<bool, Error> {
        let swap = self.txn().if_value(&key, expected).put(&key, value);
        Ok(swap.run().await?.succeeded)
    }

    /// Adds to a counter, as `kvctl incr` does, and returns the sum. The value is a decimal number,
    /// and an absent key counts as 0. Another value, or an overflow, is an [`Error::Data`].
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// println!("visit {}", kv.increment("visits", 1).await?);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn increment(&self, key: impl AsRef<[u8]>, by: i64) -> Result<i64, Error> {
        let key = owned(key);
        let increment = Op::Increment {
            key: key.clone(),
            by,
        };
        let why = match self.client.write(increment.into()).await?.results[..] {
            [OpResult::Incremented { value, .. }] => return Ok(value),
            [OpResult::NotANumber] => "the value is not a decimal 64-bit integer",
            [OpResult::Overflow] => "the sum does not fit into 64 bits",
            _ => return Err(unexpected().into()),
        };
        Err(Error::data(key, why))
    }

    /// Deletes a key. Returns whether it existed.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let existed = kv.delete("color").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        Ok(self.client.delete(owned(key)).await?)
    }
}

pub(super) fn to_json<T: Serialize + ?Sized>(key: &[u8], value: &T) -> Result<Vec<u8>, Error> {
    serde_json::to_vec(value)
        .map_err(|error| Error::data(key, format!("the value has no JSON form: {error}")))
}
