//! Compares all readers with a plain map and a list of events, under random writes and cuts.

mod backlog;
mod model;

use std::sync::Arc;

use bytes::Bytes;
use kvd_account::{Account, Charge, Kind};
use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::history::{Position, WatchQuery};
use kvd_api::span::Span;
use kvd_store::view::View;
use rand::RngExt as _;

use self::model::{Change, Model, Row};
use crate::pages::{self, Work};
use crate::{
    Counts, Events, Filter, List, Order, Proofs, Selection, SortBy, Steps, WatchIndex, Written,
};

fn at_once<T>(work: impl AsyncFnOnce(&mut Steps) -> T) -> T {
    Steps::at_most(usize::MAX).run(work).unwrap()
}

fn charge(bytes: usize) -> Charge {
    Arc::<Account>::default().own().charge(Kind::Answer, bytes)
}

fn whole_list(selection: Selection, count: u64) -> List {
    List {
        selection,
        count,
        limit: u64::MAX,
        modified: 0..=u64::MAX,
        created: 0..=u64::MAX,
        order: Order::default(),
        sorted_max: u64::MAX,
    }
}

/// Runs a check after each of some random steps.
fn after_each_step(mut check: impl FnMut(&mut Model)) {
    for seed in 0..4 {
        let mut model = Model::new(seed);
        for _ in 0..120 {
            model.step();
            check(&mut model);
        }
    }
}

fn selection(model: &Model, range: &KeyRange, revision: u64) -> Selection {
    Selection {
        view: Arc::new(View::new(model.store.clone(), 0)),
        span: range.into(),
        revision,
        written: None,
    }
}

fn read(list: &List) -> (Vec<Row>, bool) {
    at_once(async |steps| {
        if let Some(bytes) = list.sort_bytes() {
            let sorted = list.sort(charge(bytes), steps).await.unwrap();
            assert!(sorted.charge.bytes() <= bytes);
            return (sorted.items().map(Row::of).collect(), sorted.is_cut);
        }
        let mut cursor = list.in_order(steps).await.unwrap();
        let mut rows = Vec::new();
        while let Some(item) = cursor.next(steps).await {
            rows.push(Row::of(item));
        }
        (rows, cursor.is_cut())
    })
}

/// The same selection after steps of a transaction that have deleted these spans.
fn after_deleting(mut selection: Selection, spans: impl IntoIterator<Item = Span>) -> Selection {
    for span in spans {
        selection.written = Some(Written::new(span, false, selection.written).into());
    }
    selection
}

#[test]
fn list_lacks_what_earlier_steps_have_deleted() {
    after_each_step(|model| {
        let (range, revision) = (model.range(), model.kept_revision());
        let mut deleted = vec![Span::from(&model.range()), Span::from(&model.range())];
        deleted.push(Span::Key(model.key()));
        deleted.extend(model.pick(&[true, false]).then(|| Span::From(model.key())));
        let mut expected = model.rows(&range, revision);
        expected.retain(|row| !deleted.iter().any(|span| span.contains(&row.key)));
        let selection = after_deleting(selection(model, &range, revision), deleted);
        let count = at_once(async |steps| selection.count(&Counts::default(), steps).await);
        assert_eq!(count, Ok(expected.len() as u64));
        assert_eq!(read(&whole_list(selection, u64::MAX)).0, expected);
    });
}

#[test]
fn count_after_deletions_does_not_walk_through_the_keys() {
    let mut model = Model::new(0);
    model.fill("a", 0..5_000);
    let all = selection(
        &model,
        &KeyRange::Prefix("a0".into()),
        model.store.revision(),
    );
    let deleted = ["a0123", "a02"].map(|prefix| Span::prefix(prefix.into()));
    let selection = after_deleting(all, deleted);
    let count =
        Steps::at_most(20).run(async |steps| selection.count(&Counts::default(), steps).await);
    assert_eq!(count, Some(Ok(3_990)));
}

#[test]
fn lists_have_the_keys_of_their_revision_in_each_order() {
    after_each_step(|model| {
        let (range, revision) = (model.range(), model.kept_revision());
        let mut expected = model.rows(&range, revision);
        let selection = selection(model, &range, revision);
        let count =
            at_once(async |steps| selection.count(&Counts::default(), steps).await).unwrap();
        assert_eq!(count, expected.len() as u64);

        let all = [
            SortBy::Key,
            SortBy::Key,
            SortBy::Version,
            SortBy::Created,
            SortBy::Modified,
            SortBy::Value,
        ];
        let order = Order {
            by: model.pick(&all),
            is_descending: model.rng.random(),
        };
        let list = List {
            limit: model.pick(&[1, 7, 100, 1_500, u64::MAX]),
            modified: model.pick(&[0, 0, revision / 2])..=u64::MAX,
            order,
            ..whole_list(selection, count)
        };
        expected.retain(|row| list.modified.contains(&row.modified));
        let rank = |row: &Row| match order.by {
            SortBy::Key => (0, row.key.clone()),
            SortBy::Version => (row.version, Bytes::new()),
            SortBy::Created => (row.created, Bytes::new()),
            SortBy::Modified => (row.modified, Bytes::new()),
            SortBy::Value => (0, row.value.clone()),
        };
        if order.is_descending {
            expected.sort_by_cached_key(|row| std::cmp::Reverse(rank(row)));
        } else {
            expected.sort_by_cached_key(rank);
        }
        let is_cut = expected.len() as u64 > list.limit;
        expected.truncate(list.limit as usize);
        assert_eq!(read(&list), (expected, is_cut), "{range:?} {order:?}");
    });
}

