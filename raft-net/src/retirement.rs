//! Keeps a link through the retirement of the authority under which it was made.
//!
//! A link knows only the certificate of its handshake. Closing it would lose the requests in
//! flight. So the peer may prove in a second handshake that a trusted authority vouches for the same
//! key. If it does not, the link is closed.

use std::sync::Arc;

use rustls_pki_types::CertificateDer;

use crate::dial;
use crate::endpoint::Shared;
use crate::handshake::close_code;
use crate::identity::{Identity, node_dns_name};
use crate::peer::{Link, close};
use crate::tls::peer_chain;

type Chain = Vec<CertificateDer<'static>>;

/// Checks the authority of a link after each reload, until the link is closed for it.
pub(crate) async fn follow(shared: Arc<Shared>, link: Arc<Link>) {
    let mut chain = peer_chain(&link.connection);
    let mut reloads = shared.reloads.subscribe();
    loop {
        if shared.tls.load().is_retired(&chain) {
            match successor(&shared, &link, &chain).await {
                Some(renewed) => chain = renewed,
                None => return shared.tls.load().close_if_retired(&link.connection),
            }
        }
        if reloads.changed().await.is_err() {
            return;
        }
    }
}

/// The chain that the other end of a link shows at this moment, if it is trusted and has the owner
/// and the key of the old one.
async fn successor(shared: &Shared, link: &Link, old: &Chain) -> Option<Chain> {
    let old = old.first()?;
    let owner = Identity::from_certificate(old).ok()?;
    let (remote, name) = (
        link.connection.remote_address(),
        node_dns_name(owner.name()),
    );
    let patience = shared.options.handshake_timeout;
    let dialled = dial::connect(shared, &shared.quinn, remote, &name, patience);
    let connection = dialled.await.ok()?;
    close(&connection, close_code::DONE, "");
    let chain = peer_chain(&connection);
    let new = chain.first()?;
    let tls = shared.tls.load();
    let is_same = tls.owner(new).ok()? == owner && key_of(new)? == key_of(old)?;
    (is_same && !tls.is_retired(&chain)).then_some(chain)
}

fn key_of(certificate: &CertificateDer<'_>) -> Option<Vec<u8>> {
    let parsed = webpki::EndEntityCert::try_from(certificate).ok()?;
    Some(parsed.subject_public_key_info().to_vec())
}
