//! Replacing a certificate by a renewed one of the same owner.

use std::collections::BTreeSet;
use std::time::SystemTime;

use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use crate::credentials::{CredentialError, Credentials, key_for, parse_authorities, parse_chain};
use crate::identity::{Identity, is_node_dns_name};

/// Why a renewed certificate is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RenewalError {
    /// It does not belong to this key or this authority, or is not valid now.
    #[error("{0}")]
    Credentials(#[from] CredentialError),
    /// It belongs to another owner.
    #[error("it is the certificate of {found}, not of {expected}")]
    OtherIdentity {
        /// The owner of the new certificate.
        found: Identity,
        /// The owner of the present one.
        expected: Identity,
    },
    /// Its names below `node.kvd` differ from those of the present one. Hosts may differ.
    #[error("its names are not those of the present certificate")]
    OtherNames,
    /// It expires before the present one.
    #[error("it ends before the present certificate does")]
    EndsEarlier {
        /// The time when the present one expires.
        present: SystemTime,
    },
    /// The authority has another name or key than the trusted one.
    #[error("the authority is not the one that is trusted")]
    OtherAuthority,
}

impl Credentials {
    /// Returns the same key and deny list with a renewed certificate and, if given, renewed
    /// certificates of the same authorities. All are PEM.
    ///
    /// # Errors
    ///
    /// If the certificate is not a successor of the present one, see [`RenewalError`].
    pub fn renewed(
        &self,
        certificate: &[u8],
        authorities: Option<&[u8]>,
    ) -> Result<Credentials, RenewalError> {
        let chain = parse_chain(certificate)?;
        self.successor(chain, authorities, self.key())
    }

    /// As [`Credentials::renewed`], for a certificate with another private key, which is PEM too.
    ///
    /// # Errors
    ///
    /// As for [`Credentials::renewed`].
    pub fn renewed_with_key(
        &self,
        certificate: &[u8],
        authorities: Option<&[u8]>,
        key: &[u8],
    ) -> Result<Credentials, RenewalError> {
        let chain = parse_chain(certificate)?;
        let key = key_for(&chain, key)?;
        self.successor(chain, authorities, key)
    }

    fn successor(
        &self,
        chain: Vec<CertificateDer<'static>>,
        authorities: Option<&[u8]>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Credentials, RenewalError> {
        let authorities = match authorities {
            Some(pem) => parse_authorities(pem)?,
            None => self.authorities().to_vec(),
        };
        let renewed = Credentials::of(authorities, chain, key)?;
        self.check_successor(&renewed)?;
        Ok(renewed.with_deny_list(self.deny_list().clone()))
    }

    fn check_successor(&self, renewed: &Credentials) -> Result<(), RenewalError> {
        if renewed.identity() != self.identity() {
            return Err(RenewalError::OtherIdentity {
                found: renewed.identity().clone(),
                expected: self.identity().clone(),
            });
        }
        if names(renewed.certificate()) != names(self.certificate()) {
            return Err(RenewalError::OtherNames);
        }
        if renewed.expires() < self.expires() {
            return Err(RenewalError::EndsEarlier {
                present: self.expires(),
            });
        }
        let (old, new) = (self.roots(), renewed.roots());
        let is_known = new.roots.iter().all(|root| old.roots.contains(root));
        let is_whole = old.roots.iter().all(|root| new.roots.contains(root));
        if is_known && is_whole {
            Ok(())
        } else {
            Err(RenewalError::OtherAuthority)
        }
    }
}

/// The DNS names under which kvd dials the owner.
fn names<'a>(certificate: &'a CertificateDer<'_>) -> BTreeSet<&'a str> {
    let parsed = webpki::EndEntityCert::try_from(certificate);
    // `Credentials::of` has parsed it before.
    let Ok(parsed) = parsed else {
        return BTreeSet::new();
    };
    let names = parsed.valid_dns_names();
    names.filter(|name| is_node_dns_name(name)).collect()
}
