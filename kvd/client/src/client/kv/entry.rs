//! A key with its value, as bytes, text or JSON.

use bytes::Bytes;
use kvd_api::command::KeyValue;
use serde::Deserialize;

use super::Error;

/// A key with its value and versions. [`Kv::has_lease`](super::Kv::has_lease) tests its lease.
///
/// ```no_run
/// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
/// if let Some(color) = kv.get("color").await? {
///     println!("{}, version {}", color.text()?, color.version);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The key.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// Revision at which the key was created.
    pub create_revision: u64,
    /// Revision of the last write to the key.
    pub mod_revision: u64,
    /// Number of writes since the key was created; 1 after its creation.
    pub version: u64,
}

impl Entry {
    /// The key as text.
    ///
    /// ```
    /// # fn example(entry: kvd_client::Entry) -> Result<(), kvd_client::Error> {
    /// let name = entry.key_text()?.strip_prefix("users/");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The key is not UTF-8.
    pub fn key_text(&self) -> Result<&str, Error> {
        str::from_utf8(&self.key).map_err(|_| Error::data(&self.key, "the key is not UTF-8"))
    }

    /// The value as text.
    ///
    /// ```
    /// # fn example(entry: kvd_client::Entry) -> Result<(), kvd_client::Error> {
    /// let is_red = entry.text()? == "red";
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The value is not UTF-8.
    pub fn text(&self) -> Result<&str, Error> {
        str::from_utf8(&self.value).map_err(|_| Error::data(&self.key, "the value is not UTF-8"))
    }

    /// The value, read as JSON.
    ///
    /// ```
    /// # fn example(entry: kvd_client::Entry) -> Result<(), kvd_client::Error> {
    /// let ports: Vec<u16> = entry.json()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The value is not the JSON of a `T`.
    pub fn json<'a, T: Deserialize<'a>>(&'a self) -> Result<T, Error> {
        serde_json::from_slice(&self.value).map_err(|error| {
            let why = format!("the value is not the expected JSON: {error}");
            Error::data(&self.key, why)
        })
    }
}

impl From<KeyValue> for Entry {
    fn from(item: KeyValue) -> Entry {
        Entry {
            key: item.key,
            value: item.value,
            create_revision: item.create_revision,
            mod_revision: item.mod_revision,
            version: item.version,
        }
    }
}
