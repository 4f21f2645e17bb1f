//! Serves etcd's v3 API from a kvd node.

use std::sync::Arc;

use kvd_api::auth::Principal;
use tokio::io::{AsyncRead, AsyncWrite};

/// The node that answers.
pub trait Node: Send + Sync + 'static {}

/// Who is at the other end of a connection.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Caller {
    /// The rights; `None` allows only the probes.
    pub principal: Option<Principal>,
    /// Whether the connection is encrypted.
    pub is_tls: bool,
}

impl Caller {
    /// Creates a caller.
    pub fn new(principal: Option<Principal>, is_tls: bool) -> Caller {
        Caller { principal, is_tls }
    }
}

/// Serves connections. Clones share their state.
#[derive(Clone)]
pub struct Server;

impl Server {
    /// Creates a server. Must be called within the runtime that serves.
    pub fn new(_node: Arc<dyn Node>, _client_url: String) -> Server {
        Server
    }

    /// Does the background work. Never returns.
    pub async fn run(&self) {
        std::future::pending().await
    }

    /// Serves one connection until it closes.
    pub async fn serve(
        &self,
        mut io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        _caller: Caller,
    ) {
        let _ = tokio::io::copy(&mut io, &mut tokio::io::sink()).await;
    }
}
