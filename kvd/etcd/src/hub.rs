//! Follows the node's store, and wakes the watchers whose keys have changed.
//!
//! A watcher is *parked* or *due*. A parked one has had every change up to the hub's latest view,
//! and costs nothing until one of its keys changes. A due one reads the history by itself, at the
//! pace of its client, and parks when it has caught up. So the hub keeps no events for anybody.
//!
//! A watcher whose revision was dropped needs a proof. The hub makes the long proofs, one span at a time.
//! So equal watchers share a proof, and their streams go on meanwhile.
//!
//! A change of the rights makes all watchers due, and each checks its right in the view that it
//! reads.

mod unproven;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use kvd_account::{Account, TimeSlice, WatcherSlot};
use kvd_api::cause::Limit;
use kvd_api::protocol::Refusal;
use kvd_api::span::Span;
use kvd_etcd_proto::Error;
use kvd_read::{Proofs, Puts, Resumed, Steps, WatchIndex, first_change};
use kvd_store::history::NotKept;
use kvd_store::store::Store;
use kvd_store::view::{Freshness, View};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tonic::Status;

use self::unproven::Unproven;
use crate::call::User;
use crate::node::Node;
use crate::refusals;

/// A view is replaced after this time even without a new revision, so that it does not keep what a
/// compaction has dropped.
const VIEW_MS_MAX: u32 = 1_000;

/// The pause while the node gets no changes.
const CUT_OFF_PAUSE: Duration = Duration::from_millis(100);

/// A view that may be the last owner of more deleted keys than this is dropped on another thread.
const DROPPED_KEYS_MAX: usize = 16_384;

/// A proof of up to this many steps is made at once, without a pause.
const SHORT_PROOF_STEPS: usize = 1_024;

/// Identifies a watcher. Ids are never used again.
pub(crate) type WatcherId = u64;

pub(crate) struct Hub {
    node: Arc<dyn Node>,
    account: Arc<Account>,
    state: Mutex<State>,
    /// There is a new subscription.
    wanted: Notify,
    /// A watcher needs a proof.
    proof_wanted: Notify,
}

#[derive(Default)]
struct State {
    /// `None` without subscriptions, and while the node has no state that may be read.
    latest: Option<Arc<View>>,
    watchers: HashMap<WatcherId, Watcher>,
    index: WatchIndex,
    unproven: Unproven,
    last_id: WatcherId,
    subscriptions: usize,
    /// Since when the node refuses to wait for changes, because it gets none.
    stalled_since: Option<Instant>,
}

struct Watcher {
    span: Span,
    mailbox: Arc<Mailbox>,
    standing: Standing,
    _slot: WatcherSlot,
}

#[derive(Clone, Copy, PartialEq)]
enum Standing {
    Due,
    Parked,
    /// Its proof reads a view. Has the first revision after that view that may concern it.
    Proving(Option<u64>),
}

#[derive(Default)]
struct Mailbox {
    woken: Mutex<Vec<Woken>>,
    news: Notify,
}

/// A watcher that has become due.
#[derive(Debug)]
pub(crate) struct Woken {
    pub(crate) id: WatcherId,
    /// No revision before this one has a change for it that it has not had.
    pub(crate) from: u64,
    /// The outcome of its proof: the dropped puts that it gets first, or that it has missed a change.
    pub(crate) proof: Option<Result<Option<Puts>, NotKept>>,
}

/// The watchers of one call. They end when it is dropped.
pub(crate) struct Subscription {
    hub: Arc<Hub>,
    mailbox: Arc<Mailbox>,
    ids: HashSet<WatcherId>,
    user: Arc<User>,
}

impl Hub {
    pub(crate) fn new(node: Arc<dyn Node>) -> Hub {
        Hub {
            account: node.account(),
            node,
            state: Mutex::default(),
            wanted: Notify::new(),
            proof_wanted: Notify::new(),
        }
    }

    pub(crate) async fn subscribe(
        self: &Arc<Hub>,
        user: Arc<User>,
    ) -> Result<Subscription, Status> {
        self.state.lock().subscriptions += 1;
        self.wanted.notify_one();
        let subscription = Subscription {
            hub: self.clone(),
            mailbox: Arc::default(),
            ids: HashSet::new(),
            user,
        };
        subscription.present().await?;
        Ok(subscription)
    }

