//! Limits for commands, queries, answers and sessions.

use bytes::Bytes;
use serde::de::DeserializeOwned;

use super::command::{
    ANSWER_ITEMS_CEILING, Command, Compare, KeyRange, Op, PutRef, RangeQuery, TXN_LIST_CEILING,
    Test, Txn,
};
use super::etcd::{EtcdChange, URL_BYTES_MAX};
use super::lease::{LEASE_TTL_MS_MAX, LeaseChange};
use super::nested::{self, Action, Field, NestedTxn};
use super::span::Span;
use super::transaction::{Condition, Step, Transaction};
use super::wording::{counted, spelled_time};

/// Longest name of a state machine, in bytes.
pub const MACHINE_NAME_BYTES_MAX: usize = 64;

/// Limits for one command.
///
/// A node reads such limits from its configuration, and the leader checks them before it proposes a
/// command. When a command is applied, only the ceilings are checked: they are the same in every
/// program that knows this format. A limit that differs between two nodes would make their states
/// diverge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommandLimits {
    /// The most bytes in a key. A key has at least one byte.
    pub key_bytes: usize,
    /// The most bytes in a value.
    pub value_bytes: usize,
    /// The most conditions of a transaction, and the most steps in each of its branches.
    pub txn_ops: usize,
}

impl CommandLimits {
    /// The highest limits that can be configured.
    pub const CEILING: CommandLimits = CommandLimits {
        key_bytes: 64 << 10,
        value_bytes: 8 << 20,
        txn_ops: TXN_LIST_CEILING,
    };
}

impl Default for CommandLimits {
    fn default() -> CommandLimits {
        CommandLimits {
            key_bytes: 4 << 10,
            value_bytes: 1 << 20,
            txn_ops: 128,
        }
    }
}

/// Why a command or query is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LimitError {
    /// A key is empty.
    #[error("a key needs at least one byte")]
    EmptyKey,
    /// A part of the command is too large.
    #[error("{}", beyond_the_limit(what, *.size, *.limit))]
    TooLarge {
        /// `key`, `value`, `transaction`, `command`, `name of a state machine`, `URL` or
        /// `time to live`.
        what: &'static str,
        /// Its size in bytes; for a transaction the number of its steps, for a time to live
        /// milliseconds.
        size: u64,
        /// The limit.
        limit: u64,
    },
}

/// The sentence for something that is too large, with the units.
pub(crate) fn beyond_the_limit(what: &str, size: u64, limit: u64) -> String {
    let [size, limit] = [size, limit].map(|amount| match what {
        "transaction" => counted(amount, "step"),
        "time to live" => spelled_time(amount),
        _ => counted(amount, "byte"),
    });
    format!("{what} of {size} is beyond the limit of {limit}")
}

/// Checks a command. Higher limits than the ceilings have no effect, because the command would be
/// refused when it is applied.
///
/// # Errors
/// The limit that the command exceeds.
pub fn check(limits: &CommandLimits, command: &Command) -> Result<(), LimitError> {
    let limits = limits.capped();
    match command {
        Command::Op(op) => limits.check_op(op),
        Command::Txn(txn) => limits.check_txn(txn),
        Command::Custom(custom) => {
            at_most(
                "name of a state machine",
                custom.machine.len(),
                MACHINE_NAME_BYTES_MAX,
            )?;
            at_most("command", custom.command.len(), limits.value_bytes)
        }
        Command::Transaction(transaction) | Command::StrictTransaction(transaction) => {
            limits.check_transaction(transaction)
        }
        Command::Lease(LeaseChange::Grant { ttl_ms, .. }) => {
            let (ttl, longest) = (*ttl_ms, LEASE_TTL_MS_MAX);
            match ttl <= longest {
                true => Ok(()),
                false => Err(LimitError::TooLarge {
                    what: "time to live",
                    size: ttl,
                    limit: longest,
                }),
            }
        }
        Command::Nested(txn) => limits.for_nested().check_nested(txn),
        Command::Etcd(EtcdChange::Publish { url, .. }) => at_most("URL", url.len(), URL_BYTES_MAX),
        Command::Lease(_)
        | Command::Etcd(_)
        | Command::Rights(_)
        | Command::Clock { .. }
        | Command::History(_)
        | Command::CloseSession
        | Command::KeepAlive
        | Command::Members(_)
        | Command::StateHash(_) => Ok(()),
    }
}

/// The same as [`check`], for a put that is not decoded.
///
/// # Errors
/// The limit that the put exceeds.
pub fn check_put(limits: &CommandLimits, put: PutRef<'_>) -> Result<(), LimitError> {
    let limits = limits.capped();
    limits.check_key(put.key)?;
    limits.check_value(put.value)
}

