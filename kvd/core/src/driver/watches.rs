//! Requests that wait for changes.
//!
//! A node remembers a watcher only while a request of it waits. The position is in the request, so
//! any node can answer the next one.
//!
//! After each turn, the changed keys are looked up among the waiting requests. Only the matching
//! requests read the history, from the first revision of the turn on, and [a portion at a
//! time](Backlog).

mod progress;
mod views;

use std::collections::{BTreeMap, BTreeSet};

use kvd_account::{Charge, WatcherSlot};
use kvd_api::access::Access;
use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::history::{Changes, Position, WatchQuery};
use kvd_api::limits::{self, CommandLimits};
use kvd_api::protocol::{Refusal, Response};
use kvd_api::span::Span;
use kvd_read::pages::{self, Work};
use kvd_read::{Backlog, Proofs, WatchIndex};
use raft_core::{ReadId, ReadState};

use self::progress::Progress;
use self::views::AwaitedViews;
use super::ClientId;
use super::history;
use super::reads::requester::Requester;
use super::replica::Replica;
use super::time::{Tick, Uptime};

/// The work of comparing a changed key with a range, as bytes of an answer.
const VISIT_BYTES: usize = 8;

/// The same for a step of the proof that dropped revisions had nothing for a watcher. It looks up a
/// past record.
const PROOF_STEP_BYTES: usize = 256;

/// Election timeouts without a leader after which watchers are sent to other nodes: this one may be
/// cut off.
const PATIENCE_TIMEOUTS: u64 = 3;

/// Ids grow in the order of arrival.
type WaitId = u64;

/// Whether answers say who has made each change, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Authors {
    Hidden,
    Shown,
}

#[derive(Debug)]
pub(super) struct Waiting {
    by: Requester,
    query: WatchQuery,
    authors: Authors,
    /// The revision with which the client would ask another node.
    asked_from: u64,
    /// The history had its position when it arrived.
    has_begun: bool,
    deadline: Uptime,
    /// It has one from its first wait on.
    slot: Option<WatcherSlot>,
}

impl AsMut<Charge> for Waiting {
    fn as_mut(&mut self) -> &mut Charge {
        &mut self.by.charge
    }
}

impl Waiting {
    fn access(&self) -> Access<'_> {
        Access::new(self.by.operation, Some(&self.query.range))
    }

    fn authorize(&self, replica: &Replica) -> Result<(), Refusal> {
        self.by.authorize(Some(&self.query.range), replica)
    }

    fn take_slot(&mut self, replica: &Replica) -> Result<(), Refusal> {
        if self.slot.is_none() {
            let who = self.by.principal.borrowed();
            self.slot = Some(replica.account.add_watcher(who, replica.watchers_max)?);
        }
        Ok(())
    }

    fn response(&self, changes: Changes, replica: &Replica) -> Response {
        if self.authors == Authors::Hidden {
            return Response::Changes(changes);
        }
        let revisions = changes.changes.iter().map(|change| change.revision);
        let authors = revisions.map(|it| replica.store.authorship(it)).collect();
        Response::AuthoredChanges { changes, authors }
    }
}

/// All requests that wait for changes.
#[derive(Debug, Default)]
pub(super) struct Watches {
    waiting: BTreeMap<WaitId, Waiting>,
    deadlines: BTreeSet<(Uptime, WaitId)>,
    /// Each HTTP request is a client that leaves, which must not cost a look at all watchers.
    by_client: BTreeSet<(ClientId, WaitId)>,
    index: WatchIndex,
    proofs: Proofs,
    /// Requests that are new or match a change, and have not read the history yet.
    pub(super) due: Backlog<Waiting>,
    last: WaitId,
    /// All changes up to this revision were compared with all requests.
    seen: u64,
    /// All waiting requests were checked against the rights of this log index.
    rights_changed_at: u64,
    /// The beginning of the history at the last tick.
    oldest: u64,
    /// The last tick at which this node knew a leader.
    led_at: Tick,
    progress: Progress,
    views: AwaitedViews,
}

impl Watches {
    /// Answers a request, or keeps it until there are changes.
    pub(super) fn take(
        &mut self,
        by: Requester,
        query: WatchQuery,
        authors: Authors,
        timeout_ms: u32,
        replica: &mut Replica,
    ) {
        if let Err(refusal) = check(&query, &replica.options.limits) {
            return by.refuse(refusal, replica);
        }
        if let Some(why) = self.cut_off(replica) {
            let refusal = replica.elsewhere(why.into());
            return by.refuse(refusal, replica);
        }
        let request = Waiting {
            by,
            asked_from: query.from.revision,
            has_begun: replica.store.oldest_change() <= query.from.revision,
            query,
            authors,
            deadline: replica.deadline(timeout_ms),
            slot: None,
        };
        self.wake(replica);
        if let Some(request) = self.due.admit(request.by.client.0, request) {
            self.look(request, replica);
        }
    }

