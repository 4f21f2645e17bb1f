//! Crowds that speak kvd's own protocol over QUIC.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use kvd::client::Client;
use kvd::kv::command::{Command, KeyRange, Op, RangeQuery, Txn, command_crc};
use kvd::kv::envelope::SessionRef;
use kvd::kv::history::{Position, WatchQuery};
use kvd::kv::lease::LeaseChange;
use kvd_api::protocol::{Consistency, Request, RequestFrame};
use kvd_tests::{Cluster, Presented, tls_client};
use quinn::crypto::rustls::QuicClientConfig;

use super::{ALL, Ended, Job, LEASE_SECONDS, Shared, stream};

/// The byte that opens a client stream.
const CLIENT_TAG: u8 = 16;
const TIMEOUT_MS: u32 = 30_000;
/// An export or a backup begins again after this many requests.
const PAGES: usize = 256;

pub(super) fn endpoint(cluster: &Cluster) -> quinn::Endpoint {
    let [ca, cert, key] = &["ca.pem", "admin.pem", "admin.key"].map(|name| cluster.secret(name));
    let tls = tls_client(ca, raft_net::CLIENT_ALPN, Presented::Pem { cert, key });
    let crypto = QuicClientConfig::try_from(tls).expect("it has what QUIC needs");
    let mut transport = quinn::TransportConfig::default();
    transport.stream_receive_window((64_u32 << 10).into());
    transport.keep_alive_interval(Some(Duration::from_secs(1)));
    let mut config = quinn::ClientConfig::new(Arc::new(crypto));
    config.transport_config(Arc::new(transport));
    let mut endpoint = quinn::Endpoint::client((Ipv4Addr::LOCALHOST, 0).into()).expect("a socket");
    endpoint.set_default_client_config(config);
    endpoint
}

/// Finds the revision from which watchers ask, because they do not read it from their answers.
pub(super) async fn follow_revision(client: Client, revision: Arc<AtomicU64>) {
    loop {
        if let Ok(answer) = client
            .read(RangeQuery::key("absent"), Consistency::Local)
            .await
        {
            revision.store(answer.result.revision, Relaxed);
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

pub(super) async fn converse(shared: &Shared) -> Result<(), Ended> {
    let connecting = shared
        .quic
        .connect(shared.address, raft_net::ANY_NODE_NAME)?;
    let connection = connecting.await?;
    let (mut requests, answers) = connection.open_bi().await?;
    requests.write_all(&[CLIENT_TAG]).await?;
    let framed = |number| {
        let (id, body) = (number as u64 + 1, request(shared, number));
        let frame = RequestFrame { id, body }.encode();
        vec![(frame.len() as u32).to_le_bytes().to_vec().into(), frame]
    };
    tokio::select! {
        ended = stream::converse(shared, requests, answers, framed) => ended,
        reason = connection.closed() => Err(reason.into()),
    }
}

fn request(shared: &Shared, number: usize) -> Request {
    let (consistency, timeout_ms) = (Consistency::Linearizable, TIMEOUT_MS);
    let read = |query| Request::Read {
        consistency,
        query,
        timeout_ms,
    };
    let query = RangeQuery::new(KeyRange::Prefix(ALL.into()));
    let begins = number.is_multiple_of(PAGES);
    match shared.crowd.job {
        Job::Idle | Job::Get => read(RangeQuery::key(shared.key())),
        Job::List => read(query),
        Job::Watch => {
            let from = Position::at(shared.revision.load(Relaxed) + 1);
            let query = WatchQuery::new(query.range, from);
            Request::Watch { query, timeout_ms }
        }
        Job::Overwrite | Job::Add => write(
            SessionRef::None,
            put(shared.key(), shared.value.clone()).into(),
        ),
        Job::Txn => write(SessionRef::Named(rand::random()), transaction(shared.key())),
        Job::Lease => {
            let ttl_ms = u64::from(LEASE_SECONDS) * 1_000;
            let grant = LeaseChange::Grant { id: 0, ttl_ms };
            write(SessionRef::None, Command::Lease(grant))
        }
        Job::Export if begins => Request::Scan {
            consistency,
            query,
            timeout_ms,
        },
        Job::Export => Request::ScanOn { query },
        Job::Backup if begins => Request::Backup {
            consistency,
            timeout_ms,
        },
        Job::Backup => Request::BackupOn,
    }
}

fn put(key: String, value: bytes::Bytes) -> Op {
    Op::Put {
        key: key.into(),
        value,
        want_previous: true,
    }
}

fn transaction(key: String) -> Command {
    Command::Txn(Txn {
        compare: Vec::new(),
        then: vec![
            Op::Range(RangeQuery::key(key)),
            put(format!("{ALL}job"), "1".into()),
        ],
        otherwise: Vec::new(),
    })
}

fn write(session: SessionRef, command: Command) -> Request {
    let command = command.encode();
    Request::Write {
        session,
        sequence: u64::from(session != SessionRef::None),
        done_below: 0,
        crc: command_crc(&command),
        command,
        timeout_ms: TIMEOUT_MS,
    }
}