/// Checks the lists of an encoded transaction. One with a list beyond [`TXN_LIST_CEILING`] cannot be
/// decoded, and its sender should hear of the limit instead.
///
/// # Errors
/// The first list that is too long.
pub fn check_lists(limits: &CommandLimits, encoded: &[u8]) -> Result<(), LimitError> {
    // The places of the kinds in `Command`, after the version byte.
    let long = match encoded {
        [_, 1, lists @ ..] => long_list::<Compare, Op>(lists),
        [_, 7 | 10, lists @ ..] => long_list::<Condition, Step>(lists),
        _ => None,
    };
    at_most("transaction", long.unwrap_or(0), limits.capped().txn_ops)
}

/// The length of the first of the three lists of a transaction that is beyond the ceiling.
fn long_list<C: DeserializeOwned, S: DeserializeOwned>(mut rest: &[u8]) -> Option<usize> {
    for list in 0..3 {
        let length;
        (length, rest) = postcard::take_from_bytes::<usize>(rest).ok()?;
        if length > TXN_LIST_CEILING {
            return Some(length);
        }
        for _ in 0..length {
            rest = match list {
                0 => postcard::take_from_bytes::<C>(rest).ok()?.1,
                _ => postcard::take_from_bytes::<S>(rest).ok()?.1,
            };
        }
    }
    None
}

/// Checks a query.
///
/// # Errors
/// The limit that the query exceeds.
pub fn check_query(limits: &CommandLimits, query: &RangeQuery) -> Result<(), LimitError> {
    limits.capped().check_query(query)
}

impl CommandLimits {
    fn capped(&self) -> CommandLimits {
        let ceiling = CommandLimits::CEILING;
        CommandLimits {
            key_bytes: self.key_bytes.min(ceiling.key_bytes),
            value_bytes: self.value_bytes.min(ceiling.value_bytes),
            txn_ops: self.txn_ops.min(ceiling.txn_ops),
        }
    }

    fn check_query(&self, query: &RangeQuery) -> Result<(), LimitError> {
        self.check_range(&query.range)?;
        // A page may end with a key that was written under a higher limit.
        let after = query.after.as_ref();
        after.map_or(Ok(()), |after| CommandLimits::CEILING.check_bound(after))
    }

    fn check_txn(&self, txn: &Txn) -> Result<(), LimitError> {
        for steps in [txn.compare.len(), txn.then.len(), txn.otherwise.len()] {
            at_most("transaction", steps, self.txn_ops)?;
        }
        txn.compare
            .iter()
            .try_for_each(|compare| self.check_compare(compare))?;
        txn.then
            .iter()
            .chain(&txn.otherwise)
            .try_for_each(|op| self.check_op(op))
    }

    fn check_transaction(&self, transaction: &Transaction) -> Result<(), LimitError> {
        let Transaction {
            when,
            then,
            otherwise,
        } = transaction;
        for steps in [when.len(), then.len(), otherwise.len()] {
            at_most("transaction", steps, self.txn_ops)?;
        }
        when.iter().try_for_each(|condition| match condition {
            Condition::Key(compare) => self.check_compare(compare),
            Condition::Lease { key, .. } => self.check_key(key),
            Condition::Held { .. } => Ok(()),
        })?;
        then.iter()
            .chain(otherwise)
            .try_for_each(|step| match step {
                Step::Op(op) => self.check_op(op),
                Step::PutLeased { key, value, .. } => self.check_write(key, value),
            })
    }

    /// Clients of etcd count on its limits, whatever the node's are.
    fn for_nested(&self) -> CommandLimits {
        CommandLimits {
            value_bytes: self.value_bytes.max(nested::VALUE_BYTES),
            ..CommandLimits::CEILING
        }
    }

    fn check_nested(&self, txn: &NestedTxn) -> Result<(), LimitError> {
        let mut parts = 0;
        for level in txn.levels() {
            for steps in [level.when.len(), level.then.len(), level.otherwise.len()] {
                at_most("transaction", steps, self.txn_ops)?;
                parts += steps;
            }
        }
        at_most("transaction", parts, nested::PARTS_MAX)?;
        for comparison in txn.comparisons() {
            self.check_span(&comparison.span)?;
            if let Field::Value(value) = &comparison.field {
                self.check_value(value)?;
            }
        }
        txn.actions().try_for_each(|action| match action {
            Action::Put { key, value, .. } => {
                self.check_write(key, value.as_ref().unwrap_or(&Bytes::new()))
            }
            Action::Delete { span, .. } | Action::Read { span, .. } => self.check_span(span),
            Action::Txn(_) => Ok(()),
        })
    }

