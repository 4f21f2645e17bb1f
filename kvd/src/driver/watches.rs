//! Requests that wait for changes.
//!
//! A node remembers a watcher only while a request of it waits. The position is in the request, so
//! a slow watcher costs nothing, and any node can answer the next one.
//!
//! After each turn, the keys that were changed are looked up among the waiting requests. Only those
//! that they concern read the history, from the first revision of the turn on.

mod progress;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeBounds;

use bytes::Bytes;
use kvd_api::command::KeyRange;
use kvd_api::history::{Changes, Position, WatchQuery};
use kvd_api::protocol::{Refusal, Response};
use raft_core::{ReadId, ReadState};

use self::progress::Progress;
use super::ClientId;
use super::replica::Replica;

/// After this many new revisions all requests are looked at, instead of looking up each key.
const REVISIONS_MAX: u64 = 10_000;

/// Election timeouts without a leader after which watchers are sent to other nodes: this one may be
/// cut off.
const PATIENCE_TIMEOUTS: u64 = 3;

/// In the order of arrival.
type WaitId = u64;

#[derive(Debug)]
struct Waiting {
    client: ClientId,
    id: u64,
    query: WatchQuery,
    /// The revision with which the client would ask another node.
    asked_from: u64,
    deadline: u64,
}

/// All requests that wait for changes.
#[derive(Debug, Default)]
pub(super) struct Watches {
    waiting: BTreeMap<WaitId, Waiting>,
    deadlines: BTreeSet<(u64, WaitId)>,
    by_key: HashMap<Bytes, BTreeSet<WaitId>>,
    by_prefix: HashMap<Bytes, BTreeSet<WaitId>>,
    /// The lengths of the prefixes, and how many there are of each.
    prefix_lengths: BTreeMap<usize, usize>,
    /// Requests for other ranges, which are compared one by one.
    others: BTreeSet<WaitId>,
    last: WaitId,
    /// All changes up to this revision were compared with all requests.
    seen: u64,
    /// The beginning of the history at the last tick.
    oldest: u64,
    /// The last tick at which this node knew a leader.
    led_at: u64,
    progress: Progress,
}

impl Watches {
    /// Answers a request, or keeps it until there are changes.
    pub(super) fn take(
        &mut self,
        client: ClientId,
        id: u64,
        mut query: WatchQuery,
        timeout_ms: u32,
        replica: &mut Replica,
    ) {
        self.wake(replica);
        if let Some(why) = self.cut_off(replica) {
            let refusal = replica.elsewhere(why.into());
            return replica.refuse(client, id, refusal);
        }
        match look(&query, replica) {
            Ok(changes) if is_news(&changes) => {
                replica.answer(client, id, Response::Changes(changes));
            }
            Err(refusal) => replica.refuse(client, id, refusal),
            Ok(_) if self.waiting.len() >= replica.watchers_max => {
                let refusal = Refusal::Overloaded {
                    what: "watchers".into(),
                    limit: replica.watchers_max as u64,
                };
                replica.refuse(client, id, refusal);
            }
            Ok(changes) => {
                let asked_from = std::mem::replace(&mut query.from, changes.next).revision;
                let deadline = replica.deadline(timeout_ms);
                self.add(Waiting {
                    client,
                    id,
                    query,
                    asked_from,
                    deadline,
                });
            }
        }
    }

    /// Why this node may hear of no more changes.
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

    /// Answers the requests that the new revisions of the store concern.
    pub(super) fn wake(&mut self, replica: &mut Replica) {
        let newest = replica.store.revision();
        let seen = std::mem::replace(&mut self.seen, newest);
        if seen == newest || self.waiting.is_empty() {
            return;
        }
        let is_kept = replica.store.oldest_change() <= seen + 1;
        let woken = match newest.checked_sub(seen) {
            Some(1..=REVISIONS_MAX) if is_kept => self.concerned(seen + 1, replica),
            // The store was replaced, or has advanced a lot.
            _ => self.waiting.keys().copied().collect(),
        };
        for wait in woken {
            let waiting = self.waiting.get_mut(&wait).expect("the request waits");
            let query = &mut waiting.query;
            // Earlier revisions had nothing for this request, and may have been dropped since.
            query.from = query.from.max(Position::at(seen + 1));
            let response = match look(query, replica) {
                Ok(changes) if !is_news(&changes) => continue,
                Ok(changes) => Response::Changes(changes),
                Err(refusal) => Response::Refused(refusal),
            };
            let Waiting { client, id, .. } = self.remove(wait);
            replica.answer(client, id, response);
        }
    }

