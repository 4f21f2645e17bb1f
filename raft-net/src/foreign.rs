//! Certificates from outside of the cluster, for a port that serves other people's programs.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use rustls::RootCertStore;
use rustls::server::WebPkiClientVerifier;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};

use self::verifier::{Verifier, is_trusted_itself};
use crate::access::{Access, check_permissions};
use crate::credentials::{
    CredentialError, Credentials, check_key, key_for, parse_authorities, parse_chain, provider,
    read, roots_of, verify_at,
};
use crate::tls::without_resumption;

pub(crate) mod client;
pub(crate) mod revocation_lists;
pub(crate) mod verifier;

/// What [`Endpoint::secure_foreign`](crate::Endpoint::secure_foreign) uses beside the credentials
/// of the node. The default is nothing. Cheap to clone.
#[derive(Clone, Default)]
pub struct Foreign {
    own: Option<Arc<Own>>,
    roots: Option<Arc<RootCertStore>>,
    authorities: Arc<[CertificateDer<'static>]>,
    revoked: Arc<revocation_lists::Revoked>,
}

/// What the server shows.
struct Own {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    expires: Option<SystemTime>,
}

impl Foreign {
    /// Shows the chain in this file instead of the node's certificate.
    ///
    /// # Errors
    ///
    /// If a file cannot be read, others have access to the key, or it is not that of the chain.
    pub fn with_certificate(
        self,
        certificate: &Path,
        key: &Path,
        access: Access,
    ) -> Result<Foreign, CredentialError> {
        let chain = parse_chain(&read(certificate)?)?;
        check_permissions(key, access)?;
        let key = key_for(&chain, &read(key)?)?;
        check_key(&chain, &key)?;
        let expires = crate::chain::end(&chain, None);
        let own = Some(Arc::new(Own {
            chain,
            key,
            expires,
        }));
        Ok(Foreign { own, ..self })
    }

    /// Trusts the CAs in this file for clients. The cluster's CAs stay trusted.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, or has no certificate.
    pub fn with_authorities(self, file: &Path) -> Result<Foreign, CredentialError> {
        let authorities = parse_authorities(&read(file)?)?;
        Ok(Foreign {
            roots: Some(Arc::new(roots_of(&authorities)?)),
            authorities: authorities.into(),
            ..self
        })
    }

    /// The certificates of the authorities whose clients are accepted beside those of the cluster.
    #[must_use]
    pub fn authorities(&self) -> &[CertificateDer<'static>] {
        &self.authorities
    }

    /// Whether a client's chain is valid at this moment under one of these authorities.
    #[must_use]
    pub fn has_issued(&self, chain: &[CertificateDer<'static>]) -> bool {
        let roots = self.roots.as_ref();
        roots.is_some_and(|roots| match verify_at(roots, chain, UnixTime::now()) {
            Ok(_) => true,
            Err(fault) => chain
                .first()
                .is_some_and(|it| is_trusted_itself(Some(&fault), it, &self.authorities)),
        })
    }

    /// The certificate that is shown instead of the node's, if there is one.
    #[must_use]
    pub fn certificate(&self) -> Option<&CertificateDer<'static>> {
        self.own.as_ref()?.chain.first()
    }

    /// The time when that certificate expires, or an intermediate CA in its file.
    #[must_use]
    pub fn expires(&self) -> Option<SystemTime> {
        self.own.as_ref()?.expires
    }

    /// The configuration of a server with TLS 1.2 and 1.3, whose clients may show no certificate.
    pub(crate) fn server(&self, node: &Credentials) -> Result<rustls::ServerConfig, String> {
        let mut roots = RootCertStore::clone(&node.roots());
        roots.extend(self.roots.iter().flat_map(|it| it.roots.clone()));
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider());
        let verifier = Verifier {
            strict: verifier
                .allow_unauthenticated()
                .build()
                .map_err(|error| error.to_string())?,
            trusted: self.authorities.clone(),
        };
        let (chain, key) = match &self.own {
            Some(own) => (own.chain.clone(), own.key.clone_key()),
            None => (node.issued_chain(), node.key()),
        };
        let config = rustls::ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13, &rustls::version::TLS12])
            .map_err(|error| error.to_string())?
            .with_client_cert_verifier(Arc::new(verifier))
            .with_single_cert(chain, key)
            .map_err(|error| error.to_string())?;
        Ok(without_resumption(config))
    }
}

impl fmt::Debug for Foreign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The key is left out.
        f.debug_struct("Foreign").finish_non_exhaustive()
    }
}
