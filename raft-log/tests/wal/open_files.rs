//! The files that a reader keeps open through a purge.

use raft_log::fs::SimFs;

use crate::support::{Step, Subject, small};

#[test]
fn files_through_an_entry_are_the_segments_that_its_purge_removes() {
    let mut subject = Subject::new(SimFs::new(1), small());
    subject.run(&[Step::Append(vec![(1, 1500); 17])]);
    let reader = subject.wal.as_ref().unwrap().reader();
    for through in 1..17 {
        let (files, before) = (reader.files_through(through), reader.segment_count());
        subject.run(&[Step::Purge(through)]);
        let removed = (before - reader.segment_count()) as u64;
        assert_eq!(files.bytes(), removed * small().segment_bytes, "{through}");
    }
    assert_eq!(reader.segment_count(), 1);
}
