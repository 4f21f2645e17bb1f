//! The store keeps the rules of `Storage`, and has synced whatever it has written.

use std::path::Path;

use bytes::Bytes;
use raft_core::testing::{TestLog, Violation, check_log};
use raft_core::{Persist, SnapshotMeta, Storage};
use raft_log::Binding;
use raft_log::fs::SimFs;
use raft_service::store::Store;

struct Log {
    disk: SimFs,
    store: Store<SimFs>,
}

impl Log {
    fn open(disk: SimFs) -> Log {
        let (cluster, node) = (1, 1);
        let store = Store::open(&disk, Path::new("/log"), Binding { cluster, node }).unwrap();
        Log { disk, store }
    }
}

impl TestLog for Log {
    const CHANGES_MEMBERS: bool = false;
    const COMMAND_BYTES_MAX: usize = 20_000;

    fn storage(&self) -> &dyn Storage {
        &self.store
    }

    fn persist(&mut self, persist: Persist) {
        self.store.persist(&persist, Some(Bytes::new())).unwrap();
    }

    fn compact(&mut self, snapshot: SnapshotMeta) {
        self.store.save_snapshot(snapshot.id, Bytes::new()).unwrap();
    }

    /// The copy has what a power cut would leave.
    fn reopen(self) -> Log {
        Log::open(self.disk.copy(1))
    }
}

#[test]
fn store_passes_the_test_kit() -> Result<(), Violation> {
    check_log(|_| Log::open(SimFs::new(1)))
}
