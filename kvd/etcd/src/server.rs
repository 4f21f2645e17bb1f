//! Serves connections with HTTP/1.1 or HTTP/2.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use kvd_api::auth::Principal;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::Status;

use crate::call::User;
use crate::node::Node;
use crate::routes::Routes;
use crate::shared::Shared;
use crate::upkeep;
use crate::wire::Bounds;

/// The most calls on one connection. The Go client makes all its calls on one.
const STREAMS_MAX: u32 = 8_192;

/// The bytes of requests that a client may send ahead, for one call and for all.
const STREAM_WINDOW_BYTES: u32 = 512 << 10;
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;

/// The bytes of one answer that may wait for a client.
const SEND_BUFFER_BYTES: usize = 64 << 10;

/// A silent client is pinged after this time, and has as long to answer.
const PING_AFTER: Duration = Duration::from_secs(30);

/// How long a connection with HTTP/1.1 may be idle.
const IDLE_MAX: Duration = Duration::from_secs(600);

/// How long a caller without a certificate may stay. A probe needs much less.
const GUEST_STAY_MAX: Duration = Duration::from_secs(15);

/// Who is at the other end of a connection.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Caller {
    /// Whose rights the calls have. Without any, only the endpoints for probes are served.
    pub principal: Option<Principal>,
    /// Whether the connection is encrypted.
    pub is_tls: bool,
    /// What calls get without a principal.
    refusal: Status,
}

impl Caller {
    /// A caller with the rights of this principal.
    pub fn new(principal: Option<Principal>, is_tls: bool) -> Caller {
        Caller {
            principal,
            is_tls,
            refusal: Status::unauthenticated("kvd: this call needs a client certificate"),
        }
    }

    /// A caller whose certificate is refused for this reason.
    pub fn refused(why: &str) -> Caller {
        Caller {
            refusal: Status::unauthenticated(format!("kvd: {why}")),
            ..Caller::new(None, true)
        }
    }

    /// A caller for whom this node has no room. Its calls end with a code that sends it to another.
    pub fn beyond_limit(why: &str, is_tls: bool) -> Caller {
        Caller {
            refusal: Status::unavailable(format!("kvd: {why}")),
            ..Caller::new(None, is_tls)
        }
    }
}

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
        let user = caller.principal.map(|principal| {
            let writer = self.shared.writer(&principal);
            Arc::new(User { principal, writer })
        });
        let is_guest = user.is_none();
        let routes = Arc::new(Routes {
            shared: self.shared.clone(),
            bounds: Arc::new(Bounds::new(self.shared.metrics.clone())),
            user: user.ok_or(caller.refusal),
            is_tls: caller.is_tls,
        });
        let service = service_fn(move |request| {
            let routes = routes.clone();
            async move { Ok::<_, Infallible>(routes.respond(request).await) }
        });
        let builder = builder(is_guest);
        tokio::select! {
            served = builder.serve_connection(TokioIo::new(io), service) => {
                if let Err(error) = served {
                    tracing::debug!(%error, "etcd client left");
                }
            }
            () = tokio::time::sleep(GUEST_STAY_MAX), if is_guest => {}
        }
    }
}

fn builder(is_guest: bool) -> Builder<TokioExecutor> {
    let streams = if is_guest { 4 } else { STREAMS_MAX };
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
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_send_buf_size(SEND_BUFFER_BYTES)
        .keep_alive_interval(PING_AFTER)
        .keep_alive_timeout(PING_AFTER);
    builder
}
