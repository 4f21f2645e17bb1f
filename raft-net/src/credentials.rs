//! Credentials: certificate authority, own certificate and own key. They are checked when they are
//! loaded, and never printed.

use std::fmt;
use std::fs;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};
use std::time::{Duration, SystemTime};

use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};

use crate::access::{Access, check_permissions};
use crate::chain::parsed;
use crate::foreign::peers::Peers;
use crate::identity::{Identity, IdentityError};
use crate::issuers::Trusted;
use crate::issuers::rules::dates;
use crate::issuers::unfit::unfit_issuer;
use crate::pem;

/// The names of the files that [`Credentials::load`] reads. `deny` is optional.
pub const CREDENTIAL_FILES: [&str; 4] = ["ca.pem", "node.pem", "node.key", "deny"];

pub(crate) const KEY_KINDS: &str =
    "keys must be P-256, P-384, Ed25519, or RSA with 2048 to 4096 bits";

pub(crate) const UNSUPPORTED_SIGNATURE: &str = "its signature is not supported: sign it with SHA-256 \
     or SHA-384, and with a P-256, P-384 or RSA key";

/// Why credentials cannot be used. Such errors are found when they are loaded, not at the first
/// connection.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CredentialError {
    /// A file does not exist.
    #[error("{} is missing", .path.display())]
    Missing {
        /// The file.
        path: PathBuf,
    },
    /// A file cannot be read.
    #[error("{}: {reason}", .path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The reason.
        reason: String,
        /// The number of the system's error, if a call of the system has failed.
        os_error: Option<i32>,
    },
    /// Other users than the owner can read the private key.
    #[error("{} has mode {mode:04o}, expected 0600: others can read the private key", .path.display())]
    WidePermissions {
        /// The key file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The text is not the expected PEM.
    #[error("{what}: {reason}")]
    Malformed {
        /// `CA`, `certificate` or `key`.
        what: &'static str,
        /// What is wrong.
        reason: String,
    },
    /// The private key does not belong to the certificate.
    #[error("the private key does not belong to the certificate")]
    KeyMismatch,
    /// The certificate has expired.
    #[error("the certificate of {identity} expired {}", seconds_ago(.not_after))]
    Expired {
        /// The owner of the certificate.
        identity: Identity,
        /// The time when it expired.
        not_after: SystemTime,
    },
    /// The certificate is not valid yet; perhaps the clock is wrong.
    #[error("the certificate of {identity} is not valid yet")]
    NotYetValid {
        /// The owner of the certificate.
        identity: Identity,
        /// The time from which it is valid.
        not_before: SystemTime,
    },
    /// The certificate does not contain an identity of a cluster.
    #[error("{0}")]
    NoIdentity(#[from] IdentityError),
    /// The certificate was signed by another CA, or must not be used for its role.
    #[error("the certificate of {identity} does not verify under the CA: {reason}")]
    NotSignedByCa {
        /// The owner of the certificate.
        identity: Identity,
        /// The error of the verifier.
        reason: String,
    },
}

fn seconds_ago(time: &SystemTime) -> String {
    match SystemTime::now().duration_since(*time) {
        Ok(ago) => format!("{} s ago", ago.as_secs()),
        Err(_) => "just now".to_owned(),
    }
}

/// The cryptography provider (ring), always passed explicitly: a process default panics once a
/// dependency brings a second one.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: std::sync::LazyLock<Arc<CryptoProvider>> =
        std::sync::LazyLock::new(|| Arc::new(rustls::crypto::ring::default_provider()));
    PROVIDER.clone()
}

/// CA bundle, own certificate chain, own key and deny list. Cheap to clone.
#[derive(Clone)]
pub struct Credentials {
    inner: Arc<Inner>,
    deny: Arc<DenyList>,
    pub(crate) knows_newcomers: bool,
    pub(crate) peers: Option<Arc<Peers>>,
}

struct Inner {
    authorities: Vec<CertificateDer<'static>>,
    roots: Arc<RootCertStore>,
    /// The name of each authority in DER, and its [`dates`].
    terms: Vec<(Vec<u8>, RangeInclusive<i64>)>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    identity: Identity,
    not_after: SystemTime,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The key is left out.
        f.debug_struct("Credentials")
            .field("identity", &self.inner.identity)
            .finish_non_exhaustive()
    }
}

