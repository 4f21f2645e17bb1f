//! Limits the number of HTTP connections, so that idle ones never use up the file descriptors that
//! the log needs.
//!
//! Connections beyond the limit wait. An idle connection is closed after a minute, or after a second
//! while others wait. If that frees no place, those that wait get one of a few extra places, where
//! only probes are served and all other requests are told the limit.
//!
//! A watch may last for months. Its connection changes to a place among the watchers, so that
//! watches never take what other requests need.
//!
//! With TLS, a connection has a seat in the [lobby](crate::node::lobby) until it has shown a
//! certificate or a token.

use std::future::{Future, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::serve::Listener;
use futures_util::future::{Fuse, FusedFuture as _, FutureExt as _};
use kvd_account::{Account, Door, Holder, Metered};
use kvd_api::auth::PrincipalRef;
use kvd_api::cause::Limit;
use kvd_api::protocol::Refusal;
use kvd_api::share::{Portion, Shares};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, Sleep, sleep, timeout};

use crate::node::entrance::Entrance;
use crate::node::farewell::Presence;
use crate::node::lobby::Seat;

/// How long a connection may be idle.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// How long a connection may be idle while all places are taken.
const CROWDED_IDLE_MAX: Duration = Duration::from_secs(1);
/// How long connections wait while no place becomes free. Idle ones are closed before.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// Places for connections that have waited in vain. They last for one request.
const EXTRA_PLACES: usize = 16;
/// How often an idle connection checks the time.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// File descriptors that these places never take: segments of the log, snapshots in transfer,
/// sockets, the TLS connections that have no place yet, and what the runtime needs.
const DESCRIPTORS_KEPT: u64 = 512;

/// Lowers the numbers of connections for requests and for watchers to what this many file
/// descriptors allow. Neither kind leaves the other with less than half.
pub(crate) fn share_descriptors(
    descriptors: u64,
    clients: usize,
    watchers: usize,
) -> (usize, usize) {
    let spare = usize::try_from(descriptors.saturating_sub(DESCRIPTORS_KEPT)).unwrap_or(usize::MAX);
    let clients = clients.min(spare.saturating_sub(watchers).max(spare / 2));
    (clients.max(1), watchers.min(spare - clients).max(1))
}

/// The places of the connections that stream changes.
#[derive(Clone)]
pub(crate) struct WatcherPlaces {
    places: Arc<Semaphore>,
    count: u32,
    shares: Arc<Mutex<Shares>>,
}

impl WatcherPlaces {
    pub(crate) fn new(count: usize) -> WatcherPlaces {
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        let places = Arc::new(Semaphore::new(count as usize));
        WatcherPlaces {
            places,
            count,
            shares: Arc::default(),
        }
    }
}

/// The place that a connection takes, shared with the requests on it.
#[derive(Clone)]
pub(super) struct Place(Arc<Mutex<Taken>>);

struct Taken {
    permit: Option<OwnedSemaphorePermit>,
    /// The place counts for the user of its first request.
    portion: Option<Portion>,
    kind: Kind,
    /// Something was asked and nothing written since: a request is being handled.
    is_asked: bool,
    guest: Option<Guest>,
}

/// A connection in the lobby.
struct Guest {
    seat: Seat,
    /// Where it gets a place if it shows a token.
    places: UsualPlaces,
}

/// The places that `limits.http_clients` counts.
#[derive(Clone)]
pub(crate) struct UsualPlaces {
    permits: Arc<Semaphore>,
    count: usize,
    shares: Arc<Mutex<Shares>>,
}