#[test]
fn pages_of_the_past_have_each_key_once() {
    after_each_step(|model| {
        let (range, revision) = (model.range(), model.kept_revision());
        let mut query = RangeQuery::new(range.clone());
        query.limit = model.pick(&[0, 90]);
        let mut rows = Vec::new();
        loop {
            let page = pages::past(&model.store, revision, &query, &charge(0)).unwrap();
            rows.extend(page.items.into_iter().map(Row::from));
            query.after = page.after;
            if query.after.is_none() {
                break;
            }
        }
        assert_eq!(rows, model.rows(&range, revision));
        // A cut leaves the state that the oldest change has found.
        let dropped = model.store.oldest_revision().saturating_sub(2);
        assert!(pages::past(&model.store, dropped, &query, &charge(0)).is_err());
    });
}

#[test]
fn pages_of_a_key_have_its_kept_changes_and_the_newest_first() {
    after_each_step(|model| {
        let (key, newest) = (model.key(), model.kept_revision());
        let mut expected = model.changes(&KeyRange::Key(key.clone()), model.store.oldest_change());
        expected.retain(|change| change.revision <= newest);
        let (mut found, mut rest) = (Vec::new(), Some(newest));
        while let Some(newest) = rest {
            let page = pages::history(&model.store, &key, newest, 2, &charge(0));
            found.extend(
                page.changes
                    .into_iter()
                    .map(|change| (change.revision, change.now.map(Row::from))),
            );
            rest = page.rest;
        }
        let expected = expected
            .into_iter()
            .rev()
            .map(|change| (change.revision, change.now));
        assert_eq!(found, expected.collect::<Vec<_>>());
    });
}

/// All pages of a watcher; `None` if it is refused.
fn watch_in_pages(
    model: &Model,
    range: &KeyRange,
    from: u64,
    proofs: &mut Proofs,
) -> Option<Vec<Change>> {
    let mut query = WatchQuery::new(range.clone(), Position::at(from));
    query.want_previous = true;
    let account = Arc::<Account>::default();
    account.tick(2_000_000, 0);
    let little_room = account.own().charge(Kind::Answer, 0);
    let mut all = Vec::new();
    while query.from.revision <= model.store.revision() {
        let page = pages::changes(
            &model.store,
            &query,
            &little_room,
            false,
            proofs,
            &mut Work::default(),
        )
        .ok()?;
        assert!(page.next > query.from);
        query.from = page.next;
        all.extend(page.changes.into_iter().map(Change::from));
    }
    Some(all)
}

/// The same in whole revisions. It gets the dropped puts of its first revision too.
fn watch_in_revisions(
    model: &Model,
    range: &KeyRange,
    mut from: u64,
    proofs: &mut Proofs,
) -> Option<Vec<Change>> {
    let (store, span) = (&model.store, Span::from(range));
    let mut all = Vec::new();
    if from < store.oldest_change() {
        let resumed = at_once(async |steps| proofs.resume(store, &span, from, steps).await).ok()?;
        if let Some(puts) = &resumed.puts {
            all.extend(puts.steps(store).unwrap().filter_map(Change::of));
            assert_eq!(all.len(), puts.count);
        }
        from = resumed.next;
    }
    let events = Events {
        view: Arc::new(View::new(store.clone(), 0)),
        span,
        revisions: from..=store.revision(),
        filter: Filter {
            puts: true,
            deletes: true,
            previous: true,
        },
    };
    all.extend(events.steps().unwrap().filter_map(Change::of));
    Some(all)
}

