use super::*;

const BUDGET: Budget = Budget(256 << 20);

#[test]
fn writers_wait_only_while_that_can_help_or_the_memory_is_critical() {
    let mut policy = Policy::default();
    let [high, critical] = [BUDGET.exhausted_bytes() + 1, BUDGET.critical_bytes() + 1];
    for (used_bytes, has_views, ticks, expected) in [
        (high, true, FRAGMENTED_TICKS, Pressure::Exhausted),
        (high, false, 2 * FRAGMENTED_TICKS - 1, Pressure::Exhausted),
        (high, false, 2 * FRAGMENTED_TICKS, Pressure::Fragmented),
        (critical, false, 3 * FRAGMENTED_TICKS, Pressure::Critical),
        (high, false, 3 * FRAGMENTED_TICKS + 1, Pressure::Exhausted),
    ] {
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
