//! Accepts connections and passes them to the server.
//!
//! Each connection begins in the [lobby](crate::node::lobby), which bounds their number and their
//! time. A user leaves it for one of the places that `limits.etcd_clients` counts, as soon as it has
//! shown a certificate, a password or a token. All others stay there, and can only ask the probes.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use kvd_account::Account;
use kvd_api::auth::Principal;
use kvd_etcd::{Caller, Server};
use raft_net::{CertificateDer, SecureStream};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::users::Users;
use crate::node::known_problems::KnownProblems;
use crate::node::lobby::{LOGIN_STAY, Lobby, Seat};
use crate::node::memory::pace_connections;

/// The first byte of TLS. No HTTP request begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

const TLS_REQUIRED: &[u8] = b"HTTP/1.0 400 Bad Request\r\n\r\nthis port requires TLS\n";

/// A connection with or without TLS.
trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for S {}

/// The connections of the listener.
pub(super) struct Reception {
    server: Server,
    users: Users,
    account: Arc<Account>,
    places: Arc<Semaphore>,
    connections_max: u32,
    problems: KnownProblems,
}

/// A connection in the lobby.
struct Guest {
    remote: SocketAddr,
    seat: Seat,
}

/// A connection whose protocol is known.
enum Opened {
    Plain(TcpStream, Principal),
    Secure(Box<SecureStream<TcpStream>>),
    /// Plain where TLS is required.
    Refused(TcpStream),
    /// Closed without a word, as by the check of a load balancer.
    Closed,
}

impl Reception {
    pub(super) fn new(
        server: Server,
        users: Users,
        account: Arc<Account>,
        connections_max: usize,
    ) -> Reception {
        let connections_max = u32::try_from(connections_max).unwrap_or(u32::MAX);
        Reception {
            server,
            users,
            account,
            places: Arc::new(Semaphore::new(connections_max as usize)),
            connections_max,
            problems: KnownProblems::default(),
        }
    }

    pub(super) async fn accept_all(self: Arc<Self>, mut socket: TcpListener) {
        let lobby = Lobby::new();
        loop {
            pace_connections(&self.account).await;
            let (stream, remote) = axum::serve::Listener::accept(&mut socket).await;
            let seat = lobby.enter(remote.ip()).await;
            tokio::spawn(self.clone().receive(stream, Guest { remote, seat }));
        }
    }

    /// Waits until the connections of all users are closed.
    pub(super) async fn all_closed(&self) {
        drop(self.places.acquire_many(self.connections_max).await);
    }

    async fn receive(self: Arc<Self>, stream: TcpStream, mut guest: Guest) {
        let opened = tokio::select! {
            biased;
            opened = self.open(stream) => opened,
            () = guest.seat.lost() => Err(io::Error::other("the client did not begin in time")),
        };
        match opened {
            Ok(Opened::Plain(stream, user)) => self.serve(stream, guest, user, &[]).await,
            Ok(Opened::Secure(stream)) => self.serve_secure(stream, guest).await,
            Ok(Opened::Refused(stream)) => {
                self.log_refusal(guest.remote, "TLS is required beyond loopback");
                tokio::select! {
                    // The connection is over in any case.
                    _ = ask_for_tls(stream) => {}
                    () = guest.seat.lost() => {}
                }
            }
            Ok(Opened::Closed) => {}
            Err(error) => self.log_refusal(guest.remote, &error.to_string()),
        }
    }

    async fn open(&self, stream: TcpStream) -> io::Result<Opened> {
        stream.set_nodelay(true)?;
        let mut first = [0];
        if !matches!(stream.peek(&mut first).await, Ok(1)) {
            return Ok(Opened::Closed);
        }
        match (first, &self.users.plain) {
            ([TLS_HANDSHAKE], _) => Ok(Opened::Secure(self.users.secure(stream).await?.into())),
            (_, Some(user)) => Ok(Opened::Plain(stream, user.clone())),
            (_, None) => Ok(Opened::Refused(stream)),
        }
    }

