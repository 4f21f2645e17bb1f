//! Streams backups to clients: each runs on a thread of its own and makes one piece per request.
//!
//! The loop only hands over a view of the store, which costs it nothing. The thread also drops the
//! view, because it can take long to free the values that were overwritten meanwhile.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SendError, Sender, channel};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use kvd_account::{Account, Charge, Kind, ViewGuard};
use kvd_api::cause::Limit;
use kvd_api::protocol::{Refusal, Response};
use kvd_client::backup::BackupHeader;
use kvd_store::{SnapshotContext, SnapshotWriter, Store};

use kvd_core::driver::{BackupOrder, ClientId};

use crate::node::clients::Reply;

/// Concurrent backups. Each keeps old values in memory.
const STREAMS_MAX: usize = 4;
/// Bytes of one answer.
const PIECE_BYTES: usize = 512 << 10;

/// The memory of a backup: its growing buffer, and a piece on its way.
const STREAM_BYTES: usize = 4 * PIECE_BYTES;
/// How long the state of a backup is kept while its client takes no piece.
const IDLE: Duration = Duration::from_secs(60);
/// How often a thread looks whether its slow client has caught up.
const LOOK_EVERY: Duration = Duration::from_millis(5);

/// The backups that clients have begun.
pub(crate) struct BackupStreams {
    /// Name of the cluster and name of the node.
    names: (String, String),
    account: Arc<Account>,
    open: HashMap<ClientId, Stream>,
    /// Each thread holds a clone. It may outlast its client.
    threads: Arc<()>,
}

struct Stream {
    /// Receives the requests that are to be answered.
    asked: Sender<Reply>,

    /// The turnover when its view was taken.
    taken_at: u64,
}

impl BackupStreams {
    pub(crate) fn new(cluster: &str, node: &str, account: Arc<Account>) -> BackupStreams {
        BackupStreams {
            names: (cluster.to_owned(), node.to_owned()),
            account,
            open: HashMap::new(),
            threads: Arc::default(),
        }
    }

    /// Drops the backup of a client that has disconnected.
    pub(crate) fn forget(&mut self, client: ClientId) {
        self.open.remove(&client);
    }

    /// Drops the backups that began before this turnover.
    pub(crate) fn end_before(&mut self, turnover: u64) {
        self.open.retain(|_, stream| stream.taken_at >= turnover);
    }

    pub(crate) fn is_running(&self) -> bool {
        Arc::strong_count(&self.threads) > 1
    }

    /// Takes a place and the memory for a new backup. The first one always gets them.
    fn admit(&self) -> Result<(Arc<()>, ViewGuard, Charge), Refusal> {
        let running = Arc::strong_count(&self.threads) - 1;
        if running >= STREAMS_MAX || running > 0 && self.account.room(Kind::Request) < STREAM_BYTES
        {
            return Err(Limit::Backups.overloaded(running as u64));
        }
        let holder = self.account.own();
        Ok((
            self.threads.clone(),
            holder.keep_view(),
            holder.charge(Kind::Request, STREAM_BYTES),
        ))
    }

    /// Passes a request to the thread of its backup.
    pub(crate) fn follow(&mut self, order: BackupOrder, reply: Reply, turnover: u64) {
        if let Some(state) = order.begins {
            self.open.remove(&order.client);
            match self.begin(*state, turnover) {
                Ok(stream) => self.open.insert(order.client, stream),
                Err(refusal) => return reply.send(Response::Refused(refusal)),
            };
        }
        let Some(stream) = self.open.get(&order.client) else {
            return refuse_unknown(reply);
        };
        if let Err(SendError(reply)) = stream.asked.send(reply) {
            refuse_unknown(reply);
        }
    }

    fn begin(
        &self,
        (store, context): (Store, SnapshotContext),
        taken_at: u64,
    ) -> Result<Stream, Refusal> {
        let place = self.admit()?;
        let (asked, questions) = channel();
        let (cluster_name, node) = self.names.clone();
        let since = SystemTime::now().duration_since(UNIX_EPOCH);
        let made = since.unwrap_or_default().as_millis();
        let header = BackupHeader {
            cluster_name,
            node,
            made_unix_ms: u64::try_from(made).unwrap_or(u64::MAX),
            program: env!("KVD_VERSION").to_owned(),
            keys: store.key_count() as u64,
        };
        tokio::task::spawn_blocking(move || {
            let _place = place;
            let pieces = Pieces {
                waiting: header.encode()[..].into(),
                blocks: SnapshotWriter::new(store, context),
            };
            let mut waiting = VecDeque::new();
            answer(pieces, &questions, &mut waiting);
            waiting
                .into_iter()
                .chain(questions.try_iter())
                .for_each(refuse_unknown);
        });
        Ok(Stream { asked, taken_at })
    }
}

/// Answers each request with the next piece, until the last piece, the end of the stream, or
/// [`IDLE`]. Requests wait while the client has not read the earlier pieces.
fn answer(mut pieces: Pieces, questions: &Receiver<Reply>, waiting: &mut VecDeque<Reply>) {
    let mut answered = Instant::now();
    while answered.elapsed() < IDLE {
        let patience = match waiting.front() {
            None => IDLE,
            Some(reply) if reply.is_slow() => LOOK_EVERY,
            Some(_) => Duration::ZERO,
        };
        match questions.recv_timeout(patience) {
            Ok(reply) => waiting.push_back(reply),
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {
                if let Some(reply) = waiting.pop_front_if(|reply| !reply.is_slow()) {
                    let (piece, more) = pieces.next();
                    reply.send(Response::Backup { piece, more });
                    if !more {
                        return;
                    }
                    answered = Instant::now();
                }
            }
        }
    }
}

fn refuse_unknown(reply: Reply) {
    let why = "unknown backup: its state is kept for 60 s without a request, and only while the \
               node has the memory; begin a new one";
    reply.send_result(Err(why.into()));
}

/// The bytes of a backup.
struct Pieces {
    waiting: BytesMut,
    blocks: SnapshotWriter,
}

impl Pieces {
    /// The next piece, and whether more follow.
    fn next(&mut self) -> (Bytes, bool) {
        while self.waiting.len() <= PIECE_BYTES {
            let Some(block) = self.blocks.next() else {
                return (self.waiting.split().freeze(), false);
            };
            self.waiting.extend_from_slice(&block);
        }
        (self.waiting.split_to(PIECE_BYTES).freeze(), true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_count_without_a_client_and_only_one_runs_without_room() {
        for (limit, expected) in [(usize::MAX, STREAMS_MAX), (0, 1)] {
            let streams = BackupStreams::new("cluster", "n1", Arc::default());
            streams.account.tick(limit, 0);
            let places: Vec<_> = (0..10).flat_map(|_| streams.admit()).collect();
            assert_eq!(places.len(), expected);
            drop(places);
            assert!(!streams.is_running());
        }
    }
}
