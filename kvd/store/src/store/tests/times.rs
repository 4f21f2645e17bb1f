//! The revision that a time stands for, and how long the history lasts by default.

use kvd_api::etcd::HISTORY_LIMITS;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

fn begin_version_10(cluster: &mut Cluster) {
    done(cluster.send(&Write::internal(Command::BeginVersion10 {
        holds_users: true,
    })));
}

fn administer(cluster: &mut Cluster, change: HistoryChange) {
    let mut write = Write::new(SessionRef::None, 0, Command::History(change));
    write.principal.role = Role::Admin;
    done(cluster.send(&write));
}

/// A cluster with one revision at each of these times.
fn written_at(times: &[u64]) -> Cluster {
    let mut cluster = Cluster::new();
    cluster.start_history();
    begin_version_10(&mut cluster);
    for unix_ms in times.iter().copied() {
        cluster.send(&Write::internal(Command::Clock { unix_ms }));
        cluster.run(put("k", "v"));
    }
    cluster
}

fn cut(cluster: &mut Cluster, revision: u64) {
    done(
        cluster.send(&Write::internal(Command::History(HistoryChange::Cut {
            revision,
        }))),
    );
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn time_stands_for_the_revision_before_the_first_later_change(
        times in prop::collection::vec(1..20_u64, 1..30),
        dropped in 0..30_usize,
    ) {
        let dropped = dropped % times.len();
        let mut cluster = written_at(&times);
        cut(&mut cluster, dropped as u64 + 1);
        cluster.restart();
        for time in 0..21 {
            let revision = dropped + times[dropped..].iter().take_while(|it| **it <= time).count();
            let is_known = revision == 0 || times[revision - 1] <= time;
            for store in &cluster.replicas {
                prop_assert_eq!(store.revision_at(time), is_known.then_some(revision as u64));
            }
        }
    }
}

#[test]
fn state_before_the_oldest_change_can_be_read_unless_a_client_has_compacted_it() {
    let mut cluster = written_at(&[10, 20, 30, 40]);
    cut(&mut cluster, 3);
    cluster.restart();
    for store in &cluster.replicas {
        assert_eq!(
            (store.history_since(), store.revision_at(25)),
            (Some(20), Some(2))
        );
        assert!(store.has_state_of(2) && !store.has_state_of(1));
    }
    administer(&mut cluster, HistoryChange::Compact { revision: 4 });
    assert!(!cluster.replicas[0].has_state_of(3));
}

#[test]
fn history_lasts_a_week_from_version_10_on_and_counts_as_unasked() {
    for begins_first in [false, true] {
        let mut cluster = Cluster::new();
        if !begins_first {
            cluster.start_history();
            assert_eq!(
                cluster.replicas[0].history_limits(),
                HistoryLimits::default()
            );
        }
        begin_version_10(&mut cluster);
        if begins_first {
            cluster.start_history();
        }
        let mut store = cluster.replicas[0].clone();
        assert_eq!(store.history_limits(), HistoryLimits::WEEK);
        assert!(!store.is_history_managed() && !store.view_for_backup().is_history_managed());
        store.open_etcd();
        assert_eq!(store.history_limits(), HISTORY_LIMITS);
    }
}

#[test]
fn chosen_age_stays_through_an_upgrade_and_a_restore() {
    for max_age_ms in [3_600_000, 7 * 24 * 3_600_000] {
        let mut cluster = Cluster::new();
        cluster.start_history();
        done(cluster.send(&Write::internal(Command::BeginVersion9)));
        let limits = HistoryLimits {
            max_age_ms,
            max_bytes: 0,
        };
        administer(&mut cluster, HistoryChange::Keep(limits));
        begin_version_10(&mut cluster);
        assert_eq!(cluster.replicas[0].history_limits(), limits);
        let mut restored = cluster.replicas[0].view_for_backup().into_first_state(0);
        restored.begin_version_10(true);
        assert!(
            restored.history_limits().max_age_ms <= max_age_ms && restored.is_history_managed()
        );
    }
}

#[test]
fn time_after_a_restore_stands_for_the_restored_state() {
    let restored = written_at(&[10]).replicas[0]
        .view_for_backup()
        .into_first_state(50_000);
    assert_eq!(restored.revision_at(60), Some(restored.revision()));
    assert_eq!(restored.revision_at(40), None);
}

#[test]
fn step_back_puts_the_times_before_it_in_doubt() {
    let store = &written_at(&[10_000, 90_000, 90_100, 20_000, 19_900]).replicas[0];
    let doubts = [5_000, 15_000, 25_000, 90_050, 95_000]
        .map(|time| store.has_clock_stepped_back(time, 100_000));
    assert_eq!(doubts, [false, true, true, true, false]);
    // No change has followed the step.
    assert!(written_at(&[10_000, 90_000]).replicas[0].has_clock_stepped_back(15_000, 20_000));
}
