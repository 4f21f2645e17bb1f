//! The scrub reads the disk, and not the page cache, which still holds the written bytes. This test
//! is alone in its process, because it counts what the process reads from devices.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod support;

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use raft_log::{Options, OsFs, Wal};
use rustix::fs::{Mode, OFlags};
use support::{BINDING, append, payload};
use test_tier::{Missing, skip};

const ENTRIES: u64 = 64;
const ENTRY_BYTES: usize = 64 << 10;
const BLOCK_BYTES: usize = 4096;

/// Direct reads need aligned memory.
#[repr(align(4096))]
struct Block([u8; BLOCK_BYTES]);

/// Bytes that this process has fetched from devices so far.
fn read_from_devices() -> Option<u64> {
    let io = std::fs::read_to_string("/proc/self/io").ok()?;
    let line = io
        .lines()
        .find_map(|line| line.strip_prefix("read_bytes: "));
    line?.parse().ok()
}

/// Checks that a direct read from this directory is counted. It does not use the file system of the
/// log, whose fault would skip the test.
fn need_counted_reads(dir: &Path) -> Result<(), Missing> {
    let lacks = |what: &str| Missing::Capability(format!("this file system {what}"));
    let path = dir.join("probe");
    std::fs::write(&path, [7; BLOCK_BYTES]).unwrap();
    File::open(&path).unwrap().sync_all().unwrap();
    let direct = rustix::fs::open(&path, OFlags::RDONLY | OFlags::DIRECT, Mode::empty());
    let mut direct = File::from(direct.map_err(|_| lacks("has no direct reads"))?);
    let mut block = Block([0; BLOCK_BYTES]);
    let before = read_from_devices();
    direct.read_exact(&mut block.0).unwrap();
    if read_from_devices() == before {
        return Err(lacks("has no device whose reads are counted"));
    }
    Ok(())
}

#[test]
fn walk_over_a_log_that_is_in_memory_reads_the_disk() {
    let temporary = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    if let Err(missing) = need_counted_reads(temporary.path()) {
        return skip(&missing);
    }

    let (dir, options) = (temporary.path().join("log"), Options::default());
    Wal::create(&OsFs, &dir, BINDING, &options).unwrap();
    let (mut wal, _) = Wal::open(&OsFs, &dir, BINDING, options).unwrap();
    let entry = |index| (index, 1, payload(index, 1, 0, ENTRY_BYTES));
    append(&mut wal, &(1..=ENTRIES).map(entry).collect::<Vec<_>>()).unwrap();
    wal.sync().unwrap();
    let reader = wal.reader();
    reader.entries(1..ENTRIES + 1, u64::MAX).unwrap();

    let before = read_from_devices().unwrap();
    let step = reader.scrub().step(u64::MAX).unwrap();
    let read = read_from_devices().unwrap() - before;
    assert_eq!((step.indexes, step.damaged), (1..ENTRIES + 1, vec![]));
    let least = ENTRIES * ENTRY_BYTES as u64;
    assert!(
        read >= least,
        "{read} bytes read from the disk, the log has {least}"
    );
}
