use super::*;
use crate::DecodeError;
use crate::codec;
use crate::command::OpResult;
use crate::etcd::{Alarm, EtcdChange};
use crate::limits::{self, CommandLimits};

fn put(key: &'static str) -> Action {
    put_value(key, Bytes::new())
}

fn put_value(key: &'static str, value: Bytes) -> Action {
    Action::Put {
        key: key.into(),
        value: Some(value),
        lease: Some(0),
        want_previous: false,
    }
}

fn delete_from(key: &'static str) -> Action {
    Action::Delete {
        span: Span::From(key.into()),
        want_previous: false,
    }
}

fn either(then: Action, otherwise: Action) -> Action {
    Action::Txn(NestedTxn::new(Vec::new(), vec![then], vec![otherwise]))
}

#[test]
fn key_is_written_twice_if_some_choice_of_branches_does_that() {
    let twice = |actions| NestedTxn::of(actions).written_twice().cloned();
    assert_eq!(twice(vec![either(put("b"), put("b")), put("c")]), None);
    assert_eq!(twice(vec![either(put("b"), delete_from("a"))]), None);
    assert_eq!(
        twice(vec![delete_from("b"), delete_from("c"), put("a")]),
        None
    );
    for actions in [
        vec![put("b"), put("b")],
        vec![put("b"), delete_from("a")],
        vec![delete_from("b"), put("b")],
        vec![either(put("a"), put("b")), either(put("b"), put("c"))],
        vec![
            either(put("a"), put("b")),
            either(put("0"), delete_from("b")),
        ],
    ] {
        assert_eq!(twice(actions), Some("b".into()));
    }
}

#[test]
fn decoder_refuses_one_level_and_one_part_too_many() {
    let decoded = |txn| Command::decode(&Command::Nested(txn).encode()).map(|_| ());
    let wrap = |inner, _| NestedTxn::of(vec![Action::Txn(inner)]);
    let deep = |levels| (1..levels).fold(NestedTxn::default(), wrap);
    assert_eq!(decoded(deep(DEPTH_MAX + 1)), Err(DecodeError::Malformed));
    assert_eq!(decoded(deep(DEPTH_MAX)), Ok(()));

    let inner = Action::Txn(NestedTxn::of(vec![delete_from("a"); 127]));
    let mut wide = NestedTxn::of(vec![inner; LONG_PARTS_MAX / 128]);
    assert_eq!(decoded(wide.clone()), Ok(()));
    wide.then.push(delete_from("a"));
    assert_eq!(decoded(wide), Err(DecodeError::Malformed));
}

#[test]
fn value_may_exceed_the_limit_of_the_node_up_to_that_of_etcd() {
    let checked = |bytes| {
        let txn = NestedTxn::of(vec![either(
            put("a"),
            put_value("a", vec![0; bytes].into()),
        )]);
        limits::check(&CommandLimits::default(), &txn.into())
    };
    assert_eq!(checked(VALUE_BYTES), Ok(()));
    assert!(checked(VALUE_BYTES + 1).is_err());
}

#[test]
fn bytes_of_a_transaction_stay() {
    let when = vec![Comparison {
        span: Span::prefix("a".into()),
        op: CmpOp::Less,
        field: Field::Lease(-1),
    }];
    let read = Action::Read {
        span: Span::Key("k".into()),
        revision: 7,
    };
    let txn = NestedTxn::new(when, vec![either(put("p"), delete_from("d"))], vec![read]);
    let expected = b"\x06\x0b\x01\x01\x01a\x01b\x02\x04\x01\
        \x01\x03\x00\x01\x00\x01p\x01\x00\x01\x00\x00\x01\x01\x02\x01d\x00\
        \x01\x02\x00\x01k\x07";
    assert_eq!(Command::Nested(txn).encode(), expected[..]);
}

#[test]
fn bytes_of_the_other_changes_stay() {
    let bytes = |change| Command::Etcd(change).encode().to_vec();
    let (member, url) = (2, "u".to_owned());
    let alarm = EtcdChange::Alarm {
        member,
        alarm: Alarm::Corrupt,
        raise: true,
    };
    let publish = EtcdChange::Publish { member, url };
    assert_eq!(bytes(publish), [6, 12, 0, 2, 1, b'u']);
    assert_eq!(bytes(EtcdChange::Compact { revision: 7 }), [6, 12, 1, 7]);
    assert_eq!(bytes(alarm), [6, 12, 2, 2, 1, 1]);
    assert_eq!(bytes(EtcdChange::RaiseRevision { to: 7 }), [6, 12, 3, 7]);
    let label = Box::new(crate::etcd::Label {
        name: "n".into(),
        peer_urls: vec!["p".into()],
        client_urls: Vec::new(),
    });
    assert_eq!(
        bytes(EtcdChange::Label { member: 9, label }),
        [8, 12, 6, 9, 1, b'n', 1, 1, b'p', 0]
    );
    assert_eq!(bytes(EtcdChange::Vacate { member: 9 }), [8, 12, 7, 9]);
}

/// The sessions in a snapshot contain them.
#[test]
fn bytes_of_the_results_stay() {
    let bytes = |result: OpResult| codec::extend(Vec::new(), &result);
    let ran = OpResult::Ran {
        branches: vec![true, false],
        deleted: vec![7],
        changed: true,
    };
    assert_eq!(bytes(ran), [16, 2, 1, 0, 1, 7, 1]);
    assert_eq!(bytes(OpResult::NoSuchKey), [17]);
    assert_eq!(bytes(OpResult::Compacted), [18]);
    assert_eq!(bytes(OpResult::FutureRevision), [19]);
    assert_eq!(bytes(OpResult::TooManyCompared { limit: 7 }), [20, 7]);
}

#[test]
fn only_what_older_programs_refuse_has_version_8() {
    let list = |length| NestedTxn::of(vec![delete_from("a"); length]);
    let lists = |count, length| NestedTxn::of(vec![Action::Txn(list(length)); count]);
    for (txn, version) in [
        (list(512), 6),
        (list(513), 8),
        (lists(1, 513), 8),
        (lists(128, 127), 6),
        (lists(129, 127), 8),
    ] {
        let bytes = Command::Nested(txn).encode();
        assert_eq!(bytes[0], version);
        assert!(Command::decode(&bytes).is_ok());
    }
}
