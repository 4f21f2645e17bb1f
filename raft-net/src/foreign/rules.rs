//! A port at which only foreign certificates count, with further rules for its handshakes.

use rustls::crypto::CryptoProvider;
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};
use rustls_pki_types::{CertificateDer, ServerName};

use crate::credentials::provider;

/// See [`Foreign::exclusive`](super::Foreign::exclusive).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortRules {
    /// Whether TLS 1.2 is served.
    pub has_tls12: bool,
    /// Whether TLS 1.3 is served.
    pub has_tls13: bool,
    /// The suites of TLS 1.2 by their standard names; empty for all. Unknown names are skipped.
    pub suites: Vec<String>,
    /// A client's certificate must be valid for one of these hosts, if there are any.
    pub client_hosts: Vec<String>,
}

impl PortRules {
    /// Whether any handshake can succeed.
    #[must_use]
    pub fn has_suite(&self) -> bool {
        !self.versions().is_empty()
    }

    pub(super) fn provider(&self) -> CryptoProvider {
        let mut provider = CryptoProvider::clone(&provider());
        provider.cipher_suites.retain(|suite| self.has(suite));
        provider
    }

    pub(super) fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        self.provider()
            .cipher_suites
            .iter()
            .map(SupportedCipherSuite::version)
            .collect()
    }

    fn has(&self, suite: &SupportedCipherSuite) -> bool {
        let is_named = |name: &String| Some(name.as_str()) == suite.suite().as_str();
        match suite.tls13() {
            Some(_) => self.has_tls13,
            None => self.has_tls12 && (self.suites.is_empty() || self.suites.iter().any(is_named)),
        }
    }

    pub(super) fn allows(&self, client: &CertificateDer<'_>) -> bool {
        self.client_hosts.is_empty()
            || self
                .client_hosts
                .iter()
                .any(|host| is_valid_for(client, host))
    }
}

pub(super) fn is_valid_for(certificate: &CertificateDer<'_>, host: &str) -> bool {
    let name = ServerName::try_from(host.trim_matches(['[', ']']).trim_end_matches('.')).ok();
    let parsed = webpki::EndEntityCert::try_from(certificate).ok();
    parsed
        .zip(name)
        .is_some_and(|(it, name)| it.verify_is_valid_for_subject_name(&name).is_ok())
}
