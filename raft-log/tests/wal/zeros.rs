//! Zeros on demand go ahead of small groups only.

use raft_log::fs::OsFs;
use raft_log::{Options, Wal};

use crate::support::BINDING;

const SEGMENT_BYTES: usize = 1 << 20;

/// The bytes that this thread has passed to the kernel.
fn written_bytes() -> usize {
    let text = std::fs::read_to_string("/proc/thread-self/io").unwrap();
    let line = text.lines().find_map(|it| it.strip_prefix("wchar: "));
    line.unwrap().parse().unwrap()
}

/// Fills two segments. Returns the written bytes for each byte of payload.
fn cost(wal: &mut Wal<OsFs>, group_bytes: usize) -> f64 {
    let before = written_bytes();
    for _ in 0..2 * SEGMENT_BYTES / group_bytes {
        wal.append_payload(&vec![7; group_bytes]).unwrap();
        wal.sync().unwrap();
    }
    (written_bytes() - before) as f64 / (2 * SEGMENT_BYTES) as f64
}

#[test]
fn zeros_follow_the_size_of_the_groups() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options {
        segment_bytes: SEGMENT_BYTES as u64,
        ..Options::default()
    };
    let open = || Wal::open_or_create(&OsFs, &dir, BINDING, options.clone()).unwrap();
    let (mut wal, _) = open();
    assert!(cost(&mut wal, 64 << 10) > 2.0);

    wal.zero_on_demand();
    for (group_bytes, expected) in [
        (64 << 10, 1.0..1.01),
        (8 << 10, 1.8..2.2),
        (64 << 10, 1.0..1.01),
    ] {
        cost(&mut wal, group_bytes);
        let found = cost(&mut wal, group_bytes);
        assert!(expected.contains(&found), "{group_bytes}: {found}");
    }

    let last = wal.last_index();
    drop(wal);
    let (wal, opened) = open();
    assert!(opened.reports.is_empty(), "{:?}", opened.reports);
    let entries = wal.reader().entries(1..last + 1, u64::MAX).unwrap();
    assert_eq!(entries.len() as u64, last);
}
