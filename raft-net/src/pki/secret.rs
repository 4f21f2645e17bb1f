//! An authority that all holders of a secret derive alike.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::UNIX_EPOCH;

use p256::pkcs8::{EncodePrivateKey as _, LineEnding};
use rcgen::PublicKeyData as _;
use ring::hkdf;

use super::facts::fingerprint;
use super::{
    Authority, Changes, DAY, NewKey, PkiError, Validity, authority_params, is_key_of,
    read_certificate,
};
use crate::access::check_permissions;
use crate::credentials::read;
use crate::{Access, CertificateDer, ClusterId, CredentialError, Credentials, Identity};

const CHARACTERS_MIN: usize = 32;
/// Random hexadecimal digits have fewer different ones with a chance below 2^-40.
const DIFFERENT_MIN: usize = 6;
/// The authority lasts as long as its secret, whatever the clock says.
const DAYS_SINCE_1970: u32 = 200 * 365;

/// The authorities of a file with one secret on each line. The first signs, and all are trusted.
#[derive(Debug)]
pub struct SharedSecret(Vec<Line>);

#[derive(Debug)]
struct Line {
    authority: Authority,
    /// Hexadecimal digits are base64 too.
    is_base64: bool,
}

impl SharedSecret {
    /// The text of a file with a new secret.
    #[must_use]
    pub fn generate() -> String {
        hex::encode(rand::random::<[u8; 32]>()) + "\n"
    }

    /// Reads the file, to sign for a cluster. The keys do not depend on the cluster.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, or a secret could be guessed. Others may read it, as they may
    /// a mounted secret; only with [`Access::Any`] may they write it.
    pub fn load(
        file: &Path,
        access: Access,
        cluster: ClusterId,
    ) -> Result<SharedSecret, CredentialError> {
        let text = read(file)?;
        match check_permissions(file, access) {
            Err(CredentialError::WidePermissions { mode, .. }) if mode & 0o002 == 0 => {}
            checked => checked?,
        }
        SharedSecret::parse(&text, cluster).map_err(|why| CredentialError::Unreadable {
            path: file.to_owned(),
            reason: format!("{why}; `openssl rand -hex 32` prints a secret"),
            os_error: None,
        })
    }

    /// As [`SharedSecret::load`], from the content of the file.
    #[doc(hidden)]
    pub fn parse(text: &[u8], cluster: ClusterId) -> Result<SharedSecret, String> {
        // `check` refuses what takes the place of invalid bytes.
        let text = crate::text::decode(text).without_marks();
        let lines = text.lines().map(str::trim);
        let secrets: Vec<&str> = lines.filter(|line| !line.is_empty()).collect();
        if !(1..=2).contains(&secrets.len()) {
            return Err("the file must have one line, or two while the secret is replaced".into());
        }
        let line = |secret: &str| {
            check(secret)?;
            let mut digits = secret.trim_end_matches('=').bytes();
            Ok(Line {
                authority: derive(secret, cluster).map_err(|error| error.to_string())?,
                is_base64: digits.all(|it| it.is_ascii_alphanumeric() || b"+/".contains(&it)),
            })
        };
        secrets
            .into_iter()
            .map(line)
            .collect::<Result<_, _>>()
            .map(SharedSecret)
    }

    /// The validity of the authorities, from 1970 on. It does not depend on a clock.
    #[must_use]
    pub fn validity() -> Validity {
        Validity {
            not_before: UNIX_EPOCH,
            not_after: UNIX_EPOCH + DAY * DAYS_SINCE_1970,
        }
    }

