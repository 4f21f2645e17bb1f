//! The TCP port of `node.listen`. It hands the carrier of QUIC to the endpoint, and tells every other
//! caller what runs here.
//!
//! It has a thread of its own: it answers during a recovery and a start, and a flood of connections
//! does not delay the event loop.

use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;

use futures_util::FutureExt as _;
use kvd_account::Lobby;
use kvd_core::peers::wire::sentences::PEER_PORT_ANSWER;
use parking_lot::Mutex;
use raft_net::{Carrier, Carriers, Endpoint, TcpEntry};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

use crate::config::Config;
use crate::exit::Failure;

/// The answer for `curl` and its like. That for nodes names UDP, and they compare it byte for byte.
const FOR_TOOLS: &str = "HTTP/1.0 501 Not Implemented\r\n\r\nThis is the peer port of kvd, which speaks no HTTP. \
    kvctl status shows whether its links use TCP or UDP.\n";

/// It is closed when it is dropped.
pub(crate) struct PeerPort {
    pub(crate) address: SocketAddr,
    entry: Entry,
    thread: Option<(oneshot::Sender<()>, JoinHandle<io::Result<()>>)>,
}

/// Where the carrier leads at present.
type Entry = Arc<Mutex<Option<TcpEntry>>>;

impl PeerPort {
    /// Other callers get `text`.
    pub(crate) fn open(listen: SocketAddr, text: &'static str) -> io::Result<Arc<PeerPort>> {
        let listener = Endpoint::listener(listen)?;
        let (address, entry) = (listener.local_addr()?, Entry::default());
        let (close, closed) = oneshot::channel();
        let (ready, started) = std::sync::mpsc::channel();
        let shared = entry.clone();
        // A runtime cannot be dropped on the thread of another one, so it is made on its own.
        let run = move || -> io::Result<()> {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            runtime.enable_all().build()?.block_on(async {
                tokio::spawn(accept_all(TcpListener::from_std(listener)?, shared, text));
                let _ = ready.send(());
                let _ = closed.await;
                Ok(())
            })
        };
        let thread = std::thread::Builder::new().name("kvd-peer-tcp".into());
        let thread = thread.spawn(run)?;
        if started.recv().is_err() {
            return Err(thread
                .join()
                .expect("it does not panic")
                .expect_err("it has not started"));
        }
        Ok(Arc::new(PeerPort {
            address,
            entry,
            thread: Some((close, thread)),
        }))
    }

    /// Opens the port at `listen` if the carriers have TCP. A node that also has UDP works without it.
    pub(crate) fn for_carriers(
        config: &Config,
        listen: SocketAddr,
        carriers: Carriers,
    ) -> Result<Option<Arc<PeerPort>>, Failure> {
        if !carriers.has(Carrier::Tcp) {
            return Ok(None);
        }
        let of_etcd = config.etcd_ports().into_iter().map(|port| port.listen);
        let mut configured = of_etcd
            .chain(config.http.listen)
            .chain(config.metrics_listen);
        let overlaps = |other: SocketAddr| {
            let is_anywhere = other.ip().is_unspecified() || listen.ip().is_unspecified();
            other.port() == listen.port() && (is_anywhere || other.ip() == listen.ip())
        };
        let opened = if listen.port() != 0 && configured.any(overlaps) {
            Err(io::Error::other("another listener of this node has it"))
        } else {
            PeerPort::open(listen, PEER_PORT_ANSWER)
        };
        match opened {
            Ok(port) => Ok(Some(port)),
            Err(error) if carriers == Carriers::Tcp => {
                Err(Failure::start(&format!("TCP port {listen}"), &error))
            }
            Err(error) => {
                tracing::warn!(%listen, %error, "the peer port is not opened for TCP, so only UDP reaches this node");
                Ok(None)
            }
        }
    }

    /// Hands the carrier to this endpoint from now on, if its carriers have TCP. Must be called within
    /// the runtime of the endpoint.
    pub(crate) fn lead_to(&self, endpoint: &Endpoint, carriers: Carriers) {
        *self.entry.lock() = carriers.has(Carrier::Tcp).then(|| endpoint.tcp_entry());
    }
}

impl Drop for PeerPort {
    fn drop(&mut self) {
        if let Some((close, thread)) = self.thread.take() {
            drop(close);
            // The next node of this process may need the port at once. A panic was printed already.
            let _ = thread.join();
        }
    }
}

async fn accept_all(mut listener: TcpListener, entry: Entry, text: &'static str) {
    let (strangers, members) = (Lobby::default(), Lobby::default());
    loop {
        let (stream, remote) = axum::serve::Listener::accept(&mut listener).await;
        let (from, entry) = (remote.ip().to_canonical(), entry.lock().clone());
        let seat = match &entry {
            Some(entry) if entry.is_peer(from) => Some(members.enter(from).await),
            // That peer may be next in the queue of the kernel, so no stranger waits before it.
            Some(entry) if entry.lacks_link() => strangers.enter(from).now_or_never(),
            _ => Some(strangers.enter(from).await),
        };
        let Some(seat) = seat else {
            // So a recovery does not take this node for silent. The caller may have left.
            let _ = stream
                .into_std()
                .and_then(|mut it| it.write(text.as_bytes()));
            tokio::task::yield_now().await;
            continue;
        };
        tokio::spawn(async move {
            tokio::select! {
                () = seat => {}
                served = serve(stream, entry, text) => tracing::trace!(%remote, ?served, "TCP caller"),
            }
        });
    }
}

async fn serve(mut stream: TcpStream, entry: Option<TcpEntry>, text: &str) -> io::Result<()> {
    let mut first = [0; 256];
    let length = stream.peek(&mut first).await?;
    if let Some(entry) = entry.filter(|entry| entry.takes(first[0])) {
        return entry.carry(stream).await;
    }
    // Nodes ask with HTTP/1.0, or with the greeting of the carrier.
    let line = first[..length].split(|byte| *byte == b'\r').next();
    let is_tool = line.is_some_and(|line| line.ends_with(b" HTTP/1.1"));
    let text = if is_tool { FOR_TOOLS } else { text };
    stream.write_all(text.as_bytes()).await?;
    stream.shutdown().await?;
    // An unread request would reset the connection.
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?;
    Ok(())
}
