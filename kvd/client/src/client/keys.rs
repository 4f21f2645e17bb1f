//! Short calls for the most frequent tasks, and transactions.

use bytes::Bytes;
use kvd_api::command::{
    CmpOp, Command, CommandResult, Compare, KeyRange, KeyValue, Op, OpResult, RangeQuery, Test,
};
use kvd_api::history::{HistoryChange, HistoryLimits};
use kvd_api::protocol::{Consistency, Request, Response};
use kvd_api::transaction::{Condition, Step, Transaction};

use super::requests::Call;
use super::{Client, ClientError, unexpected};

impl Client {
    /// See [`Kv::get`](super::Kv::get).
    #[doc(hidden)]
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Option<KeyValue>, ClientError> {
        let found = self.read(RangeQuery::key(key), Consistency::Linearizable);
        Ok(found.await?.result.items.pop())
    }

    /// See [`Kv::put`](super::Kv::put).
    #[doc(hidden)]
    pub async fn put(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<u64, ClientError> {
        let result = self.write(put(key, value).into()).await?;
        Ok(result.revision)
    }

    /// See [`Kv::delete`](super::Kv::delete).
    #[doc(hidden)]
    pub async fn delete(&self, key: impl Into<Bytes>) -> Result<bool, ClientError> {
        let result = self.write(delete(KeyRange::Key(key.into())).into()).await?;
        Ok(matches!(
            result.results[..],
            [OpResult::Deleted { count: 1.., .. }]
        ))
    }

    /// Reads one page of keys as they were at a past revision. For the next page, set
    /// [`RangeQuery::after`] to the returned key. `count_only` is ignored.
    ///
    /// # Errors
    /// As for [`Client::read`]. [`NoSuchRevision`](kvd_api::protocol::Refusal::NoSuchRevision): the
    /// revision is not kept.
    pub async fn read_at(
        &self,
        revision: u64,
        query: RangeQuery,
        consistency: Consistency,
    ) -> Result<(Vec<KeyValue>, Option<Bytes>), ClientError> {
        let call = Call::ReadAt {
            revision,
            consistency,
            query,
        };
        let Response::Past { items, after } = self.request(call).await? else {
            return Err(unexpected());
        };
        Ok((items, after))
    }

    /// See [`Kv::txn`](super::Kv::txn).
    #[doc(hidden)]
    pub fn txn(&self) -> TransactionBuilder {
        TransactionBuilder {
            client: self.clone(),
            transaction: Transaction::default(),
            is_otherwise: false,
        }
    }

    /// Runs a transaction that was put together elsewhere.
    ///
    /// # Errors
    /// As for [`Client::write`]. A transaction that writes a key twice, or uses an unknown lease, is
    /// refused as a whole.
    pub async fn run_transaction(
        &self,
        transaction: Transaction,
    ) -> Result<CommandResult, ClientError> {
        self.write_checked(Command::strict(transaction)).await
    }

    /// Like [`run_transaction`](Client::run_transaction), but in a session of this name. See
    /// [`Client::write_named`].
    ///
    /// # Errors
    /// As for [`Client::run_transaction`].
    pub async fn run_named_transaction(
        &self,
        transaction: Transaction,
        name: u128,
    ) -> Result<CommandResult, ClientError> {
        checked(self.write_named(Command::strict(transaction), name).await?)
    }

    /// How much history the cluster keeps.
    ///
    /// # Errors
    /// As for [`Client::read`].
    pub async fn history_limits(&self) -> Result<HistoryLimits, ClientError> {
        let timeout_ms = self.node_timeout_ms();
        let request = Request::HistoryLimits { timeout_ms };
        let Response::HistoryLimits(limits) = self.request(Call::Other(request)).await? else {
            return Err(unexpected());
        };
        Ok(limits)
    }

    /// Changes how much history the cluster keeps.
    ///
    /// # Errors
    /// As for [`Client::write`]. Only administrators may do it.
    pub async fn change_history(&self, change: HistoryChange) -> Result<(), ClientError> {
        self.write_checked(Command::History(change))
            .await
            .map(|_| ())
    }

    /// Writes a command whose steps can be refused, and turns such a refusal into an error.
    #[doc(hidden)]
    pub async fn write_checked(&self, command: Command) -> Result<CommandResult, ClientError> {
        checked(self.write(command).await?)
    }
}

pub(super) fn checked(result: CommandResult) -> Result<CommandResult, ClientError> {
    match result.refusal() {
        Some(refusal) => Err(ClientError::Refused(refusal)),
        None => Ok(result),
    }
}

fn put(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Op {
    Op::Put {
        key: key.into(),
        value: value.into(),
        want_previous: false,
    }
}

fn delete(range: KeyRange) -> Op {
    Op::Delete {
        range,
        want_previous: false,
    }
}

/// A transaction that is being put together. Created by [`Client::txn`].
///
/// The steps run if all conditions hold. Steps after [`otherwise`](TransactionBuilder::otherwise)
/// run if one of them does not.
#[doc(hidden)]
#[derive(Debug)]
#[must_use = "a transaction does nothing until `run` is called"]
pub struct TransactionBuilder {
    client: Client,
    transaction: Transaction,
    is_otherwise: bool,
}

impl TransactionBuilder {
    /// Adds a condition.
    pub fn when(mut self, condition: impl Into<Condition>) -> TransactionBuilder {
        self.transaction.when.push(condition.into());
        self
    }

    /// The key must not exist.
    pub fn if_absent(self, key: impl Into<Bytes>) -> TransactionBuilder {
        self.test(key, Test::Absent)
    }

    /// The key must have this value.
    pub fn if_value(self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> TransactionBuilder {
        self.test(key, Test::Value(CmpOp::Equal, value.into()))
    }

    /// The last write to the key must be of this revision. 0: the key must not exist.
    pub fn if_revision(self, key: impl Into<Bytes>, revision: u64) -> TransactionBuilder {
        self.test(key, Test::ModRevision(CmpOp::Equal, revision))
    }

    /// The lock with this fencing number must still be held.
    pub fn if_held(self, fence: u64) -> TransactionBuilder {
        self.when(Condition::Held { fence })
    }

    fn test(self, key: impl Into<Bytes>, test: Test) -> TransactionBuilder {
        let key = key.into();
        self.when(Compare { key, test })
    }

    /// Adds a step.
    pub fn step(mut self, step: impl Into<Step>) -> TransactionBuilder {
        let steps = if self.is_otherwise {
            &mut self.transaction.otherwise
        } else {
            &mut self.transaction.then
        };
        steps.push(step.into());
        self
    }

    /// Sets a key.
    pub fn put(self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> TransactionBuilder {
        self.step(put(key, value))
    }

    /// Sets a key that is deleted when the lease ends.
    pub fn put_leased(
        self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        lease: u64,
    ) -> TransactionBuilder {
        self.step(Step::PutLeased {
            key: key.into(),
            value: value.into(),
            lease,
            want_previous: false,
        })
    }

    /// Deletes a key.
    pub fn delete(self, key: impl Into<Bytes>) -> TransactionBuilder {
        self.step(delete(KeyRange::Key(key.into())))
    }

    /// Reads a key. The result includes the changes of earlier steps.
    pub fn get(self, key: impl Into<Bytes>) -> TransactionBuilder {
        self.step(Op::Range(RangeQuery::key(key)))
    }

    /// The following steps run if a condition does not hold.
    pub fn otherwise(mut self) -> TransactionBuilder {
        self.is_otherwise = true;
        self
    }

    /// Runs the transaction. [`CommandResult::succeeded`] says whether all conditions held.
    ///
    /// # Errors
    /// As for [`Client::run_transaction`].
    pub async fn run(self) -> Result<CommandResult, ClientError> {
        self.client.run_transaction(self.transaction).await
    }
}
