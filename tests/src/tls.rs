//! TLS clients for tests of access control, which present any certificate or none.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};

use super::http::{HttpAnswer, TIMEOUT, exchange};

/// The certificate that the client presents.
#[derive(Clone, Copy, Debug)]
pub enum Presented<'a> {
    /// No certificate.
    Nothing,
    /// A certificate and its key.
    Pem {
        /// The certificate.
        cert: &'a str,
        /// The private key.
        key: &'a str,
    },
}

/// The configuration of a client that trusts this CA and speaks this protocol.
///
/// # Panics
/// A certificate or the key is not valid.
#[must_use]
pub fn tls_client(ca: &str, alpn: &[u8], presented: Presented<'_>) -> ClientConfig {
    let mut roots = RootCertStore::empty();
    let ca = CertificateDer::from_pem_slice(ca.as_bytes()).expect("the authority's certificate");
    roots.add(ca).expect("the authority's certificate");
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("ring has TLS 1.3")
        .with_root_certificates(roots);
    let mut config = match presented {
        Presented::Nothing => builder.with_no_client_auth(),
        Presented::Pem { cert, key } => {
            let chain = CertificateDer::pem_slice_iter(cert.as_bytes()).collect::<Result<_, _>>();
            let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("the key is valid");
            builder
                .with_client_auth_cert(chain.expect("the certificate is valid"), key)
                .expect("they belong together")
        }
    };
    config.alpn_protocols = vec![alpn.to_vec()];
    config
}

/// An HTTP connection with TLS.
#[derive(Debug)]
pub struct Https(StreamOwned<ClientConnection, TcpStream>);

impl Https {
    /// Connects to a node whose certificate this CA has signed.
    ///
    /// # Errors
    /// There is no connection. A refused certificate only shows in the first answer.
    pub fn connect(to: SocketAddr, ca: &str, presented: Presented<'_>) -> io::Result<Https> {
        Https::connect_with(to, ca, presented, b"http/1.1")
    }

    /// As [`connect`](Https::connect), and offers only this protocol.
    ///
    /// # Errors
    /// There is no connection.
    pub fn connect_with(
        to: SocketAddr,
        ca: &str,
        presented: Presented<'_>,
        alpn: &[u8],
    ) -> io::Result<Https> {
        let stream = TcpStream::connect_timeout(&to, TIMEOUT)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let config = Arc::new(tls_client(ca, alpn, presented));
        let name = ServerName::try_from(raft_net::ANY_NODE_NAME).expect("a DNS name");
        let tls = ClientConnection::new(config, name).map_err(io::Error::other)?;
        Ok(Https(StreamOwned::new(tls, stream)))
    }

    /// Sends a request, and reads the answer up to the end of the connection.
    ///
    /// # Errors
    /// The node refuses the certificate, or does not answer with HTTP.
    pub fn last_request(
        mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> io::Result<HttpAnswer> {
        let headers = [&[("Host", raft_net::ANY_NODE_NAME)], headers].concat();
        exchange(&mut self.0, method, path, &headers, body)
    }

    /// Sends a request for a path, and reads the status line. The connection stays open.
    ///
    /// # Errors
    /// The node refuses the certificate.
    pub fn status_line(&mut self, path: &str) -> io::Result<String> {
        use std::io::{Read as _, Write as _};
        write!(self.0, "GET {path} HTTP/1.1\r\nHost: node.kvd\r\n\r\n")?;
        let mut answer = vec![0; 1 << 16];
        let length = self.0.read(&mut answer)?;
        let text = String::from_utf8_lossy(&answer[..length]).into_owned();
        Ok(text.lines().next().unwrap_or_default().to_owned())
    }

    /// Sends this text. The first one arrives together with the end of the handshake.
    ///
    /// # Errors
    /// The node has closed the connection.
    pub fn send(&mut self, text: &str) -> io::Result<()> {
        use std::io::Write as _;
        self.0.conn.writer().write_all(text.as_bytes())?;
        self.0.flush()
    }

    /// Reads until the answers contain this text, and returns what was read.
    ///
    /// # Errors
    /// The connection ends before, or is silent.
    pub fn read_until(&mut self, text: &str) -> io::Result<String> {
        use std::io::Read as _;
        let mut read = String::new();
        while !read.contains(text) {
            let mut bytes = [0; 4096];
            match self.0.read(&mut bytes)? {
                0 => return Err(io::Error::other(read)),
                length => read += &String::from_utf8_lossy(&bytes[..length]),
            }
        }
        Ok(read)
    }

    /// The certificate of the node, after an answer.
    ///
    /// # Panics
    /// There was no answer.
    #[must_use]
    pub fn certificate(&self) -> Vec<u8> {
        let chain = self
            .0
            .conn
            .peer_certificates()
            .expect("after the handshake");
        chain[0].to_vec()
    }
}
