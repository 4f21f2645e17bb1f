//! Adapts the reads of a connection to the HTTP/2 library.
//!
//! The filter overwrites each [`:authority`](super::authority), and yields after each burst. The
//! library reads for as long as the socket has bytes, so short frames would exceed its limit before
//! any task could take them.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::authority::Field;
use super::frames::Frames;

/// The bytes that are read in a row: at most a thousand frames with a message each.
const BURST_BYTES: usize = 16 << 10;

pub(super) struct Filtered<T> {
    io: T,
    read_bytes: usize,
    frames: Frames,
    field: Field,
    pub(super) is_http2: Arc<AtomicBool>,
}

impl<T> Filtered<T> {
    pub(super) fn new(io: T) -> Filtered<T> {
        Filtered {
            io,
            read_bytes: 0,
            frames: Frames::default(),
            field: Field::First,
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
        if self.read_bytes >= BURST_BYTES {
            self.read_bytes = 0;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let (this, before) = (self.get_mut(), buffer.filled().len());
        ready!(Pin::new(&mut this.io).poll_read(context, buffer))?;
        let new = &mut buffer.filled_mut()[before..];
        this.read_bytes += new.len();
        this.frames
            .visit_headers(new, |byte| this.field = this.field.take(byte));
        this.is_http2
            .store(this.frames.is_http2(), Ordering::Relaxed);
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
