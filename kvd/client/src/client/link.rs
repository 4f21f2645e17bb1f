//! Turns one connection to a node into two channels of frames.

use std::time::Duration;

use kvd_api::feature::Feature;
use kvd_api::protocol::{RequestFrame, ResponseFrame};
use raft_net::{FrameReceiver, FrameSender};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// The most batches of received frames that wait for the engine. Beyond that, the flow control of
/// the stream stops the node.
const INCOMING_MAX: usize = 64;

/// The most frames in one write.
const BATCH_MAX: usize = 1024;

/// Runs when the link is closed deliberately, for example to notify the node.
pub type Farewell = Box<dyn FnOnce() -> super::dial::Pending<()> + Send>;

/// Responses that arrived together, or the reason why the link ended.
pub(crate) type Arrived = Result<Vec<ResponseFrame>, String>;

/// A stream of frames in both directions. Dropping it closes the stream.
pub struct Link {
    outgoing: mpsc::UnboundedSender<RequestFrame>,
    incoming: mpsc::Receiver<Arrived>,
    writer: JoinHandle<()>,
    reader: JoinHandle<()>,
    /// The protocol of the node. Before its greeting, the one that every node speaks.
    pub(crate) protocol: u16,
    /// It does not use the address that was dialled.
    pub(crate) is_detour: bool,
    /// How long the engine has waited for its greeting.
    pub(crate) dial_time: Duration,
    /// Then a closed UDP port says nothing about it, and it ends with its node anyway.
    pub(crate) is_on_tcp: bool,
    /// Counts the packets that have arrived. A link without packets always gives 0.
    pub(crate) packets: Box<dyn Fn() -> u64 + Send + Sync>,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.writer.abort();
        self.reader.abort();
    }
}

impl Link {
    /// Creates a link over a reader and a writer. Must be called within a tokio runtime.
    pub fn over<R, W>(
        receiver: FrameReceiver<R>,
        sender: FrameSender<W>,
        farewell: Option<Farewell>,
    ) -> Link
    where
        R: AsyncRead + Unpin + Send + 'static,
        W: AsyncWrite + Unpin + Send + 'static,
    {
        Link::with_tasks(
            |queued| write(queued, sender, farewell),
            |arrived| read(receiver, arrived),
        )
    }

    /// Creates a link from two tasks: one delivers the requests, the other supplies the responses.
    /// A node uses it for clients in its own process. Must be called within a tokio runtime.
    #[doc(hidden)]
    pub fn with_tasks<W, R>(
        writer: impl FnOnce(mpsc::UnboundedReceiver<RequestFrame>) -> W,
        reader: impl FnOnce(mpsc::Sender<Arrived>) -> R,
    ) -> Link
    where
        W: Future<Output = ()> + Send + 'static,
        R: Future<Output = ()> + Send + 'static,
    {
        let (outgoing, queued) = mpsc::unbounded_channel();
        let (arrived, incoming) = mpsc::channel(INCOMING_MAX);
        Link {
            outgoing,
            incoming,
            writer: tokio::spawn(writer(queued)),
            reader: tokio::spawn(reader(arrived)),
            protocol: Feature::BASE.client,
            is_detour: false,
            dial_time: Duration::ZERO,
            is_on_tcp: false,
            packets: Box::new(|| 0),
        }
    }

    /// Queues a frame. Frames that are queued together are sent in one write. A broken link drops
    /// them, and [`Link::recv`] reports the reason.
    pub(crate) fn send(&self, frame: RequestFrame) {
        // Sending fails only if the writer has ended. `recv` then reports the end of the link.
        let _ = self.outgoing.send(frame);
    }

    /// Waits for frames, and returns all that have arrived; or the reason why the link ended.
    pub(crate) async fn recv(&mut self) -> Arrived {
        match self.incoming.recv().await {
            Some(frames) => frames,
            None => Err("the connection was closed".to_owned()),
        }
    }

    /// Closes the link and notifies the node.
    pub(crate) async fn close(mut self) {
        let (closed, _) = mpsc::unbounded_channel();
        drop(std::mem::replace(&mut self.outgoing, closed));
        // The writer may have ended already.
        let _ = (&mut self.writer).await;
    }
}

async fn write<W: AsyncWrite + Unpin>(
    mut queued: mpsc::UnboundedReceiver<RequestFrame>,
    mut sender: FrameSender<W>,
    farewell: Option<Farewell>,
) {
    let mut batch = Vec::new();
    while queued.recv_many(&mut batch, BATCH_MAX).await > 0 {
        let queue = |frame: RequestFrame| sender.queue(|buffer| frame.encode_into(buffer));
        if batch.drain(..).try_for_each(queue).is_err() || sender.send_queued().await.is_err() {
            // The reader reports the reason.
            return;
        }
    }
    if let Some(farewell) = farewell {
        farewell().await;
    }
}

async fn read<R: AsyncRead + Unpin>(
    mut receiver: FrameReceiver<R>,
    arrived: mpsc::Sender<Arrived>,
) {
    let mut expected = 1;
    loop {
        let mut batch = Vec::with_capacity(expected);
        let read = read_batch(&mut receiver, &mut batch).await;
        expected = batch.len();
        // The responses before an error still count.
        if !batch.is_empty() && arrived.send(Ok(batch)).await.is_err() {
            return;
        }
        if let Err(reason) = read {
            // The link may have been dropped.
            let _ = arrived.send(Err(reason)).await;
            return;
        }
    }
}

/// Waits for a response, and adds it to `batch` with all that arrived together with it.
async fn read_batch<R: AsyncRead + Unpin>(
    receiver: &mut FrameReceiver<R>,
    batch: &mut Vec<ResponseFrame>,
) -> Result<(), String> {
    let first = receiver.recv().await.map_err(|error| error.to_string())?;
    batch.push(decode(&first.ok_or("the node closed the connection")?)?);
    while let Some(frame) = receiver.try_recv().map_err(|error| error.to_string())? {
        batch.push(decode(&frame)?);
    }
    Ok(())
}

fn decode(frame: &[u8]) -> Result<ResponseFrame, String> {
    ResponseFrame::decode(frame).map_err(|error| format!("not the client protocol: {error}"))
}
