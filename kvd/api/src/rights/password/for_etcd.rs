//! Passwords that etcd can check too.
//!
//! etcd's hash is in every backup, so the secret of tokens is a second hash, with the inverted salt.
//! A hash from etcd lacks the verifier of that secret until the user's first login.

use std::ops::RangeInclusive;

use base64::Engine as _;
use base64::engine::GeneralPurpose;
use base64::engine::general_purpose::NO_PAD;
use ring::digest::{SHA256, digest};

use super::{PasswordError, PasswordHash, Secret, random, verifier_of};

/// The highest cost takes about as long as the most rounds of PBKDF2.
pub const BCRYPT_COSTS: RangeInclusive<u32> = 4..=14;

/// bcrypt reads no more of a password.
const INPUT_BYTES: usize = 72;
const HASH_BYTES: usize = 23;
const SALT_DIGITS: usize = 22;
const DIGITS: GeneralPurpose = GeneralPurpose::new(&base64::alphabet::BCRYPT, NO_PAD);

impl PasswordHash {
    /// As [`PasswordHash::new`], but with bcrypt unless the password has over 72 bytes. The cost is
    /// kept within [`BCRYPT_COSTS`].
    ///
    /// # Errors
    /// See [`PasswordError`].
    pub fn with_bcrypt(password: &[u8], cost: u32) -> Result<PasswordHash, PasswordError> {
        if password.len() > INPUT_BYTES {
            return PasswordHash::new(password);
        }
        let mut hash = PasswordHash {
            iterations: PasswordHash::BCRYPT | cost,
            salt: random()?,
            token_key: random()?,
            verifier: [0; 32],
        };
        let of_etcd = hash.bcrypt(hash.salt, password);
        hash.token_key[..HASH_BYTES].copy_from_slice(&of_etcd[..HASH_BYTES]);
        hash.verifier = verifier_of(&hash.secret(password));
        Ok(hash)
    }

    /// Reads `$2a$COST$...`. The result accepts no token until it is [completed](PasswordHash::completed).
    pub fn from_bcrypt(text: &str) -> Option<PasswordHash> {
        let ["", "2a" | "2b" | "2y", cost, digits] = text.splitn(4, '$').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let cost = cost.parse().ok().filter(|it| BCRYPT_COSTS.contains(it))?;
        let (salt, of_etcd) = digits.split_at_checked(SALT_DIGITS)?;
        let mut token_key = DIGITS.decode(of_etcd).ok()?;
        token_key.extend([0; 32 - HASH_BYTES]);
        Some(PasswordHash {
            iterations: PasswordHash::BCRYPT | cost,
            salt: DIGITS.decode(salt).ok()?.try_into().ok()?,
            verifier: [0; 32],
            token_key: token_key.try_into().ok()?,
        })
    }

    /// The text that etcd keeps; `None` for PBKDF2.
    pub fn to_bcrypt(&self) -> Option<String> {
        let [salt, of_etcd] =
            [&self.salt, &self.token_key[..HASH_BYTES]].map(|it| DIGITS.encode(it));
        self.is_bcrypt()
            .then(|| format!("$2a${:02}${salt}{of_etcd}", self.cost()))
    }

    /// This hash with the verifier of its secret; `None` if it has one.
    pub fn completed(&self, secret: &Secret) -> Option<PasswordHash> {
        Some(PasswordHash {
            verifier: verifier_of(secret),
            ..*self
        })
        .filter(|it| it.completes(self))
    }

    pub(super) fn check_with_bcrypt(&self, password: &[u8]) -> Option<Secret> {
        // The time of this comparison tells only about digests.
        let [found, stored] = [&self.bcrypt(self.salt, password)[..], &self.token_key]
            .map(|it| digest(&SHA256, &it[..HASH_BYTES]));
        (found.as_ref() == stored.as_ref()).then(|| self.secret(password))
    }

    fn secret(&self, password: &[u8]) -> Secret {
        let (hash, mut secret) = (self.bcrypt(self.salt.map(|it| !it), password), [0; 32]);
        secret[..hash.len()].copy_from_slice(&hash);
        Secret(secret)
    }

    fn bcrypt(&self, salt: [u8; 16], password: &[u8]) -> [u8; 24] {
        let mut input = [password, b"\0"].concat();
        input.truncate(INPUT_BYTES);
        bcrypt::bcrypt(self.cost(), salt, &input)
    }

    fn cost(&self) -> u32 {
        (self.iterations & !PasswordHash::BCRYPT).clamp(*BCRYPT_COSTS.start(), *BCRYPT_COSTS.end())
    }
}

#[cfg(test)]
mod tests {
    use super::super::Token;
    use super::*;

    fn from_etcd(password: &[u8]) -> PasswordHash {
        let text = PasswordHash::with_bcrypt(password, 4)
            .unwrap()
            .to_bcrypt()
            .unwrap();
        PasswordHash::from_bcrypt(&text).unwrap()
    }

    fn accepts(hash: &PasswordHash, secret: &Secret) -> bool {
        let token = hash.token(secret, (1, "ada"), 1).unwrap();
        hash.accepts(&Token::parse(&token).unwrap(), 1, 0)
    }

    #[test]
    fn only_the_password_makes_a_token() {
        let stored = from_etcd(b"right");
        assert!(stored.check(b"wrong").is_none() && stored.to_blank().check(b"").is_none());
        let secret = stored.check(b"right").unwrap();
        let complete = stored.completed(&secret).unwrap();
        assert!(accepts(&complete, &secret) && !accepts(&stored, &secret));
        // A backup has all of etcd's hash but its last byte.
        for last in 0..=u8::MAX {
            let mut guess = Secret(stored.token_key);
            guess.0[HASH_BYTES] = last;
            assert!(!accepts(&complete, &guess));
        }
    }

    #[test]
    fn late_completion_does_not_bring_an_old_password_back() {
        let old = from_etcd(b"old");
        let complete = old.completed(&old.check(b"old").unwrap()).unwrap();
        assert!(!complete.completes(&from_etcd(b"new")) && !complete.completes(&complete));
    }

    #[test]
    fn costs_and_lengths_are_bounded() {
        let text = from_etcd(&[b'x'; 72]).to_bcrypt().unwrap();
        for (cost, is_taken) in [("$03$", false), ("$14$", true), ("$15$", false)] {
            assert_eq!(
                PasswordHash::from_bcrypt(&text.replace("$04$", cost)).is_some(),
                is_taken
            );
        }
        assert!(
            !PasswordHash::with_bcrypt(&[b'x'; 73], 4)
                .unwrap()
                .is_bcrypt()
        );
    }
}
