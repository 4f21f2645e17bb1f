//! Accepts connections and passes them to the server.
//!
//! Each connection begins in the [lobby](crate::node::lobby), which bounds their number and their
//! time. After its handshake it leaves for one of the [places](super::places). Those that find none
//! stay there, and so do those whose certificate is refused.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use kvd_account::Account;
use kvd_api::auth::Principal;
use kvd_etcd::{Caller, Server};
use raft_net::SecureStream;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

use super::places::{Loan, Place, Places};
use crate::config::EtcdConfig;
use crate::node::audit::Audit;
use crate::node::entrance::Entrance;
use crate::node::farewell::Presence;
use crate::node::gate::{Gate, Proof, Visitor, nobody};
use crate::node::known_problems::KnownProblems;
use crate::node::lobby::{LOGIN_STAY, Lobby, Seat};

const PROTOCOLS: &[&[u8]] = &[b"h2", b"http/1.1", b"http/1.0"];

/// The first byte of TLS. No HTTP request begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

const TLS_REQUIRED: &[u8] = b"HTTP/1.0 400 Bad Request\r\n\r\nthis port requires TLS\n";

/// A connection with or without TLS.
trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for S {}

/// The connections of the listener.
pub(super) struct Reception {
    server: Server,
    gate: Arc<Gate>,
    audit: Arc<Audit>,

    config: EtcdConfig,
    places: Places,
    problems: KnownProblems,
}

/// A connection in the lobby.
struct Guest {
    remote: SocketAddr,
    seat: Seat,
}

/// A connection whose protocol is known.
enum Opened {
    Plain(TcpStream),
    Secure(Box<SecureStream<TcpStream>>),
    /// Plain where TLS is required.
    Refused(TcpStream),
    /// Closed without a word, as by the check of a load balancer.
    Closed,
}

impl Reception {
    pub(super) fn new(
        server: Server,
        gate: Arc<Gate>,
        audit: Arc<Audit>,
        config: EtcdConfig,
        account: Arc<Account>,
        connections_max: usize,
    ) -> Reception {
        Reception {
            server,
            gate,
            audit,
            config,
            places: Places::new(connections_max, account),
            problems: KnownProblems::default(),
        }
    }

    pub(super) async fn accept_all(self: Arc<Self>, mut entrance: Entrance) {
        let lobby = Lobby::new();
        loop {
            let (stream, remote, presence) = entrance.accept().await;
            let seat = lobby.enter(remote.ip()).await;
            tokio::spawn(
                self.clone()
                    .receive(stream, Guest { remote, seat }, presence),
            );
        }
    }

    async fn receive(self: Arc<Self>, stream: TcpStream, mut guest: Guest, _presence: Presence) {
        let opened = tokio::select! {
            biased;
            opened = self.open(stream) => opened,
            () = guest.seat.lost() => Err(io::Error::other("the client did not begin in time")),
        };
        match opened {
            Ok(Opened::Plain(stream)) => {
                let is_admin = self.is_admin(&guest);
                self.serve(stream, guest, Proof::PlainEtcd { is_admin })
                    .await;
            }
            Ok(Opened::Secure(stream)) => self.serve_secure(stream, guest).await,
            Ok(Opened::Refused(stream)) => {
                self.refuse(
                    guest.remote,
                    None,
                    "TLS is required beyond loopback, unless etcd.allow_without_tls is set",
                );
                tokio::select! {
                    // The connection is over in any case.
                    _ = ask_for_tls(stream) => {}
                    () = guest.seat.lost() => {}
                }
            }
            Ok(Opened::Closed) => {}
            Err(error) => {
                self.audit.handshake_failed("etcd", guest.remote, &error);
                self.log_refusal(guest.remote, &raft_net::explain_handshake(&error));
            }
        }
    }

    async fn open(&self, stream: TcpStream) -> io::Result<Opened> {
        stream.set_nodelay(true)?;
        let mut first = [0];
        if !matches!(stream.peek(&mut first).await, Ok(1)) {
            return Ok(Opened::Closed);
        }
        match (first, self.config.allows_plain()) {
            ([TLS_HANDSHAKE], _) => {
                let foreign = self.gate.foreign.borrow().clone();
                Ok(Opened::Secure(
                    self.gate
                        .endpoint
                        .secure_foreign(stream, PROTOCOLS, &foreign)
                        .await?
                        .into(),
                ))
            }
            (_, true) => Ok(Opened::Plain(stream)),
            (_, false) => Ok(Opened::Refused(stream)),
        }
    }

    async fn serve_secure(self: Arc<Self>, stream: Box<SecureStream<TcpStream>>, guest: Guest) {
        let chain = stream.chain().to_vec();
        let proof = match chain.is_empty() {
            true if self.config.allow_without_cert => Proof::AnonymousTls {
                is_admin: self.is_admin(&guest),
            },
            true => return self.serve_without_certificate(stream, guest).await,
            false => self.gate.proof_of(&chain),
        };
        self.serve(stream, guest, proof).await;
    }

    /// Whether a caller without a certificate is an administrator.
    fn is_admin(&self, guest: &Guest) -> bool {
        self.config.anonymous_admin && guest.remote.ip().to_canonical().is_loopback()
    }

