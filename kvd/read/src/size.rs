//! The memory of an answer of kvd's own protocol.

use kvd_api::codec::encoded_len;
use kvd_api::command::{KeyValue, OpResult, RangeResult};
use kvd_api::history::KeyChange;
use kvd_api::past::{Former, Held};
use kvd_api::protocol::Response;

/// The memory overhead of an answer, or of one key in it.
const ITEM_BYTES: usize = 256;

/// The memory of a table with many short rows, as a multiple of its encoding.
const TABLE_GROWTH: usize = 4;

/// The approximate size of an answer. Values count although they are shared with the store: they
/// must be encoded, and the answer keeps them alive. A kind that is not named here counts as a table.
pub fn answer_bytes(response: &Response) -> usize {
    let of_item = |item: &KeyValue| ITEM_BYTES + item.key.len() + item.value.len();
    let of_held = |held: &Option<Held>| ITEM_BYTES + held.as_ref().map_or(0, |it| it.value.len());
    let items = if let Response::Changes(answer)
    | Response::AuthoredChanges {
        changes: answer, ..
    } = response
    {
        return changes_bytes(&answer.changes);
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
    } else if let Response::Former(page) = response {
        let of_change = |change: &Former| change.key.len() + of_held(&change.held);
        page.changes.iter().map(of_change).sum()
    } else if let Response::Latest(keys) = response {
        keys.iter().map(|latest| of_held(&latest.held)).sum()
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
    } else {
        TABLE_GROWTH * encoded_len(response)
    };
    ITEM_BYTES + items
}

/// The same for an answer with these changes.
pub fn changes_bytes(changes: &[KeyChange]) -> usize {
    let of_change = |change: &KeyChange| {
        let values = change.now.iter().chain(&change.previous);
        ITEM_BYTES + change.key.len() + values.map(|item| item.value.len()).sum::<usize>()
    };
    ITEM_BYTES + changes.iter().map(of_change).sum::<usize>()
}
