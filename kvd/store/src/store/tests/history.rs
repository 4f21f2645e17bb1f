//! Past revisions: what can be read, what watchers receive, what compaction keeps.

use std::collections::BTreeMap;

use kvd_api::span::Span;
use kvd_api::transaction::{Step, Transaction};
use proptest::prelude::*;

use super::replay;
use super::*;
use crate::history::{Item, NotKept};

type Contents = BTreeMap<Bytes, (Bytes, u64, u64)>;

fn contents(items: Vec<kvd_api::command::KeyValue>) -> Contents {
    let entry = |item: kvd_api::command::KeyValue| {
        (item.key, (item.value, item.create_revision, item.version))
    };
    items.into_iter().map(entry).collect()
}

fn entry(item: Item<'_>) -> (Bytes, (Bytes, u64, u64)) {
    let numbers = (item.value().into(), item.create_revision, item.version);
    (Bytes::copy_from_slice(item.key), numbers)
}

/// All keys of a range at a revision.
fn at(store: &Store, revision: u64, range: &KeyRange) -> Result<Contents, NotKept> {
    let span = Span::from(range);
    let all: Contents = store
        .visit_items(&span, revision)?
        .flatten()
        .map(entry)
        .collect();
    assert_eq!(
        store.visit_count(&span, revision)?.sum::<i64>(),
        all.len() as i64
    );
    Ok(all)
}

#[test]
fn old_revisions_show_the_store_as_it_was() {
    let mut cluster = Cluster::new();
    cluster.run(put("old", "0"));
    let early = at(&cluster.replicas[0], 0, &KeyRange::All);
    assert!(early.is_err(), "a cluster without history keeps nothing");
    cluster.start_history();
    cluster.run(put("color", "red"));
    cluster.run(put("color", "blue"));
    cluster.run(delete(KeyRange::Key("color".into())));
    let value = |revision| {
        let all = at(&cluster.replicas[0], revision, &KeyRange::All).unwrap();
        all.get("color".as_bytes()).map(|(value, ..)| value.clone())
    };
    assert_eq!(value(2), Some("red".into()));
    assert_eq!(value(3), Some("blue".into()));
    assert_eq!(value(4), None);
    let refused = |revision| at(&cluster.replicas[0], revision, &KeyRange::All).unwrap_err();
    let expected = NotKept {
        oldest: 2,
        newest: 4,
    };
    assert_eq!((refused(0), refused(5)), (expected, expected));
}

#[test]
fn limits_name_the_oldest_revision_that_stays() {
    let mut cluster = Cluster::new();
    let limits = HistoryLimits {
        max_age_ms: 1_000,
        max_bytes: 100_000,
    };
    let keep = Command::History(HistoryChange::Keep(limits));
    done(cluster.send(&Write::internal(keep)));
    for _ in 0..10 {
        cluster.now_ms += 100;
        cluster.run(put("k", "v"));
    }
    assert_eq!(cluster.replicas[0].wanted_compaction(1_000), None);
    // The first three writes are older than a second, and more than an eighth above the limit.
    assert_eq!(cluster.replicas[0].wanted_compaction(1_300), Some(3));
    for _ in 0..10 {
        cluster.run(put("k", vec![0; 20_000]));
    }
    let first = cluster.replicas[0].wanted_compaction(1_000).unwrap();
    assert!((15..=17).contains(&first), "{first}");
    let compact = Command::History(HistoryChange::Compact { revision: first });
    done(cluster.send(&Write::internal(compact)));
    assert_eq!(cluster.replicas[0].oldest_revision(), first);
}

/// Otherwise a cluster that creates many keys would run out of memory before the history is too old.
#[test]
fn new_keys_count_towards_the_limit_too() {
    let mut cluster = Cluster::new();
    cluster.start_history();
    let limits = HistoryLimits {
        max_age_ms: 1_000_000,
        max_bytes: 10_000,
    };
    let keep = Command::History(HistoryChange::Keep(limits));
    done(cluster.send(&Write::internal(keep)));
    for number in 0..100 {
        let key = format!("key{number}").into();
        cluster.run(Op::Increment { key, by: 1 });
    }
    let first = cluster.replicas[0].wanted_compaction(0);
    assert!(first.is_some_and(|first| first > 40), "{first:?}");
}

