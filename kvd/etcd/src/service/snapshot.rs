//! The call `Snapshot`: a backup of kvd, with the ending that etcd's clients check. A node that
//! was started as etcd sends etcd's own format.

mod for_etcd;

use bytes::Bytes;
use kvd_api::protocol::{Consistency, Request, Response};
use kvd_etcd_proto::{Empty, SnapshotResponse};
use ring::digest::{Context, SHA256};
use tonic::Status;

use crate::call::Call;
use crate::wire::{Answer, Sink};
use crate::{ETCD_VERSION, refusals};

/// The content is filled with zeros to a multiple of this size. Its SHA-256 follows.
const BLOCK_BYTES: usize = 512;

/// About the size of a piece of a backup.
const PIECE_BYTES: usize = 512 << 10;

/// The state is that of this node, which has caught up for the check of the [rule](crate::rules).
pub(crate) async fn snapshot(call: &Call, _: Empty, sink: &mut Sink) -> Result<(), Status> {
    if call.shared.node.profile().is_some() {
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
        sink.send(part(call, piece, remaining)).await?;
        if !more {
            let checksum = Bytes::copy_from_slice(digest.finish().as_ref());
            return sink.send(part(call, checksum, 0)).await;
        }
    }
}

fn filled(last: &[u8], sent: usize) -> Bytes {
    let mut filled = last.to_vec();
    filled.resize((sent + last.len()).next_multiple_of(BLOCK_BYTES) - sent, 0);
    filled.into()
}

fn part(call: &Call, blob: Bytes, remaining_bytes: u64) -> Answer {
    call.answer(&SnapshotResponse {
        header: None,
        remaining_bytes,
        blob,
        version: ETCD_VERSION.to_owned(),
    })
}
