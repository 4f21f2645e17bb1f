//! Keeps views of the state for paged reads, so that all pages of one command show the same state.
//!
//! The store's maps are persistent, so an old view costs only the data that has changed since. A
//! view is kept for the stream that asked, until its last page, the end of the stream, or a minute
//! without a request.

use std::collections::BTreeMap;

use kvd_api::cause::Limit;
use kvd_api::command::RangeQuery;
use kvd_api::limits;
use kvd_api::protocol::{Refusal, Response};
use kvd_store::store::Store;

use super::wanted::KeyLeases;
use crate::driver::ClientId;
use crate::driver::replica::Replica;
use crate::driver::time::Uptime;

/// The most views at a time. Each keeps old values in memory.
const VIEWS_MAX: usize = 64;
/// Time without a request after which a view is dropped.
const IDLE_MS: u64 = 60_000;

/// All views that are kept.
#[derive(Debug, Default)]
pub(crate) struct Views {
    kept: BTreeMap<ClientId, View>,
    /// The states of the views that have ended since the last tick.
    ended: Vec<Store>,
}

#[derive(Debug)]
struct View {
    store: Store,
    local: bool,
    used_at: Uptime,
    /// The turnover when it was taken.
    taken_at: u64,
}

impl Views {
    pub(crate) fn forget(&mut self, client: ClientId) {
        let view = self.kept.remove(&client);
        self.ended.extend(view.map(|view| view.store));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.kept.is_empty()
    }

    pub(crate) fn end_before(&mut self, turnover: u64) {
        let old = self.kept.extract_if(.., |_, view| view.taken_at < turnover);
        self.ended.extend(old.map(|(_, view)| view.store));
    }

    pub(crate) fn expire(&mut self, replica: &mut Replica) {
        let now = replica.uptime();
        self.kept.retain(|_, view| {
            let stays = view.used_at + IDLE_MS > now;
            self.ended.extend((!stays).then(|| view.store.clone()));
            stays
        });
        for store in self.ended.drain(..) {
            replica.helper.discard(store);
        }
    }
}

impl Views {
    /// Reads the first page, and keeps the view for the other pages.
    pub(crate) fn first_page(
        &mut self,
        client: ClientId,
        query: &RangeQuery,
        leases: KeyLeases,
        local: bool,
        replica: &mut Replica,
    ) -> Response {
        self.forget(client);
        if self.kept.len() >= VIEWS_MAX {
            return Response::Refused(Limit::Views.overloaded(VIEWS_MAX as u64));
        }
        if let Err(error) = limits::check_query(&replica.options.limits, query) {
            return Response::Refused(error.into());
        }
        let page = super::page(&replica.store, query, leases, local);
        if !is_last(&page) {
            let view = View {
                store: replica.store.clone(),
                local,
                used_at: replica.uptime(),
                taken_at: replica.memory.turnover,
            };
            self.kept.insert(client, view);
        }
        page
    }

    /// Reads a page from the view of this stream.
    pub(crate) fn next_page(
        &mut self,
        client: ClientId,
        query: &RangeQuery,
        leases: KeyLeases,
        replica: &mut Replica,
    ) -> Response {
        if let Err(error) = limits::check_query(&replica.options.limits, query) {
            return Response::Refused(error.into());
        }
        let Some(view) = self.kept.get_mut(&client) else {
            let why = "the state that was read is kept for a minute without a question, and only while the node has the memory: read again from the beginning";
            return Response::Refused(Refusal::BadRequest { why: why.into() });
        };
        view.used_at = replica.uptime();
        super::page(&view.store, query, leases, view.local)
    }
}

/// Whether a page ends its view.
pub(super) fn is_last(page: &Response) -> bool {
    matches!(page, Response::Range { result, .. } | Response::RangeWithLeases { result, .. } if !result.more)
}
