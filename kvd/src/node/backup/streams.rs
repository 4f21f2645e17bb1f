//! Streams backups to clients: each runs on a thread of its own and makes one piece per request.
//!
//! The loop only hands over a view of the store, which costs it nothing. The thread also drops the
//! view, because it can take long to free the values that were overwritten meanwhile.

use std::collections::HashMap;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use kvd_account::Kind;
use kvd_api::cause::Limit;
use kvd_api::protocol::{Refusal, Response, ResponseFrame};
use kvd_client::backup::BackupHeader;
use kvd_store::{SnapshotContext, SnapshotWriter, Store};

use crate::node::inbox::Inbox;
use kvd_core::driver::{BackupOrder, ClientId, Input};

/// Concurrent backups. Each keeps old values in memory.
const STREAMS_MAX: usize = 4;
/// Bytes of one answer.
const PIECE_BYTES: usize = 512 << 10;
/// How long the state of a backup is kept without a request.
const IDLE: Duration = Duration::from_secs(60);

/// The backups that clients have begun.
pub(crate) struct BackupStreams {
    /// Name of the cluster and name of the node.
    names: (String, String),
    inbox: Inbox,
    open: HashMap<ClientId, Stream>,
}

struct Stream {
    /// Receives the ids of requests that are to be answered.
    asked: Sender<u64>,
    /// Dead once the thread has ended.
    thread: Weak<()>,
    /// The turnover when its view was taken.
    taken_at: u64,
}

impl BackupStreams {
    pub(crate) fn new(cluster: &str, node: &str, inbox: Inbox) -> BackupStreams {
        BackupStreams {
            names: (cluster.to_owned(), node.to_owned()),
            inbox,
            open: HashMap::new(),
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
        self.open.values().any(|it| it.thread.strong_count() > 0)
    }

    /// Passes a request to the thread of its backup. A refusal is returned, for the loop to answer.
    pub(crate) fn follow(
        &mut self,
        order: BackupOrder,
        turnover: u64,
    ) -> Result<(), (ClientId, ResponseFrame)> {
        let BackupOrder { client, id, begins } = order;
        let refuse = |refusal| {
            let body = Response::Refused(refusal);
            Err((client, ResponseFrame { id, body }))
        };
        if let Some(state) = begins {
            self.open.remove(&client);
            self.open
                .retain(|_, stream| stream.thread.strong_count() > 0);
            if self.open.len() >= STREAMS_MAX {
                return refuse(Limit::Backups.overloaded(STREAMS_MAX as u64));
            }
            let stream = self.begin(client, *state, turnover);
            self.open.insert(client, stream);
        }
        let stream = self.open.get(&client);
        if stream.is_some_and(|stream| stream.asked.send(id).is_ok()) {
            return Ok(());
        }
        self.open.remove(&client);
        let why = "unknown backup: its state is kept for 60 s without a request, and only \
                   while the node has the memory; begin a new one";
        refuse(Refusal::BadRequest { why: why.into() })
    }

    fn begin(
        &self,
        client: ClientId,
        (store, context): (Store, SnapshotContext),
        taken_at: u64,
    ) -> Stream {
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
        let inbox = self.inbox.clone();
        let alive = Arc::new(());
        let thread = Arc::downgrade(&alive);
        tokio::task::spawn_blocking(move || {
            let holder = inbox.account.own();
            let _kept = (
                alive,
                holder.keep_view(),
                holder.charge(Kind::Request, 2 * PIECE_BYTES),
            );
            let pieces = Pieces {
                waiting: header.encode()[..].into(),
                blocks: SnapshotWriter::new(store, context),
            };
            answer(client, pieces, &questions, &inbox);
        });
        Stream {
            asked,
            thread,
            taken_at,
        }
    }
}

/// Answers each request with the next piece, until the last piece, the end of the client, or
/// [`IDLE`] without a request.
fn answer(client: ClientId, mut pieces: Pieces, questions: &Receiver<u64>, inbox: &Inbox) {
    while let Ok(id) = questions.recv_timeout(IDLE) {
        let (piece, more) = pieces.next();
        let body = Response::Backup { piece, more };
        let answer = Input::Answered(client, ResponseFrame { id, body });
        if inbox.blocking_send(answer).is_err() || !more {
            return;
        }
    }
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
