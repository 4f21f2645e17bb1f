//! Keeps the file [`freshness`](crate::storage::freshness) of a running node up to date.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kvd_api::auth::{Principal, Role};
use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::protocol::{Consistency, Request, RequestFrame, Response};

use crate::driver::{ClientId, Event};
use crate::node::event_loop::Shell;
use crate::node::outlet::Answers;
use crate::storage::data_dir::FRESHNESS;
use crate::storage::freshness::{Freshness, Moment};

/// Timeout of one read. After it the next read is made.
const TIMEOUT_MS: u32 = 1_000;

pub(crate) struct FreshnessKeeper {
    file: Arc<PathBuf>,
    known: Freshness,
    /// The client in whose name the loop asks.
    client: ClientId,
    answers: Answers,
    /// When the cluster was asked, until it answers.
    asked: Option<u64>,
    /// Confirmed by a quorum, but the local log may not be durable up to there yet.
    answered: Option<Moment>,
    /// When the last read was asked that a quorum has confirmed, in milliseconds since 1970.
    confirmed_ms: Option<u64>,
    /// Whether a write is under way: a hanging disk does not get a second one.
    is_writing: Arc<AtomicBool>,
}

impl FreshnessKeeper {
    pub(in crate::node) fn new(
        data: &Path,
        (client, answers): (ClientId, Answers),
    ) -> FreshnessKeeper {
        FreshnessKeeper {
            file: Arc::new(data.join(FRESHNESS)),
            known: Freshness::default(),
            client,
            answers,
            asked: None,
            answered: None,
            confirmed_ms: None,
            is_writing: Arc::default(),
        }
    }

    /// Whether a quorum has confirmed a read that was asked within this time. It goes by the wall
    /// clock, which also runs while the process is paused or its machine is suspended.
    pub(crate) fn had_quorum_within(&self, time: Duration) -> bool {
        let age = |at_ms: u64| Duration::from_millis(now_ms().abs_diff(at_ms));
        self.confirmed_ms.is_some_and(|at_ms| age(at_ms) < time)
    }

    /// Takes the answer, if it has arrived.
    fn take_answer(&mut self) {
        let Some(answer) = self.answers.try_recv() else {
            return;
        };
        // Without a quorum the answer is a refusal, and the last known moment stays.
        if let (Some(at_ms), Response::Range { applied, .. }) = (self.asked.take(), answer.body) {
            let index = applied;
            self.answered = Some(Moment { at_ms, index });
            self.confirmed_ms = Some(at_ms);
        }
    }

    fn store(&mut self, moment: Moment) {
        self.known = self.known.then(moment);
        if self.is_writing.swap(true, Ordering::AcqRel) {
            return;
        }
        let (known, file, is_writing) = (self.known, self.file.clone(), self.is_writing.clone());
        tokio::task::spawn_blocking(move || {
            if let Err(error) = write(&file, &known) {
                tracing::debug!(file = %file.display(), %error, "freshness not written");
            }
            is_writing.store(false, Ordering::Release);
        });
    }
}

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(0))
}

/// Overwrites the file, without a sync.
fn write(file: &Path, freshness: &Freshness) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false).mode(0o600);
    options.open(file)?.write_all_at(&freshness.encode(), 0)
}

impl Shell {
    /// Stores the last answer as soon as the local log is durable up to that index. To be called
    /// several times a second.
    pub(crate) fn note_freshness(&mut self) {
        self.freshness.take_answer();
        let persisted = self.driver.node().persisted_index().0;
        let held = |moment: &mut Moment| moment.index <= persisted;
        if let Some(moment) = self.freshness.answered.take_if(held) {
            self.freshness.store(moment);
        }
    }

    /// Asks the cluster for its commit index, if there is a leader to answer.
    pub(crate) fn ask_freshness(&mut self) {
        if self.freshness.asked.is_some() || self.is_stopping() || self.driver.leader().is_none() {
            return;
        }
        self.freshness.asked = Some(now_ms());
        let query = RangeQuery {
            count_only: true,
            ..RangeQuery::new(KeyRange::Key("freshness".into()))
        };
        let body = Request::Read {
            consistency: Consistency::Linearizable,
            query,
            timeout_ms: TIMEOUT_MS,
        };
        self.driver.handle(Event::Request {
            client: self.freshness.client,
            principal: Principal::new(Role::Internal, "freshness"),
            frame: RequestFrame { id: 0, body },
        });
    }
}
