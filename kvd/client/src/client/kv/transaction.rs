//! Transactions with borrowed keys and values.

use kvd_api::command::{Op, OpResult};
use kvd_api::transaction::Condition;
use serde::Serialize;

use super::keys::to_json;
use super::prefixes::deletion;
use super::{Entry, Error, Kv, owned};
use crate::client::TransactionBuilder;

/// A transaction that is being put together. [`Kv::txn`] creates it and has an example.
///
/// The steps run if all conditions hold. Steps after [`otherwise`](KvTransaction::otherwise) run if
/// one of them does not. `C` is the client that runs it.
#[derive(Debug)]
#[must_use = "a transaction does nothing until `run` is called"]
pub struct KvTransaction<C = Kv> {
    pub(in crate::client) client: C,
    pub(in crate::client) draft: Draft,
}

/// The transaction so far, or the error of its first invalid step.
#[derive(Debug)]
pub(in crate::client) struct Draft(Result<TransactionBuilder, Error>);

/// What a transaction has done.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionResult {
    /// All conditions held.
    pub succeeded: bool,
    /// The revision of the store after the transaction.
    pub revision: u64,
    /// The result of each [`get`](KvTransaction::get) that ran, in order.
    pub reads: Vec<Option<Entry>>,
}

impl Kv {
    /// Begins a transaction: changes of several keys that take effect together, or not at all.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv, item: &str) -> Result<(), kvd_client::Error> {
    /// let sale = kv.txn().if_value(item, "free").put(item, "sold").put("orders/7", item);
    /// if !sale.run().await?.succeeded {
    ///     println!("too late");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn txn(&self) -> KvTransaction {
        KvTransaction {
            client: self.clone(),
            draft: Draft(Ok(self.client.txn())),
        }
    }
}

impl<C> KvTransaction<C> {
    /// The key must not exist.
    pub fn if_absent(self, key: impl AsRef<[u8]>) -> Self {
        self.add(|it| Ok(it.if_absent(owned(key))))
    }

    /// The key must have this value.
    pub fn if_value(self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        self.add(|it| Ok(it.if_value(owned(key), owned(value))))
    }

    /// The key must have this [`Entry::mod_revision`]. 0: the key must not exist.
    pub fn if_revision(self, key: impl AsRef<[u8]>, revision: u64) -> Self {
        self.add(|it| Ok(it.if_revision(owned(key), revision)))
    }

    /// The lock with this fencing number must still be held.
    ///
    /// ```
    /// # async fn example(kv: kvd_client::Kv, lock: kvd_client::Lock) -> Result<(), kvd_client::Error> {
    /// let write = kv.txn().if_held(lock.fence()).put("last-backup", "today");
    /// let was_held = write.run().await?.succeeded;
    /// # Ok(())
    /// # }
    /// ```
    pub fn if_held(self, fence: u64) -> Self {
        self.add(|it| Ok(it.if_held(fence)))
    }

    /// Adds any other condition.
    pub fn when(self, condition: impl Into<Condition>) -> Self {
        self.add(|it| Ok(it.when(condition)))
    }

    /// Sets a key.
    ///
    /// ```
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// kv.txn().put("host", "db7").put("port", "5432").run().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn put(self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        self.add(|it| Ok(it.put(owned(key), owned(value))))
    }

    /// Sets a key to the JSON of a value.
    pub fn put_json<T: Serialize + ?Sized>(self, key: impl AsRef<[u8]>, value: &T) -> Self {
        self.add(|it| Ok(it.put(owned(&key), to_json(key.as_ref(), value)?)))
    }

    /// Sets a key that is deleted when the lease ends.
    pub fn put_leased(self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>, lease: u64) -> Self {
        self.add(|it| Ok(it.put_leased(owned(key), owned(value), lease)))
    }

    /// Adds to a counter, as [`Kv::increment`] does.
    pub fn increment(self, key: impl AsRef<[u8]>, by: i64) -> Self {
        let key = owned(key);
        self.add(|it| Ok(it.step(Op::Increment { key, by })))
    }

    /// Deletes a key.
    pub fn delete(self, key: impl AsRef<[u8]>) -> Self {
        self.add(|it| Ok(it.delete(owned(key))))
    }

    /// Deletes all keys with a prefix. With an empty one, `run` fails and sends nothing.
    pub fn delete_prefix(self, prefix: impl AsRef<[u8]>) -> Self {
        self.add(|it| Ok(it.step(deletion(prefix.as_ref())?)))
    }

    /// Reads a key into [`TransactionResult::reads`], with the changes of earlier steps.
    pub fn get(self, key: impl AsRef<[u8]>) -> Self {
        self.add(|it| Ok(it.get(owned(key))))
    }

    /// The following steps run if a condition does not hold.
    pub fn otherwise(self) -> Self {
        self.add(|it| Ok(it.otherwise()))
    }

    fn add(
        mut self,
        part: impl FnOnce(TransactionBuilder) -> Result<TransactionBuilder, Error>,
    ) -> Self {
        self.draft = Draft(self.draft.0.and_then(part));
        self
    }
}

impl KvTransaction {
    /// Runs the transaction.
    ///
    /// ```
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let result = kv.txn().if_absent("owner").put("owner", "Ann").run().await?;
    /// println!("taken: {}, at revision {}", result.succeeded, result.revision);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// A transaction that writes a key twice, or uses an unknown lease, is refused as a whole.
    pub async fn run(self) -> Result<TransactionResult, Error> {
        self.draft.run().await
    }
}

impl Draft {
    pub(in crate::client) async fn run(self) -> Result<TransactionResult, Error> {
        let result = self.0?.run().await?;
        let reads = result.results.into_iter().filter_map(|it| match it {
            OpResult::Range(mut read) => Some(read.items.pop().map(Entry::from)),
            _ => None,
        });
        Ok(TransactionResult {
            succeeded: result.succeeded,
            revision: result.revision,
            reads: reads.collect(),
        })
    }
}
