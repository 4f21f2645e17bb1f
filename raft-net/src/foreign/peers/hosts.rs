//! An ordinary certificate names no member, so it must be valid for the host of one. With other
//! kinds of credentials these checks always pass.

use super::Peers;
use crate::Credentials;
use crate::addresses::canonical;
use crate::endpoint::Shared;
use crate::foreign::rules::is_valid_for;
use crate::limits::QUICK_LOOKUP;
use crate::tls::peer_certificate;

/// Whether the other end may be the node that is listed at `address`, which is `HOST:PORT`.
pub(crate) fn is_for(
    credentials: &Credentials,
    connection: &quinn::Connection,
    address: &str,
) -> bool {
    let Some(Peers::Certified(..)) = credentials.peers.as_deref() else {
        return true;
    };
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    peer_certificate(connection).is_ok_and(|it| is_valid_for(&it, host))
}

/// Whether the certificate and the origin of a dialler fit one of these addresses.
pub(crate) async fn is_from(
    shared: &Shared,
    connection: &quinn::Connection,
    addresses: &[String],
) -> bool {
    let credentials = shared.tls.load().credentials.clone();
    let Some(Peers::Certified(tls, _)) = credentials.peers.as_deref() else {
        return true;
    };
    let remote = canonical(connection.remote_address());
    for address in addresses
        .iter()
        .filter(|it| is_for(&credentials, connection, it))
    {
        if !tls.checks_origin || is_for(&credentials, connection, &remote.to_string()) {
            return true;
        }
        let found = shared.lookups.resolve(address, QUICK_LOOKUP).await;
        if found
            .iter()
            .flatten()
            .any(|it| canonical(*it).ip() == remote.ip())
        {
            return true;
        }
    }
    false
}
