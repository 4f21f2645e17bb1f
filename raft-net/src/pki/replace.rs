//! Replacing an authority by one with another key.

use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};

use super::renew::parse;
use super::{Authority, PkiError, read_certificate};
use crate::identity::ClusterId;
use crate::trust::{pem_blocks, statement};

impl Authority {
    /// Loads each authority of a CA bundle whose key is in `keys_pem`, in the order of the bundle.
    /// Each of them renews the certificates of the whole bundle.
    ///
    /// # Errors
    ///
    /// If a certificate or a key cannot be read.
    pub fn all_from_pem(
        cluster: ClusterId,
        ca_pem: &str,
        keys_pem: &str,
    ) -> Result<Vec<Authority>, PkiError> {
        let mut keys = Vec::new();
        for key in pem_blocks(keys_pem) {
            keys.push((KeyPair::from_pem(&key)?.subject_public_key_info(), key));
        }
        let blocks = pem_blocks(ca_pem);
        let mut all = Vec::new();
        for (at, block) in blocks.iter().enumerate() {
            let certificate = read_certificate(block)?;
            let parsed = parse(&certificate)?;
            if let Some((_, key)) = keys
                .iter()
                .find(|(public, _)| public == parsed.public_key().raw)
            {
                let mut own_first = blocks.clone();
                own_first[..=at].rotate_right(1);
                all.push(Authority::from_pem(cluster, &own_first.concat(), key)?);
            }
        }
        Ok(all)
    }

    /// Its own certificate in PEM, without those of other trusted authorities.
    #[must_use]
    pub fn own_pem(&self) -> String {
        pem_blocks(&self.ca_pem).into_iter().take(1).collect()
    }

    /// Signs that nodes are to trust another authority, or to stop trusting it. Nodes check the
    /// signature with [`Credentials::change_trust`](crate::Credentials::change_trust).
    ///
    /// # Errors
    ///
    /// If the key cannot sign.
    pub fn sign_trust(&self, other: &Authority, trusted: bool) -> Result<Vec<u8>, PkiError> {
        let statement = statement(self.cluster, &read_certificate(&other.ca_pem)?, trusted);
        Ok(self.issuer.key().sign(&statement)?)
    }
}
