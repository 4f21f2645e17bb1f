//! What clients read from a view, and what the model expects them to find.

use bytes::Bytes;
use kvd_api::command::OpResult;
use kvd_api::nested::NestedTxn;
use kvd_api::span::Span;

use super::{Event, Model, Record, is_inside};

/// A question to a view.
#[derive(Clone, Debug)]
pub enum Query {
    /// The keys of a span at a revision.
    Items(Span, u64),
    /// The number of these keys.
    Count(Span, u64),
    /// The changes of a span from a revision on.
    Events(Span, u64),
    /// The branches that a transaction would take.
    Branches(NestedTxn),
    /// The keys of a lease.
    Lease(u64),
}

/// The answer to a [`Query`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// Keys with their records, in order.
    Items(Vec<(Bytes, Record)>),
    /// A number of keys.
    Count(i64),
    /// Changes, in the order in which they were made.
    Events(Vec<Event>),
    /// The branches, or the result that undoes the transaction.
    Branches(Result<Vec<bool>, OpResult>),
    /// The keys of a lease; `None` if it does not exist.
    Lease(Option<Vec<Bytes>>),
    /// The revision was dropped, or has not been reached.
    NotKept,
}

impl Model {
    /// The answer that a view of this state must give.
    pub fn read(&self, query: &Query) -> Found {
        let found = match query {
            Query::Items(span, revision) => self.items(span, *revision).map(Found::Items),
            Query::Count(span, revision) => {
                let items = self.items(span, *revision);
                items.map(|items| Found::Count((items.len() as u64).cast_signed()))
            }
            Query::Events(span, from) => self.events(span, *from).map(Found::Events),
            Query::Branches(txn) => Some(Found::Branches(self.path(txn).map(|it| it.branches))),
            Query::Lease(id) => Some(Found::Lease(self.keys_of(*id))),
        };
        found.unwrap_or(Found::NotKept)
    }

    /// A revision can be read while all changes after it are kept.
    fn items(&self, span: &Span, revision: u64) -> Option<Vec<(Bytes, Record)>> {
        let is_past = revision < self.revision && self.keeps_changes_from(revision + 1);
        let state = self.states.range(..=revision).next_back();
        let all = state.map(|(_, all)| all.clone()).unwrap_or_default();
        let inside = all.into_iter().filter(|(key, _)| is_inside(key, span));
        (is_past || revision == self.revision).then(|| inside.collect())
    }

    fn events(&self, span: &Span, from: u64) -> Option<Vec<Event>> {
        let is_wanted = |event: &&Event| event.revision >= from && is_inside(&event.key, span);
        let events = self.events.iter().filter(is_wanted).cloned();
        self.keeps_changes_from(from).then(|| events.collect())
    }

    fn keys_of(&self, lease: u64) -> Option<Vec<Bytes>> {
        let attached = self.data.iter().filter(|(_, it)| it.lease == lease);
        let keys = attached.map(|(key, _)| key.clone());
        self.leases.contains_key(&lease).then(|| keys.collect())
    }
}
