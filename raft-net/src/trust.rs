//! Changing the trusted authorities, so that a new one can replace the old one while a cluster
//! serves. Each change is signed by an authority that is trusted already.

use rustls_pki_types::CertificateDer;

use crate::chain::parsed;
use crate::credentials::{CredentialError, Credentials, parse_authorities, provider, roots_of};
use crate::identity::ClusterId;
use crate::issuers::Side;
use crate::issuers::rules::may_sign;
use crate::pem_blocks;

/// Why the trusted authorities stay as they are.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TrustError {
    /// A text is not a certificate, or the own certificate would not be valid after the change.
    #[error("{0}")]
    Credentials(#[from] CredentialError),
    /// The text has more or less than one certificate.
    #[error("the change must name exactly one authority")]
    NotOne,
    /// The signature is not that of a trusted authority for this change.
    #[error("the change was not signed by a trusted authority")]
    NotSigned,
}

/// The bytes that an authority signs. They cannot be mistaken for a certificate, which is DER.
pub(crate) fn statement(
    cluster: ClusterId,
    authority: &CertificateDer<'_>,
    trusted: bool,
) -> Vec<u8> {
    let verb = if trusted { "trust" } else { "distrust" };
    [format!("kvd {verb} {cluster}\n").as_bytes(), authority].concat()
}

/// The bytes that an authority signs to become the only trusted one.
pub(crate) fn sole_statement(cluster: ClusterId, authority: &CertificateDer<'_>) -> Vec<u8> {
    [format!("kvd trust only {cluster}\n").as_bytes(), authority].concat()
}

impl Credentials {
    /// Returns the CA bundle that has only this authority, in PEM. The authority must be trusted
    /// already and sign the change itself, so no other one can remove it in this way.
    ///
    /// # Errors
    ///
    /// See [`TrustError`].
    pub fn trust_only(&self, authority: &str, signature: &[u8]) -> Result<String, TrustError> {
        let certificates = parse_authorities(authority.as_bytes())?;
        let ([certificate], [block]) = (&certificates[..], &pem_blocks(authority)[..]) else {
            return Err(TrustError::NotOne);
        };
        let statement = sole_statement(self.identity().cluster(), certificate);
        let is_signer = |it: &CertificateDer<'_>| has_signed(it, &statement, signature);
        if !is_signer(certificate) || !self.authorities().iter().any(is_signer) {
            return Err(TrustError::NotSigned);
        }
        Credentials::of(certificates.clone(), self.chain(), self.key())?;
        Ok(block.clone())
    }

    /// Adds an authority to the CA bundle `present`, or removes it, and returns the new bundle. All
    /// are PEM. A change that is in force already needs no valid signature, so it can be repeated
    /// after its signer was removed.
    ///
    /// # Errors
    ///
    /// See [`TrustError`].
    pub fn change_trust(
        &self,
        present: &str,
        authority: &str,
        trusted: bool,
        signature: &[u8],
    ) -> Result<String, TrustError> {
        let certificates = parse_authorities(authority.as_bytes())?;
        let ([certificate], [block]) = (&certificates[..], &pem_blocks(authority)[..]) else {
            return Err(TrustError::NotOne);
        };
        // Name and key identify an authority, whose certificate may have been renewed.
        let root = roots_of(&certificates)?.roots;
        let (mut others, mut is_present) = (String::new(), false);
        for block in pem_blocks(present) {
            // Other kinds of blocks stay. A damaged certificate fails with the new bundle.
            let found = parse_authorities(block.as_bytes()).unwrap_or_default();
            if roots_of(&found)?.roots == root {
                is_present = true
            } else {
                others.push_str(&block)
            }
        }
        if is_present == trusted {
            return Ok(present.to_owned());
        }
        let statement = statement(self.identity().cluster(), certificate, trusted);
        if !self
            .authorities()
            .iter()
            .any(|it| has_signed(it, &statement, signature))
        {
            return Err(TrustError::NotSigned);
        }
        let bundle = if trusted { others + block } else { others };
        let authorities = parse_authorities(bundle.as_bytes())?;
        Credentials::of(authorities, self.chain(), self.key())?;
        Ok(bundle)
    }
}

/// The dates of the signer do not count: a node that was away repeats old changes.
fn has_signed(authority: &CertificateDer<'_>, statement: &[u8], signature: &[u8]) -> bool {
    let mut algorithms = provider().signature_verification_algorithms.all.iter();
    parsed(authority).is_some_and(|signer| may_sign(&signer, Side::Client))
        && webpki::EndEntityCert::try_from(authority).is_ok_and(|signer| {
            algorithms.any(|it| signer.verify_signature(*it, statement, signature).is_ok())
        })
}
