//! Snapshots on a disk that is nearly full.

use kvd_core::storage::identity::snapshot_dir;
use kvd_core::storage::snapshots::{SnapshotDir, SnapshotDirError, SnapshotOptions, SnapshotOrder};
use raft_log::fs::{Fs, SimFs};

use crate::support::{
    at_each_call, data, done, files, meta, open_snapshots, receive, snapshot_bytes,
    snapshot_options, store_at,
};

fn order(index: u64, only_one: bool) -> SnapshotOrder {
    SnapshotOrder {
        view: store_at(index, |_| 1),
        meta: meta(index, 1),
        only_one,
    }
}

/// A disk with the snapshots at 30 and 40, and this much free space.
fn disk(free_bytes: u64) -> SimFs {
    let fs = SimFs::new(1);
    let capacity = 1 << 30;
    fs.set_capacity(Some(capacity));
    let dir = open_snapshots(&fs);
    for index in [30, 40] {
        dir.carry_out(&order(index, false)).unwrap();
    }
    let used = capacity - fs.available_bytes(&data()).unwrap();
    fs.set_capacity(Some(used + free_bytes));
    fs
}

fn open(fs: &SimFs, reserve_bytes: u64) -> SnapshotDir<SimFs> {
    let options = SnapshotOptions {
        reserve_bytes,
        ..snapshot_options()
    };
    let dir = SnapshotDir::open(fs, &snapshot_dir(&data()), options).unwrap();
    dir.load_newest().unwrap();
    dir
}

fn indexes(dir: &SnapshotDir<SimFs>) -> Vec<u64> {
    let list = dir.list().unwrap();
    list.iter().map(|info| info.id.index.0).collect()
}

#[test]
fn older_snapshot_makes_room_for_one_that_is_written_or_received() {
    let SnapshotOrder { view, meta, .. } = order(60, false);
    let dir = open(&disk(1000), 0);
    dir.write(&view, &meta).unwrap();
    assert_eq!(indexes(&dir), [40, 60]);
    let dir = open(&disk(1000), 0);
    receive(&dir, &snapshot_bytes(&view, &meta), &meta).unwrap();
    assert_eq!(indexes(&dir), [40, 60]);
}

#[test]
fn crash_while_room_is_made_leaves_the_newest_snapshot_or_the_new_one() {
    let order = order(60, true);
    let check = |fs: &SimFs| {
        let loaded = open_snapshots(fs).load_newest().unwrap();
        let (header, store) = loaded.newest.expect("a snapshot is left");
        assert!([40, 60].contains(&header.index), "{}", header.index);
        assert_eq!(store.hash(), store_at(header.index, |_| 1).hash());
    };
    at_each_call(&disk(1000), |dir| done(dir.carry_out(&order)), check);
}

#[test]
fn older_snapshot_stays_if_the_newest_is_damaged() {
    let fs = disk(0);
    let dir = open(&fs, 0);
    let newest = dir.list().unwrap().pop().unwrap();
    fs.flip_bit(&newest.file, 8 * 500);
    dir.carry_out(&order(60, true)).expect_err("no room");
    assert_eq!(indexes(&dir), [30, 40]);
}

#[test]
fn older_snapshot_stays_if_the_cache_hides_damage_in_an_adopted_one() {
    let fs = disk(0);
    let dir = open_snapshots(&fs);
    let newest = dir.list().unwrap().pop().unwrap();
    fs.flip_stored_bit(&newest.file, 8 * 500);
    let refused = dir.carry_out(&order(40, true));
    assert!(matches!(refused, Err(SnapshotDirError::Damaged { .. })));
    assert_eq!(indexes(&dir), [30, 40]);
}

#[test]
fn only_a_snapshot_that_replaces_all_others_uses_the_reserve() {
    let reserve_bytes = 1 << 20;
    let fs = disk(reserve_bytes / 2);
    let dir = open(&fs, reserve_bytes);
    let refused = dir.carry_out(&order(60, false));
    assert!(matches!(refused, Err(SnapshotDirError::NoSpace { .. })));
    dir.carry_out(&order(60, true)).unwrap();
    assert_eq!(indexes(&dir), [60]);
    assert_eq!(files(&fs).len(), 1);
}
