//! The order and the end of a chain of certificates.

use std::cmp::Reverse;
use std::time::{Duration, SystemTime};

use rustls_pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::time::ASN1Time;

use crate::issuers::Trusted;

pub(crate) fn parsed(der: &[u8]) -> Option<X509Certificate<'_>> {
    Some(x509_parser::parse_x509_certificate(der).ok()?.1)
}

/// Whether a certificate is that of a node or a client. Old roots do not say that they are CAs.
pub(crate) fn is_leaf(der: &[u8]) -> bool {
    parsed(der).is_some_and(|it| !it.is_ca() && !is_root(&it))
}

/// Whether a certificate is only for servers, or only for clients.
pub(crate) fn lacks_purpose(der: &[u8]) -> bool {
    parsed(der).is_some_and(|parsed| {
        matches!(parsed.extended_key_usage(), Ok(Some(it)) if !it.value.server_auth || !it.value.client_auth)
    })
}

pub(crate) fn is_root(certificate: &X509Certificate<'_>) -> bool {
    has_signed(certificate, certificate)
}

pub(crate) fn has_signed(issuer: &X509Certificate<'_>, below: &X509Certificate<'_>) -> bool {
    use x509_parser::error::X509Error::SignatureVerificationError;
    // With an algorithm that the library lacks, the name decides.
    issuer.subject().as_raw() == below.issuer().as_raw()
        && below.verify_signature(Some(issuer.public_key())) != Err(SignatureVerificationError)
}

/// The places of a certificate, of its issuer, and so on. Of two issuers the first counts.
pub(crate) fn path(all: &[CertificateDer<'_>], first: usize) -> Vec<usize> {
    let all: Vec<_> = all.iter().map(|it| parsed(it)).collect();
    let mut path = vec![first];
    while let Some(below) = all[path[path.len() - 1]].as_ref().filter(|it| !is_root(it)) {
        // CAs may have signed each other.
        let mut others = (0..all.len()).filter(|at| !path.contains(at));
        match others.find(|at| all[*at].as_ref().is_some_and(|it| has_signed(it, below))) {
            Some(issuer) => path.push(issuer),
            None => break,
        }
    }
    path
}

/// The first leaf, its issuers, and the rest. Without a leaf the order stays.
pub(crate) fn in_order(all: Vec<CertificateDer<'static>>) -> Vec<CertificateDer<'static>> {
    let Some(leaf) = all.iter().position(|it| is_leaf(it)) else {
        return all;
    };
    let mut order = path(&all, leaf);
    order.extend(
        (0..all.len())
            .filter(|at| !order.contains(at))
            .collect::<Vec<_>>(),
    );
    order.into_iter().map(|at| all[at].clone()).collect()
}

/// The last second of the first certificate and of the intermediate CAs that it needs. The dates of
/// a trusted CA do not count here. Without `roots`, all that signs itself is trusted.
pub(crate) fn end(
    chain: &[CertificateDer<'static>],
    roots: Option<&[CertificateDer<'static>]>,
) -> Option<SystemTime> {
    let not_after = |der: &CertificateDer<'_>| Some(system_time(parsed(der)?.validity().not_after));
    let mut chain = chain.to_vec();
    // An intermediate CA may have been renewed for the same key.
    chain
        .get_mut(1..)?
        .sort_by_cached_key(|it| Reverse(not_after(it)));
    let above = match roots {
        _ if chain.len() == 1 => Vec::new(),
        // The sender chooses the chain, so nothing that is unverified may prolong it.
        Some(roots) => Trusted::Undated(roots)
            .verify_now(&chain)
            .unwrap_or_else(|_| chain.clone()),
        None => {
            let path = path(&chain, 0).into_iter().map(|at| chain[at].clone());
            path.filter(|it| parsed(it).is_some_and(|it| !is_root(&it)))
                .collect()
        }
    };
    Some(
        above
            .iter()
            .filter_map(not_after)
            .fold(not_after(&chain[0])?, Ord::min),
    )
}

/// Before 1970 there were no certificates.
pub(crate) fn system_time(time: ASN1Time) -> SystemTime {
    let seconds = u64::try_from(time.timestamp()).unwrap_or_default();
    SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
}
