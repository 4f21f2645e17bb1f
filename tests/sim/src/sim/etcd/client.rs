//! A simulated client or watcher of etcd's API. An [`Actor`](crate::sim::actor::Actor) carries its
//! requests.

use kvd_api::command::{Command, CommandResult, command_crc};
use kvd_api::envelope::SessionRef;
use kvd_api::protocol::{Request, Response};
use kvd_api::span::Span;
use kvd_store::Store;
use kvd_store::view::Freshness;
use rand::RngExt;
use rand::rngs::StdRng;

use super::{draw, read};
use crate::check::etcd::{Found, Query};
use crate::sim::Us;
use crate::sim::actor::{Sent, TIMEOUT_MS};

/// The longest pause of a client between two requests.
const REST_US: Us = 100_000;
/// Queries to each view.
const QUERIES: usize = 3;

/// The program, with everything that it was told.
#[derive(Debug)]
pub(in crate::sim) struct EtcdClient {
    next: Next,
    session: u128,
    sequence: u64,
    /// When the last attempt was sent.
    sent_at: Us,
    pub(super) writes: Vec<Written>,
    pub(super) views: Vec<Viewed>,
    /// Watches that it has ended by itself.
    pub(super) cancelled: u64,
}

#[derive(Debug)]
enum Next {
    Write(Command),
    Read(Freshness),
    /// Waits for the changes of a span from a revision on.
    Watch(Span, u64),
}

/// An acknowledged write.
#[derive(Debug)]
pub(super) struct Written {
    /// The name of the session, and the sequence number.
    pub(super) request: (u128, u64),
    pub(super) result: CommandResult,
    pub(super) answered_at: Us,
}

/// A view, and what was read from it.
#[derive(Debug)]
pub(super) struct Viewed {
    pub(super) freshness: Freshness,
    pub(super) sent_at: Us,
    pub(super) answered_at: Us,
    /// The last entry that the view includes.
    pub(super) index: u64,
    pub(super) revision: u64,
    pub(super) reads: Vec<(Query, Found)>,
}

impl EtcdClient {
    /// A client that writes and reads.
    pub(in crate::sim) fn writer(rng: &mut StdRng) -> EtcdClient {
        EtcdClient::new(write_or_read(0, rng), rng)
    }

    /// A client that opens one watch after the other.
    pub(in crate::sim) fn watcher(rng: &mut StdRng) -> EtcdClient {
        EtcdClient::new(Next::Watch(draw::span(rng), 1), rng)
    }

    fn new(next: Next, rng: &mut StdRng) -> EtcdClient {
        EtcdClient {
            next,
            session: rng.random(),
            sequence: 1,
            sent_at: 0,
            writes: Vec::new(),
            views: Vec::new(),
            cancelled: 0,
        }
    }

    /// The first revision that it has not seen, if it is a watcher.
    pub(in crate::sim) fn awaited_revision(&self) -> Option<u64> {
        match self.next {
            Next::Watch(_, from) => Some(from),
            Next::Write(_) | Next::Read(_) => None,
        }
    }

    /// The request of the attempt that is sent now.
    pub(in crate::sim) fn request(&mut self, now: Us) -> Sent {
        self.sent_at = now;
        let Next::Write(command) = &self.next else {
            return Sent::View(self.freshness());
        };
        let command = command.encode();
        Sent::Request(Request::Write {
            session: SessionRef::Named(self.session),
            sequence: self.sequence,
            done_below: self.sequence,
            crc: command_crc(&command),
            command,
            timeout_ms: TIMEOUT_MS,
        })
    }

    fn freshness(&self) -> Freshness {
        match self.next {
            Next::Read(freshness) => freshness,
            Next::Watch(_, from) => Freshness::Revision(from),
            Next::Write(_) => panic!("a write needs no view"),
        }
    }

    /// Takes the answer to a write. Returns the pause before the next request.
    pub(in crate::sim) fn answered(&mut self, now: Us, response: Response, rng: &mut StdRng) -> Us {
        let Response::Written { result, .. } = response else {
            panic!("{:?}: {response:?}", self.next);
        };
        self.next = write_or_read(result.revision, rng);
        self.writes.push(Written {
            request: (self.session, self.sequence),
            result,
            answered_at: now,
        });
        self.sequence += 1;
        // Without a pause, the next node often has not applied the write yet.
        rng.random_range(0..REST_US) * Us::from(rng.random::<bool>())
    }

    /// Reads from a view. Returns the pause before the next request.
    pub(in crate::sim) fn viewed(&mut self, now: Us, store: &Store, rng: &mut StdRng) -> Us {
        let (freshness, revision) = (self.freshness(), store.revision());
        let reads = if let Next::Watch(span, from) = &self.next {
            vec![self.watch(span.clone(), *from, store, rng)]
        } else {
            self.next = write_or_read(revision, rng);
            let queries = (0..QUERIES).map(|_| draw::query(revision, rng));
            queries.map(|query| with_answer(query, store)).collect()
        };
        self.views.push(Viewed {
            freshness,
            sent_at: self.sent_at,
            answered_at: now,
            index: store.applied_index(),
            revision,
            reads,
        });
        rng.random_range(0..REST_US)
    }

    /// Takes the new changes, and moves on. A view without any is a report of progress.
    fn watch(&mut self, span: Span, from: u64, store: &Store, rng: &mut StdRng) -> (Query, Found) {
        let (query, found) = with_answer(Query::Events(span.clone(), from), store);
        let revision = store.revision();
        self.next = if found == Found::NotKept {
            Next::Watch(span, from.max(store.oldest_change()))
        } else if revision >= from && rng.random_ratio(1, 12) {
            self.cancelled += 1;
            Next::Watch(draw::span(rng), draw::near(revision, rng))
        } else {
            Next::Watch(span, from.max(revision + 1))
        };
        (query, found)
    }
}

fn with_answer(query: Query, store: &Store) -> (Query, Found) {
    let found = read(store, &query);
    (query, found)
}

fn write_or_read(newest: u64, rng: &mut StdRng) -> Next {
    match rng.random_range(0..10) {
        0 | 1 => Next::Read(Freshness::Linearizable),
        2 => Next::Read(Freshness::Local),
        3 => Next::Read(Freshness::Revision(newest)),
        _ => Next::Write(draw::command(newest, rng)),
    }
}
