//! The certificate or password with which a principal has proved who it is.
//!
//! A node that lags behind does not know of a revocation. So the credential goes into the log with
//! each write, and every replica checks it there. It travels at the end of the principal's name,
//! where all messages and envelopes have room for it: a separator, a letter for its kind, and 16
//! hexadecimal digits.

use std::fmt;

use super::{Principal, PrincipalRef};

/// A control character, which no name has.
const SEPARATOR: u8 = 0x1f;

const SUFFIX_BYTES: usize = 18;

/// Identifies a certificate or a password. It is no secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Credential {
    /// A certificate, by a hash of its serial number.
    Certificate(u64),
    /// A password, or a token that was given for it:
    /// [`PasswordHash::credential`](crate::rights::PasswordHash::credential).
    Password(u64),
}

impl Credential {
    /// The certificate with this serial number: hexadecimal digits in either case, with or without
    /// colons and leading zeros.
    pub fn of_serial(serial: &str) -> Credential {
        let digits = serial.bytes().filter(|byte| *byte != b':');
        let digits = digits.skip_while(|digit| *digit == b'0');
        // FNV-1a. Replicas decide by the result, so it must never change.
        let hash = digits.fold(0xcbf2_9ce4_8422_2325, |hash: u64, digit| {
            (hash ^ u64::from(digit.to_ascii_lowercase())).wrapping_mul(0x100_0000_01b3)
        });
        Credential::Certificate(hash)
    }
}

impl Principal {
    /// The same user with this credential.
    #[must_use]
    pub fn with_credential(&self, credential: Credential) -> Principal {
        let (kind, number) = match credential {
            Credential::Certificate(number) => ('c', number),
            Credential::Password(number) => ('p', number),
        };
        let (user, separator) = (self.user(), char::from(SEPARATOR));
        Principal::new(self.role, format!("{user}{separator}{kind}{number:016x}"))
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
        let number = u64::from_str_radix(digits, 16).ok()?;
        match kind {
            "c" => Some(Credential::Certificate(number)),
            "p" => Some(Credential::Password(number)),
            _ => None,
        }
    }

    /// Whether the credential is a password. This is quicker than reading it.
    pub fn has_password(self) -> bool {
        self.split().1.is_some_and(|it| it.starts_with('p'))
    }

    fn split(self) -> (&'a str, Option<&'a str>) {
        let at = self.name.len().checked_sub(SUFFIX_BYTES);
        match at.filter(|at| self.name.as_bytes()[*at] == SEPARATOR) {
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
