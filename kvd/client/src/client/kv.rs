//! The everyday calls: keys, prefixes, watches, leases, locks and elections.

mod election;
mod entries;
mod entry;
mod error;
mod keys;
mod lease;
mod locks;
mod mirror;
mod prefixes;
mod snapshot;
mod transaction;
mod watches;

use std::time::Duration;

use bytes::Bytes;
use kvd_api::command::KeyRange;

use super::lock::LEAVE_MAX;
use super::{CertificateFiles, Client, ClientOptions, Seeds};

pub use election::{Election, Observer};
pub use entries::Entries;
pub use entry::Entry;
pub use error::Error;
pub use lease::Lease;
pub use mirror::Mirror;
pub use snapshot::Snapshot;
pub use transaction::{KvTransaction, TransactionResult};
pub use watches::Change;

/// A client for the keys of a cluster.
///
/// Keys and values are strings or bytes, borrowed or owned. Reads are linearizable, and a write
/// takes effect at most once. Clones share one connection. The client needs a tokio runtime;
/// [`blocking::Kv`](super::blocking::Kv) does not.
///
/// ```no_run
/// # async fn example() -> Result<(), kvd_client::Error> {
/// let kv = kvd_client::Kv::from_context("demo")?;
/// let key = format!("users/{}", 7);
/// kv.put(&key, "Ann").await?;
/// for user in kv.get_prefix("users/").await? {
///     println!("{} is {}", user.key_text()?, user.text()?);
/// }
/// # Ok(())
/// # }
/// ```
///
/// # Cancellation
/// Each future may be dropped at any point, for example by a timeout. A write then takes effect
/// as a whole or not at all. A lease, a lock or a place in a queue that the call has got is given
/// back in the background; [`close`](Kv::close) waits for that. What an outage keeps from being
/// given back ends after its time to live.
///
/// # Errors
/// Each call that asks the cluster can fail with [`Error::Client`]. A write that fails has had no
/// effect, unless [`Error::is_outcome_unknown`] says otherwise.
#[derive(Clone, Debug)]
pub struct Kv {
    client: Client,
}

impl Client {
    /// The everyday calls, over the connection of this client.
    ///
    /// ```no_run
    /// # async fn example(client: kvd_client::Client) -> Result<(), kvd_client::Error> {
    /// client.kv().put("color", "red").await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn kv(&self) -> Kv {
        Kv {
            client: self.clone(),
        }
    }
}

impl Kv {
    /// A client for the cluster of a context, as `kvctl --context NAME` uses it. It connects with
    /// its first call, and takes up renewed certificates.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), kvd_client::Error> {
    /// // `kvd dev` adds this context.
    /// let kv = kvd_client::Kv::from_context("demo")?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// There is no such context, its files cannot be read, or there is no tokio runtime.
    pub fn from_context(name: &str) -> Result<Kv, Error> {
        check_runtime()?;
        Ok(Client::from_context(name)?.kv())
    }

    /// Like [`Kv::from_context`], but a call may take `timeout` instead of 5 s, including retries.
    pub fn from_context_with_timeout(name: &str, timeout: Duration) -> Result<Kv, Error> {
        check_runtime()?;
        Ok(Client::from_context_with_timeout(name, timeout)?.kv())
    }

    /// A client for the cluster at these endpoints. It connects with its first call.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), kvd_client::Error> {
    /// use kvd_client::{ClientOptions, Kv};
    ///
    /// let kv = Kv::new(ClientOptions {
    ///     endpoints: vec!["unix:/run/kvd/kvd.sock".into()],
    ///     ..ClientOptions::default()
    /// })?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// There is no endpoint, or no tokio runtime.
    pub fn new(options: ClientOptions) -> Result<Kv, Error> {
        check_start(&options)?;
        Ok(Client::new(options).kv())
    }

    /// Like [`Kv::new`], with the credentials in these files. The client takes up renewed ones.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), kvd_client::Error> {
    /// use kvd_client::{CertificateFiles, ClientOptions, Kv};
    ///
    /// let options = ClientOptions {
    ///     endpoints: vec!["10.0.0.1:7400".into()],
    ///     ..ClientOptions::default()
    /// };
    /// let files = CertificateFiles {
    ///     ca: "ca.pem".into(),
    ///     cert: "app.pem".into(),
    ///     key: "app.key".into(),
    /// };
    /// let kv = Kv::with_certificate_files(options, files)?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As for [`Kv::new`], or the files cannot be used.
    pub fn with_certificate_files(
        mut options: ClientOptions,
        files: CertificateFiles,
    ) -> Result<Kv, Error> {
        check_start(&options)?;
        options.credentials = Some(files.load()?);
        Ok(Client::with_certificate_files(options, Seeds::default(), files).kv())
    }

    /// The general and the administrative calls, over the same connection.
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Closes the connection of this client and its clones, which ends their watches and mirrors.
    /// Without this call, a node notices the end of a program only after some seconds.
    ///
    /// It first waits up to two seconds until dropped leases and locks are revoked.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) {
    /// kv.close().await;
    /// # }
    /// ```
    pub async fn close(&self) {
        // What is not revoked in time ends after its time to live.
        let _ = tokio::time::timeout(LEAVE_MAX, self.client.errands.finish()).await;
        self.client.close().await;
    }
}

fn check_runtime() -> Result<(), Error> {
    let runtime = tokio::runtime::Handle::try_current();
    runtime.map(drop).map_err(|_| Error::NoRuntime)
}

fn check_start(options: &ClientOptions) -> Result<(), Error> {
    if options.endpoints.is_empty() {
        return Err(Error::NoEndpoints);
    }
    check_runtime()
}

fn owned(bytes: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(bytes.as_ref())
}

/// The keys to read or to watch. An empty prefix means all keys.
fn with_prefix(prefix: impl AsRef<[u8]>) -> KeyRange {
    match prefix.as_ref() {
        [] => KeyRange::All,
        prefix => KeyRange::Prefix(owned(prefix)),
    }
}