impl Credentials {
    /// Reads credentials from [PEM or DER](pem), without a deny list. `ca` may hold several certificates
    /// while a CA is being replaced, and `key` several keys while the key is being replaced.
    ///
    /// # Errors
    ///
    /// Any [`CredentialError`] except those about files.
    pub fn from_pem(
        ca: &[u8],
        certificate: &[u8],
        key: &[u8],
    ) -> Result<Credentials, CredentialError> {
        let authorities = parse_authorities(ca)?;
        let chain = parse_chain(certificate)?;
        let key = key_for(&chain, key)?;
        Credentials::of(authorities, chain, key)
    }

    /// Checks that all parts fit together.
    pub(crate) fn of(
        authorities: Vec<CertificateDer<'static>>,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Credentials, CredentialError> {
        let roots = roots_of(&authorities)?;
        check_key(&chain, &key)?;
        let identity = crate::named::identity_of(&chain)?;
        let not_after = verify(&authorities, &chain, &identity)?;
        let terms = authorities
            .iter()
            .filter_map(|der| parsed(der))
            .map(|authority| (authority.subject().as_raw().to_vec(), dates(&authority)))
            .collect();
        let inner = Inner {
            authorities,
            roots: Arc::new(roots),
            terms,
            chain,
            key,
            identity,
            not_after,
        };
        Ok(Credentials {
            inner: Arc::new(inner),
            deny: Arc::default(),
            knows_newcomers: false,
            peers: None,
        })
    }

    /// Reads credentials from three files. The key file may have any mode, as mounted secrets do.
    /// The first [warning](Access::warning) about a mode is logged.
    ///
    /// # Errors
    ///
    /// Any [`CredentialError`].
    pub fn load_files(
        ca: &Path,
        certificate: &Path,
        key: &Path,
    ) -> Result<Credentials, CredentialError> {
        // Clients read their files for each connection.
        static WARNED: Once = Once::new();
        if let Some(warning) = Access::Owner.warning(key) {
            WARNED.call_once(|| tracing::warn!("{warning}"));
        }
        Credentials::from_pem(&read(ca)?, &read(certificate)?, &read(key)?)
    }

    /// Reads the credentials of a node from the [`CREDENTIAL_FILES`] in `dir`, with the deny list
    /// if there is one.
    ///
    /// # Errors
    ///
    /// Any [`CredentialError`].
    pub fn load(dir: &Path) -> Result<Credentials, CredentialError> {
        Credentials::load_with(dir, Access::Owner)
    }

    /// As [`Credentials::load`], with another rule for the permissions of the key file.
    ///
    /// # Errors
    ///
    /// Any [`CredentialError`].
    pub fn load_with(dir: &Path, access: Access) -> Result<Credentials, CredentialError> {
        let [ca, certificate, key, deny] = CREDENTIAL_FILES.map(|name| dir.join(name));
        let (ca, certificate) = (read(&ca)?, read(&certificate)?);
        check_permissions(&key, access)?;
        Credentials::from_pem(&ca, &certificate, &read(&key)?)?.with_deny_file(&deny)
    }

    /// The same credentials with the deny list in a file, if that exists.
    ///
    /// # Errors
    ///
    /// If the file or one of its entries cannot be read.
    pub fn with_deny_file(self, file: &Path) -> Result<Credentials, CredentialError> {
        match read(file) {
            Ok(bytes) => {
                let text = DenyList::text_of(&bytes).map_err(|error| file_error(file, &error))?;
                Ok(self.with_deny_list(DenyList::parse(&text)))
            }
            Err(CredentialError::Missing { .. }) => Ok(self),
            Err(error) => Err(error),
        }
    }

    /// Lets questions pass between a cluster and nodes that have none yet, whose cluster is
    /// [`ClusterId::NONE`](crate::ClusterId::NONE). Both sides need it. They get no link.
    #[must_use]
    pub fn with_newcomers(self) -> Credentials {
        Credentials {
            knows_newcomers: true,
            ..self
        }
    }

    /// The same credentials with another deny list.
    #[must_use]
    pub fn with_deny_list(self, deny: DenyList) -> Credentials {
        Credentials {
            deny: Arc::new(deny),
            ..self
        }
    }

