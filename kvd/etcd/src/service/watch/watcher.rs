//! Reads the events of one watcher from views, a message at a time.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use kvd_account::{Charge, TimeSlice};
use kvd_api::limits::CommandLimits;
use kvd_api::span::Span;
use kvd_etcd_proto::{FilterType, WatchCreateRequest, WatchHead, WatchResponse};
use kvd_read::{Events, Filter, Puts};
use kvd_store::history::{Event, NotKept, Visits};
use kvd_store::store::Store;
use kvd_store::view::View;
use tonic::{Code, Status};

use super::reason;
use super::recent::Asked;
use crate::call::Call;
use crate::hub::Woken;
use crate::refusals::of_lost_revision;
use crate::service::keys;
use crate::wire::{Element as _, Field, List, Out, ShownEvent, Sink};

const EVENTS: Field = Field::repeated(11, "events");

/// Several revisions share a message up to this size. It takes no further one when it is half full.
const MESSAGE_BYTES: usize = 24 << 10;

/// A revision of more bytes is split, for a watcher that allows it.
const FRAGMENT_BYTES: usize = 2 << 20;

/// About what an event takes in protobuf beside its key and value.
const EVENT_BYTES: usize = 24;

type Steps<'a> = Result<Visits<'a, (u64, Option<Event<'a>>)>, NotKept>;

pub(super) struct Watcher {
    /// The id that the client uses.
    pub(super) name: i64,
    pub(super) span: Span,
    /// The revision that the client has asked for; 0 for none.
    start: u64,
    /// The first revision that it has not had.
    pub(super) next: u64,
    dropped: Dropped,
    filter: Filter,
    may_fragment: bool,
    wants_progress: bool,
    /// It has had no event since the last notification was due.
    is_quiet: bool,
    /// Its memory, once it is added.
    pub(super) charge: Option<Charge>,
}

/// What a watcher has to do about revisions that are not kept any more.
enum Dropped {
    Nothing,
    /// Its start was dropped before it was created, or the hub is making its proof.
    Unproven,
    /// It gets these first. The Go client resumes at the revision at which it has created the watcher,
    /// not after it. So it asks for its own write again if it has watched a key right after writing it.
    Puts(Box<Puts>),
    Missed,
}

/// How far a watcher has come in its round.
pub(super) enum Served {
    /// It needs a proof.
    Unproven,
    Partly,
    Wholly,
    /// It cannot go on. This is its last message.
    Ended(WatchHead),
}

/// The events of the next message. Its measurement finds out where it ends. A large revision gets a
/// message of its own.
struct Message {
    events: Events,
    /// The last revision that it covers.
    through: OnceLock<u64>,
}

/// Dropped puts, and a view that shows them.
struct PutsIn(Box<Puts>, Arc<View>);

impl Watcher {
    pub(super) fn new(create: &WatchCreateRequest, store: &Store) -> Watcher {
        let key = if create.key.is_empty() {
            &[0][..]
        } else {
            &create.key
        };
        let has_filter = |filter: FilterType| create.filters.contains(&(filter as i32));
        let start = keys::revision(create.start_revision);
        Watcher {
            name: create.watch_id,
            span: keys::span(bound(key), bound(&create.range_end)),
            start,
            next: if create.start_revision == 0 {
                store.revision() + 1
            } else {
                start
            },
            dropped: if create.start_revision != 0 && start < store.oldest_change() {
                Dropped::Unproven
            } else {
                Dropped::Nothing
            },
            filter: Filter {
                puts: !has_filter(FilterType::NoPut),
                deletes: !has_filter(FilterType::NoDelete),
                previous: create.prev_kv,
            },
            may_fragment: create.fragment,
            wants_progress: create.progress_notify,
            is_quiet: true,
            charge: None,
        }
    }

    /// Whether progress to this revision may be reported. A client resumes from it, so it must not
    /// lie before the watcher's start.
    pub(super) fn has_begun(&self, revision: u64) -> bool {
        matches!(self.dropped, Dropped::Nothing)
            && self.start <= revision
            && self.next <= revision + 1
    }

    pub(super) fn wake(&mut self, woken: Woken) {
        self.next = self.next.max(woken.from);
        match woken.proof {
            None => {}
            Some(Ok(Some(puts))) if self.filter.puts => self.dropped = Dropped::Puts(puts.into()),
            Some(Ok(_)) => self.dropped = Dropped::Nothing,
            Some(Err(_)) => self.dropped = Dropped::Missed,
        }
    }

    /// Whether a progress notification is due. Called once in each interval.
    pub(super) fn is_to_notify(&mut self, revision: u64) -> bool {
        let was_quiet = std::mem::replace(&mut self.is_quiet, true);
        self.wants_progress && was_quiet && self.has_begun(revision)
    }

    /// The inner error is the reason to end this watcher. The outer one ends the stream, so that the
    /// client asks another node.
    pub(super) fn authorize(&self, call: &Call, view: &View) -> Result<Result<(), String>, Status> {
        match call.may_read(view, &self.span) {
            Err(status) if status.code() == Code::Unavailable => Err(status),
            decided => Ok(decided.map_err(|status| reason(&status))),
        }
    }

    /// Sends the next message, with events up to `last` at most.
    pub(super) async fn serve(
        &mut self,
        call: &Call,
        view: Arc<View>,
        last: u64,
        sink: &mut Sink,
    ) -> Result<Served, Status> {
        if let Err(reason) = self.authorize(call, &view)? {
            return Ok(Served::Ended(self.refused(call, reason)));
        }
        match std::mem::replace(&mut self.dropped, Dropped::Nothing) {
            Dropped::Nothing if self.next >= view.store.oldest_held_change() => {}
            Dropped::Nothing | Dropped::Unproven => {
                self.dropped = Dropped::Unproven;
                return Ok(Served::Unproven);
            }
            Dropped::Puts(puts) => {
                return Box::pin(self.send_puts(call, PutsIn(puts, view), sink)).await;
            }
            Dropped::Missed => return Ok(Served::Ended(self.compacted(call, &view))),
        }
        let Some(through) = self.send_events(call, view, last, sink).await? else {
            self.next = self.next.max(last + 1);
            return Ok(Served::Wholly);
        };
        (self.next, self.is_quiet) = (through + 1, false);
        Ok(if through < last {
            Served::Partly
        } else {
            Served::Wholly
        })
    }

    /// Ends the watcher if they do not fit into a message, or a later cut has dropped some of them.
    async fn send_puts(
        &self,
        call: &Call,
        puts: PutsIn,
        sink: &mut Sink,
    ) -> Result<Served, Status> {
        let compacted = Served::Ended(self.compacted(call, &puts.1));
        let Puts {
            revision,
            count,
            bytes,
            ..
        } = *puts.0;
        if bytes + count * EVENT_BYTES > FRAGMENT_BYTES {
            return Ok(compacted);
        }
        let listed = call.lister().list(EVENTS, puts).await?;
        if listed.count < count {
            return Ok(compacted);
        }
        sink.send(call.answer(&self.head(call, revision)).with_list(listed))
            .await?;
        Ok(Served::Partly)
    }

    fn head(&self, call: &Call, revision: u64) -> WatchHead {
        WatchHead {
            header: call.header(revision),
            watch_id: self.name,
            ..WatchHead::default()
        }
    }

    /// Returns the last revision that the message covers; `None` if there is no event.
    async fn send_events(
        &self,
        call: &Call,
        view: Arc<View>,
        last: u64,
        sink: &mut Sink,
    ) -> Result<Option<u64>, Status> {
        let head = |through| self.head(call, through);
        let asked = Asked {
            view: Arc::downgrade(&view),
            span: self.span.clone(),
            revisions: self.next..=last,
            filter: self.filter,
            encoding: call.encoding,
        };
        let recent = &call.shared.recent_events;
        // While memory is short, the lister decides how much is encoded ahead.
        let found = recent.find(&asked).filter(|_| sink.has_room());
        let (through, listed) = if let Some(found) = found {
            drop(view);
            found
        } else {
            let events = Events {
                view,
                span: self.span.clone(),
                revisions: self.next..=last,
                filter: self.filter,
            };
            let message = Arc::new(Message {
                events,
                through: OnceLock::new(),
            });
            let listed = call.lister().list(EVENTS, message.clone()).await?;
            let through = *message.through.get().expect("it was measured");
            if listed.count == 0 {
                return Ok(None);
            }
            if self.may_fragment && listed.bytes > FRAGMENT_BYTES {
                send_fragments(message.steps(), call, head(through), sink).await?;
                return Ok(Some(through));
            }
            recent.keep(asked, through, &listed);
            (through, listed)
        };
        sink.queue(call.answer(&head(through)).with_list(listed))
            .await?;
        Ok(Some(through))
    }

    /// The header has the last revision that the watcher has had, because a client may go on from
    /// there.
    fn refused(&self, call: &Call, cancel_reason: String) -> WatchHead {
        let next = match &self.dropped {
            Dropped::Puts(puts) => puts.revision,
            Dropped::Nothing | Dropped::Unproven | Dropped::Missed => self.next,
        };
        WatchHead {
            canceled: true,
            cancel_reason,
            ..self.head(call, next.saturating_sub(1))
        }
    }

    fn compacted(&self, call: &Call, view: &View) -> WatchHead {
        WatchHead {
            canceled: true,
            compact_revision: view.store.oldest_change().cast_signed(),
            ..self.head(call, 0)
        }
    }
}

/// A copy that does not keep the whole request. It is cut one byte after the longest key, so that
/// it selects the same keys.
fn bound(given: &[u8]) -> Bytes {
    Bytes::copy_from_slice(&given[..given.len().min(CommandLimits::CEILING.key_bytes + 1)])
}

async fn send_fragments(
    steps: Steps<'_>,
    call: &Call,
    head: WatchHead,
    sink: &mut Sink,
) -> Result<(), Status> {
    let (mut time_slice, mut bytes) = (TimeSlice::begin(), 0);
    let _view = sink.holder.keep_view();
    sink.flush().await?;
    let part = |events, fragment| WatchResponse {
        header: head.header.clone(),
        watch_id: head.watch_id,
        events,
        fragment,
        ..WatchResponse::default()
    };
    let mut events = Vec::new();
    for (revision, event) in steps.map_err(of_lost_revision)? {
        time_slice.step().await;
        let Some(event) = event else { continue };
        let event = ShownEvent::new(revision, event);
        // An event needs a few bytes to announce itself, and a short one more than that in memory.
        let size = (event.size() + 4).max(size_of::<kvd_etcd_proto::Event>());
        if bytes + size > FRAGMENT_BYTES / 2 && bytes > 0 {
            sink.send_long(call.encoding, part(std::mem::take(&mut events), true))
                .await?;
            bytes = 0;
        }
        bytes += size;
        sink.reserve(FRAGMENT_BYTES).await?;
        events.push(event.to_message());
    }
    sink.send_long(call.encoding, part(events, false)).await
}

impl Message {
    fn steps(&self) -> Steps<'_> {
        let through = self.through.get().copied().unwrap_or(u64::MAX);
        Ok(Box::new(
            self.events
                .steps()?
                .take_while(move |(revision, _)| *revision <= through),
        ))
    }

    /// Returns the last revision that the message covers.
    async fn measure(&self, out: &mut Out<'_>) -> Result<u64, Status> {
        // The revision of the last event, and what came before that revision.
        let (mut present, mut before) = (0, out.mark());
        for (revision, event) in self.events.steps().map_err(of_lost_revision)? {
            out.time_slice.step().await;
            let Some(event) = event else { continue };
            if std::mem::replace(&mut present, revision) != revision {
                before = out.mark();
            }
            let event = ShownEvent::new(revision, event);
            let is_full = before.bytes >= MESSAGE_BYTES / 2
                || out.mark().bytes + event.size() > MESSAGE_BYTES;
            if before.count > 0 && is_full {
                out.rewind(before);
                return Ok(revision - 1);
            }
            out.push(&event).await?;
        }
        Ok(*self.events.revisions.end())
    }
}

async fn write_events(steps: Steps<'_>, out: &mut Out<'_>) -> Result<bool, Status> {
    for (revision, event) in steps.map_err(of_lost_revision)? {
        if let Some(event) = event {
            out.push(&ShownEvent::new(revision, event)).await?;
        }
        out.time_slice.step().await;
    }
    Ok(false)
}

impl List for Arc<Message> {
    fn write<'a>(&'a self, out: &'a mut Out<'_>) -> BoxFuture<'a, Result<bool, Status>> {
        if self.through.get().is_some() {
            return Box::pin(write_events(self.steps(), out));
        }
        Box::pin(async {
            let through = self.measure(out).await?;
            self.through.get_or_init(|| through);
            Ok(false)
        })
    }
}

impl List for PutsIn {
    fn write<'a>(&'a self, out: &'a mut Out<'_>) -> BoxFuture<'a, Result<bool, Status>> {
        Box::pin(write_events(self.0.steps(&self.1.store), out))
    }
}
