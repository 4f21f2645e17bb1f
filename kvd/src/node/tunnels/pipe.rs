//! One end of a tunnel. Each direction has one piece on its way at most, so a slow client neither
//! fills the link nor takes memory.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kvd_api::auth::Principal;
use kvd_api::protocol::Refusal;
use kvd_core::peers::wire::peer::{self, PeerMessage};
use kvd_core::peers::wire::tunnel::TunnelStep;
use raft_net::limits::CLIENT_FRAME_BYTES_MAX;
use raft_net::{Endpoint, FrameReceiver, FrameSender, Lane, SendError};
use tokio::io::{
    AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, ReadHalf, WriteHalf, duplex, split,
};
use tokio::sync::mpsc;

use crate::node::shared::Shared;

const PIECE_BYTES: usize = 32 << 10;

/// How long a member may take to accept a tunnel.
const OPEN_PATIENCE: Duration = Duration::from_secs(5);

/// After this time, a full queue is looked at again.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(10);

pub(super) type Receiver = FrameReceiver<ReadHalf<DuplexStream>>;
pub(super) type Sender = FrameSender<WriteHalf<DuplexStream>>;

pub(super) struct Pipe {
    way: Way,
    pieces: mpsc::Receiver<Bytes>,
    /// `Ready` or `Denied`.
    replies: mpsc::Receiver<TunnelStep>,
}

/// Where the loop leaves the messages for a pipe. Dropping it ends the pipe.
pub(super) struct Inlet {
    pieces: mpsc::Sender<Bytes>,
    replies: mpsc::Sender<TunnelStep>,
}

/// The way to the other end.
struct Way {
    endpoint: Arc<Endpoint>,
    cluster: u32,
    peer: u64,
    number: u64,
}

impl Pipe {
    pub(super) fn new(shared: &Shared, peer: u64, number: u64) -> (Pipe, Inlet) {
        let way = Way {
            endpoint: shared.endpoint.clone(),
            cluster: shared.cluster,
            peer,
            number,
        };
        let ((to_pieces, pieces), (to_replies, replies)) = (mpsc::channel(1), mpsc::channel(1));
        (
            Pipe {
                way,
                pieces,
                replies,
            },
            Inlet {
                pieces: to_pieces,
                replies: to_replies,
            },
        )
    }

    /// Asks the peer to serve this client.
    pub(super) async fn open(
        mut self,
        principal: Principal,
    ) -> Result<(Receiver, Sender), Refusal> {
        self.way.send(TunnelStep::Open(principal)).await;
        match tokio::time::timeout(OPEN_PATIENCE, self.replies.recv()).await {
            Ok(Some(TunnelStep::Ready)) => {
                Ok(framed(|stream| self.carry(stream, std::future::pending())))
            }
            Ok(Some(TunnelStep::Denied(why))) => Err(Refusal::NotAuthorised { why }),
            _ => {
                self.way.send(TunnelStep::End).await;
                Err(Refusal::BadRequest {
                    why: "no answer on the link to it".to_owned(),
                })
            }
        }
    }

    /// Agrees to serve the client of the peer, until `end` at the latest.
    pub(super) fn accept(
        self,
        end: impl Future<Output = ()> + Send + 'static,
    ) -> (Receiver, Sender) {
        framed(|stream| async {
            self.way.send(TunnelStep::Ready).await;
            self.carry(stream, end).await;
        })
    }

    pub(super) async fn deny(self, why: String) {
        self.way.send(TunnelStep::Denied(why)).await;
    }

    /// A stream inside the process fails only when its other end is gone.
    async fn carry(mut self, stream: DuplexStream, end: impl Future<Output = ()>) {
        let (mut read, mut write) = split(stream);
        let outward = async {
            let mut piece = Vec::with_capacity(PIECE_BYTES);
            while let Ok(1..) = read.read_buf(&mut piece).await {
                self.way
                    .send(TunnelStep::Piece(Bytes::copy_from_slice(&piece)))
                    .await;
                piece.clear();
                if self.replies.recv().await.is_none() {
                    break;
                }
            }
        };
        let inward = async {
            while let Some(piece) = self.pieces.recv().await
                && write.write_all(&piece).await.is_ok()
            {
                self.way.send(TunnelStep::Ready).await;
            }
        };
        tokio::select! {
            biased;
            () = end => {}
            () = inward => {}
            () = outward => {}
        }
        self.way.send(TunnelStep::End).await;
    }
}

impl Inlet {
    /// Returns `false` if the tunnel is over, or the peer has not waited for its turn.
    pub(super) fn take(&self, step: TunnelStep) -> bool {
        match step {
            TunnelStep::Piece(piece) => self.pieces.try_send(piece).is_ok(),
            TunnelStep::End => false,
            reply => self.replies.try_send(reply).is_ok(),
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.pieces.is_closed()
    }
}

impl Way {
    /// Waits for room on the link. If the link is lost, the loop ends the tunnel.
    async fn send(&self, step: TunnelStep) {
        let frame = peer::encode(self.cluster, &PeerMessage::Tunnel(self.number, step));
        loop {
            match self.endpoint.send(self.peer, Lane::Bulk, frame.clone()) {
                Ok(()) => return,
                Err(SendError::Full { .. }) => tokio::time::sleep(LOOK_EVERY).await,
                Err(error) => return tracing::debug!(%error, "tunnel broken"),
            }
        }
    }
}

/// A stream of frames whose bytes a new task carries.
fn framed<F>(task: impl FnOnce(DuplexStream) -> F) -> (Receiver, Sender)
where
    F: Future<Output = ()> + Send + 'static,
{
    let (near, far) = duplex(PIECE_BYTES);
    tokio::spawn(task(far));
    let (read, write) = split(near);
    (
        FrameReceiver::new(read, CLIENT_FRAME_BYTES_MAX),
        FrameSender::new(write, CLIENT_FRAME_BYTES_MAX),
    )
}
