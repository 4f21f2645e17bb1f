//! Writes the frames of a long answer together.
//!
//! The HTTP/2 library writes and flushes each frame by itself, and few clients take frames of more
//! than 16 KiB. Each frame would cost a system call, wake the client, and with its head need two
//! records of TLS.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use kvd_account::{Charge, Kind, Metered};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::frames::{HEAD_BYTES, PAYLOAD_BYTES_MAX};

/// A write of this size is a full frame, so more of its answer is likely to follow.
const FULL_FRAME_BYTES: usize = HEAD_BYTES + PAYLOAD_BYTES_MAX;

/// The most bytes that are written together.
const BATCH_BYTES: usize = 4 * FULL_FRAME_BYTES;

pub(super) struct Gathered<S> {
    io: Metered<S>,
    /// The bytes that wait, and their memory. Without room for answers nothing is gathered.
    batch: Option<(BytesMut, Charge)>,
    /// The batch has grown since the last flush.
    has_grown: bool,
}

impl<S: AsyncWrite + Unpin> Gathered<S> {
    pub(super) fn new(io: Metered<S>) -> Gathered<S> {
        Gathered {
            io,
            batch: None,
            has_grown: false,
        }
    }

    fn poll_send_batch(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.has_grown = false;
        while let Some((bytes, _)) = self.batch.as_mut().filter(|(bytes, _)| !bytes.is_empty()) {
            match ready!(Pin::new(&mut self.io).poll_write(context, bytes))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => bytes.advance(written),
            }
        }
        self.batch = None;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Gathered<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let count = parts.iter().map(|part| part.len()).sum();
        if let Some((bytes, _)) = &self.batch
            && bytes.len() + count > bytes.capacity()
        {
            ready!(self.poll_send_batch(context))?;
        }
        if self.batch.is_none() && count == FULL_FRAME_BYTES {
            let charge = self.io.holder().try_charge(Kind::Answer, BATCH_BYTES);
            self.batch = charge.map(|charge| (BytesMut::with_capacity(BATCH_BYTES), charge));
        }
        let Some((bytes, _)) = &mut self.batch else {
            return Pin::new(&mut self.io).poll_write_vectored(context, parts);
        };
        for part in parts {
            bytes.extend_from_slice(part);
        }
        self.has_grown = true;
        Poll::Ready(Ok(count))
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    /// Passes over the flush that ends a frame. The library flushes once more before it sleeps, and
    /// waking it makes sure of that.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if std::mem::take(&mut self.has_grown) {
            context.waker().wake_by_ref();
            return Poll::Ready(Ok(()));
        }
        ready!(self.poll_send_batch(context))?;
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send_batch(context))?;
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Gathered<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(context, buffer)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::{Wake, Waker};

    use futures_util::FutureExt as _;
    use kvd_account::{Account, Listener};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

    use super::*;

    static FRAME: [u8; FULL_FRAME_BYTES] = [7; FULL_FRAME_BYTES];

    /// A connection whose socket takes this many bytes, and its other end.
    fn connect(socket_bytes: usize) -> (Gathered<DuplexStream>, DuplexStream, Arc<Account>) {
        let account = Arc::<Account>::default();
        account.tick(64 << 20, 0);
        let (near, far) = tokio::io::duplex(socket_bytes);
        let io = Metered::new(near, account.connect(Listener::Etcd));
        (Gathered::new(io), far, account)
    }

    fn arrived_bytes(far: &mut DuplexStream) -> usize {
        let read = far.read(&mut vec![0; 1 << 20]).now_or_never();
        read.map_or(0, Result::unwrap)
    }

    #[derive(Default)]
    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    #[tokio::test]
    async fn full_frames_wait_for_a_second_flush_and_short_ones_do_not() {
        let (mut io, mut far, account) = connect(1 << 20);
        io.write_all(&FRAME[1..]).await.unwrap();
        assert_eq!(arrived_bytes(&mut far), FULL_FRAME_BYTES - 1);
        for _ in 0..3 {
            io.write_all(&FRAME).await.unwrap();
            let woken = Arc::new(Woken::default());
            let waker = Waker::from(woken.clone());
            let flushed = Pin::new(&mut io).poll_flush(&mut Context::from_waker(&waker));
            assert!(flushed.is_ready() && woken.0.load(Ordering::Relaxed));
        }
        assert_eq!(arrived_bytes(&mut far), 0);
        assert_eq!(account.held(Kind::Answer), BATCH_BYTES);
        io.flush().await.unwrap();
        assert_eq!(arrived_bytes(&mut far), 3 * FULL_FRAME_BYTES);
        assert_eq!(account.held(Kind::Answer), 0);
    }

    #[tokio::test]
    async fn nothing_is_gathered_without_room_for_answers() {
        let (mut io, mut far, account) = connect(1 << 20);
        let _unread = account.own().charge(Kind::Answer, 1 << 30);
        io.write_all(&FRAME).await.unwrap();
        assert_eq!(arrived_bytes(&mut far), FULL_FRAME_BYTES);
    }

    #[tokio::test]
    async fn slow_client_gets_all_bytes_in_order_before_the_end() {
        let (mut io, mut far, _account) = connect(1_000);
        let full = FULL_FRAME_BYTES;
        let sizes = [full, 9, full, full, full, 5, 2 * BATCH_BYTES, 1, full];
        let writes = sizes
            .iter()
            .zip(0..)
            .map(|(size, byte)| vec![byte; *size])
            .collect::<Vec<_>>();
        let send = async {
            for write in &writes {
                io.write_all(write).await.unwrap();
                io.flush().await.unwrap();
            }
            io.shutdown().await.unwrap();
        };
        let mut received = Vec::new();
        tokio::join!(send, far.read_to_end(&mut received))
            .1
            .unwrap();
        assert!(received == writes.concat());
    }
}