    /// Whether there are subscriptions, and the node has got no changes for them for this long.
    pub(crate) fn is_stalled_for(&self, time: Duration) -> bool {
        let since = self.state.lock().stalled_since;
        since.is_some_and(|since| since.elapsed() > time)
    }

    pub(crate) fn watcher_count(&self) -> usize {
        self.state.lock().watchers.len()
    }

    /// Does the work of the hub. It never returns.
    pub(crate) async fn run(&self) {
        tokio::join!(self.follow_store(), self.make_proofs());
    }

    async fn make_proofs(&self) {
        let mut proofs = Proofs::default();
        loop {
            self.proof_wanted.notified().await;
            let mut time_slice = TimeSlice::begin();
            let next = || self.state.lock().unproven.pop();
            for (span, watchers) in std::iter::from_fn(next) {
                for (id, from) in watchers {
                    let Some(view) = self.state.lock().begin_proof(id, from) else {
                        continue;
                    };
                    let resumed = proofs
                        .resume(&view.store, &span, from, &mut time_slice)
                        .await;
                    self.state
                        .lock()
                        .end_proof(id, resumed, view.store.revision());
                    drop(view);
                    time_slice.long_step().await;
                }
            }
        }
    }

    /// Follows the store while there are subscriptions.
    async fn follow_store(&self) {
        loop {
            let next = self.state.lock().next_change();
            match next {
                Some(next) => self.follow(next).await,
                None => self.wanted.notified().await,
            }
        }
    }

    async fn follow(&self, next: Freshness) {
        let asked = self.node.view(next, VIEW_MS_MAX);
        if let Ok(view) = asked.await {
            let mut state = self.state.lock();
            state.stalled_since = None;
            return state.advance(view);
        }
        self.state
            .lock()
            .stalled_since
            .get_or_insert_with(Instant::now);
        // A node that is only cut off still serves the history that it has.
        match self.node.view(Freshness::Local, VIEW_MS_MAX).await {
            Ok(view) => self.state.lock().advance(view),
            // The server is about to end all streams, with the right reason.
            Err(Refusal::Stopping) => {}
            Err(_) => self.state.lock().lose_view(),
        }
        tokio::time::sleep(CUT_OFF_PAUSE).await;
    }
}

impl State {
    /// The view to wait for. Without subscriptions the view is released.
    fn next_change(&mut self) -> Option<Freshness> {
        if self.subscriptions == 0 {
            (self.latest, self.stalled_since) = (None, None);
            return None;
        }
        let seen = self.latest.as_ref().map(|latest| &latest.store);
        Some(Freshness::Change {
            revision: seen.map_or(0, Store::revision) + 1,
            rights_changed_at: seen.map_or(0, |seen| seen.rights().changed_at()),
        })
    }

    fn latest(&self) -> Result<Arc<View>, Status> {
        self.latest.clone().ok_or_else(|| Error::Unhealthy.into())
    }

    fn advance(&mut self, view: View) {
        let seen = self.latest.as_ref().map(|latest| &latest.store);
        if seen.is_some_and(|seen| seen.applied_index() > view.store.applied_index()) {
            return;
        }
        let from = seen.map_or(0, |seen| seen.revision() + 1);
        let seen_keys = seen.map_or(0, Store::key_count);
        if seen.is_some_and(|seen| seen.rights().changed_at() != view.store.rights().changed_at()) {
            self.wake_all(from);
        } else if from <= view.store.revision() {
            self.wake(self.index.woken(&view.store, from), from);
        }
        let removed = seen_keys.saturating_sub(view.store.key_count());
        let before = self.latest.replace(Arc::new(view));
        if removed > DROPPED_KEYS_MAX {
            tokio::task::spawn_blocking(move || drop(before));
        }
    }

    /// The watchers find no view, and end with an error.
    fn lose_view(&mut self) {
        if let Some(latest) = self.latest.take() {
            self.wake_all(latest.store.revision() + 1);
        }
    }

    fn wake_all(&mut self, from: u64) {
        let all: Vec<WatcherId> = self.watchers.keys().copied().collect();
        self.wake(all, from);
    }

