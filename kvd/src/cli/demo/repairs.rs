//! Follows the entries that `corrupt` has damaged, until their nodes have repaired them.

use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use raft_log::{Depth, OsFs, ReadError, inspect};

/// The damaged entries of a cluster, shared by the shell and the watching thread.
#[derive(Clone, Default)]
pub(super) struct Repairs(Arc<Mutex<Vec<Followed>>>);

struct Followed {
    node: String,
    log: PathBuf,
    index: u64,
    /// How it was repaired, once that was reported.
    repair: Option<Repair>,
}

#[derive(Clone, Copy)]
enum Repair {
    Copy,
    Snapshot,
}

impl Repairs {
    /// Follows an entry of the log in the directory `log`.
    pub(super) fn follow(&self, node: &str, log: PathBuf, index: u64) {
        let mut all = self.0.lock();
        all.retain(|it| it.node != node || it.index != index);
        all.push(Followed {
            node: node.to_owned(),
            log,
            index,
            repair: None,
        });
    }

    /// Looks at the logs, and returns a line for each repair that was not reported yet.
    pub(super) fn news(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for entry in self.0.lock().iter_mut().filter(|it| it.repair.is_none()) {
            entry.repair = entry.look();
            let node = &entry.node;
            let index = entry.index;
            lines.extend(entry.repair.map(|repair| {
                let how = repair.how();
                format!("{node} has found the damage in entry {index}, and repaired it {how}")
            }));
        }
        lines
    }

    /// Forgets the entries of a node whose repair was reported, and returns a line for each.
    pub(super) fn take_reported(&self, node: &str) -> Vec<String> {
        let mut all = self.0.lock();
        let reported = all.extract_if(.., |it| it.node == node && it.repair.is_some());
        let line = |entry: Followed| {
            let index = entry.index;
            let how = entry.repair?.how();
            Some(format!(
                "entry {index} was damaged, and {node} has already repaired it {how}"
            ))
        };
        reported.filter_map(line).collect()
    }

    /// Stops following the entries of a node that is gone.
    pub(super) fn forget(&self, node: &str) {
        self.0.lock().retain(|it| it.node != node);
    }
}

impl Followed {
    /// `None` while the entry is damaged, or while a change of the log keeps it from being read.
    fn look(&self) -> Option<Repair> {
        let reader = inspect(&OsFs, &self.log, Depth::Headers).ok()?.reader();
        match reader.entries(self.index..self.index + 1, u64::MAX) {
            Ok(entries) if !entries.is_empty() => Some(Repair::Copy),
            Err(ReadError::Compacted { .. }) => Some(Repair::Snapshot),
            Ok(_) | Err(_) => None,
        }
    }
}

impl Repair {
    fn how(self) -> &'static str {
        match self {
            Repair::Copy => "from another node",
            Repair::Snapshot => "from a snapshot",
        }
    }
}
