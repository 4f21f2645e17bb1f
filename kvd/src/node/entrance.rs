//! Accepts the connections of a TCP port, until the node stops.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvd_account::{Account, Kind};
use kvd_etcd::Phase;
use tokio::net::{TcpListener, TcpStream};

use super::farewell::{Farewell, Presence};

/// The most connections that are still taken when the port closes. Each needs a file descriptor.
const LAST_MAX: usize = 64;
const KEEP_ALIVE: Duration = Duration::from_secs(30);

pub(super) struct Entrance {
    pub(super) address: SocketAddr,
    pub(super) account: Arc<Account>,
    farewell: Farewell,
    open: Option<(TcpListener, Presence)>,
    last: Vec<(TcpStream, SocketAddr, Presence)>,
}

impl Entrance {
    pub(super) fn new(
        listener: TcpListener,
        account: Arc<Account>,
        farewell: Farewell,
    ) -> std::io::Result<Entrance> {
        super::memory::limit_unsent(&listener)?;
        // Connections inherit this. Nothing else ends a quiet watch whose client has vanished.
        let keep_alive = socket2::TcpKeepalive::new()
            .with_time(KEEP_ALIVE)
            .with_interval(KEEP_ALIVE);
        socket2::SockRef::from(&listener).set_tcp_keepalive(&keep_alive)?;
        Ok(Entrance {
            address: listener.local_addr()?,
            open: Some((listener, farewell.presence())),
            last: Vec::new(),
            account,
            farewell,
        })
    }

    /// Never returns after the last connection.
    pub(super) async fn accept(&mut self) -> (TcpStream, SocketAddr, Presence) {
        // A displaced connection frees its memory only when its task runs, so new ones must not come
        // faster than that.
        if self.account.room(Kind::Connection) == 0 {
            tokio::task::yield_now().await;
        }
        if let Some((listener, presence)) = &mut self.open {
            tokio::select! {
                biased;
                () = self.farewell.reached(Phase::Leaving) => self.close(),
                (stream, remote) = axum::serve::Listener::accept(listener) => {
                    return (stream, remote, presence.clone());
                }
            }
        }
        match self.last.pop() {
            Some(accepted) => accepted,
            None => std::future::pending().await,
        }
    }

    /// The kernel would reset the connections that wait, and their requests would fail.
    fn close(&mut self) {
        let Some((listener, presence)) = self.open.take() else {
            return;
        };
        let socket = socket2::SockRef::from(&listener);
        // The usual error is that none is left.
        let next = || {
            let (stream, remote) = socket.accept().ok()?;
            stream.set_nonblocking(true).ok()?;
            Some((
                TcpStream::from_std(stream.into()).ok()?,
                remote.as_socket()?,
                presence.clone(),
            ))
        };
        self.last = std::iter::from_fn(next).take(LAST_MAX).collect();
    }
}
