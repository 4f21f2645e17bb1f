//! A watcher from a revision that was cut goes on if, and only if, it has missed nothing.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use kvd_api::etcd::EtcdChange;
use kvd_api::lease::LeaseChange;
use kvd_api::nested::{Action, NestedTxn};
use kvd_api::protocol::MemberAddress;
use kvd_api::span::Span;
use kvd_api::transaction::{Step, Transaction};

use super::random_commands::Dice;
use super::*;
use crate::history::Trace;

/// A store, beside all its changes as they are seen from outside.
struct Watched {
    store: Store,
    /// The revision of the last write of each key.
    keys: BTreeMap<Bytes, u64>,
    changes: Vec<(u64, Bytes)>,
    deletions: Vec<(u64, Bytes)>,
    /// Watchers from before this revision must be refused.
    floor: u64,
}

impl Watched {
    fn new() -> Watched {
        let mut watched = Watched {
            store: Store::new(StoreLimits::default()),
            keys: BTreeMap::new(),
            changes: Vec::new(),
            deletions: Vec::new(),
            floor: 1,
        };
        watched.apply(Command::BeginVersion9);
        watched.apply(NestedTxn::of(Vec::<Action>::new()));
        watched
    }

    fn apply(&mut self, command: impl Into<Command>) -> CommandResult {
        let payload = Write::internal(command).payload(0);
        done(self.store.apply(self.store.applied_index() + 1, &payload)).1
    }

    /// Runs a command, and notes the keys that differ afterwards.
    fn write(&mut self, command: impl Into<Command>) {
        let revision = self.apply(command).revision;
        let items = self.store.query(&RangeQuery::new(KeyRange::All)).items;
        let keys: BTreeMap<_, _> = items
            .into_iter()
            .map(|it| (it.key, it.mod_revision))
            .collect();
        let written = keys
            .iter()
            .filter(|(key, at)| self.keys.get(*key) != Some(at));
        let deleted = self.keys.iter().filter(|(key, _)| !keys.contains_key(*key));
        let dated = |(key, _): (&Bytes, _)| (revision, key.clone());
        self.deletions.extend(deleted.clone().map(dated));
        self.changes.extend(written.chain(deleted).map(dated));
        self.keys = keys;
    }

    fn cut(&mut self, revision: u64) {
        self.apply(Command::History(HistoryChange::Cut { revision }));
    }

    fn load(&mut self, bytes: &[u8], divisor: u64) {
        let divisor = NonZeroU64::new(divisor).unwrap();
        let mut reader = SnapshotReader::new(self.store.limits).dividing_history(divisor);
        reader.push(bytes).unwrap();
        self.store = reader.finish().unwrap().1;
    }

    /// All changes that a watcher gets; `None` if it is told that its revision is compacted.
    fn watch(&self, range: &KeyRange, from: u64) -> Option<Vec<(u64, Bytes)>> {
        let (span, oldest) = (Span::from(range), self.store.oldest_change());
        if from < oldest && !self.dropped_puts(&span, from)?.is_empty() {
            return None;
        }
        let steps = self.store.visit_events(&span, from.max(oldest)).unwrap();
        let changes =
            steps.filter_map(|(at, event)| Some((at, Bytes::copy_from_slice(event?.key))));
        let mut all: Vec<_> = changes.collect();
        all.sort();
        Some(all)
    }

    /// The puts of the revision `from`, if the dropped revisions have had no other change since.
    fn dropped_puts(&self, span: &Span, from: u64) -> Option<Vec<(u64, Bytes)>> {
        let mut puts = Vec::new();
        for trace in self.store.visit_cut(span).unwrap().flatten() {
            match trace {
                Trace::Put(item) if item.mod_revision == from => {
                    puts.push((from, Bytes::copy_from_slice(item.key)));
                }
                Trace::Put(item) if item.mod_revision < from => {}
                Trace::Deletion(revision) if revision < from => {}
                Trace::Put(_) | Trace::Deletion(_) => return None,
            }
        }
        (from >= self.store.oldest_provable()).then_some(puts)
    }

