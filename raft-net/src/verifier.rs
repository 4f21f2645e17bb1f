//! Puts [the verifier of chains](crate::issuers) into a handshake.

pub(crate) mod explain;
pub(crate) mod version_1;

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use self::version_1::Version1;
use crate::credentials::{provider, roots_of};
use crate::issuers::{Side, Trusted};

/// What a verifier accepts beyond the clients and nodes of the cluster. The default is nothing.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    /// A client without a certificate.
    pub(crate) allows_anonymous: bool,
    /// See [`Trusted::Foreign`].
    pub(crate) foreign: Arc<[CertificateDer<'static>]>,
    /// A client's certificate of [version 1](version_1), from a foreign CA.
    pub(crate) takes_version_1: bool,
}

#[derive(Debug)]
pub(crate) struct Verifier {
    /// See [`Trusted::Own`].
    own: Vec<CertificateDer<'static>>,
    /// The names of all trusted certificates, by which a client chooses its own.
    subjects: Vec<DistinguishedName>,
    rules: Rules,
}

impl Verifier {
    pub(crate) fn new(own: &[CertificateDer<'static>], rules: Rules) -> Result<Arc<Self>, String> {
        let roots = roots_of(&[own, &rules.foreign].concat()).map_err(|error| error.to_string())?;
        Ok(Arc::new(Verifier {
            own: own.to_vec(),
            subjects: roots.subjects(),
            rules,
        }))
    }

    fn verify(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        side: Side,
        now: UnixTime,
    ) -> Result<(), Error> {
        let under = |trusted: Trusted<'_>| trusted.verify(shown, intermediates, side, now);
        let verdict = under(Trusted::Own(&self.own)).or_else(|fault| {
            match under(Trusted::Foreign(&self.rules.foreign)) {
                // The first fault may tell more.
                Err(webpki::Error::UnknownIssuer) => Err(fault),
                verdict => verdict,
            }
        });
        verdict.map(drop).map_err(|fault| refusal(fault).into())
    }

    fn version_1<'a>(&self, shown: &'a CertificateDer<'_>) -> Option<Version1<'a>> {
        self.rules.takes_version_1.then(|| Version1::of(shown))?
    }
}

/// A fault in the terms of rustls, which chooses the alert by them.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "other faults have no alert of their own"
)]
fn refusal(fault: webpki::Error) -> CertificateError {
    use webpki::Error;
    match fault {
        Error::BadDer | Error::BadDerTime | Error::TrailingData(_) => CertificateError::BadEncoding,
        Error::CertNotValidYet { time, not_before } => {
            CertificateError::NotValidYetContext { time, not_before }
        }
        Error::CertExpired { time, not_after } => {
            CertificateError::ExpiredContext { time, not_after }
        }
        Error::InvalidCertValidity => CertificateError::Expired,
        Error::UnknownIssuer => CertificateError::UnknownIssuer,
        Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        Error::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        other => CertificateError::Other(OtherError(Arc::new(other))),
    }
}

pub(crate) fn cause(error: &Error) -> Option<&webpki::Error> {
    let Error::InvalidCertificate(CertificateError::Other(other)) = error else {
        return None;
    };
    other.0.downcast_ref()
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        !self.rules.allows_anonymous
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.version_1(shown) {
            Some(old) => old.verify(&self.rules.foreign, now)?,
            None => self.verify(shown, intermediates, Side::Client, now)?,
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.version_1(shown) {
            Some(old) => old.verify_tls12_signature(message, signature),
            None => ServerCertVerifier::verify_tls12_signature(self, message, shown, signature),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.version_1(shown) {
            Some(old) => old.verify_tls13_signature(message, signature),
            None => ServerCertVerifier::verify_tls13_signature(self, message, shown, signature),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ServerCertVerifier::supported_verify_schemes(self)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(shown, intermediates, Side::Server, now)?;
        verify_server_name(&ParsedCertificate::try_from(shown)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = provider().signature_verification_algorithms;
        verify_tls12_signature(message, shown, signature, &algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = provider().signature_verification_algorithms;
        verify_tls13_signature(message, shown, signature, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let algorithms = provider().signature_verification_algorithms;
        algorithms.supported_schemes()
    }
}

#[cfg(all(test, feature = "pki"))]
mod tests {
    use rcgen::ExtendedKeyUsagePurpose::{Any, ClientAuth, ServerAuth};
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

    use super::*;

    #[test]
    fn authority_signs_only_for_its_purposes() {
        for (purposes, expected) in [
            (vec![], (true, true)),
            (vec![Any], (true, true)),
            (vec![ClientAuth], (true, false)),
            (vec![ServerAuth], (false, true)),
        ] {
            let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
            params.distinguished_name.push(DnType::CommonName, "ca");
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params.extended_key_usages.clone_from(&purposes);
            let trusted = [params.self_signed(&key).unwrap().der().clone()];
            let leaf = CertificateParams::new(["n1".to_owned()]).unwrap();
            let leaf = leaf
                .signed_by(&KeyPair::generate().unwrap(), &Issuer::new(params, key))
                .unwrap();

            let (name, now) = (ServerName::try_from("n1").unwrap(), UnixTime::now());
            let verifier = Verifier::new(&trusted, Rules::default()).unwrap();
            let verdicts = (
                verifier.verify_client_cert(leaf.der(), &[], now).is_ok(),
                verifier
                    .verify_server_cert(leaf.der(), &[], &name, &[], now)
                    .is_ok(),
            );
            assert_eq!(verdicts, expected, "{purposes:?}");
        }
    }
}
