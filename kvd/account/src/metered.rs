//! A TCP connection that follows its holder.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

use crate::{Charge, Holder, Kind};

/// The longest read. An HTTP server enlarges its buffer when a read fills it, and keeps it.
const READ_BYTES_MAX: usize = 31 << 10;

/// The longest read while requests have no room. A few bytes of HTTP/2 can begin a call.
const SHORT_READ_BYTES: usize = 1 << 10;

/// The longest head of a request that an HTTP server collects before it passes it on.
const HEAD_BYTES_MAX: usize = 512 << 10;

/// Reports the progress of a client, slows it when memory is short, and fails when its holder is
/// ended.
pub struct Metered<S> {
    stream: S,
    /// What was read since the last write.
    unanswered: Charge,
    ended: Pin<Box<dyn Future<Output = ()> + Send + Sync>>,
    /// The requests of the last read get their turn before more are read.
    must_yield: bool,
}

impl<S> Metered<S> {
    /// Wraps the stream of a holder.
    pub fn new(stream: S, holder: Arc<Holder>) -> Metered<S> {
        Metered {
            stream,
            unanswered: holder.charge(Kind::Request, 0),
            ended: Box::pin(async move { holder.ended().await }),
            must_yield: false,
        }
    }

    /// The holder of this connection.
    pub fn holder(&self) -> &Arc<Holder> {
        &self.unanswered.holder
    }

    fn unless_ended<T>(
        &mut self,
        context: &mut Context<'_>,
        polled: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if self.holder().is_ended()
            || polled.is_pending() && self.ended.as_mut().poll(context).is_ready()
        {
            return Poll::Ready(Err(io::ErrorKind::OutOfMemory.into()));
        }
        polled
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if std::mem::take(&mut self.must_yield) {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let is_short = !self.holder().may_take(Kind::Request, READ_BYTES_MAX);
        let bytes_max = if is_short {
            SHORT_READ_BYTES
        } else {
            READ_BYTES_MAX
        };
        let before = buffer.filled().len();
        let mut limited = (&mut self.stream).take(bytes_max as u64);
        let polled = Pin::new(&mut limited).poll_read(context, buffer);
        ready!(self.unless_ended(context, polled))?;
        let unanswered = self.unanswered.bytes() + buffer.filled().len() - before;
        self.unanswered.resize(unanswered.min(HEAD_BYTES_MAX));
        self.must_yield = is_short;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Metered<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        let bytes = ready!(self.unless_ended(context, polled))?;
        self.holder().note_sent(bytes);
        self.unanswered.resize(0);
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A server with pipelined requests neither reads nor writes while it waits for an answer. But it
        // flushes before it sleeps, so this wakes it when the holder is ended.
        if let Poll::Ready(ended) = self.unless_ended(context, Poll::Pending) {
            return Poll::Ready(ended);
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_shutdown(context);
        self.unless_ended(context, polled)
    }
}