    /// Hands out a view as soon as the store has this revision, or rights of another log index.
    pub(super) fn take_view(
        &mut self,
        by: Requester,
        (revision, rights_changed_at): (u64, Option<u64>),
        timeout_ms: u32,
        replica: &mut Replica,
    ) {
        match self.cut_off(replica) {
            Some(why) if replica.store.revision() < revision => {
                by.refuse(replica.elsewhere(why.into()), replica);
            }
            _ => self.views.add(
                by,
                revision,
                rights_changed_at,
                replica.deadline(timeout_ms),
            ),
        }
    }

    /// Reads the history for a request. It is answered, or waits for the revisions after `seen`.
    fn look(&mut self, mut request: Waiting, replica: &mut Replica) {
        let mut work = Work::default();
        let found = request
            .authorize(replica)
            .and_then(|()| changes(&request, replica, &mut self.proofs, &mut work));
        self.due.spend((work.visits + 1) * VISIT_BYTES);
        self.due.spend(work.proof_steps * PROOF_STEP_BYTES);
        let response = match found {
            Ok(changes) if is_news(&changes) => request.response(changes, replica),
            Err(refusal) => Response::Refused(refusal),
            Ok(changes) => match request.take_slot(replica) {
                Ok(()) => {
                    (request.query.from, request.has_begun) = (changes.next, true);
                    request.by.charge.resize(0);
                    return self.add(request);
                }
                Err(refusal) => Response::Refused(refusal),
            },
        };
        if let Some((request, answer)) = self.due.count(request.by.client.0, request, response) {
            request.by.answer(answer, replica);
        }
    }

    /// Why this node may receive no more changes.
    fn cut_off(&self, replica: &Replica) -> Option<&'static str> {
        let patience = PATIENCE_TIMEOUTS * replica.options.election_timeout_ticks;
        match () {
            () if replica.is_outside() => Some("this node is not a member"),
            () if self.led_at + patience < replica.now => Some("this node knows no leader"),
            () if self.progress.is_stalled(replica) => Some("this node receives no changes"),
            () => None,
        }
    }

    /// Takes the core's answers to all reads; one of them may show that no change is missing.
    pub(super) fn note_reads(&mut self, confirmed: &[ReadState], failed: &[ReadId]) {
        self.progress.note_reads(confirmed, failed);
    }

    /// Answers a portion of the requests that have changes.
    pub(super) fn answer_changed(&mut self, replica: &mut Replica) {
        self.views.answer_reached(replica);
        self.end_without_right(replica);
        self.wake(replica);
        self.due.begin_portion(&replica.account);
        while let Some(request) = self.due.pop() {
            self.look(request, replica);
        }
        self.due.begin_portion(&replica.account);
    }

    /// Refuses the waiting requests whose right has ended.
    fn end_without_right(&mut self, replica: &mut Replica) {
        let changed_at = replica.store.rights().changed_at();
        if std::mem::replace(&mut self.rights_changed_at, changed_at) == changed_at {
            return;
        }
        let waiting = self.waiting.iter();
        let ended = waiting.filter(|(_, it)| {
            !replica
                .store
                .allows(it.by.principal.borrowed(), it.access())
        });
        let ended: Vec<WaitId> = ended.map(|(wait, _)| *wait).collect();
        for wait in ended {
            let request = self.remove(wait);
            self.due.push(request.by.client.0, request);
        }
    }

    /// Queues the requests that match the new revisions of the store.
    pub(super) fn wake(&mut self, replica: &Replica) {
        let newest = replica.store.revision();
        let seen = std::mem::replace(&mut self.seen, newest);
        if seen == newest || self.waiting.is_empty() {
            return;
        }
        // After a replacement by an older state, the history says nothing about what was seen.
        let from = if seen < newest { seen + 1 } else { 0 };
        for wait in self.index.woken(&replica.store, from) {
            let mut request = self.remove(wait);
            // Earlier revisions had nothing for this request, and may have been dropped since.
            request.query.from = request.query.from.max(Position::at(seen + 1));
            self.due.push(request.by.client.0, request);
        }
    }

    fn add(&mut self, waiting: Waiting) {
        self.last += 1;
        self.index.add(&Span::from(&waiting.query.range), self.last);
        self.deadlines.insert((waiting.deadline, self.last));
        self.by_client.insert((waiting.by.client, self.last));
        self.waiting.insert(self.last, waiting);
    }

    fn remove(&mut self, wait: WaitId) -> Waiting {
        let waiting = self.waiting.remove(&wait).expect("the request waits");
        self.deadlines.remove(&(waiting.deadline, wait));
        self.by_client.remove(&(waiting.by.client, wait));
        self.index.remove(&Span::from(&waiting.query.range), wait);
        waiting
    }

    pub(super) fn forget_client(&mut self, client: ClientId) {
        self.due.forget(client.0);
        let waits = self.by_client.range((client, 0)..=(client, WaitId::MAX));
        let waits: Vec<WaitId> = waits.map(|(_, wait)| *wait).collect();
        for wait in waits {
            self.remove(wait);
        }
    }

    /// Answers the requests that have timed out with their position, so that the next request need
    /// not scan the same revisions again.
    pub(super) fn expire(&mut self, replica: &mut Replica) {
        if replica.leader.is_some() {
            self.led_at = replica.now;
        }
        let has_watchers = !self.waiting.is_empty() || !self.views.is_empty();
        self.progress.tick(has_watchers, replica);
        if has_watchers && let Some(why) = self.cut_off(replica) {
            self.give_up(why, replica);
        }
        while let Some((deadline, wait)) = self.deadlines.first().copied()
            && deadline <= replica.uptime()
        {
            self.answer_position(wait, replica);
        }
        self.views.expire(replica);
        self.replace_dropped_positions(replica);
    }

    /// Answers the requests whose position has left the history. A client that kept it would be
    /// refused by the next node, although it has missed nothing.
    fn replace_dropped_positions(&mut self, replica: &mut Replica) {
        let oldest = replica.store.oldest_change();
        if std::mem::replace(&mut self.oldest, oldest) == oldest {
            return;
        }
        let waits = self.waiting.iter().filter(|(_, it)| it.asked_from < oldest);
        let waits: Vec<WaitId> = waits.map(|(wait, _)| *wait).collect();
        for wait in waits {
            self.answer_position(wait, replica);
        }
    }

    fn answer_position(&mut self, wait: WaitId, replica: &mut Replica) {
        let request = self.remove(wait);
        if let Err(refusal) = request.authorize(replica) {
            return request.by.refuse(refusal, replica);
        }
        let Waiting { by, query, .. } = request;
        let response = Response::Changes(Changes {
            changes: Vec::new(),
            next: query.from.max(Position::at(self.seen + 1)),
            revision: replica.store.revision(),
        });
        replica.answer(by.client, by.id, response);
    }

    /// Refuses all requests, because this node must not answer from its state.
    pub(super) fn give_up(&mut self, why: &str, replica: &mut Replica) {
        let waits: Vec<WaitId> = self.waiting.keys().copied().collect();
        let waiting: Vec<Waiting> = waits.into_iter().map(|wait| self.remove(wait)).collect();
        let watchers = self
            .due
            .take_all()
            .into_iter()
            .chain(waiting)
            .map(|it| it.by);
        for by in watchers.chain(self.views.take_all()) {
            let refusal = replica.elsewhere(why.to_owned());
            by.refuse(refusal, replica);
        }
    }
}

