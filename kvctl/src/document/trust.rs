//! The authorities that nodes trust, as `cert list` and `health` print them.

use schemars::JsonSchema;
use serde::Serialize;

/// What the nodes report about their CAs.
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct TrustReport {
    /// Each CA that some node trusts.
    pub(crate) authorities: Vec<AuthorityTrusted>,
    /// The nodes that run an older release, or did not answer.
    pub(crate) unknown: Vec<String>,
    /// Where the nodes differ from each other or from the user's `ca.pem`; for people.
    pub(crate) warnings: Vec<String>,
}

/// A CA that nodes trust.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AuthorityTrusted {
    /// Its common name.
    pub(crate) name: String,
    /// The SHA-256 of its public key, in hexadecimal digits.
    pub(crate) fingerprint: String,
    /// `cluster`, or `etcd.client_ca` for a CA of that setting.
    pub(crate) used_for: &'static str,
    /// The names of the nodes that trust it.
    pub(crate) nodes: Vec<String>,
}
