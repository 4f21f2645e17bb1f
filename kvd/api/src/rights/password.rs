//! Hashes and checks passwords, and makes the tokens that stand for them.
//!
//! PBKDF2 or bcrypt derives a secret from the password. The table keeps only a hash of that secret,
//! and a key. A token is the secret and an expiry, sealed with that key. So every node can check a
//! token, but a backup or a disk is not enough to make one.
//!
//! Hashing and checking a password take about a tenth of a second. Never call them in an event loop.

mod for_etcd;

use std::num::NonZeroU32;

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use ring::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use ring::rand::{SecureRandom as _, SystemRandom};

pub use self::for_etcd::BCRYPT_COSTS;
use super::{NAME_BYTES_MAX, PasswordHash};

/// The longest password, in bytes.
pub const PASSWORD_BYTES_MAX: usize = 1_024;

/// The number that OWASP recommends for this function.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(600_000).expect("it is not zero");

/// A hash may come from any client of an administrator, and must not occupy a node for long.
const ITERATIONS_MAX: u32 = 10_000_000;

/// Nonce, expiry, secret and tag.
const SEALED_BYTES: usize = NONCE_LEN + 8 + 32 + 16;

/// Why a password cannot be hashed, or a token cannot be made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PasswordError {
    /// The password is too long.
    #[error("the password is longer than {PASSWORD_BYTES_MAX} bytes")]
    TooLong,
    /// The operating system has failed.
    #[error("the system gives no random numbers")]
    NoRandomness,
}

/// What is derived from the right password.
pub struct Secret([u8; 32]);

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("(hidden)")
    }
}

impl PasswordHash {
    /// Hashes a password, with a new salt and a new key for tokens.
    ///
    /// # Errors
    /// See [`PasswordError`].
    pub fn new(password: &[u8]) -> Result<PasswordHash, PasswordError> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Err(PasswordError::TooLong);
        }
        let salt = random()?;
        Ok(PasswordHash {
            iterations: ITERATIONS.get(),
            verifier: verifier_of(&derive(password, &salt, ITERATIONS)),
            token_key: random()?,
            salt,
        })
    }

    /// Checks a password. A blank hash matches none but takes the same time, so it can stand in for
    /// a user that does not exist.
    pub fn check(&self, password: &[u8]) -> Option<Secret> {
        if self.is_bcrypt() {
            return self.check_with_bcrypt(password);
        }
        let iterations = NonZeroU32::new(self.iterations.min(ITERATIONS_MAX));
        let secret = derive(password, &self.salt, iterations.unwrap_or(ITERATIONS));
        self.matches(&secret).then_some(secret)
    }

    /// A blank hash whose check takes as long as that of this one.
    #[must_use]
    pub fn to_blank(&self) -> PasswordHash {
        PasswordHash {
            iterations: self.iterations,
            ..PasswordHash::default()
        }
    }

    /// Makes a token for a user of a cluster. It is valid until `expires_ms`, in milliseconds since
    /// 1970.
    ///
    /// # Errors
    /// [`PasswordError::NoRandomness`].
    pub fn token(
        &self,
        secret: &Secret,
        (cluster, user): (u32, &str),
        expires_ms: u64,
    ) -> Result<String, PasswordError> {
        let nonce: [u8; NONCE_LEN] = random()?;
        let mut sealed = [&expires_ms.to_le_bytes()[..], &secret.0].concat();
        let (unique, aad) = (
            Nonce::assume_unique_for_key(nonce),
            Aad::from(cluster.to_le_bytes()),
        );
        let done = self
            .key()
            .seal_in_place_append_tag(unique, aad, &mut sealed);
        done.expect("the text is short");
        Ok(format!(
            "{}.{}{}",
            hex::encode(user),
            hex::encode(nonce),
            hex::encode(&sealed)
        ))
    }

    /// Whether a token was made for this password in this cluster, and is valid at `now_ms`.
    pub fn accepts(&self, token: &Token, cluster: u32, now_ms: u64) -> bool {
        let opened = self.open(token, cluster);
        opened.is_some_and(|(expires_ms, secret)| now_ms < expires_ms && self.matches(&secret))
    }

    fn open(&self, token: &Token, cluster: u32) -> Option<(u64, Secret)> {
        let mut bytes = token.sealed;
        let (nonce, sealed) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        let (nonce, aad) = (
            Nonce::assume_unique_for_key(*nonce),
            Aad::from(cluster.to_le_bytes()),
        );
        let text = self.key().open_in_place(nonce, aad, sealed).ok()?;
        let (expires_ms, secret) = text.split_first_chunk()?;
        Some((
            u64::from_le_bytes(*expires_ms),
            Secret(secret.try_into().ok()?),
        ))
    }

    /// The time of this comparison tells only about a hash of the secret.
    fn matches(&self, secret: &Secret) -> bool {
        verifier_of(secret) == self.verifier
    }

    fn key(&self) -> LessSafeKey {
        let key = UnboundKey::new(&CHACHA20_POLY1305, &self.token_key);
        LessSafeKey::new(key.expect("the key has the right length"))
    }
}

