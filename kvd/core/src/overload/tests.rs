use super::*;

const BUDGET: Budget = Budget(256 << 20);

/// Each row has the memory in use, whether a view exists, the tick, and the pressure that follows.
fn assert_pressures(rows: &[(u64, bool, u64, Pressure)]) {
    let mut policy = Policy::default();
    for &(used_bytes, has_views, ticks, expected) in rows {
        policy.step(
            BUDGET,
            &Measurement {
                ticks,
                used_bytes,
                has_views,
                ..Measurement::default()
            },
        );
        assert_eq!(policy.pressure, expected, "at {ticks}");
        assert_eq!(policy.holds_writers(), expected != Pressure::Fragmented);
    }
}

#[test]
fn writers_wait_only_while_that_can_help() {
    let [high, critical] = [BUDGET.exhausted_bytes() + 1, BUDGET.critical_bytes() + 1];
    assert_pressures(&[
        (high, true, FRAGMENTED_TICKS, Pressure::Exhausted),
        (high, false, 2 * FRAGMENTED_TICKS - 1, Pressure::Exhausted),
        (high, false, 2 * FRAGMENTED_TICKS, Pressure::Fragmented),
        (critical, false, 4 * FRAGMENTED_TICKS, Pressure::Critical),
    ]);
}

/// Clients that are ended come back, and take the memory across the critical mark again and again.
#[test]
fn crowd_that_stays_does_not_hold_writers_for_ever() {
    let [high, critical] = [BUDGET.exhausted_bytes() + 1, BUDGET.critical_bytes() + 1];
    let after_turn = IN_VAIN_TICKS + TURN_TICKS;
    assert_pressures(&[
        (high, true, 0, Pressure::Exhausted),
        (critical, true, 1, Pressure::Critical),
        (high, true, IN_VAIN_TICKS - 1, Pressure::Exhausted),
        (high, true, IN_VAIN_TICKS, Pressure::Fragmented),
        (critical, true, after_turn, Pressure::Critical),
        (high, true, after_turn + 1, Pressure::Fragmented),
    ]);
}

/// The ticks of a lasting shortage at which writers go on. The largest clients end at every tick.
fn turns_of_writers(used_bytes: u64, is_saving: bool) -> Vec<u64> {
    let mut policy = Policy::default();
    let is_turn = |ticks: &u64| {
        let now = Measurement {
            ticks: *ticks,
            used_bytes,
            client_bytes: BUDGET.0 / 8,
            is_saving,
            ..Measurement::default()
        };
        let actions = policy.step(BUDGET, &now);
        let ends_largest = |action| matches!(action, Action::EndLargest(1..));
        assert!(actions.into_iter().any(ends_largest), "at {ticks}");
        !policy.holds_writers()
    };
    (0..3 * IN_VAIN_TICKS).filter(is_turn).collect()
}

#[test]
fn crowd_above_the_critical_mark_leaves_turns_to_writers() {
    let (critical, most) = (BUDGET.critical_bytes() + 1, BUDGET.fragmented_bytes_max());
    let turn = |start| start..start + TURN_TICKS;
    let turns: Vec<_> = turn(IN_VAIN_TICKS).chain(turn(2 * IN_VAIN_TICKS)).collect();
    assert_eq!(turns_of_writers(critical, false), turns);
    assert_eq!(turns_of_writers(most, false), turns);
    assert!(turns_of_writers(most + 1, false).is_empty());
    assert!(turns_of_writers(critical, true).is_empty());
}

#[test]
fn writers_wait_for_the_end_of_a_snapshot() {
    let mut policy = Policy::default();
    let mut now = Measurement {
        used_bytes: BUDGET.exhausted_bytes() + 1,
        has_views: true,
        is_saving: true,
        ..Measurement::default()
    };
    for ticks in 0..2 * IN_VAIN_TICKS {
        now.ticks = ticks;
        policy.step(BUDGET, &now);
        assert!(policy.holds_writers(), "at {ticks}");
    }
}

#[test]
fn gaps_beyond_the_critical_mark_do_not_hold_writers_for_ever() {
    let (gaps, most) = (BUDGET.critical_bytes() + 1, BUDGET.fragmented_bytes_max());
    assert_pressures(&[
        (gaps, false, 0, Pressure::Critical),
        (gaps, false, FRAGMENTED_TICKS - 1, Pressure::Critical),
        (gaps, false, FRAGMENTED_TICKS, Pressure::Fragmented),
        (gaps, true, FRAGMENTED_TICKS + 1, Pressure::Critical),
        (most, false, 3 * FRAGMENTED_TICKS, Pressure::Fragmented),
        (most + 1, false, 4 * FRAGMENTED_TICKS, Pressure::Critical),
        (most + 1, false, 9 * FRAGMENTED_TICKS, Pressure::Critical),
    ]);
}

#[test]
fn backup_ends_before_a_writer_waits_but_not_while_there_is_room() {
    for mib_per_second in [1, 4, 40] {
        let mut policy = Policy::default();
        let mut now = Measurement {
            has_views: true,
            is_saving: true,
            ..Measurement::default()
        };
        // The backup keeps all that is replaced.
        while !matches!(policy.step(BUDGET, &now)[..], [.., Action::EndViews(1..)]) {
            assert!(!policy.holds_writers(), "{now:?}");
            now.ticks += 1;
            now.turnover += (mib_per_second << 20) * TICK_MS / 1_000;
            now.used_bytes = BUDGET.share().bytes() + now.turnover;
        }
        assert!(now.used_bytes > BUDGET.short_bytes(), "{now:?}");
    }
}

#[test]
fn neighbours_get_the_room_of_the_history_and_of_answers() {
    let now = Measurement {
        used_bytes: 116 << 20,
        state_bytes: 100 << 20,
        history_bytes: 80 << 20,
        has_waiting_answers: true,
        ..Measurement::default()
    };
    let actions = |mib: u64| now.yield_to(BUDGET, mib << 20);
    let kept = |bytes| [Action::ShortenHistory(bytes), Action::EndSlowReaders];
    assert_eq!(actions(50), []);
    assert_eq!(actions(150), kept(BUDGET.short_bytes() - (186 << 20)));
    assert_eq!(actions(1_000), kept(5 << 20));
    assert_eq!(now.answer_limit(BUDGET, 0), now.client_limit(BUDGET));
    assert_eq!(now.answer_limit(BUDGET, 150 << 20), BUDGET.0 / 16);
}