    /// Serves a connection as long as its proof counts.
    async fn serve(&self, stream: impl Stream, guest: Guest, proof: Proof<'_>) {
        let from = guest.remote.ip();
        let visitor = match self.gate.enter(proof).map_err(|why| why.to_string()) {
            Ok(visitor) => visitor,
            Err(why) => {
                self.refuse(guest.remote, self.gate.identify(proof).ok().as_ref(), &why);
                return self
                    .serve_probes(stream, guest, Caller::refused(&why, from))
                    .await;
            }
        };
        let is_tls = !matches!(proof, Proof::PlainEtcd { .. });
        let _place = match self.take_place(guest.remote, &visitor.principal, None) {
            Ok(place) => place,
            Err(why) => {
                let caller = Caller::beyond_limit(&why, from, is_tls);
                return self.serve_probes(stream, guest, caller).await;
            }
        };
        guest.seat.leave_as_client();
        let trail = self.audit.trail("etcd", Some(guest.remote), Some(&visitor));
        let caller = Caller::known(visitor.principal.clone(), from, is_tls).audited(trail);
        let caller = if self.config.allow_without_tls {
            caller.with_any_host()
        } else {
            caller
        };
        tokio::select! {
            biased;
            why = self.gate.end_of(&visitor) => self.refuse(guest.remote, Some(&visitor), &why.to_string()),
            () = self.server.serve(stream, caller) => {}
        }
    }

    /// Until it has shown a password or a token, the connection has a lent place, or stays in the lobby.
    async fn serve_without_certificate(self: Arc<Self>, stream: impl Stream, guest: Guest) {
        let Guest { remote, seat } = guest;
        let (tell, mut steps) = mpsc::unbounded_channel();
        let loan = self.places.lend(remote.ip());
        let waiting = Unproven {
            loan: loan.as_ref().map(|loan| loan.number),
            reception: self.clone(),
            remote,
            tell,
        };
        let caller = Caller::without_certificate(remote.ip(), waiting).audited(self.audit.trail(
            "etcd",
            Some(remote),
            None,
        ));
        let mut serving = pin!(self.server.serve(stream, caller));
        let mut stay = match loan {
            Some(loan) => {
                seat.leave_as_client();
                Stay::Lent(loan)
            }
            None => Stay::Lobby(seat),
        };
        let _place = loop {
            tokio::select! {
                biased;
                Some(step) = steps.recv() => match (step, &mut stay) {
                    (Step::LogsIn, Stay::Lobby(seat)) => seat.prolong(LOGIN_STAY),
                    (Step::LogsIn, Stay::Lent(_)) => {}
                    (Step::Placed(place), _) => break place,
                },
                // Before `serving`, which ends the loan when it takes a place.
                () = stay.lost() => return,
                () = &mut serving => return,
            }
        };
        drop(steps);
        if let Stay::Lobby(seat) = stay {
            seat.leave_as_client();
        }
        serving.await;
    }

    fn take_place(
        &self,
        remote: SocketAddr,
        user: &Principal,
        loan: Option<u64>,
    ) -> Result<Place, String> {
        self.places
            .take(user, loan)
            .inspect_err(|why| self.log_refusal(remote, why))
    }

    async fn serve_probes(&self, stream: impl Stream, mut guest: Guest, caller: Caller) {
        tokio::select! {
            () = self.server.serve(stream, caller) => {}
            () = guest.seat.lost() => {}
        }
    }

    fn refuse(&self, remote: SocketAddr, visitor: Option<&Arc<Visitor>>, why: &str) {
        self.audit
            .trail("etcd", Some(remote), visitor)
            .refused(None, why);
        self.log_refusal(remote, why);
    }

    fn log_refusal(&self, remote: SocketAddr, error: &str) {
        // A client with a wrong certificate tries again and again.
        if self.problems.is_new(&remote.ip().to_string(), error) {
            tracing::warn!(%remote, error, "etcd connection refused");
        }
    }
}

/// Where a connection without a certificate is.
enum Stay<'a> {
    Lobby(Seat),
    Lent(Loan<'a>),
}

impl Stay<'_> {
    async fn lost(&mut self) {
        match self {
            Stay::Lobby(seat) => seat.lost().await,
            Stay::Lent(loan) => drop((&mut loan.ended).await),
        }
    }
}

/// What a connection without a certificate has achieved.
enum Step {
    LogsIn,
    Placed(Place),
}

/// Tells the task of such a connection. A send fails if the connection has its place.
struct Unproven {
    reception: Arc<Reception>,
    remote: SocketAddr,
    loan: Option<u64>,
    tell: mpsc::UnboundedSender<Step>,
}

impl kvd_etcd::Waiting for Unproven {
    fn logs_in(&self) {
        let _ = self.tell.send(Step::LogsIn);
    }

    fn take_place(&self) -> Result<(), String> {
        self.take_place_for(&nobody())
    }

    fn take_place_for(&self, user: &Principal) -> Result<(), String> {
        let _ = self.tell.send(Step::Placed(self.reception.take_place(
            self.remote,
            user,
            self.loan,
        )?));
        Ok(())
    }
}

/// Reads to the end: if bytes were left, the client would see a reset instead of the answer.
async fn ask_for_tls(mut stream: TcpStream) -> io::Result<u64> {
    stream.write_all(TLS_REQUIRED).await?;
    stream.shutdown().await?;
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
}