    /// The owner of these credentials.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.inner.identity
    }

    /// The time when the certificate expires, or an intermediate CA that it needs.
    #[must_use]
    pub fn expires(&self) -> SystemTime {
        self.inner.not_after
    }

    /// The certificate itself.
    #[must_use]
    pub fn certificate(&self) -> &CertificateDer<'static> {
        // `of` has checked that there is one.
        &self.inner.chain[0]
    }

    /// The certificates of the trusted authorities; several while one replaces another.
    #[must_use]
    pub fn authorities(&self) -> &[CertificateDer<'static>] {
        &self.inner.authorities
    }

    /// Whether a text is the serial number of a trusted authority.
    #[must_use]
    pub fn has_authority_with_serial(&self, text: &str) -> bool {
        self.authorities().iter().any(|it| has_serial(it, text))
    }

    /// Whether a client's chain is valid at this moment under one of the trusted authorities.
    #[must_use]
    pub fn has_issued(&self, chain: &[CertificateDer<'static>]) -> bool {
        Trusted::Own(self.authorities()).verify_now(chain).is_ok()
    }

    /// Whether a client's chain, which a handshake has verified, fails now for the dates of its
    /// authority. This is quick while all authorities are in force.
    #[must_use]
    pub fn has_outlived_authority(&self, chain: &[CertificateDer<'static>]) -> bool {
        let now = UnixTime::now().as_secs().cast_signed();
        let is_issuer = |name: &[u8]| {
            let mut all = chain.iter().filter_map(|der| parsed(der));
            all.any(|below| below.issuer().as_raw() == name)
        };
        let mut terms = self.inner.terms.iter();
        terms.any(|(name, dates)| !dates.contains(&now) && is_issuer(name))
            && !self.has_issued(chain)
    }

    /// The trusted authority that has issued a client's chain, whether it is in force or not.
    #[must_use]
    pub fn issuer_of(&self, chain: &[CertificateDer<'static>]) -> Option<&CertificateDer<'static>> {
        self.authorities().iter().find(|authority| {
            Trusted::Undated(std::slice::from_ref(authority))
                .verify_now(chain)
                .is_ok()
        })
    }

    /// The names and certificates that are refused.
    #[must_use]
    pub fn deny_list(&self) -> &DenyList {
        &self.deny
    }

    pub(crate) fn roots(&self) -> Arc<RootCertStore> {
        self.inner.roots.clone()
    }

    pub(crate) fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.inner.chain.clone()
    }

    pub(crate) fn key(&self) -> PrivateKeyDer<'static> {
        self.inner.key.clone_key()
    }
}

pub(crate) fn malformed(what: &'static str, reason: impl ToString) -> CredentialError {
    CredentialError::Malformed {
        what,
        reason: reason.to_string(),
    }
}

pub(crate) fn file_error(path: &Path, error: &io::Error) -> CredentialError {
    let path = path.to_owned();
    if error.kind() == io::ErrorKind::NotFound {
        return CredentialError::Missing { path };
    }
    CredentialError::Unreadable {
        path,
        reason: error.to_string(),
        os_error: error.raw_os_error(),
    }
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, CredentialError> {
    fs::read(path).map_err(|error| file_error(path, &error))
}

pub(crate) fn parse_authorities(
    file: &[u8],
) -> Result<Vec<CertificateDer<'static>>, CredentialError> {
    pem::certificates(file).map_err(|error| malformed("CA", error))
}

pub(crate) fn parse_chain(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, CredentialError> {
    pem::chain(file).map_err(|error| malformed("certificate", error))
}

/// The names and keys of all these certificates. [`Trusted`] decides which may vouch for a chain.
pub(crate) fn roots_of(
    authorities: &[CertificateDer<'static>],
) -> Result<RootCertStore, CredentialError> {
    let mut roots = RootCertStore::empty();
    for certificate in authorities {
        roots
            .add(certificate.clone())
            .map_err(|error| malformed("CA", error))?;
    }
    Ok(roots)
}

/// The key in a file that belongs to a certificate, or else the first one.
pub(crate) fn key_for(
    chain: &[CertificateDer<'static>],
    file: &[u8],
) -> Result<PrivateKeyDer<'static>, CredentialError> {
    let mut keys = pem::keys(file).map_err(|error| malformed("key", error))?;
    let fitting = (1..keys.len()).find(|at| check_key(chain, &keys[*at]).is_ok());
    Ok(keys.swap_remove(fitting.unwrap_or(0)))
}

pub(crate) fn signing_key(
    key: &PrivateKeyDer<'_>,
) -> Result<Arc<dyn rustls::sign::SigningKey>, CredentialError> {
    let loaded = provider().key_provider.load_private_key(key.clone_key());
    loaded.map_err(|_| malformed("key", format!("{KEY_KINDS}, and not in PKCS#12")))
}

pub(crate) fn check_key(
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
) -> Result<(), CredentialError> {
    let certified = rustls::sign::CertifiedKey::new(chain.to_vec(), signing_key(key)?);
    match certified.keys_match() {
        Ok(()) => Ok(()),
        Err(rustls::Error::InconsistentKeys(_)) => Err(CredentialError::KeyMismatch),
        Err(error) => {
            let advice = crate::verifier::cause(&error).and_then(advice);
            let reason = advice.map_or_else(|| error.to_string(), str::to_owned);
            Err(malformed("certificate", reason))
        }
    }
}

/// Verifies the certificate as the other side will, and returns its end. The dates of the CAs are
/// left to that side, because they count by what its own file has.
fn verify(
    roots: &[CertificateDer<'static>],
    chain: &[CertificateDer<'static>],
    identity: &Identity,
) -> Result<SystemTime, CredentialError> {
    let verified = Trusted::Undated(roots).verify_now(chain);
    verified.map_err(|error| verify_error(error, identity, unfit_issuer(chain, roots)))?;
    crate::chain::end(chain, Some(roots))
        .ok_or_else(|| malformed("certificate", "its dates cannot be read"))
}

/// What to do about a chain that OpenSSL may take, and the TLS library does not.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "other errors need no advice"
)]
pub(crate) fn advice(error: &webpki::Error) -> Option<&'static str> {
    use webpki::Error;
    Some(match error {
        Error::NameConstraintViolation => {
            "a name constraint of a CA forbids it, as does every constraint on URIs or directory \
             names: use a CA without those, and restrict the names in its policy"
        }
        Error::UnsupportedCertVersion => {
            "its certificate has X.509 version 1: sign it again with an extension, as with \
             openssl x509 -req -extfile"
        }
        Error::UnsupportedSignatureAlgorithmContext(_)
        | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => UNSUPPORTED_SIGNATURE,
        Error::UnsupportedCriticalExtension => {
            "its chain has a critical extension that is not supported, such as certificatePolicies: \
             sign it again without the word critical there"
        }
        Error::CaUsedAsEndEntity => {
            "it is that of a CA: sign it again with basicConstraints=CA:false"
        }
        _ => return None,
    })
}

fn verify_error(
    error: webpki::Error,
    identity: &Identity,
    unfit: Option<String>,
) -> CredentialError {
    let identity = identity.clone();
    if let webpki::Error::CertExpired { not_after, .. } = error {
        return CredentialError::Expired {
            identity,
            not_after: system_time(not_after),
        };
    }
    if let webpki::Error::CertNotValidYet { not_before, .. } = error {
        return CredentialError::NotYetValid {
            identity,
            not_before: system_time(not_before),
        };
    }
    CredentialError::NotSignedByCa {
        identity,
        reason: advice(&error)
            .map(str::to_owned)
            .or(unfit)
            .unwrap_or_else(|| error.to_string()),
    }
}

fn system_time(time: UnixTime) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(time.as_secs())
}

/// Names of nodes and clients, and serial numbers of certificates, that are refused.
///
/// One entry per line; `#` begins a comment. A serial number is hexadecimal, with or without
/// colons.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DenyList {
    lines: std::collections::BTreeSet<String>,
}

