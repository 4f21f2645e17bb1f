//! Requests whose answers are built a few at a time.
//!
//! An answer may have a thousand keys, and thousands of requests may become due at once. So each
//! turn builds only a portion of the answers, taking the clients in turn, and none for a client that
//! has not read the earlier ones. Large answers also wait for memory.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Included};

use kvd_api::codec::encoded_len;
use kvd_api::command::{KeyValue, OpResult, RangeResult};
use kvd_api::history::KeyChange;
use kvd_api::protocol::Response;

use crate::driver::ClientId;

/// The work of one portion, as the [size](answer_bytes) of its answers. It takes a few milliseconds.
const PORTION_BYTES: usize = 2 << 20;

/// The same while there is no memory for large answers.
const SHORT_PORTION_BYTES: usize = 128 << 10;

/// An answer up to this size never waits for memory.
pub(crate) const SMALL_ANSWER_BYTES: usize = 16 << 10;

/// The memory overhead of an answer, or of one key in it.
const ITEM_BYTES: usize = 256;

/// The memory of a table with many short rows, as a multiple of its encoding.
const TABLE_GROWTH: usize = 4;

/// What the clients can take.
#[derive(Debug)]
pub(crate) struct Readers {
    /// Clients with many unread answers.
    pub(crate) slow: BTreeSet<ClientId>,
    /// The memory for further answers in this turn.
    pub(crate) room: usize,
    /// Who got the last room for which both reads and watches waited.
    watches_went_first: bool,
}

impl Readers {
    /// Takes the memory for an answer, unless it must wait. Any room is enough, so that no answer is
    /// too large ever to be sent.
    pub(crate) fn take_room(&mut self, bytes: usize) -> bool {
        let may_send = self.room > 0 || bytes <= SMALL_ANSWER_BYTES;
        self.room = self.room.saturating_sub(bytes);
        may_send
    }

    /// Decides the order of this turn. The first may use up the room, so reads and watches take
    /// turns at it. The tick cannot decide that: room appears in the rhythm of the measurements.
    pub(crate) fn puts_watches_first(&mut self, reads_wait: bool, watches_wait: bool) -> bool {
        if !reads_wait || !watches_wait || self.room == 0 {
            return watches_wait;
        }
        self.watches_went_first = !self.watches_went_first;
        self.watches_went_first
    }

    fn portion_bytes(&self) -> usize {
        if self.room > 0 {
            PORTION_BYTES
        } else {
            SHORT_PORTION_BYTES
        }
    }
}

impl Default for Readers {
    fn default() -> Readers {
        Readers {
            slow: BTreeSet::new(),
            room: usize::MAX,
            watches_went_first: false,
        }
    }
}

/// Requests that could be answered, by client and in order.
#[derive(Debug)]
pub(crate) struct Paced<T> {
    ready: Queues<T>,
    /// Requests whose answers were too large for the memory.
    large: Queues<T>,
    spent: usize,
}

#[derive(Debug)]
struct Queues<T> {
    by_client: BTreeMap<ClientId, VecDeque<T>>,
    /// The client that was served last.
    last: ClientId,
    /// The last client of this round. Newcomers have higher ids, and could prolong it for ever.
    end: ClientId,
}

impl<T> Paced<T> {
    /// Returns the request if it can be answered at once, and queues it otherwise.
    pub(crate) fn admit(&mut self, client: ClientId, request: T, readers: &Readers) -> Option<T> {
        if self.spent < readers.portion_bytes()
            && !self.needs_room()
            && !self.ready.by_client.contains_key(&client)
            && !readers.slow.contains(&client)
        {
            return Some(request);
        }
        self.push(client, request);
        None
    }

    pub(crate) fn push(&mut self, client: ClientId, request: T) {
        self.ready.push(client, request);
    }

    /// Keeps a request until there is memory for its answer.
    pub(crate) fn push_large(&mut self, client: ClientId, request: T) {
        self.large.push(client, request);
    }

    /// Takes some of the requests that wait for memory.
    pub(crate) fn take_large_if(&mut self, is_taken: impl Fn(&T) -> bool) -> Vec<T> {
        let mut taken = Vec::new();
        self.large.by_client.retain(|_, queue| {
            while let Some(place) = queue.iter().position(&is_taken) {
                taken.extend(queue.remove(place));
            }
            !queue.is_empty()
        });
        taken
    }

