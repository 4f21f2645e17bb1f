//! Limits for commands, queries, answers and sessions.

use bytes::Bytes;

use super::access::Keys;
use super::cause::{Limit, beyond_the_limit};
use super::command::parts::{Part, Parts};
use super::command::{ANSWER_ITEMS_CEILING, Command, PutRef, RangeQuery, TXN_LIST_CEILING};
use super::etcd::URL_BYTES_MAX;
use super::lease::LEASE_TTL_MS_MAX;
use super::nested;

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

/// Checks a command. Higher limits than the ceilings have no effect, because the command would be
/// refused when it is applied.
///
/// # Errors
/// The limit that the command exceeds.
pub fn check(limits: &CommandLimits, command: &Command) -> Result<(), LimitError> {
    let parts = command.row().parts;
    let mut limits = limits.capped();
    if let Command::Long { .. } = command {
        limits.txn_ops = nested::LONG_LIST_MAX;
    } else if let Parts::Nested(_) = parts {
        // Clients of etcd count on its limits, whatever the node's are.
        limits = CommandLimits {
            value_bytes: limits.value_bytes.max(nested::VALUE_BYTES),
            txn_ops: nested::LONG_LIST_MAX,
            ..CommandLimits::CEILING
        };
    }
    parts.walk(|part| limits.check_part(part))
}

/// The same as [`check`], for a put that is not decoded.
///
/// # Errors
/// The limit that the put exceeds.
pub fn check_put(limits: &CommandLimits, put: PutRef<'_>) -> Result<(), LimitError> {
    limits.capped().check_part(put.into())
}

/// Checks the lists of an encoded transaction. One with a list beyond [`TXN_LIST_CEILING`] cannot be
/// decoded, and its sender should hear of the limit instead.
///
/// # Errors
/// The first list that is too long.
pub fn check_lists(limits: &CommandLimits, encoded: &[u8]) -> Result<(), LimitError> {
    let long = Command::peek_long_list(encoded);
    at_most(
        Limit::Transaction,
        long.unwrap_or(0),
        limits.capped().txn_ops,
    )
}

/// Checks a query.
///
/// # Errors
/// The limit that the query exceeds.
pub fn check_query(limits: &CommandLimits, query: &RangeQuery) -> Result<(), LimitError> {
    limits.capped().check_part(Part::Read(query))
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

    #[inline]
    fn check_part(&self, part: Part<'_>) -> Result<(), LimitError> {
        match part {
            Part::List(steps) => at_most(Limit::Transaction, steps, self.txn_ops),
            Part::AllLists(steps) => at_most(Limit::Transaction, steps, nested::LONG_PARTS_MAX),
            Part::Compare { keys, value } => self.check_keys(keys).and(self.check_value(value)),
            Part::Put { key, value, .. } => {
                self.check_key(key)?;
                self.check_value(value.unwrap_or_default())
            }
            Part::Increment(key) | Part::Mark(key) => self.check_key(key),
            Part::Delete { keys, .. } | Part::ReadLater(keys) => self.check_keys(keys),
            Part::Read(query) => {
                self.check_keys((&query.range).into())?;
                // A page may end with a key that was written under a higher limit.
                CommandLimits::CEILING.check_bound(query.after.as_deref().unwrap_or_default())
            }
            Part::Machine(custom) => {
                at_most(
                    Limit::MachineName,
                    custom.machine.len(),
                    MACHINE_NAME_BYTES_MAX,
                )?;
                at_most(Limit::Command, custom.command.len(), self.value_bytes)
            }
            Part::Url(url) => at_most(Limit::Url, url.len(), URL_BYTES_MAX),
            Part::GrantLease { ttl_ms } if ttl_ms > LEASE_TTL_MS_MAX => Err(LimitError::TooLarge {
                what: Limit::TimeToLive.what(),
                size: ttl_ms,
                limit: LEASE_TTL_MS_MAX,
            }),
            Part::GrantLease { .. }
            | Part::RevokeLease(_)
            | Part::RenewLeases(_)
            | Part::ExpireLeases(_)
            | Part::DropHistory
            | Part::Other => Ok(()),
        }
    }

    fn check_keys(&self, keys: Keys<'_>) -> Result<(), LimitError> {
        match keys {
            Keys::Key(key) => self.check_key(key),
            Keys::Prefix(start) | Keys::From(start) => self.check_bound(start),
            Keys::Between(start, end) => self.check_bound(start).and(self.check_bound(end)),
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
        at_most(Limit::Key, bound.len(), self.key_bytes)
    }

    fn check_value(&self, value: &[u8]) -> Result<(), LimitError> {
        at_most(Limit::Value, value.len(), self.value_bytes)
    }
}

fn at_most(exceeded: Limit, size: usize, limit: usize) -> Result<(), LimitError> {
    if size <= limit {
        return Ok(());
    }
    Err(LimitError::TooLarge {
        what: exceeded.what(),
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
