//! Describes certificate authorities, so that those of nodes and files can be compared.

use std::collections::BTreeSet;

use kvd_api::health::TrustedAuthority;
use raft_net::CertificateDer;
use raft_net::pki::CertificateFacts;

/// The authorities with these certificates, each one once. A certificate whose facts cannot be read
/// may be trusted all the same, so it is listed too.
#[must_use]
pub fn described(certificates: &[CertificateDer<'_>]) -> BTreeSet<TrustedAuthority> {
    let describe = |certificate| match CertificateFacts::of(certificate) {
        Ok(facts) => TrustedAuthority::new(&facts.common_name, facts.key_fingerprint),
        Err(_) => TrustedAuthority::new("unreadable", String::new()),
    };
    certificates.iter().map(describe).collect()
}
