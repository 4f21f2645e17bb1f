//! Nested transactions at their limits, and the table of etcd's API. The tests of the simulator
//! compare random transactions and reads with a model.

use kvd_api::etcd::{Alarm, EtcdChange, HISTORY_LIMITS, REVISION_MAX};
use kvd_api::history::Position;
use kvd_api::lease::LeaseChange;
use kvd_api::nested::{Action, COMPARED_KEYS_MAX, Comparison, Field, NestedTxn};
use kvd_api::protocol::{MEMBERS_CEILING, MemberAddress};
use kvd_api::span::Span;
use kvd_api::transaction::{Step, Transaction};

use super::*;

fn set(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Action {
    Action::Put {
        key: key.into(),
        value: Some(value.into()),
        lease: Some(0),
        want_previous: false,
    }
}

fn equals(span: Span, field: Field) -> Comparison {
    let op = CmpOp::Equal;
    Comparison { span, op, field }
}

fn publish(member: u64, url: &str) -> EtcdChange {
    let url = url.to_owned();
    EtcdChange::Publish { member, url }
}

fn alarm(member: u64, raise: bool) -> EtcdChange {
    EtcdChange::Alarm {
        member,
        alarm: Alarm::NoSpace,
        raise,
    }
}

impl Cluster {
    fn change(&mut self, change: EtcdChange) -> CommandResult {
        done(self.send(&Write::internal(change))).1
    }

    /// A cluster at revision 3, with something in each part of the table.
    fn with_table() -> Cluster {
        let mut cluster = Cluster::new();
        for value in ["old", "new"] {
            cluster.run(NestedTxn::of(vec![set("k", value)]));
        }
        let compact = EtcdChange::Compact { revision: 2 };
        for change in [publish(1, "http://n1"), alarm(1, true), compact] {
            assert!(cluster.change(change).succeeded);
        }
        cluster
    }
}

#[test]
fn empty_store_begins_at_revision_1_and_another_one_keeps_its_revision() {
    let mut cluster = Cluster::new();
    assert_eq!(cluster.run(NestedTxn::default()).revision, 1);
    cluster.restart();
    assert_eq!(cluster.run(NestedTxn::of(vec![set("k", "v")])).revision, 2);

    let mut cluster = Cluster::new();
    cluster.run(put("k", "v"));
    assert_eq!(cluster.run(NestedTxn::default()).revision, 1);
    assert_eq!(cluster.run(put("k", "v")).revision, 2);
}

#[test]
fn long_transaction_notices_each_change_of_its_keys_and_spares_leased_ones() {
    let put = |key: &'static str, lease| {
        if lease == 0 {
            return put(key, "v").into();
        }
        let (key, value) = (key.into(), "v".into());
        let want_previous = false;
        Command::Transaction(Transaction::step(Step::PutLeased {
            key,
            value,
            lease,
            want_previous,
        }))
    };
    let delete = |key: &'static str| {
        Command::Op(Op::Delete {
            range: KeyRange::Key(key.into()),
            want_previous: false,
        })
    };
    let remove = |span| Action::Delete {
        span,
        want_previous: false,
    };
    let overwrite = set("p/a", "new");
    for (meanwhile, action, succeeds) in [
        (
            vec![put("other", 0), put("p/new", 1), delete("p/leased")],
            overwrite.clone(),
            true,
        ),
        (vec![put("p/new", 0)], overwrite.clone(), false),
        (vec![put("p/b", 0)], overwrite.clone(), false),
        (vec![put("p/b", 1)], overwrite.clone(), false),
        (vec![delete("p/b")], overwrite.clone(), false),
        (
            vec![delete("p/b"), put("p/new", 0)],
            overwrite.clone(),
            false,
        ),
        (vec![put("p/new", 1)], set("p/new", "new"), false),
        (vec![], remove(Span::Key("p/b".into())), true),
        (vec![], remove(Span::Key("p/leased".into())), false),
        (vec![], remove(Span::prefix("p/".into())), false),
    ] {
        let mut cluster = Cluster::new();
        cluster.start_history();
        cluster.run(Command::Lease(LeaseChange::Grant {
            id: 1,
            ttl_ms: 1 << 30,
        }));
        for command in [put("p/a", 0), put("p/b", 0), put("p/leased", 1)] {
            assert!(cluster.run(command).succeeded);
        }
        let unchanged = Comparison {
            span: Span::prefix("p/".into()),
            op: CmpOp::Less,
            field: Field::ModRevision(cluster.replicas[0].revision().cast_signed() + 1),
        };
        for command in meanwhile.clone() {
            assert!(cluster.run(command).succeeded);
        }
        let before = cluster.replicas[0].revision();
        let txn = NestedTxn::new(vec![unchanged], vec![action.clone()], Vec::new());
        let result = cluster.run(Command::Long {
            txn,
            compared_keys: 2,
        });
        let expected = (succeeds, before + u64::from(succeeds));
        assert_eq!(
            (result.succeeded, cluster.replicas[0].revision()),
            expected,
            "{meanwhile:?} {action:?}"
        );
        assert!(cluster.replicas[0].etcd().is_none());
    }
}

