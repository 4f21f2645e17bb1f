//! Keys as etcd's messages have them.

use bytes::Bytes;
use kvd_api::span::Span;
pub(super) use kvd_etcd_files::key_value;
use kvd_etcd_proto::Error;
use kvd_store::view::View;

/// The keys that `key` and `range_end` stand for.
pub(super) fn span(key: Bytes, range_end: Bytes) -> Span {
    match &range_end[..] {
        [] => Span::Key(key),
        [0] => Span::From(key),
        _ => Span::Between {
            start: key,
            end: range_end,
        },
    }
}

/// A revision in a request; 0 if it is not set.
pub(super) fn revision(given: i64) -> u64 {
    given.try_into().unwrap_or(0)
}

/// The revision that a request reads: the given one, or else the present one.
pub(super) fn check_kept(view: &View, given: i64) -> Result<u64, Error> {
    match revision(given) {
        0 => Ok(view.store.revision()),
        revision if revision > view.store.revision() => Err(Error::FutureRevision),
        revision if revision < view.store.oldest_revision() => Err(Error::Compacted),
        revision => Ok(revision),
    }
}