impl UsualPlaces {
    pub(crate) fn new(count: usize) -> UsualPlaces {
        UsualPlaces {
            permits: Arc::new(Semaphore::new(count.max(1))),
            count,
            shares: Arc::default(),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// No place yet.
    Lobby,
    Usual,
    Watcher,
    /// Beyond this limit.
    Extra(usize),
}

impl Place {
    fn new(permit: Option<OwnedSemaphorePermit>, kind: Kind) -> Place {
        Place(Arc::new(Mutex::new(Taken {
            permit,
            portion: None,
            kind,
            is_asked: false,
            guest: None,
        })))
    }

    /// Keeps the connection from counting as idle until it answers. The connection cannot tell by
    /// itself if it has read the request together with the handshake, or with an earlier request.
    pub(super) fn note_request(&self) {
        self.0.lock().is_asked = true;
    }

    /// Lets a connection in the lobby stay this long, unless it is displaced.
    pub(super) fn stay_in_lobby(&self, time: Duration) {
        if let Some(guest) = &mut self.0.lock().guest {
            guest.seat.prolong(time);
        }
    }

    /// Changes from the lobby to a usual place. If none becomes free, the connection keeps its seat
    /// and is beyond the limit.
    pub(super) async fn leave_lobby(&self) {
        let Some(places) = self.0.lock().guest.as_ref().map(|it| it.places.clone()) else {
            return;
        };
        self.note_request();
        let permit = timeout(WAIT_MAX, places.permits.acquire_owned()).await;
        let Ok(Ok(permit)) = permit else {
            self.0.lock().kind = Kind::Extra(places.count);
            return;
        };
        self.free_seat();
        let mut taken = self.0.lock();
        taken.permit = Some(permit);
        taken.kind = Kind::Usual;
    }

    fn free_seat(&self) {
        if let Some(guest) = self.0.lock().guest.take() {
            guest.seat.leave_as_client();
        }
    }

    /// The refusal of requests on a connection beyond the limit, or beyond the share of its user.
    pub(super) fn refusal(&self, who: PrincipalRef<'_>, places: &UsualPlaces) -> Option<Refusal> {
        let mut taken = self.0.lock();
        if let Kind::Extra(limit) = taken.kind {
            return Some(Limit::HttpConnections.overloaded(limit as u64));
        }
        if taken.portion.is_none() && !who.is_anonymous() {
            let free = places.permits.available_permits() + 1;
            match places.shares.lock().take(who, free, places.count) {
                Ok(portion) => taken.portion = Some(portion),
                Err(held) => return Some(Limit::HttpConnections.overloaded_by(who.user(), held)),
            }
        }
        None
    }

    /// Changes to a place among the watchers. The connection must be closed after this request.
    ///
    /// # Errors
    /// All of these places are taken, or the user has its share.
    pub(super) fn become_watcher(
        &self,
        who: PrincipalRef<'_>,
        watchers: &WatcherPlaces,
    ) -> Result<(), Refusal> {
        let permit = watchers.places.clone().try_acquire_owned();
        let permit = permit.map_err(|_| Limit::HttpWatchers.overloaded(watchers.count.into()))?;
        let free = watchers.places.available_permits() + 1;
        let portion = watchers
            .shares
            .lock()
            .take(who, free, watchers.count as usize);
        let portion =
            portion.map_err(|held| Limit::HttpWatchers.overloaded_by(who.user(), held))?;
        self.free_seat();
        *self.0.lock() = Taken {
            portion: Some(portion),
            permit: Some(permit),
            kind: Kind::Watcher,
            is_asked: true,
            guest: None,
        };
        Ok(())
    }
}

/// The places of the connections for requests.
pub(super) struct Places {
    pub(super) usual: UsualPlaces,
    extra: Arc<Semaphore>,
    /// The last connection has waited in vain, so the next one need not.
    is_stuck: bool,
}

impl Places {
    pub(super) fn new(usual: UsualPlaces) -> Places {
        Places {
            usual,
            extra: Arc::new(Semaphore::new(EXTRA_PLACES)),
            is_stuck: false,
        }
    }

    /// Waits for a place.
    pub(super) async fn find(&mut self) -> Place {
        let patience = if self.is_stuck {
            Duration::ZERO
        } else {
            WAIT_MAX
        };
        let extra = async {
            sleep(patience).await;
            self.extra.clone().acquire_owned().await
        };
        let (permit, kind) = tokio::select! {
            biased;
            permit = self.usual.permits.clone().acquire_owned() => (permit, Kind::Usual),
            permit = extra => (permit, Kind::Extra(self.usual.count)),
        };
        self.is_stuck = kind != Kind::Usual;
        Place::new(Some(permit.expect("nobody closes the semaphores")), kind)
    }
}

/// A listener that serves a limited number of connections at a time.
pub(super) struct Bounded {
    entrance: Entrance,
    places: Places,
}

impl Bounded {
    pub(super) fn new(entrance: Entrance, usual: UsualPlaces) -> Bounded {
        let places = Places::new(usual);
        Bounded { entrance, places }
    }
}

impl Listener for Bounded {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        let (stream, remote, presence) = self.entrance.accept().await;
        let place = self.places.find().await;
        let holder = self.entrance.account.connect(Door::Http);
        (Connection::new(stream, place, holder, presence), remote)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.entrance.address)
    }
}

/// Completes when the certificate of a client has been refused.
type Dismissal = Pin<Box<dyn Future<Output = ()> + Send>>;

/// One connection, with its place.
pub(super) struct Connection {
    pub(super) stream: Metered<TcpStream>,
    pub(super) place: Place,
    dismissal: Option<Fuse<Dismissal>>,
    /// When something was last read or written.
    active: Instant,
    check: Pin<Box<Sleep>>,
    _presence: Presence,
}

impl Connection {
    fn new(stream: TcpStream, place: Place, holder: Arc<Holder>, presence: Presence) -> Connection {
        Connection {
            stream: Metered::new(stream, holder),
            place,
            dismissal: None,
            active: Instant::now(),
            check: Box::pin(sleep(CHECK_EVERY)),
            _presence: presence,
        }
    }

