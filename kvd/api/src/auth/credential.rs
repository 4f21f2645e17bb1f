//! The certificate or password with which a principal has proved who it is.
//!
//! A node that lags behind does not know of a revocation. So the credential goes into the log with
//! each write, and every replica checks it there. It travels at the end of the principal's name,
//! where all messages and envelopes have room for it: a separator, a letter for its kind, and 16
//! hexadecimal digits. For a certificate, 24 more digits may follow: its [`CertifiedKey`].

use std::fmt;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use super::{Principal, PrincipalRef};

/// A control character, which no name has.
const SEPARATOR: u8 = 0x1f;

const SUFFIX_BYTES: usize = 18;
const KEY_BYTES: usize = 24;

/// Identifies a certificate or a password. It is no secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Credential {
    /// A certificate, by a hash of its serial number.
    Certificate(u64),
    /// A password, or a token that was given for it:
    /// [`PasswordHash::credential`](crate::rights::PasswordHash::credential).
    Password(u64),
    /// Nothing but access to the HTTP endpoint without TLS.
    PlainHttp,
}

/// The key in a certificate, and since when it is certified. Snapshots contain it: never change it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertifiedKey {
    /// The first 64 bits of the SHA-256 of the public key.
    pub id: u64,
    /// The start of the certificate's validity, in seconds since 1970.
    pub since_s: u32,
}

impl CertifiedKey {
    /// From the SHA-256 of the public key in hexadecimal digits. `None` if the text is something else.
    pub fn new(fingerprint: &str, not_before: SystemTime) -> Option<CertifiedKey> {
        let since = not_before.duration_since(UNIX_EPOCH).unwrap_or_default();
        Some(CertifiedKey {
            id: u64::from_str_radix(fingerprint.get(..16)?, 16).ok()?,
            since_s: u32::try_from(since.as_secs()).unwrap_or(u32::MAX),
        })
    }
}

impl Credential {
    /// The certificate with this serial number: hexadecimal digits in either case, with or without
    /// colons and leading zeros.
    pub fn of_serial(serial: &str) -> Credential {
        Credential::Certificate(serial_hash(serial))
    }
}

/// The number in [`Credential::of_serial`].
pub(crate) fn serial_hash(serial: &str) -> u64 {
    let digits = serial.bytes().filter(|byte| *byte != b':');
    let digits = digits.skip_while(|digit| *digit == b'0');
    hash_of(digits.map(|digit| digit.to_ascii_lowercase()))
}

/// FNV-1a. Replicas decide by the result, so it must never change.
pub(crate) fn hash_of(bytes: impl Iterator<Item = u8>) -> u64 {
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
    })
}

impl Principal {
    /// The same user with this credential.
    #[must_use]
    pub fn with_credential(&self, credential: Credential) -> Principal {
        let (kind, number) = match credential {
            Credential::Certificate(number) => ('c', number),
            Credential::Password(number) => ('p', number),
            Credential::PlainHttp => ('h', 0),
        };
        let (user, separator) = (self.user(), char::from(SEPARATOR));
        Principal::new(self.role, format!("{user}{separator}{kind}{number:016x}"))
    }

    /// The same user with the certificate that has this serial number and, if it is known, this key.
    #[must_use]
    pub fn with_certificate(&self, serial: &str, key: Option<CertifiedKey>) -> Principal {
        let mut certified = self.with_credential(Credential::of_serial(serial));
        certified
            .name
            .extend(key.map(|key| format!("{:016x}{:08x}", key.id, key.since_s)));
        certified
    }

    /// The name without the credential.
    pub fn user(&self) -> &str {
        self.borrowed().user()
    }
}

impl<'a> PrincipalRef<'a> {
    /// The name without the credential.
    pub fn user(self) -> &'a str {
        self.split().0
    }

    /// The same user without the credential. Sessions and leases belong to it, so they outlast the
    /// renewal of a certificate.
    #[must_use]
    pub fn without_credential(self) -> PrincipalRef<'a> {
        let name = self.user();
        PrincipalRef { name, ..self }
    }

    /// The credential, if the name has one.
    pub fn credential(self) -> Option<Credential> {
        let (kind, digits) = self.split().1?.split_at_checked(1)?;
        let number = u64::from_str_radix(digits.get(..16)?, 16).ok()?;
        match kind {
            "c" => Some(Credential::Certificate(number)),
            "p" => Some(Credential::Password(number)),
            "h" => Some(Credential::PlainHttp),
            _ => None,
        }
    }

    /// The key of the certificate, if the name has it.
    pub fn key(self) -> Option<CertifiedKey> {
        let (id, since) = self
            .split()
            .1?
            .get(SUFFIX_BYTES - 1..)?
            .split_at_checked(16)?;
        Some(CertifiedKey {
            id: u64::from_str_radix(id, 16).ok()?,
            since_s: u32::from_str_radix(since, 16).ok()?,
        })
    }

    /// Whether the credential is a password. This is quicker than reading it.
    pub fn has_password(self) -> bool {
        self.split().1.is_some_and(|it| it.starts_with('p'))
    }

    fn split(self) -> (&'a str, Option<&'a str>) {
        let start = |bytes| {
            self.name
                .len()
                .checked_sub(bytes)
                .filter(|at| self.name.as_bytes()[*at] == SEPARATOR)
        };
        match start(SUFFIX_BYTES + KEY_BYTES).or_else(|| start(SUFFIX_BYTES)) {
            Some(at) => (&self.name[..at], Some(&self.name[at + 1..])),
            None => (self.name, None),
        }
    }
}

/// The role and the user, as in messages: "client app".
impl fmt::Display for PrincipalRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.role.as_str(), self.user())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::Role;

    #[test]
    fn name_keeps_its_bytes_and_gives_both_parts_back() {
        let plain = Principal::new(Role::Client, "caf\u{e9} with a long name");
        assert_eq!(plain.borrowed().credential(), None);
        for credential in [Credential::of_serial("a"), Credential::Password(7)] {
            let proved = plain.with_credential(credential);
            assert_eq!(proved.borrowed().credential(), Some(credential));
            assert_eq!(proved.borrowed().without_credential(), plain.borrowed());
        }
        let app = Principal::new(Role::Client, "app").with_credential(Credential::of_serial("a"));
        assert_eq!(app.name, "app\u{1f}caf63dc4c8601ec8c");
    }

    #[test]
    fn spellings_of_a_serial_number_are_one_credential() {
        assert_eq!(
            Credential::of_serial("00:A1:0b"),
            Credential::of_serial("a10b")
        );
        assert_ne!(Credential::of_serial("a10b"), Credential::of_serial("a1b"));
    }
}