#[test]
fn watcher_gets_all_changes_or_is_refused_because_it_has_missed_one() {
    let (mut proofs, mut proved, mut rebuilt) = (Proofs::default(), 0, 0);
    after_each_step(|model| {
        if model.steps == 1 {
            proofs = Proofs::default();
        }
        let range = model.range();
        for _ in 0..3 {
            let from = model
                .store
                .oldest_change()
                .saturating_sub(model.pick(&[0, 1, 1, 2, 3, 5, 9]))
                .max(2);
            let mut expected = model.changes(&range, from);
            let dropped =
                expected.partition_point(|change| change.revision < model.store.oldest_change());
            let found = watch_in_pages(model, &range, from, &mut proofs);
            assert!(
                found.is_none() || dropped == 0 && found.as_ref() == Some(&expected),
                "{range:?} from {from}"
            );
            assert!(found.is_some() || dropped > 0 || model.has_merged_deletions);
            proved += usize::from(found.is_some() && from < model.store.oldest_change());

            let is_known = |change: &Change| change.revision == from && change.now.is_some();
            let is_whole = expected[..dropped].iter().all(is_known);
            expected[..dropped]
                .iter_mut()
                .for_each(|change| change.previous = None);
            expected[..dropped].sort_by_key(|change| change.key.clone());
            let found = watch_in_revisions(model, &range, from, &mut proofs);
            assert!(
                found.is_none() || is_whole && found.as_ref() == Some(&expected),
                "{range:?} from {from}"
            );
            assert!(found.is_some() || !is_whole || model.has_merged_deletions);
            rebuilt += usize::from(found.is_some() && dropped > 0);
        }
    });
    assert!(proved > 100 && rebuilt > 10, "{proved} {rebuilt}");
}

#[test]
fn revision_wakes_exactly_the_watchers_whose_span_it_touches() {
    let (mut index, mut watchers) = (WatchIndex::default(), Vec::new());
    let mut last_id = 0;
    after_each_step(|model| {
        for _ in 0..3 {
            let range = model.range();
            last_id += 1;
            index.add(&(&range).into(), last_id);
            watchers.push((last_id, range));
        }
        while watchers.len() > 60 {
            let (id, range) = watchers.remove(model.rng.random_range(0..watchers.len()));
            index.remove(&(&range).into(), id);
        }
        let from =
            (model.store.revision() - model.pick(&[0, 0, 1])).max(model.store.oldest_change());
        let touched = watchers
            .iter()
            .filter(|(_, range)| !model.changes(range, from).is_empty());
        assert_eq!(
            index.woken(&model.store, from),
            touched.map(|(id, _)| *id).collect::<Vec<_>>()
        );
        assert_eq!(index.woken(&model.store, 0).len(), watchers.len());
    });
}

#[test]
fn equal_watchers_share_a_proof_whatever_their_revisions() {
    let mut model = Model::new(0);
    model.fill("a", 0..5_000);
    let first = model.store.revision() + 1;
    (0..5).for_each(|_| model.fill("b", 0..100));
    model.cut(model.store.revision());
    let (span, mut proofs) = (Span::prefix("a".into()), Proofs::default());
    let mut steps_from = |from| {
        let mut steps = Steps::at_most(usize::MAX);
        let resumed =
            steps.run(async |steps| proofs.resume(&model.store, &span, from, steps).await);
        assert_eq!(resumed.unwrap().unwrap().next, model.store.revision() + 1);
        steps.taken()
    };
    assert!((5_000..5_200).contains(&steps_from(first + 2)));
    assert_eq!([first, first + 3].map(steps_from), [0, 0]);
}

#[test]
fn watcher_of_a_few_keys_does_not_walk_through_a_large_revision() {
    let mut model = Model::new(0);
    model.fill("a", 0..5_000);
    model.delete("a");
    let query = WatchQuery::new(
        KeyRange::Prefix("a0123".into()),
        Position::at(model.store.revision()),
    );
    let mut work = Work::default();
    let page = pages::changes(
        &model.store,
        &query,
        &charge(0),
        true,
        &mut Proofs::default(),
        &mut work,
    );
    assert_eq!((page.unwrap().changes.len(), work.visits), (10, 10));
}

#[test]
fn page_of_a_quiet_range_does_not_walk_through_the_changes_of_others() {
    let mut model = Model::new(0);
    let from = Position::at(model.store.revision() + 1);
    for _ in 0..40 {
        model.fill("busy", 0..200);
        model.fill("quiet", 0..1);
    }
    let query = WatchQuery::new(KeyRange::Prefix("quiet".into()), from);
    let (mut proofs, mut work) = (Proofs::default(), Work::default());
    let page = pages::changes(
        &model.store,
        &query,
        &charge(0),
        true,
        &mut proofs,
        &mut work,
    );
    assert_eq!(page.unwrap().changes.len(), 40);
    assert!(work.visits < 2_000, "{work:?}");
}

#[test]
fn first_page_of_a_descending_list_costs_only_its_keys() {
    let mut model = Model::new(0);
    model.fill("a", 0..5_000);
    let mut list = whole_list(
        selection(&model, &KeyRange::All, model.store.revision()),
        5_000,
    );
    list.order.is_descending = true;
    assert_eq!(list.sort_bytes(), None);
    let last = Steps::at_most(2).run(async |steps| {
        list.in_order(steps)
            .await
            .unwrap()
            .next(steps)
            .await
            .map(Row::of)
    });
    assert_eq!(last.unwrap().unwrap().key, "c00002");
}
