//! Reads from a real store what the model of [`crate::check::etcd`] predicts.

use bytes::Bytes;
use kvd_api::span::Span;
use kvd_store::Store;
use kvd_store::history::{Item, NotKept};

use crate::check::etcd::{Event, Found, Query, Record, without_key};

/// Answers a query from a store.
pub fn read(store: &Store, query: &Query) -> Found {
    let found = match query {
        Query::Items(span, revision) => items(store, span, *revision),
        Query::Count(span, revision) => {
            let steps = store.visit_count(span, *revision);
            steps.map(|steps| Found::Count(steps.sum()))
        }
        Query::Events(span, from) => events(store, span, *from),
        Query::Branches(txn) => {
            let branches = store.choose_branches(txn);
            Ok(Found::Branches(branches.map_err(without_key)))
        }
        Query::Lease(id) => {
            let keys = store.leases().keys(*id).map(Bytes::copy_from_slice);
            let exists = store.leases().contains(*id);
            Ok(Found::Lease(exists.then(|| keys.collect())))
        }
    };
    found.unwrap_or(Found::NotKept)
}

fn items(store: &Store, span: &Span, revision: u64) -> Result<Found, NotKept> {
    let items = store.visit_items(span, revision)?.flatten();
    let owned = |item: Item<'_>| (Bytes::copy_from_slice(item.key), record(item));
    Ok(Found::Items(items.map(owned).collect()))
}

fn events(store: &Store, span: &Span, from: u64) -> Result<Found, NotKept> {
    let steps = store.visit_events(span, from)?;
    let events = steps.filter_map(|(revision, event)| {
        event.map(|event| Event {
            revision,
            key: Bytes::copy_from_slice(event.key),
            now: event.now.map(record),
            previous: event.previous.map(record),
        })
    });
    Ok(Found::Events(events.collect()))
}

fn record(item: Item<'_>) -> Record {
    Record {
        value: item.value().into(),
        create_revision: item.create_revision,
        mod_revision: item.mod_revision,
        version: item.version,
        lease: item.lease,
    }
}
