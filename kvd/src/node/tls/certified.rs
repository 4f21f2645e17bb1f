//! The client that a certificate stands for.

use kvd_api::auth::Principal;
use raft_net::CertificateDer;

use crate::node::clients::principal_of;

/// The refusal of a caller without a certificate.
pub(crate) const NO_CERTIFICATE: &str = "a client certificate is required\n";

/// The client that owns a verified chain, or why it is refused.
pub(crate) fn certified(
    endpoint: &raft_net::Endpoint,
    chain: &[CertificateDer<'static>],
) -> Result<Principal, String> {
    let certificate = chain.first().ok_or(NO_CERTIFICATE)?;
    if endpoint.is_retired(chain) {
        return Err("certificate refused: its authority was retired\n".to_owned());
    }
    let identity = endpoint.owner(certificate);
    let identity = identity.map_err(|error| format!("certificate refused: {error}\n"))?;
    principal_of(&identity).ok_or_else(|| {
        "certificate refused: it is that of a node; use one of a client\n".to_owned()
    })
}
