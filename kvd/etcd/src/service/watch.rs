//! The service `Watch`: one stream with many watchers.
//!
//! A stream works in rounds. A round has a revision, and ends when every watcher has had all its
//! events up to that revision and none after it. Progress is reported only between rounds, so it is
//! neither above an event that is still to come nor below one that was sent. A watcher that waits for a
//! proof takes no part in rounds, and holds back the progress of its stream.

mod recent;
mod watcher;

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use futures_util::FutureExt;
use kvd_account::Kind;
use kvd_etcd_proto::{ResponseHeader, WatchCreateRequest, WatchHead, WatchRequest};
use tokio::time::{Instant, sleep_until};
use tonic::Status;

pub(crate) use self::recent::Recent;
use self::watcher::{Served, Watcher};
use crate::call::Call;
use crate::hub::{Subscription, WatcherId};
use crate::metrics::code_name;
use crate::wire::{Answer, Encoding, Incoming, Sink};

/// The time after which quiet watchers with `progress_notify` hear of the revision.
const NOTIFY_AFTER: Duration = Duration::from_secs(5);

/// The memory of a watcher in all tables, without its keys.
const WATCHER_BYTES: usize = 768;

/// The id in answers that are about no single watcher.
const NO_WATCHER: i64 = -1;

const ASSURED_WATCHERS: usize = 16;
const NO_MEMORY: &str = "kvd: the memory budget of this node allows no more watchers";

pub(crate) async fn watch(call: &Call, requests: Incoming, sink: &mut Sink) -> Result<(), Status> {
    let mut stream = Stream {
        call,
        sink,
        requests: Some(requests),
        subscription: call.shared.hub.subscribe(call.user.clone()).await?,
        watchers: HashMap::new(),
        ids: HashMap::new(),
        next_name: 0,
        revision: 0,
        round: VecDeque::new(),
        later: Vec::new(),
        progress_from: None,
        notify_at: next_notice(call),
    };
    // The work is boxed, so that a stream is small while it waits.
    while Box::pin(stream.work()).await? {
        stream.wait().await?;
    }
    Ok(())
}

fn next_notice(call: &Call) -> Instant {
    Instant::now()
        + call
            .shared
            .node
            .flags()
            .map_or(NOTIFY_AFTER, |it| it.notify_after)
}

/// Refuses each watcher of a stream that has no user. Libraries log in again after such an answer,
/// but give up if the stream fails.
pub(crate) async fn refuse_all(
    encoding: Encoding,
    mut requests: Incoming,
    sink: &mut Sink,
    status: &Status,
) -> Result<(), Status> {
    let refusal = WatchHead {
        header: Some(ResponseHeader::default()),
        watch_id: NO_WATCHER,
        created: true,
        canceled: true,
        cancel_reason: reason(status),
        ..WatchHead::default()
    };
    while let Some(request) = requests.next::<WatchRequest>().await? {
        if request.create_request.is_some() {
            sink.send(Answer::new(encoding, &refusal)).await?;
        }
    }
    Ok(())
}

struct Stream<'a> {
    call: &'a Call,
    sink: &'a mut Sink,
    /// `None` when the client has sent all. Its watchers go on.
    requests: Option<Incoming>,
    subscription: Subscription,
    watchers: HashMap<WatcherId, Watcher>,
    /// The watchers by the names that the client uses.
    ids: HashMap<i64, WatcherId>,
    next_name: i64,
    /// The revision of the round.
    revision: u64,
    /// The watchers that this round has not finished. They take turns.
    round: VecDeque<WatcherId>,
    /// The watchers that are due in the next round.
    later: Vec<WatcherId>,
    /// The client has asked for progress, and must not hear of a lower revision than this.
    progress_from: Option<u64>,
    notify_at: Instant,
}

