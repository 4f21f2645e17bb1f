//! A journal on the log alone gets all its records back, or an error.

use std::error::Error;
use std::ops::RangeBounds;
use std::path::Path;

use raft_log::{Binding, Options, OsFs, ReadError, Wal};

fn open(dir: &Path) -> Wal<OsFs> {
    let options = Options {
        segment_bytes: 1 << 18,
        max_bytes: 8 << 20,
        ..Options::default()
    };
    let binding = Binding {
        cluster: 1,
        node: 1,
    };
    Wal::open_or_create(&OsFs, dir, binding, options).unwrap().0
}

/// 1,000 records, in several segments and more than one batch of a replay.
fn journal(dir: &Path) -> Wal<OsFs> {
    let mut wal = open(dir);
    for index in 1..=1_000 {
        wal.append_payload(format!("record {index:1200}").as_bytes())
            .unwrap();
    }
    wal.sync().unwrap();
    wal
}

fn sum(wal: &Wal<OsFs>, range: impl RangeBounds<u64>) -> Result<u64, ReadError> {
    wal.reader()
        .replay(range)
        .map(|entry| Ok(entry?.index))
        .sum()
}

#[test]
fn replay_has_its_whole_range_or_fails() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(sum(&open(&dir.path().join("empty")), ..).unwrap(), 0);
    let mut wal = journal(&dir.path().join("full"));
    assert_eq!(sum(&wal, ..).unwrap(), 500_500);
    assert_eq!(sum(&wal, 2..=4).unwrap(), 9);
    wal.save_snapshot(998, b"").unwrap();
    assert_eq!(sum(&wal, ..).unwrap(), 1_999);
    assert!(matches!(sum(&wal, 1..), Err(ReadError::Compacted { .. })));
    assert!(matches!(
        sum(&wal, ..1_002),
        Err(ReadError::Unavailable { .. })
    ));
}

#[test]
fn replay_ends_with_a_sentence_that_names_the_damaged_entry() {
    let dir = tempfile::tempdir().unwrap();
    let wal = journal(dir.path());
    let (file, payload) = wal.reader().payload_place(100).unwrap();
    wal.close().unwrap();
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[payload.start as usize] ^= 1;
    std::fs::write(&file, bytes).unwrap();

    let wal = open(dir.path());
    assert_eq!(wal.reader().replay(..).count(), 100);
    let returned: Box<dyn Error> = sum(&wal, ..).unwrap_err().into();
    assert!(
        format!("{returned:?}").contains(", entry 100"),
        "{returned:?}"
    );
}
