//! Tests that a delete always has room, and that the memory which it frees can be used again.

use std::time::Duration;

use kvd::kv::command::{KeyRange, Op, RangeQuery};
use kvd_api::protocol::Consistency;

use super::data::{self, Lot, STEPS_MAX};
use super::rig::{Rig, with_groups};

/// Begins an export, which keeps its state alive for minutes. The node may refuse or end it.
fn export_slowly(rig: &Rig) {
    let all = RangeQuery::new(KeyRange::All);
    let mut pages = rig.client.pages(all, Consistency::Linearizable, None);
    rig.wait(async {
        let mut page = pages.next().await;
        tokio::spawn(async move {
            while let Ok(Some(_)) = page {
                tokio::time::sleep(Duration::from_secs(15)).await;
                page = pages.next().await;
            }
        });
    });
}

/// Deletes 15 of each 16 keys.
fn thin_out(rig: &Rig, lot: &Lot) {
    let survivors: Vec<usize> = (0..lot.keys).step_by(16).collect();
    let behind = |survivor: &usize| Op::Delete {
        range: KeyRange::Between {
            start: lot.key(survivor + 1),
            end: lot.key(survivor + 16),
        },
        want_previous: false,
    };
    for survivors in survivors.chunks(STEPS_MAX) {
        rig.insist("a delete", || {
            let steps = survivors.iter().map(behind);
            rig.wait(steps.fold(rig.client.txn(), |all, it| all.step(it)).run())
        });
    }
}

#[test]
fn advised_delete_has_room_beside_slow_exports() {
    with_groups(|| {
        let rig = Rig::single(64);
        let mut capacity = 0;
        for _ in 0..4 {
            let mut big = Lot::new("big/", 4000);
            big.fill(&rig);
            capacity = big.payload_bytes().max(capacity);
            export_slowly(&rig);
            data::delete(&rig, "big/");
            data::compact(&rig);
        }
        // The exports must give way to live data. Keys this small are mostly overhead.
        let mut small = Lot::new("k/", 8);
        small.must_reach(&rig, capacity / 20);
        small.fill(&rig);
        data::assert_remedy_helps(&rig, "k/");
    });
}

#[test]
fn memory_of_scattered_deletes_is_used_again() {
    with_groups(|| {
        let rig = Rig::single(64);
        let mut lot = Lot::new("k/first/", 600);
        lot.fill(&rig);
        let mut room = lot.payload_bytes();
        // The allocator keeps each of these sizes on pages of its own.
        for value_bytes in [800, 1_200, 1_400, 1_900, 2_400, 2_900, 3_900] {
            thin_out(&rig, &lot);
            data::compact(&rig);
            room -= lot.payload_bytes() / 16;
            lot = Lot::new(&format!("k/{value_bytes}/"), value_bytes);
            lot.must_reach(&rig, room * 4 / 5);
        }
        rig.assert_alive();
    });
}

#[test]
fn long_keys_are_not_copied_by_a_delete_or_by_the_starts_after_it() {
    with_groups(|| {
        let mut rig = Rig::single(512);
        Lot::new(&"k/".repeat(2_000), 1).fill(&rig);
        data::delete(&rig, "k/");
        rig.restart_all();
        rig.discard_logs();
        rig.restart_all();
    });
}