impl Stream<'_> {
    /// Whether nothing can ever be sent again. jetcd leaves such a stream behind for each watcher.
    fn is_over(&self) -> bool {
        self.requests.is_none() && self.watchers.is_empty() && self.progress_from.is_none()
    }

    /// Does all that is due. Returns whether more can come.
    async fn work(&mut self) -> Result<bool, Status> {
        while !self.is_over() {
            tokio::task::coop::consume_budget().await;
            if let Some(request) = next_request(&mut self.requests).now_or_never() {
                self.handle(request?).await?;
            }
            if let Some(id) = self.round.pop_front() {
                self.serve(id).await?;
                continue;
            }
            self.report_progress().await?;
            self.sink.flush().await?;
            if !self.begin_round()? {
                break;
            }
        }
        Ok(!self.is_over())
    }

    /// Waits for a request, a change, or the time to report progress.
    async fn wait(&mut self) -> Result<(), Status> {
        tokio::select! {
            request = next_request(&mut self.requests) => Box::pin(self.handle(request?)).await?,
            () = self.subscription.news() => {}
            () = sleep_until(self.notify_at) => {}
        }
        self.begin_round().map(drop)
    }

    /// Returns whether anything has happened since the last round.
    fn begin_round(&mut self) -> Result<bool, Status> {
        let (revision, woken) = self.subscription.take_woken()?;
        for woken in woken {
            if let Some(watcher) = self.watchers.get_mut(&woken.id) {
                self.round.push_back(woken.id);
                watcher.wake(woken);
            }
        }
        self.round.extend(self.later.drain(..));
        let is_new = std::mem::replace(&mut self.revision, revision) != revision;
        Ok(is_new || !self.round.is_empty())
    }

    /// Sends the next message of a watcher.
    async fn serve(&mut self, id: WatcherId) -> Result<(), Status> {
        // A client that does not read must not keep a view.
        self.sink.ready().await?;
        let Some(watcher) = self.watchers.get_mut(&id) else {
            return Ok(());
        };
        let view = self.subscription.latest()?;
        let rights = view.store.rights().changed_at();
        match watcher
            .serve(self.call, view, self.revision, self.sink)
            .await?
        {
            Served::Ended(response) => {
                self.remove(id);
                return self.send(response).await;
            }
            Served::Unproven => self.subscription.prove(id, &watcher.span, watcher.next),
            Served::Partly => self.round.push_back(id),
            Served::Wholly if self.subscription.park(id, watcher.next, rights) => {}
            Served::Wholly => self.later.push(id),
        }
        Ok(())
    }

    async fn report_progress(&mut self) -> Result<(), Status> {
        let revision = self.revision;
        let has_begun = |watcher: &Watcher| watcher.has_begun(revision);
        let is_due = |from: &mut u64| *from <= revision && self.watchers.values().all(has_begun);
        if self.progress_from.take_if(is_due).is_some() {
            self.send(self.about(NO_WATCHER, revision)).await?;
        }
        if Instant::now() < self.notify_at {
            return Ok(());
        }
        self.notify_at = next_notice(self.call);
        let watchers = self.watchers.values_mut();
        let quiet = watchers.filter_map(|it| it.is_to_notify(revision).then_some(it.name));
        for name in quiet.collect::<Vec<_>>() {
            self.send(self.about(name, revision)).await?;
        }
        Ok(())
    }

    async fn handle(&mut self, request: Option<WatchRequest>) -> Result<(), Status> {
        let Some(request) = request else {
            self.requests = None;
            return Ok(());
        };
        let view = self.subscription.present().await?;
        let present = view.store.revision();
        if let Some(create) = request.create_request {
            let mut watcher = Watcher::new(&create, &view.store);
            let allowed = watcher.authorize(self.call, &view)?;
            drop(view);
            let added = allowed.and_then(|()| {
                watcher.name = self.name_for(&create, &watcher)?;
                let bytes = WATCHER_BYTES + 2 * (create.key.len() + create.range_end.len());
                let holder = &self.call.holder;
                // Clients take a refusal as final, so the first watchers of a stream get none.
                if self.watchers.len() >= ASSURED_WATCHERS && !holder.may_take(Kind::Watcher, bytes)
                {
                    holder.account().note_turned_away();
                    return Err(NO_MEMORY.to_owned());
                }
                watcher.charge = Some(holder.charge(Kind::Watcher, bytes));
                self.add(watcher)
            });
            return self.send(self.created(added, present)).await;
        }
        drop(view);
        if request.progress_request.is_some() {
            self.progress_from.get_or_insert(present);
        }
        match request.cancel_request {
            Some(cancel) => self.cancel(cancel.watch_id, present).await,
            None => Ok(()),
        }
    }

    /// The name of a new watcher, or the reason to refuse it.
    fn name_for(&mut self, create: &WatchCreateRequest, watcher: &Watcher) -> Result<i64, String> {
        if watcher.span.is_empty() {
            return Err("mvcc: watcher range is empty".to_owned());
        }
        if create.watch_id != 0 {
            return if self.ids.contains_key(&create.watch_id) {
                Err("mvcc: duplicate watch ID provided on the WatchStream".to_owned())
            } else {
                Ok(create.watch_id)
            };
        }
        while self.ids.contains_key(&self.next_name) {
            self.next_name += 1;
        }
        self.next_name += 1;
        Ok(self.next_name - 1)
    }

    /// Returns the name of the watcher.
    fn add(&mut self, watcher: Watcher) -> Result<i64, String> {
        let id = self.subscription.add(&watcher.span);
        let (id, name) = (id.map_err(|status| reason(&status))?, watcher.name);
        self.ids.insert(name, id);
        self.watchers.insert(id, watcher);
        self.round.push_back(id);
        Ok(name)
    }

    /// etcd does not answer the cancellation of an unknown watcher.
    async fn cancel(&mut self, name: i64, present: u64) -> Result<(), Status> {
        let Some(&id) = self.ids.get(&name) else {
            return Ok(());
        };
        self.remove(id);
        let mut response = self.about(name, present);
        response.canceled = true;
        self.send(response).await
    }

    fn remove(&mut self, id: WatcherId) {
        self.subscription.remove(id);
        if let Some(watcher) = self.watchers.remove(&id) {
            self.ids.remove(&watcher.name);
        }
    }

    fn created(&self, added: Result<i64, String>, present: u64) -> WatchHead {
        WatchHead {
            created: true,
            canceled: added.is_err(),
            cancel_reason: added.clone().err().unwrap_or_default(),
            ..self.about(added.unwrap_or(NO_WATCHER), present)
        }
    }

    fn about(&self, name: i64, revision: u64) -> WatchHead {
        WatchHead {
            header: self.call.header(revision),
            watch_id: name,
            ..WatchHead::default()
        }
    }

    async fn send(&mut self, response: WatchHead) -> Result<(), Status> {
        self.sink.queue(self.call.answer(&response)).await
    }
}

/// Never ends once the client is known to have sent all.
async fn next_request(requests: &mut Option<Incoming>) -> Result<Option<WatchRequest>, Status> {
    match requests {
        Some(incoming) => incoming.next().await,
        None => std::future::pending().await,
    }
}

/// A status as Go prints it. Clients compare this text.
fn reason(status: &Status) -> String {
    let (code, text) = (code_name(status.code()), status.message());
    format!("rpc error: code = {code} desc = {text}")
}
