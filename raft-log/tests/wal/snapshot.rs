//! `open_or_create`, plain payloads, and the snapshot beside the log.

use raft_log::fs::{Fs, SimFs};
use raft_log::{Binding, OpenError, SnapshotError, Wal, WalError};

use crate::support::{BINDING, dir, small};

fn open(fs: &SimFs) -> Result<Wal<SimFs>, OpenError> {
    Wal::open_or_create(fs, dir(), BINDING, small()).map(|(wal, _)| wal)
}

/// Entries 1 to 12 of term 1 in three segments, and a snapshot at 2.
fn filled(fs: &SimFs) -> Wal<SimFs> {
    let mut wal = open(fs).unwrap();
    for index in 1..=12 {
        assert_eq!(wal.append_payload(&[7; 1500]).unwrap(), index);
    }
    wal.save_snapshot(2, b"old").unwrap();
    wal
}

#[test]
fn creation_is_completed_after_a_power_cut_at_any_call() {
    let whole = SimFs::new(0);
    open(&whole).unwrap();
    for call in 1..=whole.calls() {
        let fs = SimFs::new(call);
        fs.power_cut_at_call(call);
        assert!(open(&fs).is_err());
        fs.restart();
        assert_eq!(open(&fs).unwrap().append_payload(b"x").unwrap(), 1);
    }
}

#[test]
fn log_that_is_in_use_or_foreign_or_damaged_is_not_created_anew() {
    let fs = SimFs::new(0);
    let wal = filled(&fs);
    assert!(matches!(open(&fs), Err(OpenError::Locked { .. })));
    drop(wal);
    let foreign = Wal::open_or_create(&fs, dir(), Binding { node: 9, ..BINDING }, small());
    assert!(matches!(foreign, Err(OpenError::WrongBinding { .. })));
    fs.remove(&dir().join("control")).unwrap();
    assert!(matches!(open(&fs), Err(OpenError::Missing { .. })));
    for name in fs.list(&dir()).unwrap() {
        if name != "snapshot" {
            fs.remove(&dir().join(name)).unwrap();
        }
    }
    assert!(matches!(open(&fs), Err(OpenError::Missing { .. })));
}

#[test]
fn snapshot_and_log_agree_after_a_power_cut_at_any_call() {
    // An entry of the log, one with another term, and one beyond its end.
    for (index, term, last) in [(8, 1, 12), (8, 2, 8), (20, 2, 20)] {
        for call in 1.. {
            let fs = SimFs::new(call);
            let mut wal = filled(&fs);
            fs.power_cut_at_call(fs.calls() + call);
            let is_saved = wal.install_snapshot(index, term, b"new").is_ok();
            drop(wal);
            fs.restart();

            let mut wal = open(&fs).unwrap();
            let snapshot = wal.load_snapshot().unwrap().unwrap();
            assert_eq!(wal.floor(), (snapshot.index, snapshot.term));
            let expected = if is_saved || snapshot.data == "new" {
                ((index, term), last, "new".into())
            } else {
                ((2, 1), 12, "old".into())
            };
            assert_eq!((wal.floor(), wal.last_index(), snapshot.data), expected);
            if is_saved {
                break;
            }
        }
    }
}

#[test]
fn older_snapshot_and_full_disk_change_nothing() {
    let fs = SimFs::new(0);
    let mut wal = filled(&fs);
    for (index, term) in [(1, 1), (2, 2), (5, 0), (u64::MAX, 1)] {
        let refused = wal.install_snapshot(index, term, b"new");
        assert!(matches!(refused, Err(WalError::OutOfRange { .. })));
    }
    fs.set_capacity(Some(0));
    let refused = wal.save_snapshot(8, b"new");
    assert!(matches!(refused, Err(WalError::NoSpace { .. })));
    assert_eq!(wal.load_snapshot().unwrap().unwrap().data, "old");
    fs.set_capacity(None);
    wal.save_snapshot(8, b"new").unwrap();
}

#[test]
fn snapshot_has_the_documented_bytes_and_any_damage_is_found() {
    let (fs, path) = (SimFs::new(0), dir().join("snapshot"));
    let mut wal = filled(&fs);
    let bytes = fs.bytes(&path);
    assert_eq!(&bytes[..12], b"RLOGSNAP\x01\0\0\0");
    assert_eq!(bytes[16..40], [2_u64, 1, 3].map(u64::to_le_bytes).concat());
    assert_eq!(bytes[40..44], BINDING.cluster.to_le_bytes());
    let crc = crc32fast::hash(&[&bytes[..44], b"old"].concat());
    assert_eq!(bytes[44..], [&crc.to_le_bytes()[..], b"old"].concat());

    let mut assert_corrupt = || {
        let found = wal.load_snapshot();
        assert!(
            matches!(found, Err(SnapshotError::Read(OpenError::Corrupt(_)))),
            "{found:?}"
        );
    };
    for length in 0..bytes.len() {
        fs.set_bytes(&path, &bytes[..length]);
        assert_corrupt();
    }
    for bit in 0..8 * bytes.len() as u64 {
        fs.set_bytes(&path, &bytes);
        fs.flip_bit(&path, bit);
        assert_corrupt();
    }
}

#[test]
fn own_snapshot_keeps_the_later_entries_of_a_newer_term() {
    let fs = SimFs::new(0);
    let mut wal = filled(&fs);
    wal.append_entry(13, 2, 2, b"later").unwrap();
    let beyond = wal.save_snapshot(14, b"new");
    assert!(matches!(beyond, Err(WalError::OutOfRange { .. })));
    wal.save_snapshot(5, b"new").unwrap();
    assert_eq!((wal.floor(), wal.last_index()), ((5, 1), 13));
}

#[test]
fn lost_or_older_snapshot_is_noticed() {
    let (fs, path) = (SimFs::new(0), dir().join("snapshot"));
    let mut wal = filled(&fs);
    let older = fs.bytes(&path);
    wal.save_snapshot(8, b"new").unwrap();
    let mut assert_missing = || {
        let error = wal.load_snapshot().unwrap_err().to_string();
        assert!(error.contains("snapshot is missing or too old"), "{error}");
    };
    fs.set_bytes(&path, &older);
    assert_missing();
    fs.remove(&path).unwrap();
    assert_missing();
}

#[test]
fn numbers_that_could_not_be_read_back_are_refused() {
    let fs = SimFs::new(0);
    let mut wal = filled(&fs);
    let (high, highest) = (1 << 63, (1 << 63) - 1);
    for refused in [
        wal.append_entry(13, high, 2, b"x"),
        wal.reset(high, 1),
        wal.reset(20, high),
    ] {
        assert!(matches!(refused, Err(WalError::OutOfRange { .. })));
    }
    wal.append_entry(13, highest, 2, b"x").unwrap();
    wal.sync().unwrap();
    drop(wal);
    assert_eq!(open(&fs).unwrap().term(13), Some(highest));
}
