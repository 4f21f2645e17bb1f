//! Reads certificates, private keys and revocation lists, in PEM or DER, as people save them.
//!
//! A file gives every block of the wanted kind, or an error. Other kinds and text may stand beside
//! them, and a line that begins with `#` is a comment. Common readers skip what they do not
//! understand, which would drop a revocation list without a word.

pub(crate) mod der;
pub(crate) mod sections;

use std::path::Path;
use std::{fs, io};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};

use self::sections::{BEGIN, checked_sections};
use crate::text::decode;

/// How a PEM file begins in a Secret of Kubernetes.
const BEGIN_IN_BASE64: &str = "LS0tLS1CRUdJTi";

/// Why a file is refused. No variant has room for a part of the file, which may be a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PemError {
    /// The file has nothing of the wanted kind.
    #[error("no {0} in PEM or DER form")]
    Missing(&'static str),
    /// A block lacks its first or its last line.
    #[error("a PEM block is cut off, has lost its newlines, or has a damaged BEGIN or END line")]
    Cut,
    /// A block is not what its first line says.
    #[error(
        "PEM block {0} is damaged, or is not what its BEGIN line says; openssl can write it anew"
    )]
    Damaged(usize),
    /// The file is neither text nor DER of known kinds.
    #[error(
        "it has DER that is cut off, encrypted or beside text, or other binary data such as PKCS#7; openssl can write it as PEM"
    )]
    Binary,
    /// A block is in another encoding than the start of the file.
    #[error("it mixes encodings, or is UTF-16 without a byte order mark; save all of it as UTF-8")]
    Encoding,
    /// The data of a block stands outside all blocks.
    #[error(
        "it has base64 outside its PEM blocks; mend the BEGIN and END lines around that, or decode a value from Kubernetes with base64 -d"
    )]
    Stray,
    /// A key needs a password.
    #[error("the key is encrypted; openssl pkey writes it without a password")]
    Encrypted,
    /// A block cannot be read, and may have something of the wanted kind.
    #[error(
        "PEM block {0} is no plain certificate, key or revocation list; convert it with openssl x509, crl or pkcs7 -print_certs"
    )]
    Unknown(usize),
}

/// What a block has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Certificate,
    Key,
    RevocationList,
    Other,
}

impl Kind {
    fn of(label: &str) -> Kind {
        match label {
            "CERTIFICATE" => Kind::Certificate,
            "X509 CRL" => Kind::RevocationList,
            _ if label.ends_with("PRIVATE KEY") => Kind::Key,
            _ => Kind::Other,
        }
    }
}

/// All certificates, in the order of the file.
///
/// # Errors
///
/// If the file has no certificate, is damaged, or has a block of an unknown kind.
pub fn certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, PemError> {
    all_of(file, Kind::Certificate, "certificate")
}

/// All certificates: that of the owner first, then its issuers, then the rest.
///
/// # Errors
///
/// As for [`certificates`].
pub fn chain(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, PemError> {
    certificates(file).map(crate::chain::in_order)
}

/// All private keys.
///
/// # Errors
///
/// If the file has no key, is damaged, or has an encrypted key or a block of an unknown kind.
pub fn keys(file: &[u8]) -> Result<Vec<PrivateKeyDer<'static>>, PemError> {
    all_of(file, Kind::Key, "private key")
}

/// All revocation lists.
///
/// # Errors
///
/// If the file has no list, is damaged, or has a block of an unknown kind.
pub fn revocation_lists(
    file: &[u8],
) -> Result<Vec<CertificateRevocationListDer<'static>>, PemError> {
    all_of(file, Kind::RevocationList, "X509 CRL")
}

fn all_of<T: TryFrom<Vec<u8>>>(
    file: &[u8],
    wanted: Kind,
    name: &'static str,
) -> Result<Vec<T>, PemError> {
    let text = text(file)?;
    let mut all = Vec::new();
    for (number, section) in (1..).zip(checked_sections(&text)?) {
        let der = section.der().unwrap_or_default();
        let kinds = [
            section.kind(),
            der::label(&der).map_or(Kind::Other, Kind::of),
        ];
        if !kinds.contains(&wanted) {
            continue;
        }
        if section.is_encrypted() {
            return Err(PemError::Encrypted);
        }
        let block = T::try_from(der).ok().filter(|_| kinds == [wanted; 2]);
        all.push(block.ok_or(PemError::Damaged(number))?);
    }
    if all.is_empty() {
        return Err(PemError::Missing(name));
    }
    Ok(all)
}

/// A file as text. One without a block is taken as DER, and becomes PEM.
///
/// # Errors
///
/// If the text would lack a block or a value in DER that the file has.
pub fn text(file: &[u8]) -> Result<String, PemError> {
    // Invalid bytes do no harm around the blocks, and make a block itself unreadable.
    let text = decode(file).without_marks();
    let begins = text.matches(BEGIN.trim_end()).count();
    if begins == 0
        && let Some(pem) = der::to_pem(file)
    {
        return Ok(pem);
    }
    if file.contains(&der::INTEGER) || file.contains(&der::OID) {
        return Err(PemError::Binary);
    }
    // Without zero bytes, a BEGIN line is the same in UTF-8 and in both orders of UTF-16.
    let raw = String::from_utf8_lossy(file).replace('\0', "");
    if raw.matches(BEGIN.trim_end()).count() > begins {
        return Err(PemError::Encoding);
    }
    Ok(text)
}

/// Reads a file as [`text`].
///
/// # Errors
///
/// If it cannot be read, or has a part of a block.
pub fn read_to_string(file: impl AsRef<Path>) -> io::Result<String> {
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    let text = text(&fs::read(file)?).map_err(invalid)?;
    checked_sections(&text).map_err(invalid)?;
    Ok(text)
}

/// Whether a text may have a private key, and so must not be printed. People give keys in place of
/// the names of their files.
#[must_use]
pub fn may_have_key(text: &str) -> bool {
    text.contains("PRIVATE KEY-----") || text.contains(BEGIN_IN_BASE64)
}

/// One block in PEM.
pub(crate) fn encode(label: &str, der: &[u8]) -> String {
    const LINE_BYTES: usize = 48;
    let lines = der
        .chunks(LINE_BYTES)
        .map(|it| BASE64_STANDARD.encode(it) + "\n");
    format!(
        "-----BEGIN {label}-----\n{}-----END {label}-----\n",
        lines.collect::<String>()
    )
}