    /// The requests for one of the keys that were changed since a revision.
    fn concerned(&self, since: u64, replica: &Replica) -> BTreeSet<WaitId> {
        let mut concerned = BTreeSet::new();
        replica.store.for_changed_keys(since, |key| {
            concerned.extend(self.by_key.get(key).into_iter().flatten());
            for length in self
                .prefix_lengths
                .keys()
                .take_while(|it| **it <= key.len())
            {
                let waits = self.by_prefix.get(&key[..*length]);
                concerned.extend(waits.into_iter().flatten());
            }
            for wait in &self.others {
                let (start, end) = self.waiting[wait].query.range.bounds();
                let bounds = (
                    start.as_ref().map(|it| &it[..]),
                    end.as_ref().map(|it| &it[..]),
                );
                if RangeBounds::<[u8]>::contains(&bounds, key) {
                    concerned.insert(*wait);
                }
            }
        });
        concerned
    }

    fn add(&mut self, waiting: Waiting) {
        self.last += 1;
        let wait = self.last;
        match &waiting.query.range {
            KeyRange::Key(key) => {
                self.by_key.entry(key.clone()).or_default().insert(wait);
            }
            KeyRange::Prefix(prefix) => {
                *self.prefix_lengths.entry(prefix.len()).or_default() += 1;
                let waits = self.by_prefix.entry(prefix.clone()).or_default();
                waits.insert(wait);
            }
            KeyRange::Between { .. } | KeyRange::All => {
                self.others.insert(wait);
            }
        }
        self.deadlines.insert((waiting.deadline, wait));
        self.waiting.insert(wait, waiting);
    }

    fn remove(&mut self, wait: WaitId) -> Waiting {
        let waiting = self.waiting.remove(&wait).expect("the request waits");
        self.deadlines.remove(&(waiting.deadline, wait));
        match &waiting.query.range {
            KeyRange::Key(key) => forget(&mut self.by_key, key, wait),
            KeyRange::Prefix(prefix) => {
                forget(&mut self.by_prefix, prefix, wait);
                if let Some(count) = self.prefix_lengths.get_mut(&prefix.len()) {
                    *count -= 1;
                    if *count == 0 {
                        self.prefix_lengths.remove(&prefix.len());
                    }
                }
            }
            KeyRange::Between { .. } | KeyRange::All => {
                self.others.remove(&wait);
            }
        }
        waiting
    }

    pub(super) fn forget_client(&mut self, client: ClientId) {
        let waits = self.waiting.iter().filter(|(_, it)| it.client == client);
        let waits: Vec<WaitId> = waits.map(|(wait, _)| *wait).collect();
        for wait in waits {
            self.remove(wait);
        }
    }

    /// Answers the requests whose time is over with their position, so that the next one need not
    /// look at the same revisions again.
    pub(super) fn expire(&mut self, replica: &mut Replica) {
        if replica.leader.is_some() {
            self.led_at = replica.now;
        }
        self.progress.tick(!self.waiting.is_empty(), replica);
        if !self.waiting.is_empty()
            && let Some(why) = self.cut_off(replica)
        {
            self.give_up(why, replica);
        }
        while let Some((deadline, wait)) = self.deadlines.first().copied()
            && deadline <= replica.now
        {
            self.answer_position(wait, replica);
        }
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
        let Waiting {
            client, id, query, ..
        } = self.remove(wait);
        let response = Response::Changes(Changes {
            changes: Vec::new(),
            next: query.from.max(Position::at(self.seen + 1)),
            revision: replica.store.revision(),
        });
        replica.answer(client, id, response);
    }

    /// Refuses all requests, because this node must not answer from its state.
    pub(super) fn give_up(&mut self, why: &str, replica: &mut Replica) {
        let waits: Vec<WaitId> = self.waiting.keys().copied().collect();
        for wait in waits {
            let Waiting { client, id, .. } = self.remove(wait);
            let refusal = replica.elsewhere(why.to_owned());
            replica.refuse(client, id, refusal);
        }
    }
}

fn forget(waits: &mut HashMap<Bytes, BTreeSet<WaitId>>, key: &Bytes, wait: WaitId) {
    if let Some(of_key) = waits.get_mut(key) {
        of_key.remove(&wait);
        if of_key.is_empty() {
            waits.remove(key);
        }
    }
}

/// Whether an answer has changes, or ends before the newest revision: then the client must ask
/// again at once.
fn is_news(changes: &Changes) -> bool {
    !changes.changes.is_empty() || changes.next.revision <= changes.revision
}

fn look(query: &WatchQuery, replica: &Replica) -> Result<Changes, Refusal> {
    if let Some(refusal) = replica.without_history() {
        return Err(refusal);
    }
    replica
        .store
        .changes(query)
        .map_err(|kept| Refusal::NoSuchRevision {
            asked: query.from.revision,
            oldest: kept.oldest,
            newest: kept.newest,
        })
}