    /// Whether a secret has characters outside hex and base64, as a placeholder or one in quotes does.
    /// The secrets of the `accepted` authorities do not count.
    #[must_use]
    pub fn has_placeholder(&self, accepted: &[CertificateDer<'_>]) -> bool {
        let is_accepted = |line: &Line| {
            accepted
                .iter()
                .any(|it| is_key_of(line.authority.key_pem(), it))
        };
        !self
            .0
            .iter()
            .all(|line| line.is_base64 || is_accepted(line))
    }

    /// The common name of the authority of a secret, from the fingerprint of its key.
    #[must_use]
    pub fn authority_name(fingerprint: &str) -> String {
        format!("kvd secret {fingerprint:.8}")
    }

    /// The authority that signs.
    #[must_use]
    pub fn signer(&self) -> &Authority {
        &self.0[0].authority
    }

    /// The certificates of all authorities.
    #[must_use]
    pub fn ca_pem(&self) -> String {
        self.0.iter().map(|it| it.authority.ca_pem()).collect()
    }

    /// Signs a certificate for a key. `hosts` are as for [`Authority::issue_node`].
    ///
    /// # Errors
    ///
    /// If a name is not allowed, or the validity does not contain the present.
    pub fn credentials(
        &self,
        owner: &Identity,
        key: &NewKey,
        validity: Validity,
        hosts: &[String],
    ) -> Result<Credentials, PkiError> {
        let issued = read_certificate(&self.signer().issue(owner, validity, hosts)?.cert_pem)?;
        let for_key = Changes {
            key: Some(key.public().to_vec()),
            hosts: None,
        };
        let own = self.signer().renew_with(&issued, validity, &for_key)?;
        Credentials::from_pem(
            self.ca_pem().as_bytes(),
            own.as_bytes(),
            key.pem().as_bytes(),
        )
        .map_err(PkiError::Authority)
    }
}

fn check(secret: &str) -> Result<(), String> {
    // A comment or the first line of a PEM file would be a secret that everybody knows.
    if secret.starts_with('#') || !secret.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("a secret is ASCII without spaces, and its file has no comments".into());
    }
    if secret.len() < CHARACTERS_MIN
        || secret.bytes().collect::<BTreeSet<_>>().len() < DIFFERENT_MIN
    {
        return Err(format!(
            "a secret needs at least {CHARACTERS_MIN} random characters"
        ));
    }
    Ok(())
}

/// Key and name of the authority are a format: all releases must derive the same.
fn derive(secret: &str, cluster: ClusterId) -> Result<Authority, PkiError> {
    let extracted =
        hkdf::Salt::new(hkdf::HKDF_SHA256, b"kvd shared secret 1").extract(secret.as_bytes());
    let candidate = |attempt: u8| {
        let mut scalar = [0; 32];
        extracted
            .expand(&[&[attempt]], hkdf::HKDF_SHA256)
            .ok()?
            .fill(&mut scalar)
            .ok()?;
        p256::SecretKey::from_slice(&scalar)
            .ok()?
            .to_pkcs8_pem(LineEnding::LF)
            .ok()
    };
    let key_pem = (0..=u8::MAX)
        .find_map(candidate)
        .expect("only one number in 2^32 is no key");
    let key = super::key::read(&key_pem)?;
    let name = SharedSecret::authority_name(&fingerprint(&key.subject_public_key_info()));
    let certificate = authority_params(&name, SharedSecret::validity()).self_signed(&key)?;
    Authority::from_pem(cluster, &certificate.pem(), &key_pem)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::CertificateFacts;

    const SECRET: &str = "0123456789abcdef0123456789abcdef";

    #[test]
    fn secret_gives_the_same_authority_in_every_release_and_from_every_editor() {
        for text in [SECRET.to_owned(), format!("\u{feff} {SECRET}\r\n\r\n")] {
            let secret = SharedSecret::parse(text.as_bytes(), ClusterId(1)).unwrap();
            let facts = CertificateFacts::of_pem(secret.ca_pem().as_bytes()).unwrap();
            assert_eq!(facts[0].name, "kvd secret 4a20baeb");
        }
    }

    #[test]
    fn secret_with_an_invalid_byte_is_refused() {
        for byte in [0, 0xe4, 0xff] {
            let file = [SECRET.as_bytes(), &[byte]].concat();
            assert!(SharedSecret::parse(&file, ClusterId(1)).is_err(), "{byte}");
        }
    }

    #[test]
    fn secrets_that_can_be_guessed_are_refused() {
        let commented = format!("# the shared secret of the cluster prod\n{SECRET}");
        for text in [
            "",
            &SECRET[1..],
            &"ab".repeat(32),
            &commented,
            &format!("{SECRET}\nshort"),
        ] {
            assert!(
                SharedSecret::parse(text.as_bytes(), ClusterId(1)).is_err(),
                "{text}"
            );
        }
    }
}
