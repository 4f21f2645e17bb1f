//! Certificates of X.509 version 1, which `openssl x509 -req` has long made, and webpki cannot read.
//!
//! Such a certificate has only a name, a key and dates. It counts if a trusted CA has signed it
//! directly. x509-parser reads it, and webpki checks the signatures.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::verify_tls13_signature_with_raw_key;
use rustls::{CertificateError, DigitallySignedStruct, Error};
use rustls_pki_types::{
    CertificateDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use webpki::RawPublicKeyEntity;
use x509_parser::prelude::{X509Certificate, X509Version};

use crate::chain::parsed;
use crate::credentials::provider;
use crate::issuers::{Side, Trusted};

const NO_ISSUER: &str = "its certificate has X.509 version 1, so a trusted CA without name constraints \
     must have signed it directly, with SHA-256 or SHA-384 and a P-256, P-384, Ed25519 or RSA key: \
     trust such a CA, or sign it again with openssl x509 -req -extfile";

pub(crate) struct Version1<'a>(X509Certificate<'a>);

impl<'a> Version1<'a> {
    /// `None` for any other certificate.
    pub(crate) fn of(der: &'a [u8]) -> Option<Version1<'a>> {
        let certificate = parsed(der)?;
        let is_old =
            certificate.version() == X509Version::V1 && certificate.extensions().is_empty();
        is_old.then_some(Version1(certificate))
    }

    /// Checks the dates and the issuer.
    pub(crate) fn verify(
        &self,
        foreign: &[CertificateDer<'static>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let shown = CertificateDer::from(self.0.as_raw());
        let issuers = Trusted::Foreign(foreign).counting_for(&shown, Side::Client, now);
        let now = now.as_secs().cast_signed();
        if now < self.0.validity().not_before.timestamp() {
            return Err(CertificateError::NotValidYet.into());
        }
        if now > self.0.validity().not_after.timestamp() {
            return Err(CertificateError::Expired.into());
        }
        if issuers.iter().any(|(_, issuer)| self.is_signed_by(issuer)) {
            Ok(())
        } else {
            Err(Error::General(NO_ISSUER.to_owned()))
        }
    }

    fn is_signed_by(&self, issuer: &X509Certificate<'_>) -> bool {
        let algorithms = provider().signature_verification_algorithms.all;
        let content = self.0.tbs_certificate.as_ref();
        issuer.subject().as_raw() == self.0.issuer().as_raw()
            // Only webpki can check the constraints of a CA.
            && matches!(issuer.name_constraints(), Ok(None))
            && has_signed(issuer, algorithms, content, &self.0.signature_value.data)
    }

    /// Checks the client's proof that it has the key.
    pub(super) fn verify_tls12_signature(
        &self,
        message: &[u8],
        proof: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let mut mapping = provider().signature_verification_algorithms.mapping.iter();
        let is_proven = mapping.any(|(scheme, algorithms)| {
            *scheme == proof.scheme && has_signed(&self.0, algorithms, message, proof.signature())
        });
        if is_proven {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    /// The same in TLS 1.3.
    pub(super) fn verify_tls13_signature(
        &self,
        message: &[u8],
        proof: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = SubjectPublicKeyInfoDer::from(self.0.public_key().raw);
        let algorithms = &provider().signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &key, proof, algorithms)
    }
}

fn has_signed(
    signer: &X509Certificate<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = SubjectPublicKeyInfoDer::from(signer.public_key().raw);
    RawPublicKeyEntity::try_from(&key).is_ok_and(|key| {
        let mut algorithms = algorithms.iter();
        algorithms.any(|algorithm| key.verify_signature(*algorithm, message, signature).is_ok())
    })
}
