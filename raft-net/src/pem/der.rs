//! Gives labels to values in DER, by the library that can read them.

use rustls_pki_types::PrivateKeyDer;
use x509_parser::asn1_rs::{Any, FromDer as _};

/// Every certificate, key and list has one of these two tags, and no text has such a byte.
pub(super) const INTEGER: u8 = 0x02;
pub(super) const OID: u8 = 0x06;
const SEQUENCE: u8 = 0x30;

/// The values that follow each other in these bytes, each with its header.
fn values(mut bytes: &[u8]) -> Option<Vec<&[u8]>> {
    let mut all = Vec::new();
    while !bytes.trim_ascii().is_empty() {
        let (rest, _) = Any::from_der(bytes).ok()?;
        all.push(&bytes[..bytes.len() - rest.len()]);
        bytes = rest;
    }
    Some(all)
}

/// The fields of exactly one sequence.
pub(crate) fn fields(der: &[u8]) -> Option<Vec<&[u8]>> {
    match (der, Any::from_der(der).ok()?) {
        ([SEQUENCE, ..], ([], sequence)) => values(sequence.data),
        _ => None,
    }
}

/// The label that a value has in PEM.
pub(super) fn label(der: &[u8]) -> Option<&'static str> {
    // The libraries do not all notice that a value is cut off, or that another follows it.
    fields(der)?;
    if is_certificate(der) {
        return Some("CERTIFICATE");
    }
    if x509_parser::parse_x509_crl(der).is_ok() {
        return Some("X509 CRL");
    }
    match PrivateKeyDer::try_from(der) {
        Ok(PrivateKeyDer::Pkcs1(_)) => Some("RSA PRIVATE KEY"),
        Ok(PrivateKeyDer::Sec1(_)) => Some("EC PRIVATE KEY"),
        Ok(_) => Some("PRIVATE KEY"),
        Err(_) => None,
    }
}

/// Each library takes some certificates that the other refuses.
fn is_certificate(der: &[u8]) -> bool {
    webpki::EndEntityCert::try_from(&der.into()).is_ok()
        || x509_parser::parse_x509_certificate(der).is_ok()
}

/// A file in PEM, if it has nothing but known values in DER.
pub(super) fn to_pem(file: &[u8]) -> Option<String> {
    let block = |der| Some(super::encode(label(der)?, der));
    values(file)?.into_iter().map(block).collect()
}