    pub(crate) fn needs_room(&self) -> bool {
        !self.large.by_client.is_empty()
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

    /// The next large request to answer in this portion.
    pub(crate) fn next_large(&mut self, readers: &Readers) -> Option<T> {
        (readers.room > 0 && self.spent < PORTION_BYTES).then(|| self.large.next(readers))?
    }

    /// The next request to answer in this portion.
    pub(crate) fn next(&mut self, readers: &Readers) -> Option<T> {
        (self.spent < readers.portion_bytes()).then(|| self.ready.next(readers))?
    }

    /// Whether the next portion has something to answer.
    pub(crate) fn has_more(&self, readers: &Readers) -> bool {
        self.ready.has_next(readers) || readers.room > 0 && self.large.has_next(readers)
    }

    pub(crate) fn forget(&mut self, client: ClientId) {
        self.ready.by_client.remove(&client);
        self.large.by_client.remove(&client);
    }

    pub(crate) fn take_all(&mut self) -> impl Iterator<Item = T> + use<T> {
        let both = [&mut self.large, &mut self.ready].map(|it| std::mem::take(&mut it.by_client));
        both.into_iter().flat_map(BTreeMap::into_values).flatten()
    }
}

impl<T> Queues<T> {
    fn push(&mut self, client: ClientId, request: T) {
        self.by_client.entry(client).or_default().push_back(request);
    }

    fn has_next(&self, readers: &Readers) -> bool {
        self.by_client
            .keys()
            .any(|client| !readers.slow.contains(client))
    }

    fn next(&mut self, readers: &Readers) -> Option<T> {
        let is_ready = |client: &ClientId| !readers.slow.contains(client);
        let rest = self
            .by_client
            .range((Excluded(self.last), Included(self.end)));
        (self.last, self.end) = match rest.map(|(client, _)| *client).find(is_ready) {
            Some(client) => (client, self.end),
            None => {
                let first = self.by_client.keys().copied().find(is_ready)?;
                (first, *self.by_client.keys().next_back()?)
            }
        };
        let queue = self.by_client.get_mut(&self.last)?;
        let request = queue.pop_front();
        if queue.is_empty() {
            self.by_client.remove(&self.last);
        }
        request
    }
}

impl<T> Default for Paced<T> {
    fn default() -> Paced<T> {
        let empty = || Queues {
            by_client: BTreeMap::new(),
            last: ClientId(0),
            end: ClientId(0),
        };
        Paced {
            ready: empty(),
            large: empty(),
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
    | Response::RangeWithLeases {
        result: RangeResult { items, .. },
        ..
    }
    | Response::Past { items, .. }
    | Response::PastWithLeases { items, .. } = response
    {
        items.iter().map(of_item).sum()
    } else if let Response::Authored(Some(found)) = response {
        of_item(&found.0)
    } else if let Response::Leases { leases, .. } = response {
        leases.len() * ITEM_BYTES
    } else if let Response::Replied { reply: bytes, .. }
    | Response::Backup { piece: bytes, .. }
    | Response::Events { lines: bytes, .. } = response
    {
        bytes.len()
    } else if let Response::Written { result, .. } = response {
        let of_step = |it: &OpResult| {
            it.text_bytes() as usize + it.items().iter().map(of_item).sum::<usize>()
        };
        result.results.iter().map(of_step).sum()
    } else if let Response::Rights(_)
    | Response::OwnRights(_)
    | Response::Guard(_)
    | Response::Imports(_)
    | Response::DenyList { .. }
    | Response::SeenClients { .. }
    | Response::Callers(_) = response
    {
        TABLE_GROWTH * encoded_len(response)
    } else {
        0
    };
    ITEM_BYTES + items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_client_gets_its_turn_while_new_ones_keep_coming() {
        let (mut paced, readers) = (Paced::default(), Readers::default());
        paced.push_large(ClientId(1), 1);
        paced.push_large(ClientId(1), 1);
        let serve_after_arrival = |id| {
            paced.push_large(ClientId(id), id);
            paced.next_large(&readers)
        };
        let served: Vec<u64> = (2..7).filter_map(serve_after_arrival).collect();
        assert_eq!(served, [1, 2, 1, 3, 4]);
    }
}
