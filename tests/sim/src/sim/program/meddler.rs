//! A program that does what a careless operator does: it deletes and overwrites keys of the lock,
//! revokes the leases of others, and stores data below the name of the lock.

use bytes::Bytes;
use kvd::kv::command::{Compare, KeyRange, KeyValue, Op, Test};
use kvd::kv::lease::LeaseInfo;
use kvd::kv::transaction::{Step, Transaction};
use kvd_api::protocol::Response;
use rand::RngExt;
use rand::rngs::StdRng;

use super::{Answer, Ask, Journal, Program};
use crate::sim::Us;
use crate::sim::actor::LOCK;

/// The longest pause between two deeds.
const REST_US: Us = 2_000_000;

/// A program that looks for a victim, harms it, and rests.
#[derive(Debug)]
pub(in crate::sim) struct Meddler {
    ask: Ask,
}

impl Meddler {
    pub(in crate::sim) fn new(rng: &mut StdRng) -> Meddler {
        let ask = if rng.random_ratio(2, 3) {
            Ask::Queue
        } else {
            Ask::Leases
        };
        Meddler { ask }
    }
}

impl Program for Meddler {
    fn asks(&self) -> Ask {
        self.ask.clone()
    }

    fn answered(&mut self, answer: Answer, _: &mut Journal, rng: &mut StdRng) -> Us {
        let deed = if let Response::Range { result, .. } = &answer.response {
            pick(&result.items, rng).map(|item| against_key(item, rng))
        } else if let Response::Leases { leases, .. } = &answer.response {
            pick(leases, rng).map(|lease| against_lease(lease, rng))
        } else {
            None
        };
        let Some(deed) = deed else {
            *self = Meddler::new(rng);
            return rng.random_range(0..REST_US);
        };
        self.ask = deed;
        0
    }
}

fn pick<'a, T>(all: &'a [T], rng: &mut StdRng) -> Option<&'a T> {
    (!all.is_empty()).then(|| &all[rng.random_range(0..all.len())])
}

/// Most deeds are deletions, so the data below the name of the lock does not pile up.
fn against_key(item: &KeyValue, rng: &mut StdRng) -> Ask {
    match rng.random_range(0..8) {
        0 | 1 => put(item.key.clone()),
        2 => put(format!("{LOCK}last").into()),
        _ => write(Step::Op(Op::Delete {
            range: KeyRange::Key(item.key.clone()),
            want_previous: false,
        })),
    }
}

fn against_lease(lease: &LeaseInfo, rng: &mut StdRng) -> Ask {
    match rng.random_range(0..6) {
        // Data that is named after a lease, but does not belong to it.
        0 => put(format!("{LOCK}{:x}", lease.id).into()),
        // Data that belongs to a lease, but is named after another one.
        // It is a new key: one of a holder would keep its fence valid, as design note 022 says.
        1 => {
            let key = Bytes::from(format!("{LOCK}{:x}", lease.id + 1));
            let is_new = Compare {
                key: key.clone(),
                test: Test::Absent,
            };
            let step = Step::PutLeased {
                key,
                value: "data".into(),
                lease: lease.id,
                want_previous: false,
            };
            Ask::Write(Transaction::new(vec![is_new.into()], vec![step], vec![]).into())
        }
        _ => Ask::revoke(lease.id),
    }
}

/// Sets a key without a lease.
fn put(key: Bytes) -> Ask {
    write(Step::Op(Op::Put {
        key,
        value: "data".into(),
        want_previous: false,
    }))
}

fn write(step: Step) -> Ask {
    Ask::Write(Transaction::step(step).into())
}