#[test]
fn first_command_lengthens_the_history_unless_its_limits_were_set() {
    let chosen = HistoryLimits {
        max_age_ms: 1_000,
        max_bytes: 0,
    };
    for (before, after) in [(HistoryLimits::default(), HISTORY_LIMITS), (chosen, chosen)] {
        let mut cluster = Cluster::new();
        let keep = Command::History(HistoryChange::Keep(before));
        done(cluster.send(&Write::internal(keep)));
        cluster.run(NestedTxn::default());
        assert_eq!(cluster.replicas[0].history_limits(), after);
    }
}

#[test]
fn old_changes_of_a_quiet_range_are_found_without_a_walk_through_all_others() {
    let (mut cluster, mut expected) = (Cluster::new(), Vec::new());
    let span = Span::prefix("quiet/".into());
    for round in 0..40 {
        let noise = (0..200).map(|number| set(format!("busy/{number}"), ""));
        cluster.run(NestedTxn::of(noise.collect()));
        let deletion = Action::Delete {
            span: span.clone(),
            want_previous: false,
        };
        let result = match round % 9 {
            4 => cluster.run(NestedTxn::of(vec![deletion])),
            7 => cluster.run(NestedTxn::of(vec![set("quiet/k", ""), set("z", "")])),
            _ => cluster.run(put("quiet/k", "v")),
        };
        expected.push(result.revision);
    }
    let store = &cluster.replicas[0];
    let steps: Vec<_> = store.visit_events(&span, 2).unwrap().collect();
    let found = steps.iter().filter_map(|(at, event)| event.map(|_| *at));
    assert_eq!(found.collect::<Vec<_>>(), expected);
    assert!(steps.len() < 2_000, "{} steps", steps.len());
}

#[test]
fn compactions_spare_only_the_newest_revisions_until_those_are_released() {
    let mut cluster = Cluster::new();
    for _ in 0..10 {
        let large = set("k", vec![0; 1_000_000]);
        let revision = cluster.run(NestedTxn::of(vec![large])).revision;
        cluster.change(EtcdChange::Compact { revision });
    }
    let (store, span) = (&mut cluster.replicas[0], Span::prefix("k".into()));
    while store.free_unspared_history(512) {}
    assert_eq!((store.oldest_held_change(), store.oldest_change()), (8, 11));
    let events = store.visit_held_events(&span, Position::at(8)).unwrap();
    let previous = events.map(|(_, event)| event.unwrap().previous.unwrap().mod_revision);
    assert!(previous.eq(7..11));
    assert!(store.visit_events(&span, 10).is_err());
    store.free_history(1);
    assert!(store.visit_held_events(&span, Position::at(10)).is_err());
}

#[test]
fn nested_comparison_does_not_see_an_earlier_write() {
    let mut cluster = Cluster::new();
    let is_absent = equals(Span::Key("a".into()), Field::Version(0));
    let inner = NestedTxn::new(
        vec![is_absent],
        vec![set("b", "before")],
        vec![set("b", "after")],
    );
    cluster.run(NestedTxn::of(vec![set("a", "v"), Action::Txn(inner)]));
    assert_eq!(cluster.value("b").unwrap(), "before");
}