impl DenyList {
    /// Parses a deny list. Any text is valid.
    #[must_use]
    pub fn parse(text: &str) -> DenyList {
        let entry = |line: &str| line.split('#').next().unwrap_or_default().trim().to_owned();
        DenyList {
            lines: text
                .lines()
                .map(entry)
                .filter(|line| !line.is_empty())
                .collect(),
        }
    }

    /// The text of a deny file, unless an entry is garbled and so would refuse nobody.
    #[doc(hidden)]
    pub fn text_of(file: &[u8]) -> io::Result<String> {
        let decoded = crate::text::decode(file);
        let text = decoded.without_marks();
        // UTF-8 that was appended to UTF-16 loses its newlines, and reads as letters of other scripts.
        let newlines = file.iter().filter(|byte| **byte == b'\n').count();
        let is_mixed = text.contains('\0') || text.matches('\n').count() < newlines;
        let is_garbled =
            |entry: &str| entry.contains('\u{fffd}') || decoded.is_utf16 && !entry.is_ascii();
        if is_mixed || DenyList::parse(&text).entries().any(is_garbled) {
            let why =
                "it mixes encodings, or has an entry with invalid bytes; save all of it as UTF-8";
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        Ok(text)
    }

    /// Number of entries in the list.
    #[must_use]
    pub fn len(&self) -> usize {
        self.lines.len()
    }

    /// Whether the list refuses no certificate.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// The names and serial numbers, in order.
    pub fn entries(&self) -> impl Iterator<Item = &str> {
        self.lines.iter().map(String::as_str)
    }

    /// Whether the list has exactly this entry.
    #[must_use]
    pub fn contains(&self, entry: &str) -> bool {
        self.lines.contains(entry)
    }

    /// Whether the list refuses this certificate, by name or by serial number.
    #[must_use]
    pub fn denies(&self, identity: &Identity, certificate: &CertificateDer<'_>) -> bool {
        if self.lines.is_empty() {
            return false;
        }
        if self.lines.contains(identity.name()) {
            return true;
        }
        match serial_of(certificate) {
            Some(serial) => self.lines.iter().any(|line| normal_serial(line) == serial),
            // Certificates are verified before they get here. One that still cannot be parsed is
            // refused.
            None => true,
        }
    }
}

/// The serial number of a certificate in hexadecimal digits, as in a deny list; `None` if the bytes
/// are not a certificate.
#[must_use]
pub fn serial_of(certificate: &CertificateDer<'_>) -> Option<String> {
    Some(hex(parsed(certificate)?.raw_serial()))
}

/// Whether a text is the serial number of a certificate, in any spelling of a deny list.
pub(crate) fn has_serial(certificate: &CertificateDer<'_>, text: &str) -> bool {
    serial_of(certificate) == Some(normal_serial(text))
}

/// A serial number without leading zeros: the leading 00 of a positive DER integer is often left
/// out in print.
pub(crate) fn hex(serial: &[u8]) -> String {
    hex::encode(serial).trim_start_matches('0').to_owned()
}

pub(crate) fn normal_serial(line: &str) -> String {
    let digits: String = line
        .chars()
        .filter(|c| *c != ':')
        .map(|c| c.to_ascii_lowercase())
        .collect();
    digits.trim_start_matches('0').to_owned()
}

#[cfg(test)]
#[cfg(feature = "pki")]
mod tests {
    use super::*;
    use crate::identity::ClusterId;
    use crate::pki::Authority;

