//! The listener of the etcd API.
//!
//! On a loopback address it serves connections with and without TLS, on any other only with TLS.

mod backend;
mod foreign;
mod reception;
mod url;
mod users;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvd_etcd::Server;
use raft_net::{Endpoint, Foreign};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::task::JoinHandle;

pub(super) use self::backend::{Backend, Board};
use self::foreign::ForeignFiles;
use self::reception::Reception;
use self::users::Users;
use super::api_thread::ApiThread;
use crate::config::EtcdConfig;
use crate::exit::Failure;

/// Connections that may wait to be accepted. All clients of a node that has failed come at once.
const BACKLOG: u32 = 4096;

/// How long the last answers may take to leave when the node stops.
const DRAIN_PATIENCE: Duration = Duration::from_millis(250);

/// What the listener serves.
pub(super) struct Service {
    pub(super) config: EtcdConfig,
    pub(super) backend: Backend,
    /// Knows the certificates.
    pub(super) endpoint: Arc<Endpoint>,
    /// Who may have access to a foreign key.
    pub(super) access: raft_net::Access,
    /// Where the other members reach this node, as `HOST:PORT`.
    pub(super) member_address: Option<String>,
    pub(super) connections_max: usize,
}

/// Dropping it closes the port and all connections at once.
pub(super) struct Listener {
    pub(super) port: Port,
    pub(super) board: Board,
    pub(super) thread: ApiThread,
}

/// An open port.
pub(super) struct Port {
    pub(super) address: SocketAddr,
    /// The certificates of other authorities that are in use.
    pub(super) foreign: watch::Receiver<Foreign>,
    server: Server,
    reception: Arc<Reception>,
    accepting: JoinHandle<()>,
}

impl Listener {
    /// Starts the thread, and waits until the port is open.
    ///
    /// # Errors
    /// The address is taken or not one of this machine, or a certificate cannot be used.
    pub(super) async fn start(node: &str, service: Service) -> Result<Listener, Failure> {
        let board = service.backend.board.clone();
        let thread = ApiThread::start(format!("kvd-etcd-{node}")).await?;
        let port = thread.run(async { Port::open(service) }).await?;
        Ok(Listener {
            port,
            board,
            thread,
        })
    }

    /// Closes the port, and gives open calls a moment to send their answers.
    pub(super) async fn drain(&self) {
        self.port.accepting.abort();
        self.port.server.stop();
        // Most clients keep their connections, so the time usually runs out.
        let _ = tokio::time::timeout(DRAIN_PATIENCE, self.port.reception.all_closed()).await;
    }
}

impl Port {
    fn open(service: Service) -> Result<Port, Failure> {
        let config = &service.config;
        let files = ForeignFiles::load(config, service.access)?;
        let what = format!("etcd listener {}", config.listen);
        let (socket, address) = bind(config.listen).map_err(|it| Failure::start(&what, &it))?;
        let url = url::client_url(config, address, service.member_address.as_deref());
        tracing::info!(%address, url, "serving the etcd API");
        let account = service.backend.asker.connector.account().clone();
        let server = Server::new(Arc::new(service.backend), url);
        let foreign = files.subscribe();
        let users = Users::new(config, service.endpoint, foreign.clone());
        let reception = Arc::new(Reception::new(
            server.clone(),
            users,
            account,
            service.connections_max,
        ));
        tokio::spawn(files.follow());
        let running = server.clone();
        tokio::spawn(async move { running.run().await });
        Ok(Port {
            accepting: tokio::spawn(reception.clone().accept_all(socket)),
            address,
            foreign,
            server,
            reception,
        })
    }
}

fn bind(listen: SocketAddr) -> io::Result<(TcpListener, SocketAddr)> {
    let socket = match listen {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    // Connections of the last run may still linger.
    socket.set_reuseaddr(true)?;
    socket.bind(listen)?;
    let address = socket.local_addr()?;
    let listener = socket.listen(BACKLOG)?;
    super::memory::limit_unsent(&listener)?;
    Ok((listener, address))
}
