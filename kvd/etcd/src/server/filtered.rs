//! Adapts the reads of a connection to the HTTP/2 library.
//!
//! The filter removes each [`:authority`](super::authority), and yields after each burst. The
//! library reads for as long as the socket has bytes, so short frames would exceed its limit before
//! any task could take them.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::frames::Frames;

/// The bytes that are read in a row: at most a thousand frames with a message each.
const BURST_BYTES: usize = 16 << 10;

pub(super) struct Filtered<T> {
    io: T,
    read_bytes: usize,
    frames: Frames,
    /// Filtered bytes that the library has not taken yet.
    ready: Bytes,
    pub(super) is_http2: Arc<AtomicBool>,
}

impl<T> Filtered<T> {
    pub(super) fn new(io: T) -> Filtered<T> {
        Filtered {
            io,
            read_bytes: 0,
            frames: Frames::default(),
            ready: Bytes::new(),
            is_http2: Arc::default(),
        }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Filtered<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // A read that only begins a block of headers gives nothing, which would look like the end.
        while self.ready.is_empty() {
            if self.read_bytes >= BURST_BYTES {
                self.read_bytes = 0;
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            let before = buffer.filled().len();
            ready!(Pin::new(&mut self.io).poll_read(context, buffer))?;
            let new = &buffer.filled()[before..];
            if new.is_empty() {
                return Poll::Ready(Ok(()));
            }
            self.read_bytes += new.len();
            let filtered = self.frames.filter(new);
            buffer.set_filled(before);
            self.ready = filtered?.into();
            self.is_http2
                .store(self.frames.is_http2(), Ordering::Relaxed);
        }
        let count = self.ready.len().min(buffer.remaining());
        buffer.put_slice(&self.ready.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Filtered<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}