    #[test]
    fn serial_numbers_are_denied_in_every_usual_spelling_and_nobody_else_is() {
        let authority = Authority::create(ClusterId(1), "test", 9).unwrap();
        let issued = authority.issue_client("ops", 9).unwrap();
        let other = authority.issue_client("ops2", 9).unwrap();
        let parse = |pem: &str| crate::pki::read_certificate(pem).unwrap();
        let (certificate, other) = (parse(&issued.cert_pem), parse(&other.cert_pem));
        let identity = Identity::from_certificate(&certificate).unwrap();
        let serial = hex(webpki::EndEntityCert::try_from(&certificate)
            .unwrap()
            .serial());
        let padded = if serial.len() % 2 == 1 {
            format!("0{serial}")
        } else {
            serial.clone()
        };
        let pairs: Vec<&str> = (0..padded.len() / 2)
            .map(|at| &padded[2 * at..2 * at + 2])
            .collect();
        for line in [
            serial.clone(),
            format!("00{padded}"),
            pairs.join(":"),
            padded.to_uppercase(),
            "ops # gone".to_owned(),
        ] {
            let deny = DenyList::parse(&format!("someone\n{line}\n"));
            assert!(deny.denies(&identity, &certificate), "{line}");
        }
        let deny = DenyList::parse(&serial);
        assert!(!deny.denies(&Identity::from_certificate(&other).unwrap(), &other));
        assert!(!DenyList::default().denies(&identity, &certificate));
    }
}
