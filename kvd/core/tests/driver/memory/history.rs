//! How much history a budget keeps, and what a node says if that is less than was asked for.

use std::time::Duration;

use kvd_api::history::{HistoryLimits, Position, Retention, WatchQuery};
use kvd_api::memory::BudgetSource;
use kvd_core::driver::Usage;

use super::*;

type Step = fn(&mut World);

const LOSS: &str = "it keeps fewer past revisions than were asked for";

fn in_small_pods(mut world: World, source: BudgetSource) -> World {
    for id in [1, 2, 3] {
        let usage = Usage {
            source,
            ..Usage::default()
        };
        world.handle(id, Note::Usage(usage).into());
        tell(&mut world, id, SMALL, false);
    }
    world
}

/// Overwrites twice the budget, and returns the largest size of the history.
fn overwrite(world: &mut World) -> u64 {
    let sizes = (0..200).map(|_| {
        assert_eq!(put_all(world, 1, 0..1), 1);
        world.node(1).driver.store().history_bytes()
    });
    sizes.max().unwrap()
}

fn ask_for(retention: Retention, world: &mut World) {
    for id in [1, 2, 3] {
        world.handle(id, Note::Retention(retention).into());
    }
}

fn keep_for(max_age_ms: u64, world: &mut World) {
    let limits = HistoryLimits {
        max_age_ms,
        max_bytes: 0,
    };
    run_as_admin(world, Command::History(HistoryChange::Keep(limits)));
}

fn compact(world: &mut World) {
    set(world, "last", "write");
    let revision = world.node(1).driver.store().revision();
    run_as_admin(world, Command::History(HistoryChange::Compact { revision }));
}

#[test]
fn flags_raise_the_size_of_the_history_unless_an_administrator_has_set_it() {
    const GIB: u64 = 1 << 30;
    let size_after = |world: &mut World, note: fn() -> Note| {
        for id in [1, 2, 3] {
            world.handle(id, note().into());
        }
        set(world, "a", "write");
        world.node(2).driver.store().history_limits().max_bytes
    };
    let mut world = in_small_pods(cluster(), BudgetSource::ControlGroup);
    assert_eq!(size_after(&mut world, || Note::Quota(8 * GIB)), 8 * GIB);
    assert_eq!(size_after(&mut world, || Note::Quota(GIB)), 8 * GIB);
    assert!(
        overwrite(&mut world) <= SMALL / 4,
        "a quota has lifted the cap"
    );

    let retention = || Note::Retention(Retention::Revisions(1));
    let mut world = cluster();
    assert_eq!(size_after(&mut world, retention), 2 * GIB);
    keep_for(3_600_000, &mut world);
    assert_eq!(size_after(&mut world, retention), 0);
}

#[test]
fn history_takes_a_quarter_of_a_control_group_unless_somebody_asks_for_it() {
    let pods = || in_small_pods(cluster(), BudgetSource::ControlGroup);
    // A compaction begins at seven eighths of the room.
    let is_capped = |mut world| overwrite(&mut world) <= SMALL / 4 / 8 * 7;
    assert!(is_capped(pods()));
    assert!(!is_capped(in_small_pods(cluster(), BudgetSource::Setting)));

    let askers: [Step; 3] = [
        |world| ask_for(Retention::Revisions(1), world),
        |world| keep_for(3_600_000, world),
        compact,
    ];
    for ask in askers {
        let mut world = pods();
        ask(&mut world);
        assert!(!is_capped(world));
    }
}

#[test]
fn loss_of_history_shows_for_as_long_as_the_dropped_revisions_are_wanted() {
    let wait: Step = |world| world.run(61_000 / TICK_MS);
    let cases: [(Step, Step); 4] = [
        (
            |world| ask_for(Retention::Period(Duration::from_secs(60)), world),
            wait,
        ),
        (
            |world| ask_for(Retention::Revisions(40), world),
            |world| (0..40).for_each(|_| set(world, "small", "value")),
        ),
        (|world| keep_for(60_000, world), wait),
        (compact, compact),
    ];
    for (ask, outlast) in cases {
        let mut world = in_small_pods(cluster(), BudgetSource::Setting);
        overwrite(&mut world);
        assert_eq!(warnings(&mut world, 1), "");
        ask(&mut world);
        overwrite(&mut world);
        for id in [1, 2, 3] {
            assert!(warnings(&mut world, id).contains(LOSS));
            assert!(world.node(id).driver.has_lost_history());
        }
        outlast(&mut world);
        assert_eq!(warnings(&mut world, 1), "");
    }
}

#[test]
fn quiet_watcher_outlasts_cuts() {
    let mut world = in_small_pods(cluster(), BudgetSource::Setting);
    set(&mut world, "quiet", "1");
    let from = Position::at(world.node(1).driver.store().revision() + 1);
    overwrite(&mut world);
    let store = world.node(2).driver.store();
    assert!(store.oldest_change() > from.revision);
    let watch = |key: &'static str| {
        let query = WatchQuery::new(KeyRange::Key(key.into()), from);
        let (mut proofs, mut work) = Default::default();
        let charge = world
            .node(2)
            .driver
            .account()
            .own()
            .charge(kvd_account::Kind::Answer, 0);
        kvd_read::pages::changes(store, &query, &charge, false, &mut proofs, &mut work)
    };
    assert!(watch("quiet").is_ok());
    assert!(watch("k000").is_err());
}

#[test]
fn snapshot_after_a_cut_does_not_keep_what_was_dropped() {
    let mut world = cluster();
    (0..3_000).for_each(|_| set(&mut world, "k", &"v".repeat(3_000)));
    let before = world.node(1).orders.len();
    tell(&mut world, 3, SMALL, false);
    world.run(100);
    assert_eq!(world.node(1).orders[before].view.keys_of_next_freed(), 0);
}
