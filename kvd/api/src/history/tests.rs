//! The encodings that release `ed58980` does not know: leases, transactions, history and watches.

use super::*;
use crate::command::{
    CmpOp, Command, CommandResult, Compare, HISTORY_VERSION, Op, OpResult, RangeQuery, Test,
};
use crate::lease::{LeaseChange, LeaseInfo};
use crate::protocol::{Consistency, Refusal, Request, RequestFrame, Response, ResponseFrame};
use crate::transaction::{Condition, Step, Transaction};
use crate::{codec, golden};

fn put() -> Op {
    Op::Put {
        key: "k".into(),
        value: "v".into(),
        want_previous: false,
    }
}

fn commands() -> Vec<Command> {
    let conditions = vec![
        Condition::Key(Compare {
            key: "k".into(),
            test: Test::Present,
        }),
        Condition::Lease {
            key: "k".into(),
            op: CmpOp::Equal,
            lease: 7,
        },
        Condition::Held { fence: 300 },
    ];
    let leased = Step::PutLeased {
        key: "l".into(),
        value: "v".into(),
        lease: 7,
        want_previous: true,
    };
    let then = vec![Step::Op(put()), leased];
    let ids = || vec![1, 300];
    vec![
        Transaction::new(conditions, then, vec![Step::Op(put())]).into(),
        Command::Lease(LeaseChange::Grant {
            id: 0,
            ttl_ms: 10_000,
        }),
        Command::Lease(LeaseChange::Revoke { id: 7 }),
        Command::Lease(LeaseChange::Renew { ids: ids() }),
        Command::Lease(LeaseChange::Expire { ids: ids() }),
        Command::History(HistoryChange::Keep(HistoryLimits::default())),
        Command::History(HistoryChange::Compact { revision: 300 }),
    ]
}

fn results() -> Vec<OpResult> {
    vec![
        OpResult::LeaseGranted {
            id: 7,
            ttl_ms: 10_000,
        },
        OpResult::NoSuchLease { id: 7 },
        OpResult::LeaseExists { id: 7 },
        OpResult::TooManyLeases { limit: 300 },
        OpResult::WrittenTwice { key: "k".into() },
        OpResult::NoSuchRevision {
            oldest: 1,
            newest: 300,
        },
    ]
}

fn requests() -> Vec<Request> {
    let position = Position {
        revision: 300,
        passed: 1,
    };
    let timeout_ms = 5_000;
    vec![
        Request::ReadAt {
            revision: 300,
            consistency: Consistency::Linearizable,
            query: RangeQuery::key("k"),
            timeout_ms,
        },
        Request::Watch {
            query: WatchQuery::new(KeyRange::All, position),
            timeout_ms,
        },
        Request::KeepLease { id: 7, timeout_ms },
        Request::Leases {
            after: 7,
            limit: 10,
            timeout_ms,
        },
        Request::Deny { who: "bob".into() },
    ]
}

fn responses() -> Vec<Response> {
    let item = KeyValue {
        key: "k".into(),
        value: "v".into(),
        create_revision: 1,
        mod_revision: 300,
        version: 2,
    };
    let change = KeyChange {
        revision: 300,
        key: "k".into(),
        now: Some(item.clone()),
        previous: None,
    };
    let refusals = [
        Refusal::NoSuchRevision {
            asked: 1,
            oldest: 2,
            newest: 300,
        },
        Refusal::NoSuchLease { id: 7 },
        Refusal::OlderMembers { older: "n3".into() },
    ];
    let mut responses = vec![
        Response::Past {
            items: vec![item],
            after: Some("k".into()),
        },
        Response::Changes(Changes {
            changes: vec![change],
            next: Position::at(301),
            revision: 300,
        }),
        Response::LeaseKept { ttl_ms: 10_000 },
        Response::Leases {
            leases: vec![LeaseInfo::new(7, 10_000, 9_000, 1)],
            more: true,
        },
    ];
    responses.extend(refusals.map(Response::Refused));
    responses
}

#[test]
fn golden_bytes() {
    let commands = commands().into_iter();
    let commands = commands.map(|it| (format!("{it:?}"), it.encode().to_vec()));
    let results = results().into_iter().map(|result| {
        let result = CommandResult {
            revision: 301,
            succeeded: !result.is_undone(),
            results: vec![result],
        };
        (format!("{result:?}"), codec::encode(1, &result))
    });
    let requests = requests().into_iter().map(|body| {
        let bytes = RequestFrame { id: 1, body }.encode();
        let frame = RequestFrame::decode(&bytes).expect("it was just encoded");
        (format!("{:?}", frame.body), bytes.to_vec())
    });
    let responses = responses().into_iter().map(|body| {
        let bytes = ResponseFrame { id: 1, body }.encode();
        let frame = ResponseFrame::decode(&bytes).expect("it was just encoded");
        (format!("{:?}", frame.body), bytes.to_vec())
    });
    let samples = commands.chain(results).chain(requests).chain(responses);
    golden::check(
        concat!(env!("CARGO_MANIFEST_DIR"), "/src/golden/history.txt"),
        &samples.collect::<Vec<_>>(),
    );
}

/// An older program stops at the version of such a command instead of skipping it.
#[test]
fn commands_have_the_version_that_introduced_them() {
    for command in commands() {
        let bytes = command.encode();
        assert_eq!(bytes[0], HISTORY_VERSION);
        assert_eq!(Command::decode(&bytes), Ok(command));
        let disguised = [&[4], &bytes[1..]].concat();
        assert!(Command::decode(&disguised).is_err());
    }
}

#[test]
fn strict_transaction_has_a_version_of_its_own_and_only_if_it_reads() {
    let write = Transaction::step(Step::Op(put()));
    assert_eq!(Command::strict(write.clone()), write.into());
    let read = Transaction::step(Op::Range(RangeQuery::key("k")).into());
    let strict = Command::strict(read.clone());
    let (bytes, lenient) = (strict.encode(), Command::from(read));
    assert_eq!(
        (&bytes[..2], &bytes[2..]),
        (&[6, 10][..], &lenient.encode()[2..])
    );
    assert_eq!(strict.lenient(), Some(lenient));
    assert_eq!(Command::decode(&bytes), Ok(strict));
    assert!(Command::decode(&[&[HISTORY_VERSION], &bytes[1..]].concat()).is_err());
}

#[test]
fn lists_of_leases_are_bounded_before_memory_is_taken() {
    let ids = vec![1; crate::lease::LEASES_PER_COMMAND + 1];
    let bytes = Command::Lease(LeaseChange::Renew { ids }).encode();
    assert!(Command::decode(&bytes).is_err());
}