    fn wake(&mut self, ids: impl IntoIterator<Item = WatcherId>, from: u64) {
        for id in ids {
            let Some(watcher) = self.watchers.get_mut(&id) else {
                continue;
            };
            match &mut watcher.standing {
                Standing::Due => {}
                Standing::Parked => watcher.wake(Woken {
                    id,
                    from,
                    proof: None,
                }),
                Standing::Proving(first) => _ = first.get_or_insert(from),
            }
        }
    }

    /// The view that the proof of a watcher reads. Without one the watcher is woken, and ends.
    fn begin_proof(&mut self, id: WatcherId, from: u64) -> Option<Arc<View>> {
        let watcher = self.watchers.get_mut(&id)?;
        watcher.standing = Standing::Proving(None);
        if self.latest.is_none() {
            let proof = None;
            watcher.wake(Woken { id, from, proof });
        }
        self.latest.clone()
    }

    /// The proof has read a view of this revision. The index has covered all later ones, which may have
    /// been dropped by now.
    fn end_proof(&mut self, id: WatcherId, resumed: Result<Resumed, NotKept>, revision: u64) {
        let latest = self
            .latest
            .as_ref()
            .map_or(revision, |view| view.store.revision());
        let Some(watcher) = self.watchers.get_mut(&id) else {
            return;
        };
        let from = match (&resumed, watcher.standing) {
            (Ok(Resumed { next, .. }), Standing::Proving(woken)) if *next > revision => {
                woken.unwrap_or(latest + 1)
            }
            (Ok(Resumed { next, .. }), _) => *next,
            (Err(_), _) => 0,
        };
        let proof = Some(resumed.map(|resumed| resumed.puts));
        watcher.wake(Woken { id, from, proof });
    }

    fn remove(&mut self, id: WatcherId) {
        let Some(Watcher { span, .. }) = self.watchers.remove(&id) else {
            return;
        };
        self.index.remove(&span, id);
        self.unproven.remove(id, &span);
    }
}

impl Watcher {
    fn wake(&mut self, woken: Woken) {
        self.standing = Standing::Due;
        self.mailbox.woken.lock().push(woken);
        self.mailbox.news.notify_one();
    }
}

impl Subscription {
    /// The hub's latest view. It may be a moment behind the node.
    pub(crate) fn latest(&self) -> Result<Arc<View>, Status> {
        self.hub.state.lock().latest()
    }

    /// As [`Subscription::latest`], with all that the node has applied.
    pub(crate) async fn present(&self) -> Result<Arc<View>, Status> {
        let applied = self.hub.node.standing().applied;
        // A replay can end without another entry.
        let is_present =
            |view: &Arc<View>| view.store.applied_index() >= applied && !view.has_old_keys;
        if let Some(view) = self.latest().ok().filter(is_present) {
            return Ok(view);
        }
        let view = self.hub.node.view(Freshness::Local, VIEW_MS_MAX).await;
        self.hub
            .state
            .lock()
            .advance(view.map_err(refusals::of_refusal)?);
        self.latest()
    }

    /// Adds a watcher that is due.
    pub(crate) fn add(&mut self, span: &Span) -> Result<WatcherId, Status> {
        let limit = self.hub.node.standing().watchers_max;
        let slot = self
            .hub
            .account
            .add_watcher(self.user.principal.borrowed(), limit);
        let slot = slot.map_err(|refusal| {
            if refusal == Limit::Watchers.overloaded(limit as u64) {
                Error::TooManyRequests.into()
            } else {
                Status::resource_exhausted(format!("kvd: {refusal}"))
            }
        })?;
        let mut state = self.hub.state.lock();
        state.last_id += 1;
        let id = state.last_id;
        state.index.add(span, id);
        let watcher = Watcher {
            span: span.clone(),
            mailbox: self.mailbox.clone(),
            standing: Standing::Due,
            _slot: slot,
        };
        state.watchers.insert(id, watcher);
        self.ids.insert(id);
        Ok(id)
    }

    pub(crate) fn remove(&mut self, id: WatcherId) {
        self.ids.remove(&id);
        self.hub.state.lock().remove(id);
    }

    /// Parks a watcher that has had all changes before `next`, and was checked against the rights of
    /// this log index. Returns `false` if it stays due, because the hub has more already.
    pub(crate) fn park(&self, id: WatcherId, next: u64, rights_changed_at: u64) -> bool {
        let mut state = self.hub.state.lock();
        let latest = state.latest.as_ref();
        let has_caught_up = latest.is_some_and(|view| {
            view.store.revision() < next && view.store.rights().changed_at() == rights_changed_at
        });
        if let Some(watcher) = state.watchers.get_mut(&id) {
            watcher.standing = if has_caught_up {
                Standing::Parked
            } else {
                Standing::Due
            };
        }
        has_caught_up
    }

