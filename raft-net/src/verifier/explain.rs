//! Says why a certificate is refused, and what to do if other TLS libraries would take it.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};

use super::cause;
use crate::credentials::{KEY_KINDS, UNSUPPORTED_SIGNATURE, advice};

/// Why a chain leads to no trusted certificate, and the remedy.
pub const NO_VALID_ISSUER: &str = "its authority is not trusted, or is no valid CA: trust a CA with \
     basicConstraints=CA:true whose dates, usages, critical extensions and path length allow this chain";

/// Why a handshake has failed, and what to do if the TLS library cannot take a certificate.
#[must_use]
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "other errors need no advice"
)]
pub fn explain_handshake(error: &io::Error) -> String {
    let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref()) else {
        return error.to_string();
    };
    if matches!(cause(tls), Some(webpki::Error::CaUsedAsEndEntity)) {
        return "its certificate is that of a CA: add this very certificate to the trusted ones"
            .to_owned();
    }
    if let Some(advice) = cause(tls).and_then(advice) {
        return advice.to_owned();
    }
    match tls {
        Error::General(why) => why.clone(),
        Error::InvalidCertificate(
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        ) => UNSUPPORTED_SIGNATURE.to_owned(),
        Error::InvalidCertificate(CertificateError::InvalidPurpose) => {
            "its chain is not for this purpose, and anyExtendedKeyUsage does not count: sign it \
             again with extendedKeyUsage=clientAuth,serverAuth"
                .to_owned()
        }
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            format!("{error}; {NO_VALID_ISSUER}")
        }
        // A client shows nothing if its kind of key is not asked for, and a short key fails to prove itself.
        Error::NoCertificatesPresented
        | Error::InvalidCertificate(CertificateError::BadSignature)
        | Error::AlertReceived(AlertDescription::HandshakeFailure) => {
            format!("{error}; {KEY_KINDS}")
        }
        Error::InvalidCertificate(CertificateError::BadEncoding | CertificateError::Other(_)) => {
            format!("{error}; sign its chain again with the usual extensions of RFC 5280")
        }
        _ => error.to_string(),
    }
}
