//! Crowds of greedy clients. They do not look at their answers, so they put up with every refusal
//! and wait, and they connect again when a node closes their connection.

mod etcd;
mod grpc;
mod native;
mod stream;
mod web;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;

use super::rig::Rig;
use super::worker::Worker;
use super::{MIB, data};

/// Crowds list and watch this prefix, and write only below it.
pub(super) const ALL: &str = "k/";
/// The first keys of the lots with these prefixes are read and overwritten.
pub(super) const SMALL: (&str, usize) = ("k/small/", 900);
pub(super) const LARGE: (&str, usize) = ("k/large/", 1_000_000);
const LEASE_SECONDS: u32 = 15;

/// What one crowd does in a second after its first burst. More would only use up the processors.
const REQUESTS_PER_SECOND: f64 = 1_000.0;
const BYTES_PER_SECOND: f64 = 8e6;

/// Why a connection has ended, which nobody asks.
type Ended = Box<dyn std::error::Error + Send + Sync>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Api {
    Native,
    Http,
    Grpc,
    Gateway,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Job {
    /// Only holds a connection, after one small request.
    Idle,
    Watch,
    List,
    Get,
    Overwrite,
    /// Puts new keys.
    Add,
    /// Transactions with results. Each has a new idempotency key, if the API has those.
    Txn,
    Lease,
    Export,
    Backup,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    Fast,
    /// Reads 20 kB a second.
    Slow,
    /// Stops reading after the first bytes.
    Deaf,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Crowd {
    pub(super) api: Api,
    pub(super) job: Job,
    pub(super) pace: Pace,
    pub(super) has_large_values: bool,
    pub(super) node: usize,
    pub(super) connections: usize,
    /// The requests that a connection sends at once.
    pub(super) burst: usize,
}

/// Crowds at work. Dropping this sends them away.
pub(super) struct Crowds {
    worker: Worker,
    revision: Arc<AtomicU64>,
    received_bytes: Arc<AtomicUsize>,
}

/// What the connections of one crowd share.
struct Shared {
    crowd: Crowd,
    address: SocketAddr,
    quic: quinn::Endpoint,
    value: Bytes,
    revision: Arc<AtomicU64>,
    received_bytes: Arc<AtomicUsize>,
}

impl Api {
    pub(super) const ALL: [Api; 4] = [Api::Native, Api::Http, Api::Grpc, Api::Gateway];

    pub(super) fn offers(self, job: Job) -> bool {
        !matches!(
            (self, job),
            (Api::Http, Job::Export | Job::Backup) | (Api::Gateway, Job::Export)
        )
    }
}

impl Job {
    pub(super) const ALL: [Job; 10] = [
        Job::Idle,
        Job::Watch,
        Job::List,
        Job::Get,
        Job::Overwrite,
        Job::Add,
        Job::Txn,
        Job::Lease,
        Job::Export,
        Job::Backup,
    ];

    pub(super) fn puts(self) -> bool {
        matches!(self, Job::Overwrite | Job::Add)
    }
}

impl Crowd {
    /// A crowd at the first node, with small values and one request at a time.
    pub(super) fn new(connections: usize, pace: Pace, api: Api, job: Job) -> Crowd {
        Crowd {
            api,
            job,
            pace,
            has_large_values: false,
            node: 0,
            connections,
            burst: 1,
        }
    }

    fn lot(&self) -> (&'static str, usize) {
        if self.has_large_values { LARGE } else { SMALL }
    }
}

impl Crowds {
    /// Writes the keys that crowds read.
    pub(super) fn prepare(rig: &Rig) -> Crowds {
        for (prefix, value_bytes) in [SMALL, LARGE] {
            data::Lot::new(prefix, value_bytes).must_grow(rig);
        }
        let crowds = Crowds {
            worker: Worker::start(),
            revision: Arc::default(),
            received_bytes: Arc::default(),
        };
        let following = native::follow_revision(rig.client.clone(), crowds.revision.clone());
        crowds.worker.runtime.spawn(following);
        crowds
    }

    pub(super) fn send(&self, rig: &Rig, crowd: Crowd) {
        rig.note(format!("{crowd} arrives"));
        let _inside = self.worker.runtime.enter();
        let node = &rig.cluster.nodes[crowd.node];
        let shared = Arc::new(Shared {
            crowd,
            address: match crowd.api {
                Api::Native => node.address,
                Api::Http => node.http,
                Api::Grpc | Api::Gateway => node.etcd(),
            },
            quic: native::endpoint(&rig.cluster),
            value: vec![b'w'; crowd.lot().1].into(),
            revision: self.revision.clone(),
            received_bytes: self.received_bytes.clone(),
        });
        for number in 0..crowd.connections {
            tokio::spawn(shared.clone().keep_connecting(number as u64));
        }
    }

    pub(super) fn received_mib(&self) -> usize {
        self.received_bytes.load(Relaxed) / MIB
    }
}

impl Shared {
    async fn keep_connecting(self: Arc<Shared>, number: u64) {
        // A node promises to take 600 new connections in a second.
        sleep(Duration::from_millis(2 * number)).await;
        loop {
            let _ = match self.crowd.api {
                Api::Native => native::converse(&self).await,
                Api::Http => stream::over_tcp(&self, web::request).await,
                Api::Gateway => stream::over_tcp(&self, etcd::gateway_request).await,
                Api::Grpc => grpc::converse(&self).await,
            };
            sleep(Duration::from_millis(1_000 + 5 * number)).await;
        }
    }

    fn key(&self) -> String {
        match self.crowd.job {
            Job::Add => format!("{ALL}new/{:x}", rand::random::<u64>()),
            Job::Idle => "absent".to_owned(),
            _ => data::key(self.crowd.lot().0, 0),
        }
    }

    /// Waits between two bursts of a connection.
    async fn rest(&self) {
        let Crowd { api, job, .. } = self.crowd;
        // Only the native protocol needs a request for each answer of a watch.
        if job == Job::Idle || (job == Job::Watch && api != Api::Native) {
            return std::future::pending().await;
        }
        let each = (self.value.len() as f64 / BYTES_PER_SECOND).max(1.0 / REQUESTS_PER_SECOND);
        let requests = self.crowd.connections * self.crowd.burst;
        let mean = Duration::from_secs_f64(each * requests as f64);
        sleep(mean.mul_f64(rand::random_range(0.0..2.0))).await;
    }

    /// Takes the time that a connection needs for the bytes that it has read.
    async fn digest(&self, bytes: usize) {
        self.received_bytes.fetch_add(bytes, Relaxed);
        let rate = match self.crowd.pace {
            Pace::Fast => 4.0 * BYTES_PER_SECOND / self.crowd.connections as f64,
            Pace::Slow => 20e3,
            Pace::Deaf => return sleep(Duration::MAX).await,
        };
        sleep(Duration::from_secs_f64(bytes as f64 / rate)).await;
    }
}

impl fmt::Display for Crowd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = format!("{:?}-{:?}-{:?}", self.api, self.job, self.pace).to_lowercase();
        let size = if self.has_large_values {
            "large"
        } else {
            "small"
        };
        let node = self.node + 1;
        write!(
            f,
            "{kind}-{size}:{}x{}@n{node}",
            self.connections, self.burst
        )
    }
}
