//! The one form of all requests that read.

use super::awaited::Awaited;
use bytes::Bytes;
use kvd_api::cause::Limit;
use kvd_api::command::{Custom, KeyRange, RangeQuery};
use kvd_api::limits::{self, CommandLimits};
use kvd_api::past::{FormerQuery, LATEST_KEY_BYTES_MAX};
use kvd_api::protocol::{Consistency, ReadSource, Refusal, Request};

/// The work of a search that may pass thousands of keys or leases, as bytes of an answer.
const SEARCH_BYTES: usize = 512 << 10;

/// Whether an answer tells the lease of each key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyLeases {
    Hidden,
    Shown,
}

/// The subject of a read.
#[derive(Debug)]
pub(crate) enum Wanted {
    Range(RangeQuery, KeyLeases),
    /// The first of many pages.
    FirstPage(RangeQuery, KeyLeases),
    /// One of the other pages.
    NextPage(RangeQuery, KeyLeases),
    /// The reply of a state machine.
    Reply(Custom),
    /// Whether a state machine has changed, or has a version.
    Machine(Awaited),
    /// How much history the cluster keeps.
    HistoryLimits,
    /// The table of users, roles and denied clients.
    Rights,
    /// The guard of that table.
    Guard,
    /// The records of imports from etcd.
    Imports,
    /// A key with the author of its value.
    Authored(KeyRange),
    /// What the caller may do.
    OwnRights,
    /// A backup.
    Everything,
    /// The whole state, for a part of the node.
    View,
    /// Keys as they were at a revision.
    Past(u64, RangeQuery, KeyLeases),
    /// How far back the history reaches, and the revision of a time in milliseconds since 1970.
    Reach(u64),
    /// What keys held before some revisions.
    Former(Box<FormerQuery>),
    /// The last change of each key, and whether its lease can be used.
    Latest(Vec<(Bytes, u64)>),
    /// Leases with a higher id than `after`.
    Leases {
        after: u64,
        limit: u32,
    },
}

impl Wanted {
    /// The subject, the consistency and the timeout of a request, if it is a read.
    pub(crate) fn of(request: Request) -> Option<(Wanted, Consistency, u32)> {
        use Consistency::{Linearizable, Local};
        use KeyLeases::{Hidden, Shown};
        Some(match request {
            Request::Read {
                consistency,
                query,
                timeout_ms,
            } => (Wanted::Range(query, Hidden), consistency, timeout_ms),
            Request::ReadAt {
                revision,
                consistency,
                query,
                timeout_ms,
            } => (
                Wanted::Past(revision, query, Hidden),
                consistency,
                timeout_ms,
            ),
            Request::Scan {
                consistency,
                query,
                timeout_ms,
            } => (Wanted::FirstPage(query, Hidden), consistency, timeout_ms),
            Request::ReadWithLeases {
                source,
                consistency,
                query,
                timeout_ms,
            } => match source {
                ReadSource::Present => (Wanted::Range(query, Shown), consistency, timeout_ms),
                ReadSource::Past(revision) => (
                    Wanted::Past(revision, query, Shown),
                    consistency,
                    timeout_ms,
                ),
                ReadSource::FirstPage => (Wanted::FirstPage(query, Shown), consistency, timeout_ms),
                ReadSource::NextPage => (Wanted::NextPage(query, Shown), Local, 0),
                _ => return None,
            },
            Request::AwaitMachine {
                machine,
                version,
                changed_from,
                timeout_ms,
            } => (
                Wanted::Machine(Awaited {
                    machine,
                    version,
                    changed_from,
                    patience_ms: timeout_ms / 2,
                }),
                Linearizable,
                timeout_ms / 2,
            ),
            Request::ScanOn { query } => (Wanted::NextPage(query, Hidden), Local, 0),
            Request::Ask {
                consistency,
                question,
                timeout_ms,
            } => (Wanted::Reply(question), consistency, timeout_ms),
            Request::Backup {
                consistency,
                timeout_ms,
            } => (Wanted::Everything, consistency, timeout_ms),
            Request::Rights {
                consistency,
                timeout_ms,
            } => (Wanted::Rights, consistency, timeout_ms),
            Request::Imports {
                consistency,
                timeout_ms,
            } => (Wanted::Imports, consistency, timeout_ms),
            Request::Guard {
                consistency,
                timeout_ms,
            } => (Wanted::Guard, consistency, timeout_ms),
            Request::Authored {
                consistency,
                key,
                timeout_ms,
            } => (Wanted::Authored(key), consistency, timeout_ms),
            Request::OwnRights {
                consistency,
                timeout_ms,
            } => (Wanted::OwnRights, consistency, timeout_ms),
            Request::Leases {
                after,
                limit,
                timeout_ms,
            } => (Wanted::Leases { after, limit }, Linearizable, timeout_ms),
            Request::HistoryLimits { timeout_ms } => {
                (Wanted::HistoryLimits, Linearizable, timeout_ms)
            }
            Request::Reach {
                unix_ms,
                consistency,
                timeout_ms,
            } => (Wanted::Reach(unix_ms), consistency, timeout_ms),
            Request::Former { query, timeout_ms } => {
                (Wanted::Former(Box::new(query)), Linearizable, timeout_ms)
            }
            Request::Latest { keys, timeout_ms } => {
                (Wanted::Latest(keys), Linearizable, timeout_ms)
            }
            _ => return None,
        })
    }

