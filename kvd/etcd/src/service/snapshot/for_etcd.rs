//! Writes a snapshot in etcd's format on another thread, at the pace of the client.

use std::io::{self, BufWriter, Write};
use std::time::SystemTime;

use bytes::Bytes;
use kvd_account::Kind;
use kvd_api::audit::Deed;
use kvd_api::protocol::{Consistency, Request, Response};
use kvd_etcd_files::Export;
use kvd_store::Store;
use tokio::sync::mpsc;
use tonic::Status;

use super::{PIECE_BYTES, part};
use crate::call::Call;
use crate::wire::{Answer, Sink};

/// For the pieces on their way, and a node of the file.
const BUFFER_BYTES: usize = 8 * PIECE_BYTES;

struct Pieces {
    /// Each piece comes with the number of bytes after it.
    sender: mpsc::Sender<(Bytes, u64)>,
    remaining: u64,
}

pub(super) async fn send(call: &Call, sink: &mut Sink) -> Result<(), Status> {
    let keys = call.view(true).await?.store.key_count();
    let charge = sink
        .holder
        .reserve(BUFFER_BYTES + keys * Export::KEY_BYTES)
        .await;
    // A piece must not wait for the room that only the end of this call can make.
    let mut encoded = sink.holder.charge(Kind::Answer, PIECE_BYTES);
    let (view, _kept) = (call.view(true).await?, sink.holder.keep_view());
    audit(call);
    let (sender, mut pieces) = mpsc::channel(1);
    let writing = tokio::task::spawn_blocking(move || {
        let _charge = charge;
        write(&view.store, sender)
    });
    while let Some((piece, remaining)) = pieces.recv().await {
        let answer = Answer::charged(call.encoding, &part(piece, remaining), &mut encoded);
        sink.send(answer).await?;
    }
    Ok(writing.await.map_err(io::Error::from)??)
}

/// The trail gets the same line as for any backup.
fn audit(call: &Call) {
    let request = Request::Backup {
        consistency: Consistency::Local,
        timeout_ms: 0,
    };
    if let Some(deed) = call
        .trail
        .as_ref()
        .and_then(|it| Deed::of_request(it, &call.user.principal, &request))
    {
        deed.answered(&Response::Backup {
            piece: Bytes::new(),
            more: true,
        });
    }
}

fn write(store: &Store, sender: mpsc::Sender<(Bytes, u64)>) -> io::Result<()> {
    let export = Export::new(store);
    for part in export.left_out() {
        tracing::warn!("the snapshot for etcd lacks {part}");
    }
    if export.admits_revoked(SystemTime::now()) {
        tracing::warn!(
            "the snapshot for etcd lacks revocations: {}",
            Export::REVOKED
        );
    }
    let pieces = Pieces {
        sender,
        remaining: export.bytes(),
    };
    export.write(&mut BufWriter::with_capacity(PIECE_BYTES, pieces))
}

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = &bytes[..bytes.len().min(PIECE_BYTES)];
        let remaining = self.remaining - piece.len() as u64;
        self.sender
            .blocking_send((Bytes::copy_from_slice(piece), remaining))
            .map_err(io::Error::other)?;
        self.remaining = remaining;
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
