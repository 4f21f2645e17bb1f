//! Reads old entries on another thread: a page fault must not stop the loop.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use raft_core::{Entry, Fetch, FetchPurpose};
use raft_log::{ReadError, Reader, StoredEntry};
use tokio::sync::Mutex;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::node::data_fs::DataFs;
use crate::node::inbox::Inbox;
use crate::node::known_problems::KnownProblems;
use kvd_core::driver::{Driver, Input};
use kvd_core::storage::snapshots::SnapshotDir;

/// How long to wait before unreadable entries are requested again.
const FETCH_RETRY_DELAY: Duration = Duration::from_millis(500);

/// A follower catches up on this much log in about a second, so it never gets a snapshot for it.
const SHORT_LOG_BYTES: u64 = 32 << 20;

const NO_PANIC: &str = "reading the log does not panic";

type Read = Result<Vec<StoredEntry>, ReadError>;

pub(crate) struct Fetcher {
    reader: Reader<DataFs>,
    snapshots: SnapshotDir<DataFs>,
    /// The portion of a replay that is read while the one before is applied, and its first index.
    ahead: Mutex<Option<(u64, JoinHandle<Read>)>>,
}

impl Fetcher {
    pub(crate) fn new(reader: Reader<DataFs>, snapshots: SnapshotDir<DataFs>) -> Arc<Fetcher> {
        Arc::new(Fetcher {
            reader,
            snapshots,
            ahead: Mutex::default(),
        })
    }

    /// Reads the entries, and reports them to the inbox.
    pub(crate) fn start(
        self: Arc<Self>,
        fetch: Fetch,
        driver: &Driver,
        inbox: Inbox,
        problems: KnownProblems,
    ) {
        // A follower that was only slow or cut off has watchers, and they need every entry.
        let may_skip =
            matches!(fetch.purpose, FetchPurpose::Peer(it) if driver.has_just_restarted(it));
        tokio::spawn(async move {
            let read = self.read(&fetch, may_skip).await;
            let entries = match read.map(|it| it.map(kvd_core::storage::open::core_entries)) {
                Some(Ok(Ok(entries))) => Some(entries),
                // The core sends a snapshot in place of the entries, or decides again.
                None | Some(Err(ReadError::Compacted { .. })) => None,
                Some(Ok(Err(error))) => unreadable(&problems, &error.to_string()).await,
                Some(Err(error)) => {
                    if let ReadError::Corrupt(_) = &error {
                        let _ = inbox.send(Input::Faulty(vec![fetch.range.start])).await;
                    }
                    unreadable(&problems, &error.to_string()).await
                }
            };
            let _ = inbox.send(Input::Fetched { fetch, entries }).await;
        });
    }

    /// Returns `None` if the entries may be skipped, and a snapshot is quicker.
    async fn read(self: Arc<Self>, fetch: &Fetch, may_skip: bool) -> Option<Read> {
        let (range, max_bytes) = (fetch.range.start.0..fetch.range.end.0, fetch.max_bytes);
        if fetch.purpose == FetchPurpose::Apply {
            return Some(self.read_committed(range, max_bytes).await);
        }
        let read = move || {
            let is_skipped = may_skip && self.is_snapshot_smaller(range.start);
            (!is_skipped).then(|| self.reader.entries(range, max_bytes))
        };
        spawn_blocking(read).await.expect(NO_PANIC)
    }

    /// Committed entries never change, so the next portion can be read before it is wanted.
    async fn read_committed(&self, range: Range<u64>, max_bytes: u64) -> Read {
        let Range { start, end } = range;
        let begin = |first: u64| {
            let reader = self.reader.clone();
            spawn_blocking(move || reader.entries(first..end, max_bytes))
        };
        let mut ahead = self.ahead.lock().await;
        let reading = match ahead.take() {
            Some((first, reading)) if first == start => reading,
            _ => begin(start),
        };
        let mut entries = reading.await.expect(NO_PANIC)?;
        // Damage that was found meanwhile shortens the range.
        entries.retain(|entry| entry.index < end);
        let next = start + entries.len() as u64;
        *ahead = (next < end).then(|| (next, begin(next)));
        Ok(entries)
    }

    /// Whether the newest snapshot is smaller than the entries from `next` on that it covers. What
    /// cannot be measured is left to the read of the log.
    fn is_snapshot_smaller(&self, next: u64) -> bool {
        let Ok(Some(newest)) = self.snapshots.list().map(|mut all| all.pop()) else {
            return false;
        };
        let covered = self.reader.hold(next..newest.id.index.0 + 1, u64::MAX);
        covered.is_ok_and(|it| it.bytes() > newest.bytes.max(SHORT_LOG_BYTES))
    }
}

/// Logs the error and waits. The core asks again as soon as it learns of the failure: without the
/// pause, an entry that is unreadable until it is repaired or purged would keep a processor and the
/// node's log busy.
async fn unreadable(problems: &KnownProblems, error: &str) -> Option<Vec<Entry>> {
    if problems.is_new(error, "") {
        tracing::warn!(error, "entries not readable");
    }
    tokio::time::sleep(FETCH_RETRY_DELAY).await;
    None
}
