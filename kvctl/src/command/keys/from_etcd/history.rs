//! Finds the past revisions of other keys, which an import would drop when it raises the revision.

use std::collections::BTreeSet;
use std::ops::{Bound, ControlFlow};

use bytes::Bytes;
use kvd_api::command::KeyRange;
use kvd_api::protocol::Refusal;
use kvd_client::client::{Client, ClientError};

use crate::command::shown;
use crate::exit::ExitCode;
use crate::fault::Fault;

/// Fails if the cluster keeps a change of a key without this prefix.
pub(super) async fn check_outside(client: &Client, prefix: &Bytes) -> Result<(), Fault> {
    for range in ranges_around(prefix) {
        let found = visit_changes(client, range, |key| {
            if key.starts_with(prefix) {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(key)
            }
        });
        if let Some(key) = found.await? {
            return Err(refusal(&key));
        }
    }
    Ok(())
}

/// The keys with this prefix of which the cluster keeps a change.
pub(super) async fn changed_keys(
    client: &Client,
    prefix: &Bytes,
) -> Result<BTreeSet<Bytes>, Fault> {
    let mut keys = BTreeSet::new();
    visit_changes(client, KeyRange::Prefix(prefix.clone()), |key| {
        // A copy, because the key may share its buffer with the values of a whole answer.
        keys.insert(Bytes::copy_from_slice(&key));
        ControlFlow::Continue(())
    })
    .await?;
    Ok(keys)
}

pub(super) fn refusal(key: &[u8]) -> Fault {
    let what = format!(
        "the import would drop the past revisions of other keys, such as {}",
        shown(key)
    );
    Fault::new(ExitCode::Refused, what)
        .with_help("--drop-history allows that; watches from those revisions then fail")
}

/// Ranges that have all keys without the prefix. One range for all keys would send the values of
/// the import back.
fn ranges_around(prefix: &Bytes) -> Vec<KeyRange> {
    if prefix.is_empty() {
        return Vec::new();
    }
    let last_byte = Bytes::from_static(b"\xff");
    let before = KeyRange::Between {
        start: Bytes::from_static(b"\0"),
        end: prefix.clone(),
    };
    let mut ranges = vec![before, KeyRange::Prefix(last_byte.clone())];
    if let (_, Bound::Excluded(start)) = KeyRange::Prefix(prefix.clone()).bounds()
        && start < last_byte
    {
        ranges.push(KeyRange::Between {
            start,
            end: last_byte,
        });
    }
    ranges
}

/// Passes the key of each kept change to `visit`. Returns the key with which that breaks.
async fn visit_changes(
    client: &Client,
    range: KeyRange,
    mut visit: impl FnMut(Bytes) -> ControlFlow<Bytes>,
) -> Result<Option<Bytes>, Fault> {
    let from = |revision| client.watch(range.clone()).from_revision(revision);
    let mut first = client.oldest_revision().await?;
    let mut watch = from(first);
    let newest = client.newest_revision().await?;
    loop {
        match watch.next_until(newest).await {
            Ok(Some(revision)) => {
                let mut keys = revision.changes.into_iter().map(|change| change.key);
                if let ControlFlow::Break(key) = keys.try_for_each(&mut visit) {
                    return Ok(Some(key));
                }
            }
            Ok(None) => return Ok(None),
            // The cluster drops its oldest revisions meanwhile.
            Err(ClientError::Refused(Refusal::NoSuchRevision { oldest, .. })) if oldest > first => {
                first = oldest;
                watch = from(oldest);
            }
            Err(error) => return Err(error.into()),
        }
    }
}