    /// The keys that the answer may contain.
    pub(super) fn range(&self) -> Option<&KeyRange> {
        match self {
            Wanted::Range(query, _)
            | Wanted::FirstPage(query, _)
            | Wanted::NextPage(query, _)
            | Wanted::Past(_, query, _) => Some(&query.range),
            Wanted::Everything | Wanted::View | Wanted::Reply(_) | Wanted::Machine(_) => {
                Some(&KeyRange::All)
            }
            Wanted::Authored(key) => Some(key),
            Wanted::Former(query) => query.range.as_ref(),
            Wanted::Rights
            | Wanted::Reach(_)
            | Wanted::Latest(_)
            | Wanted::Guard
            | Wanted::Imports
            | Wanted::OwnRights
            | Wanted::HistoryLimits
            | Wanted::Leases { .. } => None,
        }
    }

    /// The work that the size of the answer does not show.
    pub(super) fn search_bytes(&self) -> usize {
        match self {
            Wanted::Past(_, query, _) if !matches!(query.range, KeyRange::Key(_)) => SEARCH_BYTES,
            Wanted::Leases { .. } | Wanted::Former(_) | Wanted::Latest(_) => SEARCH_BYTES,
            _ => 0,
        }
    }

    pub(super) fn check(&self, limits: &CommandLimits) -> Result<(), Refusal> {
        match self {
            Wanted::Range(query, _) | Wanted::Past(_, query, _) => {
                Ok(limits::check_query(limits, query)?)
            }
            Wanted::Authored(key) => {
                Ok(limits::check_query(limits, &RangeQuery::new(key.clone()))?)
            }
            Wanted::Former(query) => {
                let range = query.range.clone().unwrap_or(KeyRange::All);
                Ok(limits::check_query(limits, &RangeQuery::new(range))?)
            }
            Wanted::Latest(keys) => {
                let bytes: usize = keys.iter().map(|(key, _)| key.len()).sum();
                if bytes > LATEST_KEY_BYTES_MAX {
                    return Err(
                        Limit::Question.too_large(bytes as u64, LATEST_KEY_BYTES_MAX as u64)
                    );
                }
                Ok(())
            }
            Wanted::Reply(question) if question.command.len() > limits.value_bytes => {
                Err(Limit::Question
                    .too_large(question.command.len() as u64, limits.value_bytes as u64))
            }
            Wanted::Machine(it) if it.machine.len() > limits::MACHINE_NAME_BYTES_MAX => {
                Err(Refusal::BadRequest {
                    why: "the name of the state machine is too long".into(),
                })
            }
            // Each page is checked when it is read.
            Wanted::FirstPage(..)
            | Wanted::NextPage(..)
            | Wanted::Reply(_)
            | Wanted::Machine(_)
            | Wanted::HistoryLimits
            | Wanted::Rights
            | Wanted::Guard
            | Wanted::Imports
            | Wanted::OwnRights
            | Wanted::Everything
            | Wanted::View
            | Wanted::Reach(_)
            | Wanted::Leases { .. } => Ok(()),
        }
    }
}
