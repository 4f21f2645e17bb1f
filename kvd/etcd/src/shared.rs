//! What all connections of a server share.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use kvd_api::auth::{ETCD_LISTENER, Principal, Role};
use kvd_api::profile::Profile;
use kvd_etcd_proto::{Error, ResponseHeader};
use kvd_read::Counts;
use kvd_store::view::Freshness;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tonic::Status;

use crate::call::ms_until;
use crate::hub::Hub;
use crate::metrics::Metrics;
use crate::node::Node;
use crate::phase::Phase;
use crate::service::watch::Recent;
use crate::views::Views;
use crate::writer::Writer;

/// The large sorts of each kind that have memory and are not being sent yet.
const LARGE_SORTS_MAX: usize = 2;

/// Writes in flight that compare whole spans. Each may take milliseconds of every node's loop.
const WIDE_WRITES_MAX: usize = 4;

/// etcd gives a request this time for its disks, and two election timeouts.
const DISK_PATIENCE: Duration = Duration::from_secs(5);

/// The node may repeat a write only while the cluster is sure to keep its session.
const PATIENCE_MAX: Duration = Duration::from_secs(60);

/// The default of `--election-timeout`.
const ETCD_ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Shared {
    pub(crate) node: Arc<dyn Node>,
    pub(crate) profile: &'static Profile,
    pub(crate) linearizable: Views,
    pub(crate) local: Views,
    pub(crate) counts: Counts,
    pub(crate) recent_events: Recent,
    pub(crate) hub: Arc<Hub>,
    pub(crate) metrics: Arc<Metrics>,
    /// Whether the node has been without a leader for longer than an election takes.
    pub(crate) is_cut_off: watch::Sender<bool>,
    pub(crate) is_drained: watch::Sender<bool>,
    pub(crate) phase: watch::Sender<Phase>,
    /// Each call that has no user yet holds a clone.
    pub(crate) unproven_calls: Arc<()>,
    pub(crate) wide_writes: Arc<Semaphore>,
    /// The slots of large sorts, and of those that are batches too.
    pub(crate) large_sorts: Arc<[Semaphore; 2]>,
    /// The bytes of unfinished requests on all connections.
    pub(crate) receiving: Arc<Semaphore>,
    writers: Mutex<HashMap<Principal, Arc<Writer>>>,
}

impl Shared {
    pub(crate) fn new(node: Arc<dyn Node>) -> Shared {
        let receiving_bytes = node.receiving_bytes_max().min(Semaphore::MAX_PERMITS);
        Shared {
            profile: match node.flags() {
                Some(_) => &Profile::AS_ETCD,
                None => &Profile::NATIVE,
            },
            linearizable: Views::new(Freshness::Linearizable),
            local: Views::new(Freshness::Local),
            counts: Counts::default(),
            recent_events: Recent::default(),
            hub: Arc::new(Hub::new(node.clone())),
            metrics: Arc::default(),
            is_cut_off: watch::Sender::new(false),
            is_drained: watch::Sender::new(false),
            phase: watch::Sender::default(),
            unproven_calls: Arc::default(),
            wide_writes: Arc::new(Semaphore::new(WIDE_WRITES_MAX)),
            large_sorts: Arc::new([LARGE_SORTS_MAX; 2].map(Semaphore::new)),
            receiving: Arc::new(Semaphore::new(receiving_bytes)),
            writers: Mutex::default(),
            node,
        }
    }

    /// The election timeout from which etcd would derive its waits.
    pub(crate) fn etcd_election_timeout(&self) -> Duration {
        match self.node.flags() {
            Some(_) => self.node.standing().election_timeout,
            None => ETCD_ELECTION_TIMEOUT,
        }
    }

    /// How long one read or write waits for the cluster. The client then tries another node.
    pub(crate) fn patience(&self) -> Duration {
        PATIENCE_MAX.min(DISK_PATIENCE + 2 * self.etcd_election_timeout())
    }

    /// The timeout of a request that has no deadline of a client.
    pub(crate) fn timeout_ms(&self) -> u32 {
        ms_until(Instant::now() + self.patience())
    }

    /// Waits until a stop has come this far.
    pub(crate) async fn reached(&self, phase: Phase) {
        let mut news = self.phase.subscribe();
        news.wait_for(|it| *it >= phase)
            .await
            .expect("the sender is here");
    }

    /// Runs work that may wait for any time, until a stop has come this far.
    pub(crate) async fn until<T>(
        &self,
        phase: Phase,
        work: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        tokio::select! {
            biased;
            ended = work => ended,
            () = self.reached(phase) => Err(Error::Stopped.into()),
        }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        *self.phase.borrow() > Phase::Serving
    }

    /// The header of an answer about this revision.
    pub(crate) fn header(&self, revision: u64) -> Option<ResponseHeader> {
        let standing = self.node.standing();
        Some(ResponseHeader {
            cluster_id: standing.cluster,
            member_id: standing.member,
            revision: revision.cast_signed(),
            raft_term: standing.term,
        })
    }

    /// The writer for what the server does by itself.
    pub(crate) fn own_writer(&self) -> Arc<Writer> {
        self.writer(&Principal::new(Role::Admin, ETCD_LISTENER))
    }

    /// The writer of a principal. It outlives connections, because some clients make one for each
    /// request.
    pub(crate) fn writer(&self, principal: &Principal) -> Arc<Writer> {
        let mut writers = self.writers.lock();
        let create = || Arc::new(Writer::new(&*self.node, principal));
        let writer = writers.entry(principal.clone()).or_insert_with(create);
        writer.clone()
    }

    /// Drops the writers that have neither a connection nor a session.
    pub(crate) fn forget_idle_writers(&self) {
        let is_used =
            |writer: &Arc<Writer>| writer.forget_old_sessions() || Arc::strong_count(writer) > 1;
        self.writers.lock().retain(|_, writer| is_used(writer));
    }
}
