//! Reads old entries on another thread: a page fault must not stop the loop.

use std::time::Duration;

use raft_log::{ReadError, Reader};

use crate::node::data_fs::DataFs;
use crate::node::inbox::Inbox;
use crate::node::known_problems::KnownProblems;
use kvd_core::driver::Input;

/// How long to wait before unreadable entries are requested again.
const FETCH_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Reads the entries, and reports them to the inbox.
pub(crate) fn start(
    fetch: raft_core::Fetch,
    reader: Reader<DataFs>,
    inbox: Inbox,
    problems: KnownProblems,
) {
    tokio::spawn(async move {
        let range = fetch.range.start.0..fetch.range.end.0;
        let max_bytes = fetch.max_bytes;
        let read = tokio::task::spawn_blocking(move || reader.entries(range, max_bytes)).await;
        let read = read.expect("reading the log does not panic");
        let entries = match read.map(kvd_core::storage::open::core_entries) {
            Ok(Ok(entries)) => Some(entries),
            // Purged meanwhile. The core decides what to do instead.
            Err(ReadError::Compacted { .. }) => None,
            Ok(Err(error)) => unreadable(&problems, &error.to_string()).await,
            Err(error) => {
                if let ReadError::Corrupt(_) = &error {
                    let _ = inbox.send(Input::Faulty(vec![fetch.range.start])).await;
                }
                unreadable(&problems, &error.to_string()).await
            }
        };
        let _ = inbox.send(Input::Fetched { fetch, entries }).await;
    });
}

/// Logs the error and waits. The core asks again as soon as it learns of the failure: without the
/// pause, an entry that is unreadable until it is repaired or purged would keep a processor and the
/// node's log busy.
async fn unreadable(problems: &KnownProblems, error: &str) -> Option<Vec<raft_core::Entry>> {
    if problems.is_new(error, "") {
        tracing::warn!(error, "entries not readable");
    }
    tokio::time::sleep(FETCH_RETRY_DELAY).await;
    None
}
