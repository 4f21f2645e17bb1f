//! The certificates that foreign authorities have revoked.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use rustls_pki_types::CertificateDer;
use x509_parser::prelude::{ParsedExtension, X509Certificate, X509Extension, X509Name};

use super::Foreign;
use crate::chain::{has_signed, parsed, path, system_time};
use crate::credentials::{CredentialError, hex, malformed, read};
use crate::pem;

const WHAT: &str = "revocation list";

/// A revocation list that is in use.
#[derive(Debug)]
pub struct RevocationList {
    /// The name of its CA, for people.
    pub issuer: String,
    /// The revoked serial numbers, in hexadecimal digits.
    pub serials: BTreeSet<String>,
    /// When its CA has promised the next list.
    pub next_update: Option<SystemTime>,
    /// Some tools encode the other parts of the name differently in a list.
    common_name: Vec<u8>,
    key_id: Option<Vec<u8>>,
    /// The trusted CA that has signed it. An intermediate CA need not be among those.
    signer: Option<CertificateDer<'static>>,
}

#[derive(Default)]
pub(super) struct Revoked {
    lists: Vec<RevocationList>,
    /// The trusted CAs that are listed, or are below one that is. Their clients need not show them.
    authorities: Vec<CertificateDer<'static>>,
    /// A serial number counts whatever the issuer of its list is, as in etcd.
    ignores_issuers: bool,
}

impl Foreign {
    /// Takes the revocation lists in a file, after [the authorities](Foreign::with_authorities). A
    /// list counts whatever its signature and dates are: it can only take rights away.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, or has no list.
    pub fn with_revocation_lists(self, file: &Path) -> Result<Foreign, CredentialError> {
        let (mut revoked, trusted) = (Revoked::default(), &self.authorities);
        revoked.ignores_issuers = self.rules.is_some();
        for der in pem::revocation_lists(&read(file)?).map_err(|error| malformed(WHAT, error))? {
            revoked.lists.push(RevocationList::of(&der, trusted)?);
        }
        for (at, authority) in trusted.iter().enumerate() {
            let mut path = path(trusted, at)
                .into_iter()
                .filter_map(|at| parsed(&trusted[at]));
            if path.any(|it| revoked.is_listed(&it)) {
                revoked.authorities.push(authority.clone());
            }
        }
        Ok(Foreign {
            revoked: Arc::new(revoked),
            ..self
        })
    }

    /// The lists that are in use.
    #[must_use]
    pub fn revocation_lists(&self) -> &[RevocationList] {
        &self.revoked.lists
    }

    /// Whether those lists have a certificate of this chain, or a trusted CA above it.
    #[must_use]
    pub fn has_revoked(&self, chain: &[CertificateDer<'static>]) -> bool {
        let is_revoked = |certificate| {
            let mut authorities = self.revoked.authorities.iter().filter_map(|it| parsed(it));
            self.revoked.is_listed(&certificate)
                || authorities.any(|it| has_signed(&it, &certificate))
        };
        !self.revoked.lists.is_empty() && chain.iter().filter_map(|it| parsed(it)).any(is_revoked)
    }
}

impl Revoked {
    fn is_listed(&self, certificate: &X509Certificate<'_>) -> bool {
        let (issuer, serial) = (certificate.issuer(), hex(certificate.raw_serial()));
        if self.ignores_issuers {
            return self.lists.iter().any(|it| it.serials.contains(&serial));
        }
        let named = || {
            self.lists
                .iter()
                .filter(|it| it.common_name == common_name(issuer))
        };
        // A CA with a new key may go on listing the certificates of its old one.
        let is_successor = |list: &RevocationList| {
            list.issuer == issuer.to_string() && named().all(|it| it.has_other_key(certificate))
        };
        named().any(|it| {
            it.serials.contains(&serial) && (!it.has_other_key(certificate) || is_successor(it))
        })
    }
}

impl RevocationList {
    fn of(
        der: &[u8],
        trusted: &[CertificateDer<'static>],
    ) -> Result<RevocationList, CredentialError> {
        let (_, list) = x509_parser::parse_x509_crl(der).map_err(|error| malformed(WHAT, error))?;
        let name = common_name(list.issuer());
        let is_signer = |it: X509Certificate<'_>| {
            common_name(it.subject()) == name && list.verify_signature(it.public_key()).is_ok()
        };
        Ok(RevocationList {
            issuer: list.issuer().to_string(),
            serials: list
                .iter_revoked_certificates()
                .map(|it| hex(it.raw_serial()))
                .collect(),
            next_update: list.next_update().map(system_time),
            common_name: name.to_vec(),
            key_id: issuer_key_id(list.extensions()),
            signer: trusted
                .iter()
                .find(|it| parsed(it).is_some_and(is_signer))
                .cloned(),
        })
    }

    /// Whether it is known that two different keys have signed the list and a certificate.
    fn has_other_key(&self, certificate: &X509Certificate<'_>) -> bool {
        if let Some(signer) = self.signer.as_deref().and_then(parsed) {
            return !has_signed(&signer, certificate);
        }
        let ids = self
            .key_id
            .as_ref()
            .zip(issuer_key_id(certificate.extensions()));
        ids.is_some_and(|(own, other)| *own != other)
    }
}

fn issuer_key_id(extensions: &[X509Extension<'_>]) -> Option<Vec<u8>> {
    extensions.iter().find_map(|it| {
        let ParsedExtension::AuthorityKeyIdentifier(id) = it.parsed_extension() else {
            return None;
        };
        Some(id.key_identifier.as_ref()?.0.to_vec())
    })
}

fn common_name<'a>(name: &'a X509Name<'_>) -> &'a [u8] {
    name.iter_common_name()
        .next()
        .map_or(&[], |it| it.as_slice())
}
