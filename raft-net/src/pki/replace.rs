//! Replacing an authority by one with another key.

use rcgen::SigningKey as _;
use rustls_pki_types::CertificateDer;

use super::renew::parse;
use super::{Authority, PkiError, read_certificate};
use crate::pem_blocks;
use crate::trust::{sole_statement, statement};

impl Authority {
    /// The certificate by which it is trusted, in PEM: its own, or that of a CA above it.
    #[must_use]
    pub fn own_pem(&self) -> String {
        pem_blocks(&self.ca_pem).into_iter().take(1).collect()
    }

    /// Whether a certificate names this authority as its issuer. The signature is not checked.
    #[must_use]
    pub fn is_issuer_of(&self, certificate: &CertificateDer<'_>) -> bool {
        let compare = || -> Result<bool, PkiError> {
            let own = self.certificates()?.swap_remove(0);
            Ok(parse(&own)?.subject().as_raw() == parse(certificate)?.issuer().as_raw())
        };
        compare().unwrap_or(false)
    }

    /// Signs that nodes are to trust another authority, or to stop trusting it. Nodes check the
    /// signature with [`Credentials::change_trust`](crate::Credentials::change_trust).
    ///
    /// # Errors
    ///
    /// If the key cannot sign.
    pub fn sign_trust(&self, other: &Authority, trusted: bool) -> Result<Vec<u8>, PkiError> {
        let statement = statement(self.cluster, &read_certificate(&other.ca_pem)?, trusted);
        Ok(self.issuer.key().sign(&statement)?)
    }

    /// Signs that nodes are to stop trusting the authority with this certificate, which is PEM.
    ///
    /// # Errors
    ///
    /// If the text has no certificate, or the key cannot sign.
    pub fn sign_distrust(&self, other_pem: &str) -> Result<Vec<u8>, PkiError> {
        let statement = statement(self.cluster, &read_certificate(other_pem)?, false);
        Ok(self.issuer.key().sign(&statement)?)
    }

    /// Signs that nodes are to trust no other authority. Nodes check the signature with
    /// [`Credentials::trust_only`](crate::Credentials::trust_only).
    ///
    /// # Errors
    ///
    /// If the key cannot sign.
    pub fn sign_trust_only(&self) -> Result<Vec<u8>, PkiError> {
        let statement = sole_statement(self.cluster, &read_certificate(&self.ca_pem)?);
        Ok(self.issuer.key().sign(&statement)?)
    }
}