    /// Orders the proof for a due watcher whose next revision was dropped. It is woken with the outcome.
    /// A short proof does not wait behind long ones.
    pub(crate) fn prove(&self, id: WatcherId, span: &Span, next: u64) {
        let mut state = self.hub.state.lock();
        if let Some(view) = &state.latest
            && let Some(resumed) = Steps::at_most(SHORT_PROOF_STEPS).run(async |steps| {
                Proofs::default()
                    .resume(&view.store, span, next, steps)
                    .await
            })
        {
            let revision = view.store.revision();
            return state.end_proof(id, resumed, revision);
        }
        let latest = state.latest.as_ref();
        let steps = latest.map_or(0, |view| view.store.records_in(span));
        state
            .unproven
            .push(id, span, next, steps.max(SHORT_PROOF_STEPS));
        self.hub.proof_wanted.notify_one();
    }

    /// The hub's latest revision, and the watchers that have become due up to it.
    pub(crate) fn take_woken(&self) -> Result<(u64, Vec<Woken>), Status> {
        let state = self.hub.state.lock();
        let woken = std::mem::take(&mut *self.mailbox.woken.lock());
        Ok((state.latest()?.store.revision(), woken))
    }

    /// Waits until a watcher may have become due.
    pub(crate) async fn news(&self) {
        self.mailbox.news.notified().await;
    }

    /// Waits for the first revision from `from` on that changes a key of these spans. If the
    /// history does not reach back to `from`, the latest revision counts as that one. `authorize`
    /// is asked at the beginning and whenever the rights change.
    pub(crate) async fn next_change(
        &mut self,
        spans: &[Span],
        from: u64,
        authorize: impl Fn(&View) -> Result<(), Status>,
    ) -> Result<u64, Status> {
        let ids = spans.iter().map(|span| self.add(span));
        let ids: Vec<WatcherId> = ids.collect::<Result<_, _>>()?;
        let mut next = from;
        let found = loop {
            let view = self.latest()?;
            authorize(&view)?;
            if let Some(found) = first_change_of_any(&view.store, spans, next).await {
                break found;
            }
            next = next.max(view.store.revision() + 1);
            let rights = view.store.rights().changed_at();
            drop(view);
            if ids.iter().all(|id| self.park(*id, next, rights)) {
                next = next.max(self.first_woken().await?);
            }
        };
        ids.into_iter().for_each(|id| self.remove(id));
        Ok(found)
    }

    /// Waits until watchers are due, and returns the revision from which on they must look.
    async fn first_woken(&self) -> Result<u64, Status> {
        loop {
            let (_, woken) = self.take_woken()?;
            let own = woken.iter().filter(|it| self.ids.contains(&it.id));
            match own.map(|it| it.from).min() {
                Some(from) => return Ok(from),
                None => self.news().await,
            }
        }
    }
}

async fn first_change_of_any(store: &Store, spans: &[Span], from: u64) -> Option<u64> {
    let mut time_slice = TimeSlice::begin();
    let mut first = None;
    for span in spans {
        let Ok(found) = first_change(store, span, from, &mut time_slice).await else {
            return Some(store.revision());
        };
        first = first.into_iter().chain(found).min();
    }
    first
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut state = self.hub.state.lock();
        state.subscriptions -= 1;
        self.ids.iter().for_each(|id| state.remove(*id));
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use kvd_api::auth::{Principal, Role};

    use super::*;

    #[test]
    fn watcher_that_ends_before_its_proof_leaves_no_key_behind() {
        let (mut state, key) = (State::default(), Bytes::from(vec![1; 100]));
        let slot = Account::default().add_watcher(Principal::new(Role::Admin, "").borrowed(), 1);
        let watcher = Watcher {
            span: Span::From(key.clone()),
            mailbox: Arc::default(),
            standing: Standing::Due,
            _slot: slot.unwrap(),
        };
        state.unproven.push(1, &watcher.span, 1, 1);
        state.watchers.insert(1, watcher);
        state.remove(1);
        assert!(key.is_unique());
    }
}
