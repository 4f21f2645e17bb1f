//! The call `Snapshot`: a backup of kvd, with the ending that etcd's clients check, or
//! a database of etcd.

mod for_etcd;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kvd_api::access::Access;
use kvd_api::auth::Operation;
use kvd_api::profile::SnapshotFormat;
use kvd_api::protocol::{Consistency, Refusal, Request, Response};
use kvd_etcd_proto::{Empty, SnapshotResponse};
use kvd_store::view::View;
use ring::digest::{Context, SHA256};
use tonic::Status;

use crate::call::{Call, RETRY_PAUSE};
use crate::wire::Sink;
use crate::{ETCD_VERSION, refusals};

/// The content is filled with zeros to a multiple of this size. Its SHA-256 follows.
const BLOCK_BYTES: usize = 512;

/// About the size of a piece of a backup.
const PIECE_BYTES: usize = 512 << 10;

/// How long a node that can do without a quorum tries to reach one.
const QUORUM_PATIENCE: Duration = Duration::from_secs(5);

/// Catches up with the cluster, and checks the caller's right to copy all data.
///
/// A node that serves without a quorum [was ready](crate::Server::get_ready) before, so its own
/// rights have the given password for `root`.
pub(crate) async fn authorize(call: &Call) -> Result<(), Status> {
    let access = Access::new(Operation::BackUp, None);
    if call.shared.profile.snapshot_needs_quorum {
        return call.authorize(&*call.view(false).await?, access);
    }
    if let Ok(view) = tokio::time::timeout(QUORUM_PATIENCE, confirmed_view(call)).await {
        return call.authorize(&*view?, access);
    }
    let view = call.view(true).await?;
    call.authorize(&view, access)?;
    let by_node = call.shared.node.standing().confirmed_at;
    let confirmed_at = by_node.max(call.shared.linearizable.succeeded_at());
    let age = confirmed_at.and_then(|time| time.elapsed().ok());
    tracing::warn!(
        revision = view.store.revision(),
        age_s = age.map(|age| age.as_secs()),
        "no quorum: the snapshot has this node's own state, which may lack later writes"
    );
    Ok(())
}

/// Asks until a quorum answers. A node whose state is known to be wrong gives up at once.
async fn confirmed_view(call: &Call) -> Result<Arc<View>, Status> {
    loop {
        match call.shared.linearizable.next().await {
            Err(
                Refusal::NoLeader { .. } | Refusal::NotLeader { .. } | Refusal::NoQuorum { .. },
            ) if !call.shared.node.standing().has_diverged => {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            viewed => return viewed.map_err(refusals::of_refusal),
        }
    }
}

/// The state is that of this node, after [`authorize`].
pub(crate) async fn snapshot(call: &Call, _: Empty, sink: &mut Sink) -> Result<(), Status> {
    if call.shared.profile.snapshot_format == SnapshotFormat::EtcdDatabase {
        return for_etcd::send(call, sink).await;
    }
    let estimate = call.view(true).await?.store.snapshot_bytes();
    // The node keeps one backup for each connection.
    let connection = call.shared.node.connect(call.user.principal.clone());
    let mut request = Request::Backup {
        consistency: Consistency::Local,
        timeout_ms: call.timeout_ms(),
    };
    let (mut digest, mut sent) = (Context::new(&SHA256), 0);
    loop {
        sink.reserve(PIECE_BYTES).await?;
        let response = call
            .ask_at(
                &*connection,
                std::mem::replace(&mut request, Request::BackupOn),
            )
            .await;
        let Response::Backup { piece, more } = response else {
            return Err(refusals::of_response(response));
        };
        let piece = if more { piece } else { filled(&piece, sent) };
        digest.update(&piece);
        sent += piece.len();
        // The size is not known in advance. Some clients stop reading at 0.
        let remaining = estimate
            .saturating_sub(sent as u64)
            .max(SHA256.output_len() as u64);
        sink.send_long(call.encoding, part(piece, remaining))
            .await?;
        if !more {
            let checksum = Bytes::copy_from_slice(digest.finish().as_ref());
            return sink.send_long(call.encoding, part(checksum, 0)).await;
        }
    }
}

fn filled(last: &[u8], sent: usize) -> Bytes {
    let mut filled = last.to_vec();
    filled.resize((sent + last.len()).next_multiple_of(BLOCK_BYTES) - sent, 0);
    filled.into()
}

fn part(blob: Bytes, remaining_bytes: u64) -> SnapshotResponse {
    SnapshotResponse {
        header: None,
        remaining_bytes,
        blob,
        version: ETCD_VERSION.to_owned(),
    }
}
