//! What an undo reads: the former state of changed keys, and their present one.

use bytes::Bytes;
use kvd_account::Charge;
use kvd_api::access::{Access, Keys, Need};
use kvd_api::auth::PrincipalRef;
use kvd_api::command::KeyRange;
use kvd_api::past::{Former, FormerPage, FormerQuery, Held, Latest};
use kvd_api::protocol::Refusal;
use kvd_api::span::Span;
use kvd_store::Store;
use kvd_store::history::{Item, NotKept};

use crate::pages::{PAGE_BYTES_MIN, PAST_VISITS_MAX, value_len};

fn held(item: Item<'_>) -> Held {
    Held {
        value: item.value().into(),
        lease: item.lease,
    }
}

fn reading(key: &[u8]) -> Access<'_> {
    Access::of(Need::Read(Keys::Key(key)))
}

/// The next changes of the keys that a principal may read, as many as the charge has room for.
///
/// # Errors
/// One of the remaining revisions is not kept, or does not exist yet.
pub fn former(
    store: &Store,
    who: PrincipalRef<'_>,
    query: &FormerQuery,
    charge: &Charge,
) -> Result<FormerPage, Refusal> {
    let refusal = |asked, NotKept { oldest, newest }| Refusal::NoSuchRevision {
        asked,
        oldest,
        newest,
    };
    if query.last > store.revision() {
        return Err(refusal(query.last, store.changes_not_kept()));
    }
    if query.from.revision < store.oldest_change() {
        return Err(refusal(query.from.revision, store.changes_not_kept()));
    }
    let span = Span::from(query.range.as_ref().unwrap_or(&KeyRange::All));
    let steps = store.visit_held_events(&span, query.from);
    let steps = steps.map_err(|kept| refusal(query.from.revision, kept))?;
    let steps = steps.take_while(|(at, _)| at.revision <= query.last);
    let mut room = store.answer_room(charge.room().max(PAGE_BYTES_MIN), size_of::<Former>());
    let mut page = FormerPage::default();
    for (visits, (at, event)) in steps.enumerate() {
        let readable = event.filter(|event| store.allows(who, reading(event.key)));
        let previous = readable.and_then(|event| event.previous);
        let previous = previous.filter(|item| item.mod_revision < query.first);
        let bytes = readable.map(|event| event.key.len() + value_len(previous));
        if visits == PAST_VISITS_MAX || bytes.is_some_and(|bytes| !room.take(bytes)) {
            page.next = Some(at);
            break;
        }
        page.has_hidden_keys |= event.is_some() && readable.is_none();
        page.changes.extend(readable.map(|event| Former {
            key: Bytes::copy_from_slice(event.key),
            held: previous.map(held),
            is_deletion: event.now.is_none(),
        }));
    }
    Ok(page)
}

/// The last change of the first keys, as many as the charge has room for. Each key comes with the lease
/// that the principal would give it.
///
/// # Errors
/// The principal may not read one of those keys.
pub fn latest(
    store: &Store,
    who: PrincipalRef<'_>,
    keys: &[(Bytes, u64)],
    charge: &Charge,
) -> Result<Vec<Latest>, Refusal> {
    let mut room = store.answer_room(charge.room().max(PAGE_BYTES_MIN), size_of::<Latest>());
    let mut page = Vec::new();
    for (key, lease) in keys {
        store.authorize(who, reading(key))?;
        let (revision, item) = store.last_change(key);
        if !room.take(value_len(item)) {
            break;
        }
        page.push(Latest {
            held: item.map(held),
            revision,
            is_lease_usable: store.leases().contains(*lease)
                && store.allows(who, Access::of(Need::ExtendLease(*lease))),
        });
    }
    Ok(page)
}
