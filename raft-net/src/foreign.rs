//! Certificates from outside of the cluster, for a port that serves other people's programs.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};

use self::rules::PortRules;
use crate::access::{Access, check_permissions};
use crate::credentials::{
    CredentialError, Credentials, check_key, key_for, parse_authorities, parse_chain, provider,
    read, roots_of,
};
use crate::issuers::Trusted;
use crate::tls::without_resumption;
use crate::verifier::version_1::Version1;
use crate::verifier::{Rules, Verifier};

pub(crate) mod client;
pub(crate) mod peers;
pub(crate) mod revocation_lists;
pub(crate) mod rules;

/// What [`Endpoint::secure_foreign`](crate::Endpoint::secure_foreign) uses beside the credentials
/// of the node. The default is nothing. Cheap to clone.
#[derive(Clone, Default)]
pub struct Foreign {
    own: Option<Arc<Own>>,
    authorities: Arc<[CertificateDer<'static>]>,
    revoked: Arc<revocation_lists::Revoked>,
    rules: Option<Arc<PortRules>>,
    client_names: Arc<[String]>,
}

/// What the server shows.
struct Own {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    expires: Option<SystemTime>,
}

impl Foreign {
    /// A port that does not trust the cluster's CAs. With [authorities](Foreign::with_authorities)
    /// every client needs a certificate, and without them none is asked for one.
    #[doc(hidden)]
    #[must_use]
    pub fn exclusive(rules: PortRules) -> Foreign {
        Foreign {
            rules: Some(Arc::new(rules)),
            ..Foreign::default()
        }
    }

    /// Demands one of these common names of the clients of an exclusive port, if there are any.
    #[doc(hidden)]
    #[must_use]
    pub fn with_client_names(self, names: &[String]) -> Foreign {
        let client_names = names.into();
        Foreign {
            client_names,
            ..self
        }
    }

    /// Whether a client's certificate has one of the [`PortRules::client_hosts`], and one of the
    /// [names](Foreign::with_client_names), as far as it needs them.
    #[doc(hidden)]
    #[must_use]
    pub fn allows_host_of(&self, client: &CertificateDer<'_>) -> bool {
        let names = &self.client_names;
        let has_name = names.is_empty()
            || self
                .name_of(client)
                .is_some_and(|name| names.contains(&name));
        has_name && self.rules.as_ref().is_none_or(|it| it.allows(client))
    }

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
        roots_of(&authorities)?;
        Ok(Foreign {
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
        match chain.first().and_then(|shown| Version1::of(shown)) {
            Some(old) => {
                self.rules.is_some() && old.verify(&self.authorities, UnixTime::now()).is_ok()
            }
            None => Trusted::Foreign(&self.authorities)
                .verify_now(chain)
                .is_ok(),
        }
    }

    /// The common name of a client at an exclusive port: the last one, as in Go.
    #[doc(hidden)]
    #[must_use]
    pub fn name_of(&self, client: &CertificateDer<'_>) -> Option<String> {
        let certificate = crate::chain::parsed(client).filter(|_| self.rules.is_some())?;
        let last = certificate.subject().iter_common_name().last()?;
        Some(last.as_str().unwrap_or_default().to_owned())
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

    /// The configuration of a server. Without rules it has TLS 1.2 and 1.3, and its clients may show no
    /// certificate.
    pub(crate) fn server(&self, node: &Credentials) -> Result<rustls::ServerConfig, String> {
        let (provider, versions) = match &self.rules {
            Some(rules) => (Arc::new(rules.provider()), rules.versions()),
            None => (provider(), rustls::ALL_VERSIONS.to_vec()),
        };
        let (chain, key) = match &self.own {
            Some(own) => (own.chain.clone(), own.key.clone_key()),
            None => (node.issued_chain(), node.key()),
        };
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&versions)
            .map_err(|error| error.to_string())?
            .with_client_cert_verifier(self.verifier(node)?)
            .with_single_cert(chain, key)
            .map_err(|error| error.to_string())?;
        Ok(without_resumption(config))
    }

    fn verifier(&self, node: &Credentials) -> Result<Arc<dyn ClientCertVerifier>, String> {
        let is_exclusive = self.rules.is_some();
        if is_exclusive && self.authorities.is_empty() {
            return Ok(WebPkiClientVerifier::no_client_auth());
        }
        let of_cluster = if is_exclusive {
            &[]
        } else {
            node.authorities()
        };
        let rules = Rules {
            allows_anonymous: !is_exclusive,
            foreign: self.authorities.clone(),
            takes_version_1: is_exclusive,
        };
        Ok(Verifier::new(of_cluster, rules)?)
    }
}

impl fmt::Debug for Foreign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The key is left out.
        f.debug_struct("Foreign").finish_non_exhaustive()
    }
}
