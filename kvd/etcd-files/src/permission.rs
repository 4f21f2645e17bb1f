//! Translates permissions, which have the same form in etcd's files and in its API.

use bytes::Bytes;
use kvd_api::rights::{self, Level};
use kvd_api::span::Span;
use kvd_etcd_proto::{Permission, PermissionType};

/// As a key, the first one; as the end of a range, no end.
const ZERO: Bytes = Bytes::from_static(b"\0");

/// The keys of a permission. All keys get the span that `kvctl` gives them, so that either API can
/// revoke what the other has granted.
pub fn span(start: Bytes, end: Bytes) -> Span {
    match (&start[..], &end[..]) {
        (_, []) => Span::Key(start),
        ([0], [0]) => Span::From(Bytes::new()),
        (_, [0]) => Span::From(start),
        _ => Span::Between { start, end },
    }
}

/// `None` if its type is unknown.
pub fn from_etcd(given: Permission) -> Option<rights::Permission> {
    let level = match PermissionType::of(given.perm_type)? {
        PermissionType::Read => Level::Read,
        PermissionType::Write => Level::Write,
        PermissionType::ReadWrite => Level::ReadWrite,
    };
    Some(rights::Permission {
        span: span(given.key, given.range_end),
        level,
    })
}

/// The reverse of [`from_etcd`].
pub fn to_etcd(permission: &rights::Permission) -> Permission {
    let (key, range_end) = match permission.span.clone() {
        Span::Key(key) => (key, Bytes::new()),
        Span::Between { start, end } => (start, end),
        Span::From(start) => (start.max(ZERO), ZERO),
    };
    let perm_type = match permission.level {
        Level::Read => PermissionType::Read,
        Level::Write => PermissionType::Write,
        Level::ReadWrite => PermissionType::ReadWrite,
    } as i32;
    Permission {
        perm_type,
        key,
        range_end,
    }
}

/// A permission that has the same effect in etcd, which has no empty key. `None` if no other key is left.
pub(crate) fn to_stored(permission: &rights::Permission) -> Option<Permission> {
    let mut stored = to_etcd(permission);
    stored.key = stored.key.max(ZERO);
    permission.span.contains(&stored.key).then_some(stored)
}
