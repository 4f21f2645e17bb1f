//! What a certificate needs to sign others. These are the rules of Go, and so of etcd.

use std::ops::RangeInclusive;

use rustls_pki_types::UnixTime;
use x509_parser::prelude::{
    ExtendedKeyUsage, GeneralName, ParsedExtension, X509Certificate, X509Extension, X509Version,
};

use super::Side;
use crate::chain::is_root;

/// Why a certificate signs for nobody, whatever its dates and purposes are.
pub(super) fn flaw(issuer: &X509Certificate<'_>) -> Option<&'static str> {
    // Old roots cannot say that they are CAs.
    let is_old_root = issuer.version() == X509Version::V1 && is_root(issuer);
    let usage = issuer.key_usage();
    if !issuer.is_ca() && !is_old_root {
        Some("it lacks basicConstraints=CA:true")
    } else if !usage.is_ok_and(|found| found.is_none_or(|usage| usage.value.key_cert_sign())) {
        Some("its key usage lacks keyCertSign")
    } else if !is_supported(issuer) {
        Some("it has a critical extension that is not supported")
    } else {
        None
    }
}

/// Why a CA that is not trusted itself signs for nobody. webpki knows no policies.
pub(super) fn flaw_of_intermediate(issuer: &X509Certificate<'_>) -> Option<&'static str> {
    let is_plain = issuer
        .policy_constraints()
        .is_ok_and(|found| found.is_none_or(|own| own.value.require_explicit_policy.is_none()));
    flaw(issuer).or((!is_plain).then_some("it requires a policy"))
}

/// Whether a certificate may sign for this side, whatever its dates are.
pub(crate) fn may_sign(issuer: &X509Certificate<'_>, side: Side) -> bool {
    flaw(issuer).is_none() && has_purpose(issuer, side)
}

/// Whether the extended key usage, if there is one, includes this side.
pub(super) fn has_purpose(certificate: &X509Certificate<'_>, side: Side) -> bool {
    let allows = |purposes: &ExtendedKeyUsage<'_>| match side {
        Side::Client => purposes.any || purposes.client_auth,
        Side::Server => purposes.any || purposes.server_auth,
    };
    let extension = certificate.extended_key_usage();
    extension.is_ok_and(|found| found.is_none_or(|purposes| allows(purposes.value)))
}

/// Whether the path length of a CA allows so many intermediate CAs below it.
pub(super) fn allows_below(issuer: &X509Certificate<'_>, intermediates: usize) -> bool {
    issuer.basic_constraints().is_ok_and(|found| {
        let limit = found.and_then(|constraints| constraints.value.path_len_constraint);
        limit.is_none_or(|limit| intermediates <= limit as usize)
    })
}

/// The first and the last second of a certificate, since 1970.
pub(crate) fn dates(certificate: &X509Certificate<'_>) -> RangeInclusive<i64> {
    let validity = certificate.validity();
    validity.not_before.timestamp()..=validity.not_after.timestamp()
}

pub(super) fn is_current(certificate: &X509Certificate<'_>, time: UnixTime) -> bool {
    dates(certificate).contains(&time.as_secs().cast_signed())
}

/// Whether all critical extensions of a certificate are understood.
pub(super) fn is_supported(certificate: &X509Certificate<'_>) -> bool {
    certificate.extensions().iter().all(is_understood)
}

/// Whether an extension is not critical, or one that Go handles.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "all other extensions are unknown"
)]
fn is_understood(extension: &X509Extension<'_>) -> bool {
    let are_usual = |names: Vec<&GeneralName<'_>>| {
        use GeneralName::{DNSName, IPAddress, RFC822Name, URI};
        let is_usual = |name: &&GeneralName<'_>| {
            matches!(name, DNSName(_) | IPAddress(_) | RFC822Name(_) | URI(_))
        };
        !names.is_empty() && names.iter().all(is_usual)
    };
    !extension.critical
        || match extension.parsed_extension() {
            ParsedExtension::SubjectAlternativeName(own) => {
                are_usual(own.general_names.iter().collect())
            }
            ParsedExtension::NameConstraints(all) => {
                let subtrees = all.permitted_subtrees.iter().chain(&all.excluded_subtrees);
                are_usual(subtrees.flatten().map(|subtree| &subtree.base).collect())
            }
            ParsedExtension::BasicConstraints(_)
            | ParsedExtension::KeyUsage(_)
            | ParsedExtension::ExtendedKeyUsage(_)
            | ParsedExtension::CRLDistributionPoints(_)
            | ParsedExtension::CertificatePolicies(_)
            | ParsedExtension::PolicyMappings(_)
            | ParsedExtension::PolicyConstraints(_)
            | ParsedExtension::InhibitAnyPolicy(_) => true,
            _ => false,
        }
}
