//! Entries that do not fit into a segment of the usual size.

use raft_log::fs::{OsFs, SimFs};
use raft_log::record::payload_checksum;
use raft_log::{EntryRef, Options, Wal, WalError};

use crate::support::{BINDING, Model, append, create, open, payload, recovered, small};

const LARGE: usize = 100_000;

fn log(fs: &SimFs, options: &Options) -> Wal<SimFs> {
    create(fs, options);
    let (mut wal, _) = open(fs, options).unwrap();
    wal.accept_large_entries();
    wal
}

/// Appends and syncs entries of these sizes.
fn write(wal: &mut Wal<SimFs>, sizes: &[usize]) -> Result<(), WalError> {
    let entry = |(bytes, index): (&usize, u64)| (index, 1, payload(index, 1, 0, *bytes));
    let entries: Vec<_> = sizes
        .iter()
        .zip(wal.last_index() + 1..)
        .map(entry)
        .collect();
    append(wal, &entries)?;
    wal.sync()
}

fn sizes(model: &Model) -> Vec<usize> {
    model
        .entries
        .values()
        .map(|(_, payload)| payload.len())
        .collect()
}

#[test]
fn large_entries_are_stored_among_small_ones_and_need_no_setting_to_be_read() {
    let fs = SimFs::new(1);
    let mut wal = log(&fs, &small());
    let most = usize::try_from(small().payload_bytes_max()).unwrap();
    let written = [10, LARGE, 10, most, most + 1, 2 * LARGE, LARGE, 4000, 4000];
    write(&mut wal, &written).unwrap();
    while wal.preparer().work().unwrap() {}
    drop(wal);
    let (mut wal, model) = recovered(&fs, &small()).unwrap();
    assert_eq!(sizes(&model), written);
    let refused = write(&mut wal, &[most + 1]);
    assert!(
        matches!(refused, Err(WalError::TooLarge { .. })),
        "{refused:?}"
    );
}

#[test]
fn log_goes_on_after_each_purge_although_its_entries_exceed_its_size_limit() {
    let options = Options {
        max_bytes: 2 * small().segment_bytes,
        ..small()
    };
    let mut wal = log(&SimFs::new(2), &options);
    let mut refusals = 0;
    for bytes in [LARGE, LARGE, LARGE, 7000, 7000, 7000, LARGE, 7000] {
        if let Err(error) = write(&mut wal, &[bytes]) {
            assert!(matches!(error, WalError::NoSpace { .. }), "{error}");
            refusals += 1;
            wal.purge_prefix(wal.last_index(), 1).unwrap();
            write(&mut wal, &[bytes]).unwrap();
        }
        assert!(wal.size_bytes() < 3 * LARGE as u64, "{}", wal.size_bytes());
    }
    assert!(refusals > 0, "the limit has no effect");
}

#[test]
fn copy_of_a_large_entry_survives_a_truncation_behind_it() {
    let fs = SimFs::new(3);
    let mut wal = log(&fs, &small());
    write(&mut wal, &[LARGE, 7000, 7000, 10]).unwrap();
    for (index, (term, payload)) in Model::of(&wal).entries {
        let payload_crc = payload_checksum(BINDING.cluster, &payload);
        let copy = EntryRef {
            index,
            term,
            kind: 2,
            payload: &payload,
            payload_crc,
        };
        wal.repair(&[copy]).unwrap();
    }
    wal.truncate_suffix(4).unwrap();
    let expected = Model::of(&wal);
    assert_eq!(sizes(&expected), [LARGE, 7000, 7000]);
    drop(wal);
    assert_eq!(
        recovered(&fs, &small()).unwrap().1.entries,
        expected.entries
    );
}

#[test]
fn segment_of_a_large_entry_that_was_never_written_is_removed() {
    let mut wal = log(&SimFs::new(4), &small());
    append(&mut wal, &[(1, 1, payload(1, 1, 0, LARGE))]).unwrap();
    wal.reset(5, 1).unwrap();
    assert!(
        wal.size_bytes() <= small().segment_bytes,
        "{}",
        wal.size_bytes()
    );
}

#[test]
fn open_and_inspect_need_no_memory_for_a_whole_segment() {
    let temporary = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = temporary.path().join("log");
    let options = Options {
        segment_bytes: 32 << 20,
        ..Options::default()
    };
    Wal::create(&OsFs, &dir, BINDING, &options).unwrap();
    let open = || Wal::open(&OsFs, &dir, BINDING, options.clone()).unwrap().0;
    let entries: Vec<_> = (1..=200)
        .map(|index| (index, 1, payload(index, 1, 0, LARGE)))
        .collect();
    let mut wal = open();
    append(&mut wal, &entries).unwrap();
    wal.sync().unwrap();
    drop(wal);
    let used = allocation_counter::measure(|| {
        assert_eq!(open().last_index(), 200);
        raft_log::inspect(&OsFs, &dir, raft_log::Depth::Records).unwrap();
    });
    assert!(used.bytes_max < 4 << 20, "{used:?}");
}
