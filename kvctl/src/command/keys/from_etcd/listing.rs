//! Lists the keys of etcd at one revision, and beside them those that only the cluster has.

use std::collections::VecDeque;

use bytes::Bytes;
use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::protocol::Consistency;
use kvd_client::client::Client;
use kvd_etcd_proto::RangeRequest;

use super::source::{Source, successor};
use crate::fault::Fault;

/// Keys without values in one answer of etcd. It counts all later keys for each answer, so small
/// pages would be slow.
const PAGE_KEYS: i64 = 2048;

/// Merges the two sorted lists. It reads a key of the cluster before it returns a key of etcd that
/// sorts later, so the caller may write what it gets.
pub(super) struct Listing<'a> {
    source: &'a Source,
    client: &'a Client,
    pub(super) revision: u64,
    /// The number of etcd's keys, once a page was read.
    pub(super) total: Option<u64>,
    etcd: Cursor,
    cluster: Cursor,
}

/// The next keys, in ascending order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Page {
    pub(super) of_etcd: Vec<Bytes>,
    /// Keys of the cluster that etcd does not have.
    pub(super) others: Vec<Bytes>,
}

/// A position in one list.
#[derive(Default)]
struct Cursor {
    unread: VecDeque<Bytes>,
    /// The last key that was fetched.
    last: Option<Bytes>,
    is_complete: bool,
}

impl<'a> Listing<'a> {
    pub(super) fn new(source: &'a Source, client: &'a Client, revision: u64) -> Listing<'a> {
        Listing {
            source,
            client,
            revision,
            total: None,
            etcd: Cursor::default(),
            cluster: Cursor::default(),
        }
    }

    pub(super) async fn next(&mut self) -> Result<Option<Page>, Fault> {
        if self.etcd.needs_more() {
            self.fetch_from_etcd().await?;
        }
        if self.cluster.needs_more() {
            self.fetch_from_cluster().await?;
        }
        let has_keys = !self.etcd.unread.is_empty() || !self.cluster.unread.is_empty();
        Ok(has_keys.then(|| merge(&mut self.etcd, &mut self.cluster)))
    }

    async fn fetch_from_etcd(&mut self) -> Result<(), Fault> {
        let (first, range_end) = self.source.bounds();
        let request = RangeRequest {
            key: self.etcd.last.as_deref().map_or(first, successor),
            range_end,
            limit: PAGE_KEYS,
            revision: self.revision.cast_signed(),
            keys_only: true,
            ..RangeRequest::default()
        };
        let answer = self.source.range(request).await?;
        self.total.get_or_insert(answer.count.cast_unsigned());
        let keys = answer.kvs.into_iter().map(|item| item.key);
        self.etcd.fill(keys, answer.more);
        Ok(())
    }

    async fn fetch_from_cluster(&mut self) -> Result<(), Fault> {
        let query = RangeQuery {
            after: self.cluster.last.clone(),
            keys_only: true,
            ..RangeQuery::new(KeyRange::Prefix(self.source.prefix().clone()))
        };
        let answer = self.client.read(query, Consistency::Linearizable).await?;
        let keys = answer.result.items.into_iter().map(|item| item.key);
        self.cluster.fill(keys, answer.result.more);
        Ok(())
    }
}

impl Cursor {
    fn needs_more(&self) -> bool {
        self.unread.is_empty() && !self.is_complete
    }

    fn fill(&mut self, keys: impl Iterator<Item = Bytes>, more: bool) {
        self.unread.extend(keys);
        self.last = self.unread.back().cloned();
        self.is_complete = !more || self.unread.is_empty();
    }
}

/// Takes keys from both lists until one of them needs its next page.
fn merge(etcd: &mut Cursor, cluster: &mut Cursor) -> Page {
    let mut page = Page::default();
    while !etcd.needs_more() && !cluster.needs_more() {
        match (etcd.unread.front(), cluster.unread.front()) {
            (None, None) => break,
            (Some(key), other) if other.is_none_or(|other| key <= other) => {
                if other == Some(key) {
                    cluster.unread.pop_front();
                }
                page.of_etcd.extend(etcd.unread.pop_front());
            }
            _ => page.others.extend(cluster.unread.pop_front()),
        }
    }
    page
}