    /// Returns whether the watcher has passed dropped revisions.
    fn check(&self, range: &KeyRange, from: u64) -> bool {
        let span = Span::from(range);
        let is_wanted = |(revision, key): &&(u64, Bytes)| *revision >= from && span.contains(key);
        let mut wanted: Vec<_> = self.changes.iter().filter(is_wanted).cloned().collect();
        wanted.sort();
        let oldest = self.store.oldest_change();
        let has_missed = wanted.first().is_some_and(|(at, _)| *at < oldest);
        if from < oldest {
            self.check_rebuilt(&span, from, &wanted);
        }
        let expected = (from >= self.floor && !has_missed).then_some(wanted);
        assert_eq!(self.watch(range, from), expected, "{range:?} from {from}");
        expected.is_some() && from < oldest
    }

    /// The dropped changes are known if all are puts of the first revision.
    fn check_rebuilt(&self, span: &Span, from: u64, wanted: &[(u64, Bytes)]) {
        let oldest = self.store.oldest_change();
        let dropped: Vec<_> = wanted
            .iter()
            .filter(|(at, _)| *at < oldest)
            .cloned()
            .collect();
        let is_known = |change: &(u64, Bytes)| change.0 == from && !self.deletions.contains(change);
        let is_provable = from >= self.floor && dropped.iter().all(is_known);
        assert_eq!(
            self.dropped_puts(span, from),
            is_provable.then_some(dropped)
        );
    }

    /// Does one of the things that raise the floor.
    fn raise_floor(&mut self, dice: &mut Dice, revision: u64) {
        let (before, present) = (self.store.oldest_change(), self.store.revision());
        let is_whole = !self.store.has_shed_history();
        match dice.below(9) {
            0 => {
                // It may lie before the oldest revision.
                let revision = revision.saturating_sub(dice.below(20));
                if self.apply(EtcdChange::Compact { revision }).succeeded {
                    self.floor = self.floor.max(revision);
                }
                return;
            }
            1 => drop(self.apply(Command::History(HistoryChange::Compact { revision }))),
            2 => drop(self.apply(Command::History(HistoryChange::CompactThrough { revision }))),
            3 => drop(self.apply(EtcdChange::RaiseRevision { to: present + 5 })),
            4 => self.store.shed_history(self.store.history_bytes() / 2),
            5 if is_whole => self.load(&snapshot(&self.store), 2),
            6 if is_whole => {
                // A backup has the format of an older release.
                self.load(&snapshot(&self.store.view_for_backup()), 1);
                self.apply(Command::BeginVersion9);
                self.floor = before;
            }
            7 => self.store = self.store.clone().into_first_state(0),
            8 => {
                let (id, name, address) = (1, "n1".into(), "h:1".into());
                let founders = vec![MemberAddress { id, name, address }];
                self.store = self.store.clone().into_recovered(1, founders, 0).unwrap();
            }
            _ => {}
        }
        if self.store.oldest_change() > before {
            self.floor = self.store.oldest_change();
        }
    }
}

/// Few keys are busy, and many are quiet.
fn key(dice: &mut Dice) -> Bytes {
    let prefix = dice.pick(b"aaaaaaaaaaaabbbcd");
    vec![prefix, dice.pick(b"00000001123")].into()
}

fn range(dice: &mut Dice) -> KeyRange {
    let prefix = Bytes::from(vec![dice.pick(b"abcde")]);
    match dice.below(8) {
        0 => KeyRange::All,
        1 => KeyRange::Between {
            start: "b1".into(),
            end: "d1".into(),
        },
        2..5 => KeyRange::Prefix(prefix),
        _ => KeyRange::Key([prefix[0], dice.pick(b"0123")].to_vec().into()),
    }
}

fn put_key(key: impl Into<Bytes>) -> Op {
    Op::Put {
        key: key.into(),
        value: "v".into(),
        want_previous: false,
    }
}

