//! Tries the disk for a probe. An idle node makes no sync, and so would not notice that it hangs.

use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::{Mutex, oneshot};
use tokio::time::Instant;

/// A longer sync hangs. It is also the least time between two of them.
const SYNC_MAX: Duration = Duration::from_secs(4);

pub(in crate::node) struct TrialSync {
    dir: PathBuf,
    /// When the last sync is overdue, and a channel that closes at its end.
    last: Mutex<Option<(Instant, oneshot::Sender<()>)>>,
}

impl TrialSync {
    pub(in crate::node) fn new(dir: PathBuf) -> TrialSync {
        TrialSync {
            dir,
            last: Mutex::default(),
        }
    }

    pub(super) async fn hangs(&self) -> bool {
        let mut last = self.last.lock().await;
        last.take_if(|(due, running)| running.is_closed() && *due <= Instant::now());
        let (due, running) = last.get_or_insert_with(|| (Instant::now() + SYNC_MAX, self.begin()));
        tokio::time::timeout_at(*due, running.closed())
            .await
            .is_err()
    }

    /// Only the time counts: the log reports a disk that is full or fails. A thread of the runtime
    /// would hold up its end.
    fn begin(&self) -> oneshot::Sender<()> {
        let ((running, end), dir) = (oneshot::channel(), self.dir.clone());
        let spawned = std::thread::Builder::new().spawn(move || {
            let _end = end;
            let mut file = tempfile::tempfile_in(dir)?;
            file.write_all(&[0])?;
            file.sync_data()
        });
        if let Err(error) = spawned {
            tracing::warn!(%error, "the disk cannot be tried");
        }
        running
    }
}
