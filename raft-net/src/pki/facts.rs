//! What a certificate says, for people.

use rustls_pki_types::CertificateDer;
use x509_parser::oid_registry::OID_SIG_ED25519;

use super::hosts::host_of;
use super::renew::{names_of, parse, unreadable};
use super::{PkiError, Validity};
use crate::credentials::{hex, normal_serial, parse_certificates};
use crate::identity::Identity;

/// The owner and the validity of a certificate. It is read, not verified.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CertificateFacts {
    /// The name of the owner.
    pub name: String,
    /// The owner; `None` for an authority, and for a certificate that kvd cannot use.
    pub identity: Option<Identity>,
    /// The certificate may sign others.
    pub is_authority: bool,
    /// The serial number in hexadecimal digits, as in a deny list.
    pub serial: String,
    /// The time in which the certificate is valid.
    pub validity: Validity,
    /// The DNS names and IP addresses in it, without the names by which kvd recognises nodes.
    pub hosts: Vec<String>,
    /// Its key is an Ed25519 key. Some gRPC libraries refuse a node or a client with such a key.
    pub has_ed25519_key: bool,
    /// The SHA-256 of its public key, a `SubjectPublicKeyInfo` in DER, in hexadecimal digits.
    pub key_fingerprint: String,
}

impl CertificateFacts {
    /// Reads a certificate.
    ///
    /// # Errors
    ///
    /// If the bytes are not a certificate.
    pub fn of(certificate: &CertificateDer<'_>) -> Result<CertificateFacts, PkiError> {
        let parsed = parse(certificate)?;
        let common = parsed.subject().iter_common_name().next();
        let common = common.and_then(|name| name.as_str().ok());
        let names = names_of(&parsed).flatten();
        Ok(CertificateFacts {
            name: common.unwrap_or_default().to_owned(),
            identity: Identity::from_certificate(certificate).ok(),
            is_authority: parsed.is_ca(),
            serial: hex(parsed.raw_serial()),
            validity: Validity::of(certificate)?,
            hosts: names.filter_map(|name| host_of(&name)).collect(),
            has_ed25519_key: parsed.public_key().algorithm.algorithm == OID_SIG_ED25519,
            key_fingerprint: fingerprint(parsed.public_key().raw),
        })
    }

    /// Whether a text is its serial number, in any spelling of a deny list.
    #[must_use]
    pub fn has_serial(&self, text: &str) -> bool {
        self.serial == normal_serial(text)
    }

    /// Reads all certificates of a PEM text.
    ///
    /// # Errors
    ///
    /// If the text has no certificate, or a certificate cannot be read.
    pub fn of_pem(pem: &[u8]) -> Result<Vec<CertificateFacts>, PkiError> {
        let all = parse_certificates("certificate", pem).map_err(unreadable)?;
        all.iter().map(CertificateFacts::of).collect()
    }
}

pub(super) fn fingerprint(key: &[u8]) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, key);
    format!("{:0>64}", hex(hash.as_ref()))
}
