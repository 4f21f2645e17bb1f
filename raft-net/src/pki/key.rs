//! New private keys, in a format that all tools can read.

use std::fmt;

use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ED25519, PublicKeyData as _};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

use super::PkiError;
use crate::credentials::{KEY_KINDS, check_key, key_for, malformed};

/// The bytes before the secret of an Ed25519 key in PKCS#8 version 1 (RFC 8410, section 7).
const HEAD: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// The place of the version in these bytes, and its value in version 2.
const VERSION: std::ops::Range<usize> = 2..5;
const VERSION_2: [u8; 3] = [0x02, 0x01, 0x01];

/// Length of the secret in bytes.
const SECRET_BYTES: usize = 32;

/// A new private key for a node or a client, which has no certificate yet.
#[derive(Clone)]
pub struct NewKey {
    pem: String,
    public: Vec<u8>,
}

impl NewKey {
    /// Makes a P-256 key.
    ///
    /// # Errors
    ///
    /// If the system has no random numbers.
    pub fn generate() -> Result<NewKey, PkiError> {
        let key = generate()?;
        Ok(NewKey {
            pem: key.serialize_pem(),
            public: key.subject_public_key_info(),
        })
    }

    /// The private key in PEM. Secret.
    #[must_use]
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// The public key, for [`Changes::key`](super::Changes::key).
    #[must_use]
    pub fn public(&self) -> &[u8] {
        &self.public
    }
}

impl fmt::Debug for NewKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NewKey").finish_non_exhaustive()
    }
}

/// Makes a P-256 key. Java 11, BoringSSL and browsers refuse Ed25519.
pub(super) fn generate() -> Result<KeyPair, PkiError> {
    Ok(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?)
}

/// The first key in a text, for signing certificates.
pub(super) fn read(pem: &str) -> Result<KeyPair, PkiError> {
    let keys = crate::pem::keys(pem.as_bytes())
        .map_err(|error| PkiError::Authority(malformed("key", error)))?;
    let PrivateKeyDer::Pkcs8(key) = &keys[0] else {
        return Err(PkiError::Unfit(
            "its key must be PKCS#8, as openssl pkey writes it",
        ));
    };
    KeyPair::try_from(key).map_err(|_| PkiError::Unfit(KEY_KINDS))
}

fn key_of(secret: &[u8]) -> Result<KeyPair, PkiError> {
    let der = [&HEAD, secret].concat();
    let der = PrivatePkcs8KeyDer::from(der);
    Ok(KeyPair::from_pkcs8_der_and_sign_algo(&der, &PKCS_ED25519)?)
}

/// Whether a PEM text has the private key of a certificate.
#[must_use]
pub fn is_key_of(key_pem: &str, certificate: &CertificateDer<'_>) -> bool {
    let chain = [certificate.clone().into_owned()];
    key_for(&chain, key_pem.as_bytes()).is_ok_and(|key| check_key(&chain, &key).is_ok())
}

/// Converts a private key to the PEM that all tools can read. `None` if it has that format already,
/// or was not made by kvd. Release `ed58980` wrote PKCS#8 version 2, which OpenSSL 3.0 refuses.
#[must_use]
pub fn plain_key(pem: &str) -> Option<String> {
    let key = crate::pem::keys(pem.as_bytes()).ok()?.swap_remove(0);
    let (head, rest) = key.secret_der().split_at_checked(HEAD.len())?;
    let is_ed25519 = head[VERSION.end..] == HEAD[VERSION.end..];
    if !is_ed25519 || head[VERSION] != VERSION_2 {
        return None;
    }
    let plain = key_of(rest.get(..SECRET_BYTES)?).ok()?;
    Some(plain.serialize_pem())
}
