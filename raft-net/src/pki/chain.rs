//! Finding the certificate of a CA's key, and the intermediate CAs between it and a trusted one.

use std::time::SystemTime;

use rcgen::PublicKeyData as _;
use rustls_pki_types::CertificateDer;

use super::pem::of_kind;
use super::renew::{parse, unreadable};
use super::{Authority, PkiError, Validity, read_certificate};
use crate::identity::ClusterId;
use crate::pem::Kind;
use crate::pem::sections::checked_sections;
use crate::pem_blocks;

/// A certificate, with what places it in a chain.
pub(super) struct Certificate {
    pem: String,
    der: CertificateDer<'static>,
    is_root: bool,
    key: Vec<u8>,
    is_ca: bool,
    not_after: i64,
}

impl Certificate {
    fn of(pem: String) -> Result<Certificate, PkiError> {
        let der = read_certificate(&pem)?;
        let parsed = parse(&der)?;
        Ok(Certificate {
            is_root: parsed.subject().as_raw() == parsed.issuer().as_raw(),
            der: der.clone(),
            key: parsed.public_key().raw.to_vec(),
            is_ca: parsed.is_ca(),
            not_after: parsed.validity().not_after.timestamp(),
            pem,
        })
    }

    /// This certificate, its issuer, and so on, as far as they are among `all`.
    fn path<'a>(&'a self, all: &'a [Certificate]) -> Vec<&'a Certificate> {
        let all: Vec<_> = [self].into_iter().chain(all).collect();
        let path = crate::chain::path(&all.iter().map(|it| it.der.clone()).collect::<Vec<_>>(), 0);
        path.into_iter().map(|at| all[at]).collect()
    }
}

impl Authority {
    /// Signs with the key of an existing CA. `chain_pem` has its certificate, and may have those
    /// above it, in any order. Only the highest one is trusted.
    ///
    /// # Errors
    ///
    /// If the key is not that of a CA in the chain, or what it signs would not be valid.
    pub fn below(
        cluster: ClusterId,
        chain_pem: &str,
        key_pem: &str,
    ) -> Result<Authority, PkiError> {
        let (all, key) = (split(chain_pem)?.0, split(key_pem)?.1.concat());
        let public = public_key(&key)?;
        let own = all.iter().find(|it| it.is_ca && it.key == public);
        let path = own
            .ok_or(PkiError::Unfit("no CA certificate has this key"))?
            .path(&all);
        let highest = &path[path.len() - 1].pem;
        let authority = Authority::from_pem(cluster, highest, &(key + &without_roots(path)))?;
        authority.node_credentials(1)?;
        Ok(authority)
    }

    /// Loads each authority of a CA bundle whose key is in `keys_pem`, in the order of the bundle.
    /// Each of them renews the certificates of the whole bundle. `keys_pem` may also have keys and
    /// certificates of intermediate CAs below them.
    ///
    /// # Errors
    ///
    /// If a certificate or a key cannot be read.
    pub fn all_from_pem(
        cluster: ClusterId,
        ca_pem: &str,
        keys_pem: &str,
    ) -> Result<Vec<Authority>, PkiError> {
        let (mut all, (further, keys)) = (split(ca_pem)?.0, split(keys_pem)?);
        let trusted: Vec<String> = all.iter().map(|it| it.pem.clone()).collect();
        all.extend(further.into_iter().filter(|it| it.is_ca));
        let mut found = Vec::new();
        for key in keys {
            let public = public_key(&key)?;
            // An intermediate CA may have been renewed for the same key.
            let own = all
                .iter()
                .filter(|it| it.key == public)
                .min_by_key(|it| std::cmp::Reverse(it.not_after));
            let path = own.map(|own| own.path(&all)).unwrap_or_default();
            let place = |it: &&Certificate| trusted.iter().position(|pem| *pem == it.pem);
            if let Some(at) = path.iter().find_map(place) {
                let mut own_first = trusted.clone();
                own_first[..=at].rotate_right(1);
                let key = key + &without_roots(path);
                found.push((at, Authority::from_pem(cluster, &own_first.concat(), &key)?));
            }
        }
        found.sort_by_key(|(at, _)| *at);
        Ok(found.into_iter().map(|(_, it)| it).collect())
    }

    /// The certificates of intermediate CAs that follow each one it signs, its own first. A root
    /// has none.
    #[must_use]
    pub fn chain_pem(&self) -> &str {
        &self.chain_pem
    }

    /// The validity that a certificate gets. It ends with the intermediate CAs at the latest, so
    /// that warnings of its expiry come in time.
    ///
    /// # Errors
    ///
    /// If one of them has expired.
    pub fn limit(&self, mut validity: Validity) -> Result<Validity, PkiError> {
        for block in pem_blocks(&self.chain_pem) {
            let end = Validity::of(&read_certificate(&block)?)?.not_after;
            if end < SystemTime::now() {
                return Err(PkiError::Unfit("an intermediate CA has expired"));
            }
            validity.not_after = validity.not_after.min(end);
        }
        Ok(validity)
    }
}

/// The certificates and the keys of a PEM text.
pub(super) fn split(pem: &str) -> Result<(Vec<Certificate>, Vec<String>), PkiError> {
    checked_sections(pem).map_err(unreadable)?;
    let blocks = |kind| {
        pem_blocks(pem)
            .into_iter()
            .filter(move |it| of_kind(it, kind).next().is_some())
    };
    let certificates = blocks(Kind::Certificate).map(Certificate::of);
    Ok((
        certificates.collect::<Result<_, _>>()?,
        blocks(Kind::Key).collect(),
    ))
}

/// The certificates that another CA has signed, in PEM.
pub(super) fn without_roots<'a>(all: impl IntoIterator<Item = &'a Certificate>) -> String {
    let signed = all.into_iter().filter(|it| !it.is_root);
    signed.map(|it| it.pem.as_str()).collect()
}

fn public_key(key_pem: &str) -> Result<Vec<u8>, PkiError> {
    Ok(super::key::read(key_pem)?.subject_public_key_info())
}
