//! Serves connections with HTTP/1.1 or HTTP/2.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::Either;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use kvd_account::Metered;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::caller::Caller;
use crate::node::Node;
use crate::routes::Routes;
use crate::shared::Shared;
use crate::upkeep;
use crate::wire::Windows;

/// The most calls on one connection. The Go client makes all its calls on one.
const STREAMS_MAX: u32 = 8_192;

/// The bytes of one answer that may wait for a client.
const SEND_BUFFER_BYTES: usize = 64 << 10;

/// A silent client is pinged after this time, and has as long to answer.
const PING_AFTER: Duration = Duration::from_secs(30);

/// How long a connection with HTTP/1.1 may be idle.
const IDLE_MAX: Duration = Duration::from_secs(600);

/// How long a caller that is refused may stay. A probe needs much less.
const REFUSED_STAY_MAX: Duration = Duration::from_secs(15);

/// The API of one node. Clones share it.
#[derive(Clone)]
pub struct Server {
    shared: Arc<Shared>,
    client_url: Arc<str>,
}

impl Server {
    /// Creates a server. `client_url` is where clients reach it; they find it in the list of
    /// members.
    pub fn new(node: Arc<dyn Node>, client_url: String) -> Server {
        Server {
            shared: Arc::new(Shared::new(node)),
            client_url: client_url.into(),
        }
    }

    /// Does the work that all connections share. No call ends unless this runs. It never returns.
    pub async fn run(&self) {
        let shared = &*self.shared;
        tokio::join!(
            shared.linearizable.run(&*shared.node),
            shared.local.run(&*shared.node),
            shared.hub.run(),
            upkeep::publish(shared, &self.client_url),
            upkeep::watch_leader(shared),
            upkeep::forget_idle_writers(shared),
        );
    }

    /// Ends all streams with the status that the server has stopped. Their connections stay open.
    pub fn stop(&self) {
        self.shared.is_stopping.send_replace(true);
    }

    /// Serves one connection until it closes. Dropping the future closes it, and ends its calls.
    pub async fn serve(
        &self,
        io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        caller: Caller,
    ) {
        let routes = Arc::new(Routes::new(self.shared.clone(), caller));
        let io = Metered::new(io, routes.holder().clone());
        let (peer, is_refused) = (routes.peer.clone(), routes.peer.is_refused());
        let windows = routes.windows;
        let service = service_fn(move |request| {
            let Some(charge) = routes.charge(&request) else {
                return Either::Left(ready(Ok(routes.without_memory(&request))));
            };
            let routes = routes.clone();
            // Boxed, because the state of a call is copied many times on its way into a task.
            Either::Right(Box::pin(async move {
                Ok::<_, Infallible>(routes.respond(request, charge).await)
            }))
        });
        let builder = builder(is_refused, windows);
        tokio::select! {
            served = builder.serve_connection(TokioIo::new(io), service) => {
                if let Err(error) = served {
                    tracing::debug!(%error, "etcd client left");
                }
            }
            () = tokio::time::sleep(REFUSED_STAY_MAX), if is_refused => {}
            () = peer.has_lost_password() => {}
        }
    }
}

fn builder(is_refused: bool, windows: Windows) -> Builder<TokioExecutor> {
    let streams = if is_refused { 4 } else { STREAMS_MAX };
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_MAX);
    builder
        .http2()
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .max_concurrent_streams(streams)
        // A client may cancel all its calls at once.
        .max_pending_accept_reset_streams(streams as usize)
        .initial_stream_window_size(windows.call_bytes)
        .initial_connection_window_size(windows.connection_bytes)
        .max_send_buf_size(SEND_BUFFER_BYTES)
        .keep_alive_interval(PING_AFTER)
        .keep_alive_timeout(PING_AFTER);
    builder
}
