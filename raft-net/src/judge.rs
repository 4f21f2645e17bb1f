//! Lets the application decide for how long the certificate of a client counts.

use std::time::Duration;

use rustls_pki_types::CertificateDer;

/// See [`Endpoint::judge_clients`](crate::Endpoint::judge_clients).
pub(crate) type Judge = Box<dyn Fn(&[CertificateDer<'static>]) -> Verdict + Send + Sync>;

/// What the application says about a chain that a handshake has verified.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// The client is served. The endpoint asks again after this time, or at a reload.
    ValidFor(Duration),
    /// The client is refused with [`Refusal::Denied`](crate::Refusal::Denied).
    Denied,
    /// The connection is closed with this reason. The client may dial again with a new certificate.
    Ended(String),
}
