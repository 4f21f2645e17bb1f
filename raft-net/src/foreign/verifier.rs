//! Accepts what Go accepts beyond webpki: a trusted CA certificate that its owner shows as its own.
//! `openssl req -x509` makes such certificates.

use std::io;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use crate::credentials::{KEY_KINDS, advice};

#[derive(Debug)]
pub(super) struct Verifier<V: ?Sized> {
    pub(super) strict: Arc<V>,
    pub(super) trusted: Arc<[CertificateDer<'static>]>,
}

/// Whether a certificate was refused because it is a trusted CA. webpki checks the dates first. The
/// purposes are not checked: its owner could sign a certificate for any.
pub(super) fn is_trusted_itself(
    fault: Option<&webpki::Error>,
    shown: &CertificateDer<'_>,
    trusted: &[CertificateDer<'_>],
) -> bool {
    matches!(fault, Some(webpki::Error::CaUsedAsEndEntity)) && trusted.contains(shown)
}

/// Why a handshake has failed, and what to do if the TLS library cannot take a certificate.
#[must_use]
pub fn explain_handshake(error: &io::Error) -> String {
    let tls = error.get_ref().and_then(|it| it.downcast_ref());
    let cause = tls.and_then(cause);
    if matches!(cause, Some(webpki::Error::CaUsedAsEndEntity)) {
        "its certificate is that of a CA: add this very certificate to the trusted ones".to_owned()
    } else if matches!(
        tls,
        Some(Error::AlertReceived(
            rustls::AlertDescription::HandshakeFailure
        ))
    ) {
        format!("{error}; {KEY_KINDS}")
    } else {
        cause
            .and_then(advice)
            .map_or_else(|| error.to_string(), str::to_owned)
    }
}

fn cause(error: &Error) -> Option<&webpki::Error> {
    let Error::InvalidCertificate(CertificateError::Other(other)) = error else {
        return None;
    };
    other.0.downcast_ref()
}

/// The proof that the other side has the key is that of the strict verifier.
macro_rules! strict_signatures {
    ($($name:ident),*) => {
        $(fn $name(
            &self,
            message: &[u8],
            shown: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.strict.$name(message, shown, signature)
        })*

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.strict.supported_verify_schemes()
        }
    };
}

impl ClientCertVerifier for Verifier<dyn ClientCertVerifier> {
    strict_signatures!(verify_tls12_signature, verify_tls13_signature);

    fn client_auth_mandatory(&self) -> bool {
        self.strict.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.strict.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.strict.verify_client_cert(shown, intermediates, now) {
            Err(error) if is_trusted_itself(cause(&error), shown, &self.trusted) => {
                Ok(ClientCertVerified::assertion())
            }
            verdict => verdict,
        }
    }
}

impl ServerCertVerifier for Verifier<dyn ServerCertVerifier> {
    strict_signatures!(verify_tls12_signature, verify_tls13_signature);

    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self
            .strict
            .verify_server_cert(shown, intermediates, name, ocsp, now)
        {
            Err(error) if is_trusted_itself(cause(&error), shown, &self.trusted) => {
                verify_server_name(&ParsedCertificate::try_from(shown)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }
}
