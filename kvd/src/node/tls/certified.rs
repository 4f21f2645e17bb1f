//! The client that a certificate stands for.

use std::sync::Arc;
use std::time::Duration;

use kvd_api::auth::Principal;
use raft_net::{CertificateDer, serial_of};

use crate::node::clients::principal_of;

/// The refusal of a caller without a certificate.
pub(crate) const NO_CERTIFICATE: &str = "a client certificate is required\n";

/// How long a connection stays after its certificate was refused. Its requests are told the reason.
const LAST_WORDS: Duration = Duration::from_secs(5);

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
    let serial = serial_of(certificate).ok_or(NO_CERTIFICATE)?;
    principal_of(&identity, &serial).ok_or_else(|| {
        "certificate refused: it is that of a node; use one of a client\n".to_owned()
    })
}

/// Waits until the connection of a chain is to be closed, because the chain is refused.
pub(crate) async fn dismissal(
    endpoint: Arc<raft_net::Endpoint>,
    chain: Vec<CertificateDer<'static>>,
) {
    let mut reloads = endpoint.reloads();
    loop {
        if certified(&endpoint, &chain).is_err() {
            return tokio::time::sleep(LAST_WORDS).await;
        }
        // The sender is a part of the endpoint.
        let _ = reloads.changed().await;
    }
}