    /// A connection whose reads and writes fail when it loses this seat.
    pub(super) fn in_lobby(
        stream: TcpStream,
        seat: Seat,
        places: UsualPlaces,
        account: &Arc<Account>,
        presence: Presence,
    ) -> Connection {
        let place = Place::new(None, Kind::Lobby);
        place.0.lock().guest = Some(Guest { seat, places });
        Connection::new(stream, place, account.connect(Door::Lobby), presence)
    }

    /// Frees the seat of a client that has shown its certificate.
    pub(super) fn leave_lobby(&mut self) {
        self.place.free_seat();
        self.stream.holder().enter(Door::Http);
    }

    /// Lets all reads and writes fail once this future has completed.
    pub(super) fn end_with(&mut self, dismissal: Dismissal) {
        self.dismissal = Some(dismissal.fuse());
    }

    /// Waits until the connection loses its seat.
    pub(super) async fn seat_lost(&mut self) {
        poll_fn(|context| match self.check_welcome(context) {
            Ok(()) => Poll::Pending,
            Err(_) => Poll::Ready(()),
        })
        .await;
    }

    /// Takes a place after the handshake, which does not count as a request.
    pub(super) fn take(&mut self, place: Place) {
        self.place = place;
        self.note(false);
    }

    fn check_welcome(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let guest = &mut self.place.0.lock().guest;
        if guest.as_mut().is_some_and(|it| it.seat.is_lost(context)) {
            let why = "the client did not show a certificate in time";
            return Err(io::Error::new(io::ErrorKind::TimedOut, why));
        }
        let is_over =
            |it: &mut Fuse<Dismissal>| it.is_terminated() || it.poll_unpin(context).is_ready();
        if self.dismissal.as_mut().is_some_and(is_over) {
            let why = "the certificate of the client is refused";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        Ok(())
    }

    fn note(&mut self, is_asked: bool) {
        self.place.0.lock().is_asked = is_asked;
        self.active = Instant::now();
    }

    fn has_idled(&self) -> bool {
        let taken = self.place.0.lock();
        let places = taken.permit.as_ref().map(OwnedSemaphorePermit::semaphore);
        let is_crowded = places.is_some_and(|it| it.available_permits() == 0) && !taken.is_asked;
        let limit = match taken.kind {
            Kind::Usual if is_crowded => CROWDED_IDLE_MAX,
            Kind::Lobby | Kind::Usual | Kind::Watcher => IDLE_MAX,
            Kind::Extra(_) => WAIT_MAX,
        };
        self.active.elapsed() >= limit
    }
}

impl AsyncRead for Connection {
    /// An idle connection ends as if the other side had closed it.
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check_welcome(context)?;
        if let Poll::Ready(read) = Pin::new(&mut self.stream).poll_read(context, buffer) {
            self.note(true);
            return Poll::Ready(read);
        }
        loop {
            ready!(self.check.as_mut().poll(context));
            if self.has_idled() {
                return Poll::Ready(Ok(()));
            }
            self.check.as_mut().reset(Instant::now() + CHECK_EVERY);
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check_welcome(context)?;
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, bytes));
        self.note(false);
        Poll::Ready(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check_welcome(context)?;
        let written = ready!(Pin::new(&mut self.stream).poll_write_vectored(context, parts));
        self.note(false);
        Poll::Ready(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use axum::Router;
    use axum::routing::get;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[test]
    fn requests_and_watchers_share_too_few_descriptors() {
        assert_eq!(share_descriptors(65_536, 256, 1024), (256, 1024));
        assert_eq!(share_descriptors(1024, 100, 1024), (100, 412));
        assert_eq!(share_descriptors(1024, 5000, 5000), (256, 256));
        assert_eq!(share_descriptors(1024, 5000, 12), (500, 12));
        assert_eq!(share_descriptors(100, 256, 1024), (1, 1));
    }

    /// Idle connections take all places; a later one is served all the same.
    #[tokio::test]
    async fn idle_connections_make_room_for_others() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("loopback");
        let address = listener.local_addr().expect("it is bound");
        let router = Router::new().route("/", get(|| async { "here" }));
        tokio::spawn(async move {
            axum::serve(
                Bounded::new(
                    Entrance::new(listener, Arc::default(), Default::default())?,
                    UsualPlaces::new(2),
                ),
                router,
            )
            .await
        });
        let connect = || async { TcpStream::connect(address).await.expect("it listens") };
        let idle = [connect().await, connect().await, connect().await];
        let mut late = connect().await;
        let request = b"GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
        late.write_all(request).await.expect("it is open");
        let mut answer = String::new();
        let read = late.read_to_string(&mut answer);
        let read = timeout(Duration::from_secs(30), read).await;
        read.expect("answered in time").expect("a whole answer");
        assert!(answer.ends_with("here"), "{answer}");
        drop(idle);
    }
}
