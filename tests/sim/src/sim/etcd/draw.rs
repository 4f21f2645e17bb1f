//! Random commands and queries. They use few keys, values and leases, so that they often meet.

use bytes::Bytes;
use kvd_api::command::{CmpOp, Command};
use kvd_api::etcd::EtcdChange;
use kvd_api::lease::LeaseChange;
use kvd_api::nested::{Action, Comparison, Field, NestedTxn};
use kvd_api::span::Span;
use rand::RngExt;
use rand::rngs::StdRng;

use crate::check::etcd::Query;

const KEYS: [&[u8]; 8] = [b"\0", b"a", b"n", b"r", b"r\0", b"r0", b"r\xff", b"\xff"];
const VALUES: [&[u8]; 3] = [b"", b"x", b"y"];
/// The last one is negative for a client of etcd.
const LEASES: [u64; 3] = [1, 2, u64::MAX];
const OPS: [CmpOp; 4] = [CmpOp::Equal, CmpOp::NotEqual, CmpOp::Less, CmpOp::Greater];
/// More than a third of a segment of the simulated log.
const LARGE_BYTES: usize = 6_000;
/// The most levels of a transaction.
const DEPTH_MAX: u32 = 3;

/// A command of a client that has last seen the revision `newest`.
pub fn command(newest: u64, rng: &mut StdRng) -> Command {
    let id = pick(&LEASES, rng);
    match rng.random_range(0..100) {
        0 => {
            let to = near(newest, rng) + 5;
            EtcdChange::RaiseRevision { to }.into()
        }
        1..4 => {
            let revision = near(newest, rng);
            EtcdChange::Compact { revision }.into()
        }
        4..7 => Command::Lease(LeaseChange::Revoke { id }),
        7..20 => {
            let ttl_ms = rng.random_range(1_000..4_000);
            Command::Lease(LeaseChange::Grant { id, ttl_ms })
        }
        20..55 => NestedTxn::of(vec![put(rng)]).into(),
        _ => transaction(1, newest, rng).into(),
    }
}

/// A query to a view with the revision `newest`.
pub fn query(newest: u64, rng: &mut StdRng) -> Query {
    let (span, revision) = (span(rng), near(newest, rng));
    match rng.random_range(0..9) {
        0 => Query::Items(span, newest),
        1 | 2 => Query::Items(span, revision),
        3..6 => Query::Count(span, revision),
        6 => Query::Events(span, revision),
        7 => Query::Branches(transaction(1, newest, rng)),
        _ => Query::Lease(pick(&LEASES, rng)),
    }
}

/// A span of any kind; some are empty.
pub(super) fn span(rng: &mut StdRng) -> Span {
    let (start, end) = (key(rng), key(rng));
    match rng.random_range(0..4) {
        0 => Span::Key(start),
        1 => Span::Between { start, end },
        2 => Span::prefix(start),
        _ => Span::From(start),
    }
}

/// A revision shortly before `newest`, or just after it.
pub(super) fn near(newest: u64, rng: &mut StdRng) -> u64 {
    let back_max = pick(&[4, 8, 40], rng);
    (newest + 1).saturating_sub(rng.random_range(0..back_max))
}

fn transaction(depth: u32, newest: u64, rng: &mut StdRng) -> NestedTxn {
    let when = (0..rng.random_range(0..=2)).map(|_| comparison(newest, rng));
    let when = when.collect();
    let mut branch = || {
        let actions = (0..rng.random_range(0..=3)).map(|_| action(depth, newest, rng));
        actions.collect()
    };
    NestedTxn::new(when, branch(), branch())
}

fn comparison(newest: u64, rng: &mut StdRng) -> Comparison {
    let revision = pick(&[0, near(newest, rng)], rng).cast_signed();
    let field = match rng.random_range(0..5) {
        0 => Field::Version(rng.random_range(-1..4)),
        1 => Field::CreateRevision(revision),
        2 => Field::ModRevision(revision),
        3 => Field::Lease(rng.random_range(-1..3)),
        _ => Field::Value(value(rng)),
    };
    let (span, op) = (span(rng), pick(&OPS, rng));
    Comparison { span, op, field }
}

fn action(depth: u32, newest: u64, rng: &mut StdRng) -> Action {
    match rng.random_range(0..10) {
        0 | 1 if depth < DEPTH_MAX => Action::Txn(transaction(depth + 1, newest, rng)),
        2 | 3 => Action::Delete {
            span: span(rng),
            want_previous: rng.random(),
        },
        4 | 5 => Action::Read {
            span: span(rng),
            revision: pick(&[0, near(newest, rng)], rng),
        },
        _ => put(rng),
    }
}

fn put(rng: &mut StdRng) -> Action {
    let lease = pick(&[0, 0, pick(&LEASES, rng)], rng);
    Action::Put {
        key: key(rng),
        value: rng.random_ratio(7, 8).then(|| value(rng)),
        lease: rng.random_ratio(7, 8).then_some(lease),
        want_previous: rng.random(),
    }
}

fn key(rng: &mut StdRng) -> Bytes {
    pick(&KEYS, rng).into()
}

fn value(rng: &mut StdRng) -> Bytes {
    if rng.random_ratio(1, 60) {
        vec![b'x'; LARGE_BYTES].into()
    } else {
        pick(&VALUES, rng).into()
    }
}

fn pick<T: Copy>(all: &[T], rng: &mut StdRng) -> T {
    all[rng.random_range(0..all.len())]
}