fn write(dice: &mut Dice) -> Command {
    let op = |dice: &mut Dice| match dice.below(12) {
        0 => delete(KeyRange::Prefix(key(dice).slice(..1))),
        1..4 => delete(KeyRange::Key(key(dice))),
        _ => put_key(key(dice)),
    };
    let steps = |steps: Vec<Step>| Transaction::new(Vec::new(), steps, Vec::new()).into();
    match dice.below(12) {
        0 => Command::Lease(LeaseChange::Grant {
            id: 7,
            ttl_ms: 60_000,
        }),
        1 => Command::Lease(LeaseChange::Expire { ids: vec![7] }),
        2 => steps(vec![Step::PutLeased {
            key: key(dice),
            value: "v".into(),
            lease: 7,
            want_previous: false,
        }]),
        3 | 4 => steps((0..3).map(|_| Step::Op(op(dice))).collect()),
        _ => op(dice).into(),
    }
}

#[test]
fn watcher_has_no_gap_and_is_refused_only_without_a_proof() {
    let mut proved = 0;
    for seed in 0..20 {
        let (mut dice, mut watched) = (Dice(seed), Watched::new());
        for _ in 0..400 {
            let recent = watched.store.revision().saturating_sub(dice.below(8));
            match dice.below(60) {
                0..6 => watched.cut(recent),
                6..9 => drop(watched.store.free_history(dice.pick(&[0, 1, 100]))),
                9..11 if !watched.store.has_shed_history() => {
                    watched.load(&snapshot(&watched.store), 1);
                }
                11 => {
                    let kept = recent.max(watched.store.oldest_change() + 1);
                    watched.raise_floor(&mut dice, kept);
                }
                _ => watched.write(write(&mut dice)),
            }
            for _ in 0..5 {
                let from = watched.store.revision().saturating_sub(dice.below(40));
                proved += u32::from(watched.check(&range(&mut dice), from.max(1)));
            }
        }
    }
    assert!(proved > 3_000, "{proved}");
}

#[test]
fn summary_stays_small_and_keeps_the_proof_for_other_prefixes() {
    let (mut dice, mut watched) = (Dice(1), Watched::new());
    watched.apply(put_key("locks/5"));
    watched.apply(put_key("gone"));
    let from = watched.store.revision() + 1;
    watched.apply(delete(KeyRange::Key("gone".into())));
    let mut deleted = Vec::new();
    for number in 0..6_000 {
        let name = match number % 2 {
            0 => format!("locks/{:x<100}", dice.below(1 << 30)),
            _ => format!("events/{number:0100}"),
        };
        watched.apply(put_key(name.clone()));
        let revision = watched
            .apply(delete(KeyRange::Key(name.clone().into())))
            .revision;
        deleted.push((name, revision));
        watched.cut(revision);
        watched.store.free_history(1);
    }
    let last = watched.apply(put_key("other")).revision;
    watched.cut(last);
    let bytes = snapshot(&watched.store);
    assert!(bytes.len() < 256 << 10, "{}", bytes.len());
    watched.load(&bytes, 1);

    for quiet in [
        KeyRange::Prefix("flags/".into()),
        KeyRange::Key("locks/5".into()),
    ] {
        assert_eq!(watched.watch(&quiet, from), Some(Vec::new()));
    }
    deleted.push(("gone".into(), from));
    for (name, revision) in deleted {
        assert_eq!(watched.watch(&KeyRange::Key(name.into()), revision), None);
    }
}

#[test]
fn history_is_managed_once_a_client_has_compacted_it_or_set_its_limits() {
    let compact = Command::History(HistoryChange::Compact { revision: 1 });
    let keep = Command::History(HistoryChange::Keep(HistoryLimits::default()));
    for command in [
        compact.clone(),
        keep,
        EtcdChange::Compact { revision: 1 }.into(),
    ] {
        let mut watched = Watched::new();
        watched.cut(1);
        watched.apply(compact.clone());
        assert!(!watched.store.is_history_managed());

        let mut write = Write::internal(command);
        write.principal.role = Role::Admin;
        let index = watched.store.applied_index() + 1;
        done(watched.store.apply(index, &write.payload(0)));
        watched.load(&snapshot(&watched.store), 1);
        assert!(watched.store.is_history_managed());
    }
}
