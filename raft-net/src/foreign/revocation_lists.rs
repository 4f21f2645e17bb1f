//! The certificates that foreign authorities have revoked.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::x509::X509Name;

use super::Foreign;
use crate::credentials::{CredentialError, hex, malformed, read};

const WHAT: &str = "revocation list";

/// Serial numbers by the common name of their issuer. Some tools encode its other names differently in
/// a list.
pub(super) type Revoked = BTreeMap<Vec<u8>, BTreeSet<String>>;

impl Foreign {
    /// Takes the revocation lists in a file, in PEM or DER. Their signatures and dates are not checked:
    /// a list can only take rights away.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, or has no list.
    pub fn with_revocation_lists(self, file: &Path) -> Result<Foreign, CredentialError> {
        let bytes = read(file)?;
        let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
        let lists: Result<Vec<_>, _> = CertificateRevocationListDer::pem_slice_iter(text).collect();
        let lists = lists.map_err(|error| malformed(WHAT, error))?;
        let der = if lists.is_empty() {
            bytes
        } else {
            lists.iter().flat_map(|it| it.to_vec()).collect()
        };
        let (mut rest, mut revoked) = (&der[..], Revoked::new());
        while revoked.is_empty() || !rest.trim_ascii().is_empty() {
            let parsed = x509_parser::parse_x509_crl(rest);
            let (after, list) =
                parsed.map_err(|_| malformed(WHAT, "expected an X509 CRL in PEM or DER"))?;
            let serials = list
                .iter_revoked_certificates()
                .map(|it| hex(it.raw_serial()));
            revoked
                .entry(common_name(list.issuer()))
                .or_default()
                .extend(serials);
            rest = after;
        }
        Ok(Foreign {
            revoked: Arc::new(revoked),
            ..self
        })
    }

    /// Whether those lists have a certificate of this chain.
    #[must_use]
    pub fn has_revoked(&self, chain: &[CertificateDer<'static>]) -> bool {
        let mut parsed = chain
            .iter()
            .flat_map(|it| x509_parser::parse_x509_certificate(it));
        parsed.any(|(_, it)| {
            let serials = self.revoked.get(&common_name(it.issuer()));
            serials.is_some_and(|serials| serials.contains(&hex(it.raw_serial())))
        })
    }
}

fn common_name(name: &X509Name<'_>) -> Vec<u8> {
    name.iter_common_name()
        .next()
        .map(|it| it.as_slice().to_vec())
        .unwrap_or_default()
}
