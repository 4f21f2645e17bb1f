//! The disk space that the log leaves free.

use raft_log::fs::{Fs, SimFs};
use raft_log::{Options, Wal, WalError};

use crate::support::{append, create, dir, open, payload, recovered, small};

const HEADROOM_BYTES: u64 = 100 << 10;

/// Appends until there is no space.
fn fill(wal: &mut Wal<SimFs>) {
    loop {
        let index = wal.last_index() + 1;
        match append(wal, &[(index, 1, payload(index, 1, 0, 1500))]) {
            Err(WalError::NoSpace { .. }) => return wal.sync().unwrap(),
            result => result.unwrap(),
        }
    }
}

fn filled(fs: &SimFs, options: &Options) -> Wal<SimFs> {
    create(fs, options);
    fs.set_capacity(Some(300 << 10));
    let (mut wal, _) = open(fs, options).unwrap();
    wal.keep_free(|| HEADROOM_BYTES);
    fill(&mut wal);
    wal
}

#[test]
fn neither_an_append_nor_the_preparer_takes_the_headroom() {
    let fs = SimFs::new(1);
    let mut wal = filled(&fs, &small());
    let prepared = wal.preparer().prepare_spare();
    assert!(matches!(prepared, Err(WalError::NoSpace { .. })));
    let free = fs.available_bytes(&dir()).unwrap();
    let expected = HEADROOM_BYTES..HEADROOM_BYTES + small().segment_bytes;
    assert!(expected.contains(&free), "{free} bytes are free");
    assert!(!wal.lacks_free_space().unwrap());
    wal.keep_free(move || free + 1);
    assert!(wal.lacks_free_space().unwrap());
}

#[test]
fn reserve_and_size_limit_give_way_only_while_that_is_asked_for() {
    for max_bytes in [small().max_bytes, 2 * small().segment_bytes] {
        let options = Options {
            max_bytes,
            ..small()
        };
        let fs = SimFs::new(2);
        let mut wal = filled(&fs, &options);
        let (size, last) = (wal.size_bytes(), wal.last_index());
        assert!(matches!(wal.prepare_spare(), Err(WalError::NoSpace { .. })));
        wal.use_reserve(true);
        wal.prepare_spare().unwrap();
        wal.prepare_spare().unwrap();
        wal.use_reserve(false);
        fill(&mut wal);
        assert_eq!(wal.size_bytes(), size + options.segment_bytes);
        assert!(wal.last_index() > last);
        let last = wal.last_index();
        drop(wal);
        assert_eq!(recovered(&fs, &options).unwrap().1.last_index(), last);
    }
}
