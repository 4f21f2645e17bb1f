//! Checks the issuers of a client. webpki reads only the name and the key of a trusted certificate,
//! and the key usage of none.

use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::{X509Certificate, X509Version};

use super::Foreign;
use super::verifier::is_trusted_itself;
use crate::chain::parsed;
use crate::credentials::{roots_of, verify_at};

impl Foreign {
    /// Whether a client's chain is valid at this moment under one of these authorities.
    #[must_use]
    pub fn has_issued(&self, chain: &[CertificateDer<'static>]) -> bool {
        !chain.is_empty()
            && self
                .authorities
                .iter()
                .any(|it| self.leads_to(chain, it) == Some(true))
    }

    /// `None` if a certificate cannot be read.
    fn leads_to(
        &self,
        chain: &[CertificateDer<'static>],
        authority: &CertificateDer<'static>,
    ) -> Option<bool> {
        let trusted = std::slice::from_ref(authority);
        let between = match verify_at(&roots_of(trusted).ok()?, chain, UnixTime::now()) {
            Ok(between) => between,
            Err(fault) if is_trusted_itself(Some(&fault), &chain[0], trusted) => Vec::new(),
            Err(_) => return Some(false),
        };
        let (root, is_pinned) = (parsed(authority)?, chain[0] == *authority);
        let constraints = root.basic_constraints().ok()?.map(|it| it.value);
        if self.rules.is_none() {
            // Old roots do not say that they are CAs.
            return Some(is_pinned || constraints.is_none_or(|it| it.ca));
        }
        // The rest are the rules of Go.
        let purposes = root.extended_key_usage().ok()?;
        let is_in_force = root.validity().is_valid()
            && purposes.is_none_or(|it| it.value.any || it.value.client_auth);
        let depth_max = constraints.and_then(|it| it.path_len_constraint);
        let is_short = depth_max.is_none_or(|it| between.len() <= it as usize);
        let all_sign = between
            .iter()
            .chain(trusted)
            .all(|it| parsed(it).is_some_and(|it| may_sign(&it)));
        Some(is_in_force && (is_pinned || is_short && all_sign))
    }
}

fn may_sign(issuer: &X509Certificate<'_>) -> bool {
    let has_usage = issuer
        .key_usage()
        .is_ok_and(|it| it.is_none_or(|it| it.value.key_cert_sign()));
    has_usage && (issuer.is_ca() || issuer.version() != X509Version::V3)
}
