//! The rule of locks: which keys take part, and which of them holds the lock.
//!
//! A participant is the key `NAME/HEX` for as long as it belongs to the lease HEX. The participant
//! that was created first holds the lock. A read does not tell the lease of a key, so it yields only
//! *candidates*. [`Participant::conditions`] decides about each of them.

use std::cmp::Reverse;

use bytes::Bytes;

use super::command::{CmpOp, Compare, KeyValue, Test};
use super::transaction::Condition;

/// A key that holds a lock or waits for it, as long as it belongs to this lease.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Participant {
    /// The key.
    pub key: Bytes,
    /// The lease that the key is named after.
    pub lease: u64,
    /// The revision at which the key was created.
    pub fence: u64,
}

/// What one read of the candidates leaves to be checked. The participant holds the lock if none of
/// the earlier candidates takes part, and its own key does.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Standing {
    /// The candidates before it, the nearest first. It waits for the first one that takes part.
    pub earlier: Vec<Participant>,
    /// It must check its own key after the earlier ones. Otherwise the read has shown that this key
    /// is unchanged and the first.
    pub is_in_doubt: bool,
}

impl Participant {
    /// The participant whose key was created with this lease at the revision `fence`.
    pub fn new(key: Bytes, lease: u64, fence: u64) -> Participant {
        Participant { key, lease, fence }
    }

    /// The candidate that an item is, if it is named like a participant. `prefix` is `NAME/`.
    pub fn candidate(prefix: &str, item: &KeyValue) -> Option<Participant> {
        let lease = lease_named(item.key.strip_prefix(prefix.as_bytes())?)?;
        Some(Participant::new(
            item.key.clone(),
            lease,
            item.create_revision,
        ))
    }

    /// The conditions of a transaction that succeeds only while this key takes part.
    pub fn conditions(&self) -> Vec<Condition> {
        let is_same_key = Compare {
            key: self.key.clone(),
            test: Test::CreateRevision(CmpOp::Equal, self.fence),
        };
        let has_its_lease = Condition::Lease {
            key: self.key.clone(),
            op: CmpOp::Equal,
            lease: self.lease,
        };
        vec![is_same_key.into(), has_its_lease]
    }

    /// Where this participant stands among the candidates of one read. `None`: its key is gone.
    pub fn standing(&self, candidates: &[(Participant, KeyValue)]) -> Option<Standing> {
        let all = candidates.iter().map(|(it, _)| it);
        let mut earlier: Vec<_> = all.filter(|it| it.fence < self.fence).cloned().collect();
        earlier.sort_by_key(|it| Reverse(it.fence));
        let (_, own) = candidates.iter().find(|(it, _)| it == self)?;
        let is_in_doubt = !earlier.is_empty() || own.mod_revision != self.fence;
        Some(Standing {
            earlier,
            is_in_doubt,
        })
    }
}

/// The lease that the end of a key names, in the one way in which participants write it. Clients of
/// etcd hold ids in signed numbers, and write a negative one with its sign.
#[must_use]
pub fn lease_named(hex: &[u8]) -> Option<u64> {
    let hex = std::str::from_utf8(hex).ok()?;
    let digits = hex.strip_prefix('-').unwrap_or(hex);
    let number = u64::from_str_radix(digits, 16).ok()?;
    let lease = if digits == hex {
        number
    } else {
        0_i64.checked_sub_unsigned(number)?.cast_unsigned()
    };
    (lease != 0 && format!("{number:x}") == digits).then_some(lease)
}
