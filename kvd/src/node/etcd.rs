//! The listener of the etcd API.
//!
//! It has a thread of its own, so that a large answer delays no heartbeat. On a loopback address
//! it serves connections with and without TLS, on any other address only with TLS.

mod backend;
mod foreign;
mod reception;
mod url;
mod users;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use kvd_etcd::Server;
use raft_net::{Endpoint, Foreign};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{mpsc, oneshot, watch};

pub(super) use self::backend::{Backend, Board};
use self::foreign::ForeignFiles;
use self::reception::Reception;
use self::users::Users;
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

/// A handle on the thread. Dropping it closes the port and all connections at once.
pub(super) struct Listener {
    pub(super) address: SocketAddr,
    pub(super) board: Board,
    /// The certificates of other authorities that are in use.
    pub(super) foreign: watch::Receiver<Foreign>,
    orders: mpsc::UnboundedSender<Order>,
    /// `None` only during the drop.
    thread: Option<JoinHandle<()>>,
}

enum Order {
    /// Do nothing until the sender is dropped.
    Pause(std::sync::mpsc::Receiver<()>),
    /// Close the port, let the last answers leave, and drop the sender.
    Drain(oneshot::Sender<()>),
    End,
}

/// The listener on its thread.
struct Open {
    socket: TcpListener,
    address: SocketAddr,
    server: Server,
    foreign: ForeignFiles,
    reception: Arc<Reception>,
}

impl Listener {
    /// Starts the thread, and waits until the port is open.
    ///
    /// # Errors
    /// The address is taken or not one of this machine, or a certificate cannot be used.
    pub(super) async fn start(node: &str, service: Service) -> Result<Listener, Failure> {
        let (orders, ordered) = mpsc::unbounded_channel();
        let (tell_opened, opened) = oneshot::channel();
        let board = service.backend.board.clone();
        let thread = std::thread::Builder::new()
            .name(format!("kvd-etcd-{node}"))
            .spawn(move || run(service, tell_opened, ordered))
            .map_err(|error| Failure::start("a thread", &error))?;
        let ended = |_| Failure::start("etcd listener", &"its thread ended");
        let (address, foreign) = opened.await.map_err(ended)??;
        Ok(Listener {
            address,
            foreign,
            board,
            orders,
            thread: Some(thread),
        })
    }

    /// Stops the thread until the result is dropped.
    pub(super) fn pause(&self) -> std::sync::mpsc::Sender<()> {
        let (pause, resume) = std::sync::mpsc::channel();
        self.order(Order::Pause(resume));
        pause
    }

    /// Closes the port, and gives open calls a moment to send their answers.
    pub(super) async fn drain(&self) {
        let (draining, drained) = oneshot::channel();
        self.order(Order::Drain(draining));
        // Nothing is ever sent; the channel closes.
        let _ = drained.await;
    }

    fn order(&self, order: Order) {
        // The send fails if the thread has ended already.
        let _ = self.orders.send(order);
    }
}

impl Drop for Listener {
    /// Waits for the thread, so that the port is free when the node has ended.
    fn drop(&mut self) {
        self.order(Order::End);
        if self.thread.take().is_some_and(|it| it.join().is_err()) {
            tracing::error!("the thread of the etcd listener panicked");
        }
    }
}

fn run(
    service: Service,
    opened: oneshot::Sender<Result<(SocketAddr, watch::Receiver<Foreign>), Failure>>,
    orders: mpsc::UnboundedReceiver<Order>,
) {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    // A send to `opened` fails only if the node has ended, and then `orders` is closed too.
    let runtime = match builder.enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return drop(opened.send(Err(Failure::start("the runtime", &error)))),
    };
    runtime.block_on(async {
        match Open::new(service) {
            Ok(open) => {
                drop(opened.send(Ok((open.address, open.foreign.subscribe()))));
                open.serve(orders).await;
            }
            Err(failure) => drop(opened.send(Err(failure))),
        }
    });
    // A task that waits for a disk must not delay the end.
    runtime.shutdown_background();
}

impl Open {
    fn new(service: Service) -> Result<Open, Failure> {
        let config = &service.config;
        let foreign = ForeignFiles::load(config, service.access)?;
        let what = format!("etcd listener {}", config.listen);
        let (socket, address) = bind(config.listen).map_err(|it| Failure::start(&what, &it))?;
        let url = url::client_url(config, address, service.member_address.as_deref());
        tracing::info!(%address, url, "serving the etcd API");
        let account = service.backend.asker.connector.account().clone();
        let server = Server::new(Arc::new(service.backend), url);
        let users = Users::new(config, service.endpoint, foreign.subscribe());
        let reception = Reception::new(server.clone(), users, account, service.connections_max);
        Ok(Open {
            socket,
            address,
            server,
            foreign,
            reception: Arc::new(reception),
        })
    }

    async fn serve(self, mut orders: mpsc::UnboundedReceiver<Order>) {
        let accepting = tokio::spawn(self.reception.clone().accept_all(self.socket));
        tokio::spawn(self.foreign.follow());
        let obey = async {
            loop {
                match orders.recv().await {
                    // Blocks the thread on purpose: all connections run on it.
                    Some(Order::Pause(resume)) => while resume.recv().is_ok() {},
                    Some(Order::Drain(_draining)) => {
                        accepting.abort();
                        self.server.stop();
                        // Most clients keep their connections, so the time usually runs out.
                        let closed = self.reception.all_closed();
                        let _ = tokio::time::timeout(DRAIN_PATIENCE, closed).await;
                    }
                    Some(Order::End) | None => return,
                }
            }
        };
        tokio::select! {
            biased;
            () = obey => {}
            () = self.server.run() => {}
        }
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