/// A text with the form of a token. [`PasswordHash::accepts`] decides whether it is one.
pub struct Token {
    user: String,
    sealed: [u8; SEALED_BYTES],
}

impl Token {
    /// Reads the output of [`PasswordHash::token`].
    pub fn parse(text: &str) -> Option<Token> {
        let (user, sealed) = text.split_once('.')?;
        Some(Token {
            user: String::from_utf8(unhex(user, NAME_BYTES_MAX)?).ok()?,
            sealed: unhex(sealed, SEALED_BYTES)?.try_into().ok()?,
        })
    }

    /// The user that the token claims to be for.
    pub fn user(&self) -> &str {
        &self.user
    }
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "token of {:?}", self.user)
    }
}

fn derive(password: &[u8], salt: &[u8], iterations: NonZeroU32) -> Secret {
    let mut secret = [0; 32];
    pbkdf2::derive(PBKDF2_HMAC_SHA256, iterations, salt, password, &mut secret);
    Secret(secret)
}

fn verifier_of(secret: &Secret) -> [u8; 32] {
    let hash = digest(&SHA256, &secret.0);
    hash.as_ref().try_into().expect("SHA-256 has 32 bytes")
}

fn random<const N: usize>() -> Result<[u8; N], PasswordError> {
    let mut bytes = [0; N];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled
        .map(|()| bytes)
        .map_err(|_| PasswordError::NoRandomness)
}

fn unhex(text: &str, bytes_max: usize) -> Option<Vec<u8>> {
    if text.len() > 2 * bytes_max {
        return None;
    }
    hex::decode(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_holds_for_its_password_its_cluster_and_its_time() {
        let hash = PasswordHash::new(b"open sesame").unwrap();
        assert!(hash.check(b"open sesame ").is_none());
        let secret = hash.check(b"open sesame").unwrap();
        let token_of =
            |secret| Token::parse(&hash.token(secret, (7, "ada"), 100).unwrap()).unwrap();
        let token = token_of(&secret);
        assert_eq!(token.user(), "ada");
        assert!(hash.accepts(&token, 7, 99));
        assert!(!hash.accepts(&token, 7, 100));
        assert!(!hash.accepts(&token, 8, 99));
        assert!(
            !PasswordHash::new(b"open sesame")
                .unwrap()
                .accepts(&token, 7, 99)
        );
        // This is all that the owner of a backup has.
        assert!(!hash.accepts(&token_of(&Secret(hash.verifier)), 7, 99));
    }

    #[test]
    fn long_password_and_other_texts_are_refused() {
        let long = [b'x'; PASSWORD_BYTES_MAX + 1];
        assert_eq!(PasswordHash::new(&long), Err(PasswordError::TooLong));
        for text in ["", ".", "61.00", "6.", "\u{e9}.\u{e9}", "abc.12"] {
            assert!(Token::parse(text).is_none(), "{text}");
        }
    }
}