    async fn serve_secure(self: Arc<Self>, stream: Box<SecureStream<TcpStream>>, guest: Guest) {
        let chain = stream.chain().to_vec();
        if chain.is_empty() {
            return self.serve_without_certificate(stream, guest).await;
        }
        match self.users.owner(&chain) {
            Ok(user) => self.serve(stream, guest, user, &chain).await,
            Err(why) => {
                self.log_refusal(guest.remote, &why);
                let caller = Caller::refused(&why, guest.remote.ip());
                self.serve_probes(stream, guest, caller).await;
            }
        }
    }

    /// Serves the connection of a user to its end. `chain` is empty without TLS.
    async fn serve(
        &self,
        stream: impl Stream,
        guest: Guest,
        user: Principal,
        chain: &[CertificateDer<'static>],
    ) {
        let (from, is_tls) = (guest.remote.ip(), !chain.is_empty());
        let _place = match self.take_place(guest.remote) {
            Ok(place) => place,
            Err(why) => {
                let caller = Caller::beyond_limit(&why, from, is_tls);
                return self.serve_probes(stream, guest, caller).await;
            }
        };
        guest.seat.leave_as_client();
        tokio::select! {
            biased;
            why = self.users.refusal(chain), if is_tls => self.log_refusal(guest.remote, &why),
            () = self.server.serve(stream, Caller::known(user, from, is_tls)) => {}
        }
    }

    /// The connection stays in the lobby until it has shown a password or a token.
    async fn serve_without_certificate(self: Arc<Self>, stream: impl Stream, guest: Guest) {
        let Guest { remote, mut seat } = guest;
        let (tell, mut steps) = mpsc::unbounded_channel();
        let waiting = InLobby {
            reception: self.clone(),
            remote,
            tell,
        };
        let caller = Caller::without_certificate(remote.ip(), waiting);
        let mut serving = pin!(self.server.serve(stream, caller));
        let _place = loop {
            tokio::select! {
                biased;
                Some(step) = steps.recv() => match step {
                    Step::LogsIn => seat.prolong(LOGIN_STAY),
                    Step::Placed(place) => break place,
                },
                () = &mut serving => return,
                () = seat.lost() => return,
            }
        };
        drop(steps);
        seat.leave_as_client();
        serving.await;
    }

    fn take_place(&self, remote: SocketAddr) -> Result<OwnedSemaphorePermit, String> {
        self.places.clone().try_acquire_owned().map_err(|_| {
            let limit = self.connections_max;
            let why = format!("too many connections; limits.etcd_clients is {limit}");
            self.log_refusal(remote, &why);
            why
        })
    }

    async fn serve_probes(&self, stream: impl Stream, mut guest: Guest, caller: Caller) {
        tokio::select! {
            () = self.server.serve(stream, caller) => {}
            () = guest.seat.lost() => {}
        }
    }

    fn log_refusal(&self, remote: SocketAddr, error: &str) {
        // A client with a wrong certificate tries again and again.
        if self.problems.is_new(&remote.ip().to_string(), error) {
            tracing::warn!(%remote, error, "etcd connection refused");
        }
    }
}

/// What a connection without a certificate has achieved.
enum Step {
    LogsIn,
    Placed(OwnedSemaphorePermit),
}

/// Tells the task of such a connection. A send fails if the connection has left the lobby.
struct InLobby {
    reception: Arc<Reception>,
    remote: SocketAddr,
    tell: mpsc::UnboundedSender<Step>,
}

impl kvd_etcd::Waiting for InLobby {
    fn logs_in(&self) {
        let _ = self.tell.send(Step::LogsIn);
    }

    fn take_place(&self) -> Result<(), String> {
        let _ = self
            .tell
            .send(Step::Placed(self.reception.take_place(self.remote)?));
        Ok(())
    }
}

/// Reads to the end: if bytes were left, the client would see a reset instead of the answer.
async fn ask_for_tls(mut stream: TcpStream) -> io::Result<u64> {
    stream.write_all(TLS_REQUIRED).await?;
    stream.shutdown().await?;
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
}
