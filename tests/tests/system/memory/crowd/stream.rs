//! Sends requests on a stream of bytes without waiting for their answers, and discards those.

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpSocket;

use super::{Ended, Pace, Shared};

/// A request in pieces, so that all requests can share a large value.
pub(super) type Pieces = Vec<Bytes>;

pub(super) async fn over_tcp(shared: &Shared, request: fn(&Shared) -> Pieces) -> Result<(), Ended> {
    let socket = TcpSocket::new_v4()?;
    // Thousands of clients share one kernel with the nodes, and must not use up its buffers.
    socket.set_recv_buffer_size(32 << 10)?;
    socket.set_send_buffer_size(32 << 10)?;
    let (answers, requests) = socket.connect(shared.address).await?.into_split();
    converse(shared, requests, answers, |_| request(shared)).await
}

/// `request` gets the number of requests that came before.
pub(super) async fn converse(
    shared: &Shared,
    requests: impl AsyncWrite + Unpin,
    answers: impl AsyncRead + Unpin,
    request: impl Fn(usize) -> Pieces,
) -> Result<(), Ended> {
    tokio::select! {
        ended = send(shared, requests, request) => ended,
        ended = discard(shared, answers) => ended,
    }
}

async fn send(
    shared: &Shared,
    mut requests: impl AsyncWrite + Unpin,
    request: impl Fn(usize) -> Pieces,
) -> Result<(), Ended> {
    let mut sent = 0;
    loop {
        for _ in 0..shared.crowd.burst {
            for piece in request(sent) {
                requests.write_all(&piece).await?;
            }
            sent += 1;
        }
        shared.rest().await;
    }
}

async fn discard(shared: &Shared, mut answers: impl AsyncRead + Unpin) -> Result<(), Ended> {
    let is_fast = shared.crowd.pace == Pace::Fast;
    let mut buffer = vec![0; if is_fast { 64 << 10 } else { 8 << 10 }];
    loop {
        match answers.read(&mut buffer).await? {
            0 => return Ok(()),
            bytes => shared.digest(bytes).await,
        }
    }
}
