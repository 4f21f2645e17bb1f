//! The blocking client.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::background::Driven;
use super::{Election, Entries, Lease, Lock, Mirror, Watch};
use crate::client::{
    self, Bytes, CertificateFiles, Client, ClientOptions, Entry, Error, KeyRange, KvTransaction,
    TransactionResult,
};

/// A blocking client for the keys of a cluster. Clones share one connection and one thread, and
/// several threads may call at once.
///
/// The thread ends when the client and all that it has returned are dropped. That last drop waits
/// until dropped leases and locks are revoked, but only for a few seconds.
///
/// ```no_run
/// # fn example() -> Result<(), kvd_client::Error> {
/// let kv = kvd_client::blocking::Kv::from_context("demo")?;
/// kv.put("color", "red")?;
/// assert_eq!(kv.get_text("color")?.as_deref(), Some("red"));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Kv(Driven<client::Kv>);

impl Kv {
    /// A client for the cluster of a context. See [`from_context`](client::Kv::from_context).
    ///
    /// ```
    /// # fn example() -> Result<(), kvd_client::Error> {
    /// let kv = kvd_client::blocking::Kv::from_context("demo")?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn from_context(name: &str) -> Result<Kv, Error> {
        Driven::start(|| client::Kv::from_context(name)).map(Kv)
    }

    /// Like [`Kv::from_context`], but a call may take `timeout` instead of 5 s, including retries.
    pub fn from_context_with_timeout(name: &str, timeout: Duration) -> Result<Kv, Error> {
        Driven::start(|| client::Kv::from_context_with_timeout(name, timeout)).map(Kv)
    }

    /// A client for the cluster at these endpoints. See [`new`](client::Kv::new).
    pub fn new(options: ClientOptions) -> Result<Kv, Error> {
        Driven::start(|| client::Kv::new(options)).map(Kv)
    }

    /// A client with the credentials in these files.
    /// See [`with_certificate_files`](client::Kv::with_certificate_files).
    pub fn with_certificate_files(
        options: ClientOptions,
        files: CertificateFiles,
    ) -> Result<Kv, Error> {
        Driven::start(|| client::Kv::with_certificate_files(options, files)).map(Kv)
    }

    /// Returns a key with its value and versions. See [`get`](client::Kv::get).
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Entry>, Error> {
        self.0.wait(self.0.inner.get(key))
    }

    /// Asks only the connected node for a key. See [`get_local`](client::Kv::get_local).
    pub fn get_local(&self, key: impl AsRef<[u8]>) -> Result<Option<Entry>, Error> {
        self.0.wait(self.0.inner.get_local(key))
    }

    /// Returns a value as text. See [`get_text`](client::Kv::get_text).
    pub fn get_text(&self, key: impl AsRef<[u8]>) -> Result<Option<String>, Error> {
        self.0.wait(self.0.inner.get_text(key))
    }

    /// Returns a value, read as JSON. See [`get_json`](client::Kv::get_json).
    pub fn get_json<T: DeserializeOwned>(&self, key: impl AsRef<[u8]>) -> Result<Option<T>, Error> {
        self.0.wait(self.0.inner.get_json(key))
    }

    /// Sets a key. See [`put`](client::Kv::put).
    pub fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<u64, Error> {
        self.0.wait(self.0.inner.put(key, value))
    }

    /// Sets a key to the JSON of a value. See [`put_json`](client::Kv::put_json).
    pub fn put_json<T: Serialize + ?Sized>(
        &self,
        key: impl AsRef<[u8]>,
        value: &T,
    ) -> Result<u64, Error> {
        self.0.wait(self.0.inner.put_json(key, value))
    }

    /// Sets a key that ends with a lease. See [`put_leased`](client::Kv::put_leased).
    pub fn put_leased(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        lease: u64,
    ) -> Result<u64, Error> {
        self.0.wait(self.0.inner.put_leased(key, value, lease))
    }

    /// Sets a key that ends after `ttl`. See [`put_with_ttl`](client::Kv::put_with_ttl).
    pub fn put_with_ttl(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<u64, Error> {
        self.0.wait(self.0.inner.put_with_ttl(key, value, ttl))
    }

    /// Whether a key belongs to a lease. See [`has_lease`](client::Kv::has_lease).
    pub fn has_lease(&self, key: impl AsRef<[u8]>, lease: u64) -> Result<bool, Error> {
        self.0.wait(self.0.inner.has_lease(key, lease))
    }

    /// Sets a key unless it exists. See [`put_if_absent`](client::Kv::put_if_absent).
    pub fn put_if_absent(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<bool, Error> {
        self.0.wait(self.0.inner.put_if_absent(key, value))
    }

    /// Sets a key if it has the expected value.
    /// See [`compare_and_swap`](client::Kv::compare_and_swap).
    pub fn compare_and_swap(
        &self,
        key: impl AsRef<[u8]>,
        expected: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<bool, Error> {
        self.0
            .wait(self.0.inner.compare_and_swap(key, expected, value))
    }

    /// Adds to a counter. See [`increment`](client::Kv::increment).
    pub fn increment(&self, key: impl AsRef<[u8]>, by: i64) -> Result<i64, Error> {
        self.0.wait(self.0.inner.increment(key, by))
    }

    /// Deletes a key. See [`delete`](client::Kv::delete).
    pub fn delete(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        self.0.wait(self.0.inner.delete(key))
    }

    /// Returns all keys with a prefix. See [`get_prefix`](client::Kv::get_prefix).
    pub fn get_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<Entry>, Error> {
        self.0.wait(self.0.inner.get_prefix(prefix))
    }

    /// Iterates over all keys with a prefix. See [`scan`](client::Kv::scan).
    pub fn scan(&self, prefix: impl AsRef<[u8]>) -> Entries {
        Entries(self.0.with(self.0.inner.scan(prefix)))
    }

    /// Iterates over a range of keys. See [`scan_range`](client::Kv::scan_range).
    pub fn scan_range(&self, range: KeyRange) -> Entries {
        Entries(self.0.with(self.0.inner.scan_range(range)))
    }

    /// Returns the keys with a prefix, without values. See [`keys`](client::Kv::keys).
    pub fn keys(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<Bytes>, Error> {
        self.0.wait(self.0.inner.keys(prefix))
    }

    /// Returns the highest key with a prefix. See [`last_key`](client::Kv::last_key).
    pub fn last_key(&self, prefix: impl AsRef<[u8]>) -> Result<Option<Bytes>, Error> {
        self.0.wait(self.0.inner.last_key(prefix))
    }

    /// Counts the keys with a prefix. See [`count`](client::Kv::count).
    pub fn count(&self, prefix: impl AsRef<[u8]>) -> Result<u64, Error> {
        self.0.wait(self.0.inner.count(prefix))
    }

    /// Deletes all keys with a prefix, which must not be empty.
    /// See [`delete_prefix`](client::Kv::delete_prefix).
    pub fn delete_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<u64, Error> {
        self.0.wait(self.0.inner.delete_prefix(prefix))
    }

    /// Watches one key. See [`watch`](client::Kv::watch).
    pub fn watch(&self, key: impl AsRef<[u8]>) -> Watch {
        Watch(self.0.with(self.0.inner.watch(key)))
    }

    /// Watches all keys with a prefix. See [`watch_prefix`](client::Kv::watch_prefix).
    pub fn watch_prefix(&self, prefix: impl AsRef<[u8]>) -> Watch {
        Watch(self.0.with(self.0.inner.watch_prefix(prefix)))
    }

    /// Keeps a local copy of a prefix. See [`mirror`](client::Kv::mirror).
    pub fn mirror(&self, prefix: impl AsRef<[u8]>) -> Result<Mirror, Error> {
        let mirror = self.0.wait(self.0.inner.mirror(prefix))?;
        Ok(Mirror(self.0.with(mirror)))
    }

    /// Creates a lease that renews itself. See [`lease`](client::Kv::lease).
    pub fn lease(&self, ttl: Duration) -> Result<Lease, Error> {
        let lease = self.0.wait(self.0.inner.lease(ttl))?;
        Ok(Lease(self.0.with(lease)))
    }

    /// Waits for a lock. See [`lock`](client::Kv::lock).
    ///
    /// ```
    /// # fn example(kv: kvd_client::blocking::Kv) -> Result<(), kvd_client::Error> {
    /// let lock = kv.lock("backup", "host7", std::time::Duration::from_secs(10))?;
    /// println!("fencing number {}", lock.fence());
    /// lock.release()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn lock(&self, name: &str, value: impl AsRef<[u8]>, ttl: Duration) -> Result<Lock, Error> {
        let lock = self.0.wait(self.0.inner.lock(name, value, ttl))?;
        Ok(Lock(self.0.with(lock)))
    }

    /// Takes a lock if it is free. See [`try_lock`](client::Kv::try_lock).
    pub fn try_lock(
        &self,
        name: &str,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<Option<Lock>, Error> {
        let lock = self.0.wait(self.0.inner.try_lock(name, value, ttl))?;
        Ok(lock.map(|it| Lock(self.0.with(it))))
    }

    /// Waits for a lock for at most `timeout`. See [`lock_timeout`](client::Kv::lock_timeout).
    pub fn lock_timeout(
        &self,
        name: &str,
        value: impl AsRef<[u8]>,
        ttl: Duration,
        timeout: Duration,
    ) -> Result<Option<Lock>, Error> {
        let lock = self
            .0
            .wait(self.0.inner.lock_timeout(name, value, ttl, timeout))?;
        Ok(lock.map(|it| Lock(self.0.with(it))))
    }

    /// The election of this name. See [`election`](client::Kv::election).
    #[must_use]
    pub fn election(&self, name: &str) -> Election {
        Election(self.0.with(self.0.inner.election(name)))
    }

    /// Begins a transaction. See [`txn`](client::Kv::txn).
    ///
    /// ```
    /// # fn example(kv: kvd_client::blocking::Kv) -> Result<(), kvd_client::Error> {
    /// kv.txn().put("host", "db7").put("port", "5432").run()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn txn(&self) -> KvTransaction<Kv> {
        KvTransaction {
            client: self.clone(),
            draft: self.0.inner.txn().draft,
        }
    }

    /// State machines and the administrative calls, over the same connection.
    /// [`block_on`](Kv::block_on) runs them.
    #[must_use]
    pub fn client(&self) -> &Client {
        self.0.inner.client()
    }

    /// Waits for an asynchronous call of [`client`](Kv::client), or of a state machine.
    ///
    /// ```
    /// # use kvd_client::machine::{AskError, StateMachine};
    /// # fn example<Counter>(kv: kvd_client::blocking::Kv) -> Result<(), AskError>
    /// # where Counter: StateMachine<Question = (), Reply = u64> {
    /// let counter = kv.client().machine::<Counter>();
    /// println!("the sum is {}", kv.block_on(counter.ask(&()))?);
    /// # Ok(())
    /// # }
    /// ```
    pub fn block_on<F: Future>(&self, call: F) -> F::Output {
        self.0.wait(call)
    }

    /// Closes the connection of this client and its clones, which ends the calls that wait.
    pub fn close(&self) {
        self.0.wait(self.0.inner.close());
    }
}

impl KvTransaction<Kv> {
    /// Runs the transaction, and blocks until it has a result.
    ///
    /// ```
    /// # fn example(kv: kvd_client::blocking::Kv) -> Result<(), kvd_client::Error> {
    /// let is_taken = kv.txn().if_absent("owner").put("owner", "Ann").run()?.succeeded;
    /// # Ok(())
    /// # }
    /// ```
    pub fn run(self) -> Result<TransactionResult, Error> {
        self.client.0.wait(self.draft.run())
    }
}
