//! Requests whose answers are built a few at a time.
//!
//! An answer may have a thousand keys, and thousands of requests may become due at once. So each
//! turn builds only a portion of the answers, taking the clients in turn, and none for a client that
//! has not read the earlier ones.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};

use kvd_api::command::{KeyValue, RangeResult};
use kvd_api::history::KeyChange;
use kvd_api::protocol::Response;

use crate::driver::ClientId;

/// The work of one portion, as the [size](answer_bytes) of its answers. It takes a few milliseconds.
const PORTION_BYTES: usize = 2 << 20;

/// The memory overhead of an answer, or of one key in it.
const ITEM_BYTES: usize = 256;

/// Requests that could be answered, by client and in order.
#[derive(Debug)]
pub(crate) struct Paced<T> {
    queues: BTreeMap<ClientId, VecDeque<T>>,
    /// The client that was served last.
    last: ClientId,
    spent: usize,
}

impl<T> Paced<T> {
    /// Returns the request if it can be answered at once, and queues it otherwise.
    pub(crate) fn admit(
        &mut self,
        client: ClientId,
        request: T,
        slow: &BTreeSet<ClientId>,
    ) -> Option<T> {
        if self.spent < PORTION_BYTES
            && !self.queues.contains_key(&client)
            && !slow.contains(&client)
        {
            return Some(request);
        }
        self.push(client, request);
        None
    }

    pub(crate) fn push(&mut self, client: ClientId, request: T) {
        self.queues.entry(client).or_default().push_back(request);
    }

    /// Begins a portion. In each turn, new requests and queued requests get separate portions, so
    /// that neither starves the other.
    pub(crate) fn begin_portion(&mut self) {
        self.spent = 0;
    }

    /// Counts work against the portion.
    pub(crate) fn spend(&mut self, bytes: usize) {
        self.spent += bytes;
    }

    /// The next request to answer in this portion.
    pub(crate) fn next(&mut self, slow: &BTreeSet<ClientId>) -> Option<T> {
        if self.spent >= PORTION_BYTES {
            return None;
        }
        let after = self.queues.range((Excluded(self.last), Unbounded));
        let mut clients = after
            .chain(self.queues.range(..=self.last))
            .map(|(client, _)| *client);
        self.last = clients.find(|client| !slow.contains(client))?;
        let queue = self.queues.get_mut(&self.last)?;
        let request = queue.pop_front();
        if queue.is_empty() {
            self.queues.remove(&self.last);
        }
        request
    }

    /// Whether the next portion has something to answer.
    pub(crate) fn has_more(&self, slow: &BTreeSet<ClientId>) -> bool {
        self.queues.keys().any(|client| !slow.contains(client))
    }

    pub(crate) fn forget(&mut self, client: ClientId) {
        self.queues.remove(&client);
    }

    pub(crate) fn take_all(&mut self) -> impl Iterator<Item = T> + use<T> {
        std::mem::take(&mut self.queues).into_values().flatten()
    }
}

impl<T> Default for Paced<T> {
    fn default() -> Paced<T> {
        Paced {
            queues: BTreeMap::new(),
            last: ClientId(0),
            spent: 0,
        }
    }
}

/// The approximate size of an answer. Values count although they are shared with the store: they
/// must be encoded, and the answer keeps them alive.
pub fn answer_bytes(response: &Response) -> usize {
    let of_item = |item: &KeyValue| ITEM_BYTES + item.key.len() + item.value.len();
    let of_change = |change: &KeyChange| {
        let values = change.now.iter().chain(&change.previous);
        ITEM_BYTES + change.key.len() + values.map(|it| it.value.len()).sum::<usize>()
    };
    let items = if let Response::Changes(answer)
    | Response::AuthoredChanges {
        changes: answer, ..
    } = response
    {
        answer.changes.iter().map(of_change).sum()
    } else if let Response::Range {
        result: RangeResult { items, .. },
        ..
    }
    | Response::Past { items, .. } = response
    {
        items.iter().map(of_item).sum()
    } else if let Response::Leases { leases, .. } = response {
        leases.len() * ITEM_BYTES
    } else if let Response::Replied { reply, .. } = response {
        reply.len()
    } else {
        0
    };
    ITEM_BYTES + items
}