/// Runs comparisons that cost `each` keys, up to the limit, and then one more key on another level.
fn assert_limit(cluster: &mut Cluster, comparison: Comparison, each: u64) {
    let up_to_limit = vec![comparison; usize::try_from(COMPARED_KEYS_MAX / each).unwrap()];
    let txn = |then| NestedTxn::new(up_to_limit.clone(), then, Vec::new());
    let at_limit = cluster.run(txn(vec![set("a", "at the limit")]));
    assert!(at_limit.succeeded, "{at_limit:?}");

    let one_more = equals(Span::Key("a".into()), Field::Version(1));
    let inner = NestedTxn::new(vec![one_more], Vec::new(), Vec::new());
    let beyond = cluster.run(txn(vec![set("a", "beyond"), Action::Txn(inner)]));
    let limit = COMPARED_KEYS_MAX;
    assert_eq!(beyond.results, [OpResult::TooManyCompared { limit }]);
    assert_eq!(
        (beyond.succeeded, beyond.revision),
        (false, at_limit.revision)
    );
    assert_eq!(cluster.value("a").unwrap(), "at the limit");
}

fn with_512_keys(value: &Bytes) -> Cluster {
    let mut cluster = Cluster::new();
    let puts = (0..512).map(|number| set(format!("k{number}"), value.clone()));
    cluster.run(NestedTxn::of(puts.collect()));
    cluster
}

#[test]
fn comparisons_of_all_levels_share_one_limit_of_keys() {
    let all = equals(Span::From("k".into()), Field::Version(1));
    assert_limit(&mut with_512_keys(&Bytes::new()), all, 512);
}

#[test]
fn each_compared_kib_counts_as_one_more_key() {
    let value = Bytes::from(vec![7; 3 << 10]);
    let all = equals(Span::From("k".into()), Field::Value(value.clone()));
    assert_limit(&mut with_512_keys(&value), all, 4 * 512);
}

#[test]
fn revision_is_raised_but_never_lowered_and_stays_signed() {
    let mut cluster = Cluster::with_table();
    let mut raise = |to| cluster.change(EtcdChange::RaiseRevision { to });
    assert_eq!(raise(REVISION_MAX + 1).results, [OpResult::Overflow]);
    assert_eq!([2, 50, 40].map(|to| raise(to).revision), [3, 50, 50]);
    cluster.restart();
    assert_eq!(cluster.replicas[1].oldest_revision(), 50);
    assert_eq!(cluster.run(put("k", "v")).revision, 51);
}

#[test]
fn table_has_room_for_as_many_members_as_a_cluster() {
    let mut cluster = Cluster::new();
    let beyond = MEMBERS_CEILING as u64;
    for member in 0..=beyond {
        for change in [publish(member, "http://old"), alarm(member, true)] {
            assert_eq!(cluster.change(change).succeeded, member < beyond);
        }
    }
    for change in [
        publish(0, "http://new"),
        alarm(0, false),
        alarm(beyond, true),
    ] {
        assert!(cluster.change(change).succeeded);
    }
    cluster.restart();
    let table = cluster.replicas[1].etcd().unwrap();
    assert_eq!(
        [0, beyond].map(|id| table.url(id)),
        [Some("http://new"), None]
    );
    assert!(table.alarms().map(|(member, _)| member).eq(1..=beyond));
}

#[test]
fn state_hash_covers_the_table() {
    let store = &Cluster::with_table().replicas[0];
    let mut damaged = store.clone();
    damaged.etcd = Some(Arc::default());
    assert_ne!(damaged.state_hash(), store.state_hash());
}

#[test]
fn restored_and_recovered_clusters_forget_the_members_but_keep_the_table() {
    let now_us = 1_797_000_000_000_000;
    let old = || Cluster::with_table().replicas.remove(0);
    let founder = MemberAddress {
        name: "n1".into(),
        id: 1,
        address: "h:1".into(),
    };
    let recovered = old().into_recovered(1, vec![founder], now_us).unwrap();
    for store in [old().into_first_state(now_us), recovered] {
        let (_, store) = SnapshotReader::read(StoreLimits::default(), &snapshot(&store)).unwrap();
        let table = store.etcd().unwrap();
        assert_eq!((table.url(1), table.alarms().count()), (None, 0));
        assert_eq!(table.compacted(), Some(2));
        assert_eq!(store.history_limits(), HISTORY_LIMITS);

        let all = Span::From(Bytes::new());
        let items = store.visit_items(&all, now_us).unwrap().flatten();
        assert!(items.map(|item| item.value().to_vec()).eq([b"new"]));
        assert!(store.visit_items(&all, 3).is_err());
        assert!(store.visit_events(&all, now_us).is_err());
        assert_eq!(store.visit_events(&all, now_us + 1).unwrap().count(), 0);
    }
}
