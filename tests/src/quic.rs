//! A QUIC client for tests of access control and bad input: it presents any certificate or none,
//! and sends any bytes.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quinn::crypto::rustls::QuicClientConfig;
use tokio::runtime::Runtime;

use super::load::open_runtime;
use super::tls::{Presented, tls_client};

/// Time within which a node must accept or refuse a connection.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The byte that opens a client stream, and with which the node accepts it.
const CLIENT_TAG: u8 = 16;

/// Result of a connection attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Dialled {
    /// The node serves this client.
    Served,
    /// The node refused the client, for this reason.
    Refused(String),
}

/// A client with its own runtime.
#[derive(Debug)]
pub struct Dialler {
    runtime: Runtime,
    ca: String,
}

impl Dialler {
    /// A client that trusts this CA.
    #[must_use]
    pub fn new(ca_pem: &str) -> Dialler {
        Dialler {
            runtime: open_runtime(),
            ca: ca_pem.to_owned(),
        }
    }

    /// Connects with this protocol name (ALPN), and returns whether the node serves the client.
    ///
    /// # Panics
    /// The node neither serves nor refuses the client within ten seconds.
    #[must_use]
    pub fn dial(&self, to: SocketAddr, alpn: &[u8], presented: Presented<'_>) -> Dialled {
        let outcome = self.within(self.open(to, alpn, presented));
        match outcome {
            Ok(_) => Dialled::Served,
            Err(reason) => Dialled::Refused(reason),
        }
    }

    /// Sends these bytes on a client stream, and returns the reason with which the node closes the
    /// connection.
    ///
    /// # Panics
    /// The node does not close the connection within ten seconds.
    #[must_use]
    pub fn send_and_be_closed(
        &self,
        to: SocketAddr,
        presented: Presented<'_>,
        bytes: &[u8],
    ) -> String {
        self.within(async {
            let (connection, mut send, _receive) = self
                .open(to, raft_net::CLIENT_ALPN, presented)
                .await
                .expect("a good certificate is served");
            // This fails if the node closes the connection before everything is written.
            let _ = send.write_all(bytes).await;
            connection.closed().await.to_string()
        })
    }

    fn within<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime
            .block_on(async { tokio::time::timeout(TIMEOUT, work).await })
            .unwrap_or_else(|_| panic!("the node neither serves nor refuses within {TIMEOUT:?}"))
    }

    async fn open(
        &self,
        to: SocketAddr,
        alpn: &[u8],
        presented: Presented<'_>,
    ) -> Result<(quinn::Connection, quinn::SendStream, quinn::RecvStream), String> {
        let endpoint = quinn::Endpoint::client((Ipv4Addr::LOCALHOST, 0).into())
            .map_err(|error| error.to_string())?;
        let crypto = QuicClientConfig::try_from(tls_client(&self.ca, alpn, presented));
        let config = quinn::ClientConfig::new(Arc::new(crypto.expect("it has what QUIC needs")));
        let connecting = endpoint
            .connect_with(config, to, raft_net::ANY_NODE_NAME)
            .map_err(|error| error.to_string())?;
        let connection = connecting.await.map_err(|error| error.to_string())?;
        // With TLS 1.3, the client finishes the handshake before the server has checked its
        // certificate. Only an answer on the stream shows that the server accepts it.
        let closed = |error: &dyn std::fmt::Display| {
            connection
                .close_reason()
                .map_or_else(|| error.to_string(), |reason| reason.to_string())
        };
        let (mut send, mut receive) = connection.open_bi().await.map_err(|error| closed(&error))?;
        send.write_all(&[CLIENT_TAG])
            .await
            .map_err(|error| closed(&error))?;
        let mut tag = [0];
        receive
            .read_exact(&mut tag)
            .await
            .map_err(|error| closed(&error))?;
        assert_eq!(
            tag,
            [CLIENT_TAG],
            "the answer to the opening of a client stream"
        );
        Ok((connection, send, receive))
    }
}