/// Refuses a range in which no key can ever change.
fn check(query: &WatchQuery, limits: &CommandLimits) -> Result<(), Refusal> {
    let range = &query.range;
    // This asks where the history begins, and needs no right to a key. It never waits.
    if *range == KeyRange::EMPTY && query.from.revision == 0 {
        return Ok(());
    }
    limits::check_query(limits, &RangeQuery::new(range.clone()))?;
    if matches!(range, KeyRange::Between { start, end } if start >= end) {
        let why = "the range is empty: its end must come after its first key".into();
        return Err(Refusal::BadRequest { why });
    }
    Ok(())
}

/// Whether an answer has changes, or ends before the newest revision: then the client must ask
/// again at once.
fn is_news(changes: &Changes) -> bool {
    !changes.changes.is_empty() || changes.next.revision <= changes.revision
}

fn changes(
    request: &Waiting,
    replica: &Replica,
    proofs: &mut Proofs,
    work: &mut Work,
) -> Result<Changes, Refusal> {
    if let Some(refusal) = history::without_history(replica) {
        return Err(refusal);
    }
    pages::changes(
        &replica.store,
        &request.query,
        &request.by.charge,
        request.has_begun,
        proofs,
        work,
    )
    .map_err(|kept| Refusal::NoSuchRevision {
        asked: request.query.from.revision,
        oldest: kept.oldest,
        newest: kept.newest,
    })
}

#[cfg(test)]
mod tests {
    use kvd_api::auth::Operation;

    use super::*;

    #[test]
    fn waiting_watch_is_refused_if_its_principal_lacks_the_right_when_it_is_answered() {
        let (mut watches, mut replica) = (Watches::default(), Replica::among(1));
        let waiting = || Waiting {
            slot: None,
            by: Requester::client(Operation::BackUp),
            query: WatchQuery::new(KeyRange::All, Position::at(1)),
            authors: Authors::Hidden,
            asked_from: 1,
            has_begun: true,
            deadline: Uptime(0),
        };
        watches.look(waiting(), &mut replica);
        watches.add(waiting());
        watches.answer_position(watches.last, &mut replica);
        let answers = format!("{:?}", replica.effects);
        assert_eq!(answers.matches("app may not").count(), 2, "{answers}");
    }
}
