//! Finding the certificate of a CA's key, and the intermediate CAs between it and a trusted one.

use std::time::SystemTime;

use rcgen::{KeyPair, PublicKeyData as _};

use super::renew::parse;
use super::{Authority, PkiError, Validity, read_certificate};
use crate::identity::ClusterId;
use crate::trust::pem_blocks;

/// A certificate, with what places it in a chain. Signatures are checked when the chain is used.
pub(super) struct Certificate {
    pem: String,
    subject: Vec<u8>,
    issuer: Vec<u8>,
    key: Vec<u8>,
    is_ca: bool,
    not_after: i64,
}

impl Certificate {
    fn of(pem: String) -> Result<Certificate, PkiError> {
        let der = read_certificate(&pem)?;
        let parsed = parse(&der)?;
        Ok(Certificate {
            subject: parsed.subject().as_raw().to_vec(),
            issuer: parsed.issuer().as_raw().to_vec(),
            key: parsed.public_key().raw.to_vec(),
            is_ca: parsed.is_ca(),
            not_after: parsed.validity().not_after.timestamp(),
            pem,
        })
    }

    /// This certificate, its issuer, and so on, as far as they are among `all`.
    fn path<'a>(&'a self, all: &'a [Certificate]) -> Vec<&'a Certificate> {
        let issuer = |below: &&Certificate| {
            all.iter()
                .find(|it| it.subject == below.issuer && it.subject != below.subject)
        };
        // CAs may have signed each other.
        std::iter::successors(Some(self), issuer)
            .take(all.len())
            .collect()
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
    let is_certificate = |block: &String| block.contains("-----BEGIN CERTIFICATE-----");
    let (certificates, keys): (Vec<_>, _) = pem_blocks(pem).into_iter().partition(is_certificate);
    let certificates = certificates.into_iter().map(Certificate::of);
    Ok((certificates.collect::<Result<_, _>>()?, keys))
}

/// The certificates that another CA has signed, in PEM.
pub(super) fn without_roots<'a>(all: impl IntoIterator<Item = &'a Certificate>) -> String {
    let signed = all.into_iter().filter(|it| it.issuer != it.subject);
    signed.map(|it| it.pem.as_str()).collect()
}

fn public_key(key_pem: &str) -> Result<Vec<u8>, PkiError> {
    Ok(KeyPair::from_pem(key_pem)?.subject_public_key_info())
}