#[derive(Debug, Clone)]
enum Event {
    Run(Command),
    PutLeased(Bytes, u64),
    Grant(u64),
    Renew(u64),
    Revoke(u64),
    Wait(u64),
    Compact(u64),
    Free(usize),
    Restart,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        20 => replay::command().prop_map(Event::Run),
        6 => (replay::key(), 1..4_u64).prop_map(|(key, lease)| Event::PutLeased(key, lease)),
        3 => (1..4_u64).prop_map(Event::Grant),
        1 => (1..4_u64).prop_map(Event::Renew),
        1 => (1..4_u64).prop_map(Event::Revoke),
        4 => (0..800_u64).prop_map(Event::Wait),
        1 => (0..8_u64).prop_map(Event::Compact),
        2 => (1..4_usize).prop_map(Event::Free),
        1 => Just(Event::Restart),
    ]
}

impl Cluster {
    fn play(&mut self, event: Event) {
        use kvd_api::lease::LeaseChange;
        let newest = self.replicas[0].revision();
        let write = match event {
            Event::Run(Command::KeepAlive | Command::CloseSession) => return,
            Event::Run(command) => Write::new(SessionRef::None, 0, command),
            Event::PutLeased(key, lease) => {
                let step = Step::PutLeased {
                    key,
                    value: "leased".into(),
                    lease,
                    want_previous: false,
                };
                Write::new(SessionRef::None, 0, Transaction::step(step))
            }
            Event::Grant(id) => {
                let ttl_ms = 1_000;
                let grant = LeaseChange::Grant { id, ttl_ms };
                Write::new(SessionRef::None, 0, Command::Lease(grant))
            }
            Event::Renew(id) => {
                Write::internal(Command::Lease(LeaseChange::Renew { ids: vec![id] }))
            }
            Event::Revoke(id) => Write::internal(Command::Lease(LeaseChange::Revoke { id })),
            Event::Wait(ms) => {
                self.now_ms += ms;
                let due = self.replicas[0].leases().due(self.now_ms).collect();
                Write::internal(Command::Lease(LeaseChange::Expire { ids: due }))
            }
            Event::Compact(back) => {
                let revision = newest.saturating_sub(back);
                Write::internal(Command::History(HistoryChange::Compact { revision }))
            }
            Event::Free(keys) => {
                self.replicas[1].free_history(keys);
                return;
            }
            Event::Restart => return self.restart(),
        };
        self.send(&write);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]

    /// Whatever happens, each kept revision reads as it did when it was the newest one, and a
    /// watcher that applies all changes arrives at the same contents.
    #[test]
    fn every_kept_revision_can_be_read_and_watched(
        events in prop::collection::vec(event(), 1..60),
        range in replay::range(),
    ) {
        let mut cluster = Cluster::new();
        cluster.start_history();
        let now = |cluster: &Cluster| {
            contents(cluster.replicas[0].query(&RangeQuery::new(range.clone())).items)
        };
        let mut seen = BTreeMap::from([(0, now(&cluster))]);
        for event in events {
            cluster.play(event);
            seen.insert(cluster.replicas[0].revision(), now(&cluster));
            let hash = cluster.replicas[0].state_hash();
            prop_assert!(cluster.replicas.iter().all(|store| store.state_hash() == hash));
        }
        for store in &cluster.replicas {
            let oldest = store.oldest_revision();
            for (revision, expected) in seen.range(oldest..) {
                prop_assert_eq!(&at(store, *revision, &range).unwrap(), expected);
            }
            let mut copy = seen[&oldest].clone();
            let span = Span::from(&range);
            for (revision, change) in store.visit_events(&span, oldest + 1).unwrap() {
                let Some(change) = change else { continue };
                let previous = change.previous.map(|item| entry(item).1);
                prop_assert_eq!(previous, copy.remove(change.key));
                copy.extend(change.now.map(entry));
                prop_assert!(revision > oldest);
            }
            prop_assert_eq!(&copy, &seen[&store.revision()]);
            if oldest > 1 {
                prop_assert!(at(store, oldest - 2, &range).is_err());
                prop_assert!(store.visit_events(&span, oldest - 1).is_err());
            }
        }
    }
}
