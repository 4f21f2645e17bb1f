//! The HTTP port of a node that has no data yet. It is alive, and answers nothing else.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::time::Duration;

use kvd_account::Lobby;
use raft_net::{Credentials, SecureStream};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio::io::{AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::secure::PROTOCOLS;
use super::{BACKLOG, not_opened};
use crate::config::Config;
use crate::exit::Failure;
use crate::node::entrance::bind;

/// The longest head of a request that is read.
const HEAD_BYTES_MAX: u64 = 16 << 10;

/// How long the answer may take to arrive before unread bytes reset the connection.
const LINGER: Duration = Duration::from_secs(1);

/// Answers probes until it is dropped.
pub(crate) struct WaitingPort {
    listen: SocketAddr,
    /// A second handle of the port.
    socket: std::net::TcpListener,
    _serving: JoinSet<()>,
}

impl WaitingPort {
    /// Opens the port, with TLS unless it is on loopback. Must be called within a runtime.
    pub(crate) fn open(listen: SocketAddr, credentials: Credentials) -> Result<Self, Failure> {
        let open = || {
            let listener = bind(listen, BACKLOG)?;
            let socket = listener.as_fd().try_clone_to_owned()?.into();
            let credentials = (!listen.ip().is_loopback()).then_some(credentials);
            Ok(WaitingPort {
                listen,
                socket,
                _serving: JoinSet::from_iter([accept_all(listener, credentials)]),
            })
        };
        open().map_err(|error| not_opened(listen, &error))
    }

    /// The same port for a node that needs it. So probes are answered while the node loads its data.
    pub(crate) fn for_node(
        &self,
        config: &Config,
    ) -> Option<Result<std::net::TcpListener, Failure>> {
        let socket = (config.http.listen == Some(self.listen)).then(|| self.socket.try_clone())?;
        Some(socket.map_err(|error| not_opened(self.listen, &error)))
    }
}

async fn accept_all(mut listener: TcpListener, credentials: Option<Credentials>) {
    let lobby = Lobby::default();
    loop {
        let (stream, remote) = axum::serve::Listener::accept(&mut listener).await;
        let seat = lobby.enter(remote.ip().to_canonical()).await;
        let credentials = credentials.clone();
        let serve = async move {
            match &credentials {
                Some(own) => {
                    answer(SecureStream::accept_anybody(stream, own, PROTOCOLS).await?).await
                }
                None => answer(stream).await,
            }
        };
        tokio::spawn(async move {
            tokio::select! {
                served = serve => if let Err(error) = served {
                    tracing::debug!(%remote, %error, "probe not answered");
                },
                () = seat => {}
            }
        });
    }
}

/// Answers one request.
async fn answer(stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    let mut head = BufReader::new(stream).take(HEAD_BYTES_MAX);
    let mut line = String::new();
    head.read_line(&mut line).await?;
    let mut words = line.split([' ', '?']);
    let (method, path) = (words.next(), words.next());
    let (status, body) = match (method, path) {
        (Some("GET" | "HEAD"), Some("/livez")) => ("200 OK", "ok\n"),
        _ => ("503 Service Unavailable", "this node has no data yet\n"),
    };
    let length = body.len();
    let body = if method == Some("HEAD") { "" } else { body };
    let answer =
        format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}");
    head.get_mut().write_all(answer.as_bytes()).await?;
    head.get_mut().shutdown().await?;
    // The caller closes when it has the answer.
    let _ = tokio::time::timeout(LINGER, tokio::io::copy(&mut head, &mut tokio::io::sink())).await;
    Ok(())
}
