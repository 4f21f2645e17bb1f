//! TLS for HTTP/2 to a server from outside of the cluster.

use std::io;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use crate::credentials::{
    CredentialError, key_for, malformed, parse_authorities, parse_chain, provider, signing_key,
};
use crate::verifier::explain::explain_handshake;
use crate::verifier::{Rules, Verifier};

/// Whom a client trusts, and what it shows.
#[derive(Clone, Debug)]
pub struct ForeignClient(Arc<ClientConfig>);

impl ForeignClient {
    /// Reads the trusted certificates, and the own certificate with its key. All are PEM.
    ///
    /// # Errors
    ///
    /// If a text cannot be read, or the key is not that of the certificate.
    pub fn new(trusted: &str, own: Option<(&str, &str)>) -> Result<ForeignClient, CredentialError> {
        let trusted = parse_authorities(trusted.as_bytes())?;
        let rules = Rules {
            foreign: trusted.into(),
            ..Rules::default()
        };
        let verifier = Verifier::new(&[], rules).map_err(|error| malformed("CA", error))?;
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| malformed("CA", error))?;
        let builder = builder
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let mut config = match own {
            Some((certificate, key)) => {
                builder.with_client_cert_resolver(Arc::new(identity(certificate, key)?))
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(ForeignClient(config.into()))
    }

    /// Makes the handshake with the server of this name or address.
    ///
    /// # Errors
    ///
    /// If the stream breaks, or a certificate is refused.
    pub async fn secure<S: AsyncRead + AsyncWrite + Unpin>(
        self,
        host: String,
        stream: S,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Unpin> {
        let name = ServerName::try_from(host).map_err(io::Error::other)?;
        let secured = TlsConnector::from(self.0).connect(name, stream).await;
        secured.map_err(|error| io::Error::new(error.kind(), explain_handshake(&error)))
    }
}

/// The server judges the certificate. It may take one that webpki cannot read, such as version 1.
fn identity(certificate: &str, key: &str) -> Result<SingleCertAndKey, CredentialError> {
    let chain = parse_chain(certificate.as_bytes())?;
    let key = signing_key(&key_for(&chain, key.as_bytes())?)?;
    let certified = CertifiedKey::new(chain, key);
    match certified.keys_match() {
        Err(rustls::Error::InconsistentKeys(_)) => Err(CredentialError::KeyMismatch),
        _ => Ok(certified.into()),
    }
}
