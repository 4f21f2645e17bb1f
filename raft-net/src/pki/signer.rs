//! Signs certificates in the exact name of a CA.
//!
//! rcgen keeps one value for each attribute of a name, so it cannot write `DC=com,DC=example`. The
//! bytes of the name take the place of what it writes, and the result is signed again.

use rcgen::{CertificateParams, Issuer, KeyIdMethod, KeyPair, PublicKeyData, SigningKey as _};
use rustls_pki_types::CertificateDer;
use x509_parser::asn1_rs::{BitString, Sequence, ToDer as _};
use x509_parser::extensions::ParsedExtension;

use super::PkiError;
use super::renew::{parse, unreadable};
use crate::pem::{der, encode};

/// The issuer follows the version, the serial number and the algorithm (RFC 5280, section 4.1).
const ISSUER_FIELD: usize = 3;

pub(super) struct Signer {
    issuer: Issuer<'static, KeyPair>,
    /// In DER.
    name: Vec<u8>,
}

impl Signer {
    pub(super) fn new(certificate: &CertificateDer<'_>, key: KeyPair) -> Result<Signer, PkiError> {
        let (parsed, mut params) = (parse(certificate)?, CertificateParams::default());
        for extension in parsed.extensions() {
            if let ParsedExtension::SubjectKeyIdentifier(id) = extension.parsed_extension() {
                params.key_identifier_method = KeyIdMethod::PreSpecified(id.0.to_vec());
            }
        }
        Ok(Signer {
            issuer: Issuer::new(params, key),
            name: parsed.subject().as_raw().to_vec(),
        })
    }

    pub(super) fn key(&self) -> &KeyPair {
        self.issuer.key()
    }

    /// Returns the certificate in PEM.
    pub(super) fn sign(
        &self,
        params: &CertificateParams,
        key: &impl PublicKeyData,
    ) -> Result<String, PkiError> {
        let draft = params.signed_by(key, &self.issuer)?;
        let parts = der::fields(draft.der()).expect("rcgen writes DER");
        let mut fields = der::fields(parts[0]).expect("rcgen writes DER");
        fields[ISSUER_FIELD] = &self.name;
        let (content, algorithm) = (sequence(&fields)?, parts[1]);
        let signature = BitString::new(0, &self.key().sign(&content)?)
            .to_der_vec()
            .map_err(unreadable)?;
        Ok(encode(
            "CERTIFICATE",
            &sequence(&[&content, algorithm, &signature])?,
        ))
    }
}

fn sequence(fields: &[&[u8]]) -> Result<Vec<u8>, PkiError> {
    Sequence::new(fields.concat().into())
        .to_der_vec()
        .map_err(unreadable)
}