    fn check_span(&self, span: &Span) -> Result<(), LimitError> {
        match span {
            Span::Key(key) => self.check_key(key),
            Span::Between { start, end } => {
                self.check_bound(start)?;
                self.check_bound(end)
            }
            Span::From(start) => self.check_bound(start),
        }
    }

    fn check_compare(&self, compare: &Compare) -> Result<(), LimitError> {
        self.check_key(&compare.key)?;
        match &compare.test {
            Test::Value(_, value) => self.check_value(value),
            Test::Absent
            | Test::Present
            | Test::Version(..)
            | Test::CreateRevision(..)
            | Test::ModRevision(..) => Ok(()),
        }
    }

    fn check_op(&self, op: &Op) -> Result<(), LimitError> {
        match op {
            Op::Put { key, value, .. } => {
                self.check_key(key)?;
                self.check_value(value)
            }
            Op::Delete { range, .. } => self.check_range(range),
            Op::Range(query) => self.check_query(query),
            Op::Increment { key, .. } => self.check_key(key),
        }
    }

    fn check_range(&self, range: &KeyRange) -> Result<(), LimitError> {
        match range {
            KeyRange::Key(key) => self.check_key(key),
            KeyRange::Prefix(prefix) => self.check_bound(prefix),
            KeyRange::Between { start, end } => {
                self.check_bound(start)?;
                self.check_bound(end)
            }
            KeyRange::All => Ok(()),
        }
    }

    /// Checks a key and value that a state machine writes.
    ///
    /// # Errors
    /// The limit that is exceeded.
    pub fn check_write(&self, key: &Bytes, value: &Bytes) -> Result<(), LimitError> {
        self.check_key(key)?;
        self.check_value(value)
    }

    fn check_key(&self, key: &[u8]) -> Result<(), LimitError> {
        if key.is_empty() {
            return Err(LimitError::EmptyKey);
        }
        self.check_bound(key)
    }

    /// Unlike a key, the end of a range may be empty.
    fn check_bound(&self, bound: &[u8]) -> Result<(), LimitError> {
        at_most("key", bound.len(), self.key_bytes)
    }

    fn check_value(&self, value: &[u8]) -> Result<(), LimitError> {
        at_most("value", value.len(), self.value_bytes)
    }
}

fn at_most(what: &'static str, size: usize, limit: usize) -> Result<(), LimitError> {
    if size <= limit {
        return Ok(());
    }
    Err(LimitError::TooLarge {
        what,
        size: size as u64,
        limit: limit as u64,
    })
}

/// Limits of the store. They decide which commands are refused and which sessions expire, so all
/// replicas must use the same ones: the default. Only tests use others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreLimits {
    /// Limits for commands.
    pub command: CommandLimits,
    /// The most keys in one answer.
    pub answer_items: usize,
    /// The most bytes in one answer. A single item may exceed it.
    pub answer_bytes: usize,
    /// Limits for sessions.
    pub sessions: SessionLimits,
}

impl Default for StoreLimits {
    fn default() -> StoreLimits {
        StoreLimits {
            command: CommandLimits::CEILING,
            answer_items: ANSWER_ITEMS_CEILING,
            answer_bytes: 1 << 20,
            sessions: SessionLimits::default(),
        }
    }
}

/// The most results that are kept for one session, and so the most unanswered writes of a client.
pub const SESSION_RESULTS_CEILING: usize = 1024;

/// Limits for the session table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionLimits {
    /// The most sessions. When the table is full, the session that was unused for the longest time
    /// is removed.
    pub count: usize,
    /// A session that was used within this time is never removed to make room; a new session is
    /// refused instead. For at least this time a named write can be retried safely, however many
    /// other sessions are opened.
    pub kept_at_least_ms: u64,
    /// A session expires after this time without use.
    pub idle_ms: u64,
    /// The most results that are kept for one session; at most [`SESSION_RESULTS_CEILING`].
    pub results: usize,
    /// The most bytes of results that are kept for one session. Checked before a command runs, so
    /// one result may exceed it.
    pub result_bytes: usize,
    /// The most bytes of results that are kept for all sessions.
    pub total_result_bytes: usize,
}

impl Default for SessionLimits {
    fn default() -> SessionLimits {
        SessionLimits {
            count: 65_536,
            kept_at_least_ms: 60_000,
            idle_ms: 3_600_000,
            results: SESSION_RESULTS_CEILING,
            result_bytes: 4 << 20,
            total_result_bytes: 256 << 20,
        }
    }
}
