//! Peers with ordinary certificates, or with none. See `docs/dev/design/033`.
//!
//! Over QUIC such a node shows its ordinary chain, and then the certificate of its credentials as a
//! [claim](crate::named). The CA of those credentials counts for nothing there, and no client is served.

pub(crate) mod hosts;
mod verifier;

use std::path::PathBuf;
use std::sync::Arc;

use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::Foreign;
use super::rules::PortRules;
use crate::chain::lacks_purpose;
use crate::credentials::malformed;
use crate::named::identity_of;
use crate::verifier::version_1::Version1;
use crate::{Access, CredentialError, Credentials, Identity, IdentityError};

/// The files and rules of peers with ordinary certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerTls {
    /// The trusted CAs.
    pub ca: PathBuf,
    /// The node's certificate, for both directions.
    pub certificate: PathBuf,
    /// Its key.
    pub key: PathBuf,
    /// Revocation lists.
    pub revoked: Option<PathBuf>,
    /// A certificate needs one of these common names, if there are any.
    pub names: Vec<String>,
    /// The same for hosts.
    pub hosts: Vec<String>,
    /// Whether a peer must dial from its listed host, or from an IP address in its certificate.
    pub checks_origin: bool,
}

#[derive(Debug)]
pub(crate) enum Peers {
    Anybody,
    Certified(Box<PeerTls>, Foreign),
}

impl Peers {
    fn load(tls: &PeerTls) -> Result<Peers, CredentialError> {
        let rules = PortRules {
            has_tls12: false,
            has_tls13: true,
            suites: Vec::new(),
            client_hosts: tls.hosts.clone(),
        };
        let mut files = Foreign::exclusive(rules)
            .with_client_names(&tls.names)
            .with_authorities(&tls.ca)?
            .with_certificate(&tls.certificate, &tls.key, Access::Any)?;
        let own = files.own.as_ref().expect("it was just read");
        check(&files, &own.chain).map_err(|why| malformed("peers", why))?;
        // After that check: a list must also count if it has the node's own certificate.
        if let Some(file) = &tls.revoked {
            files = files.with_revocation_lists(file)?;
        }
        Ok(Peers::Certified(tls.clone().into(), files))
    }

    /// The node that a chain claims to be, if the chain may be that of a peer.
    fn owner(&self, chain: &[CertificateDer<'_>]) -> Result<Identity, &'static str> {
        let (claim, issued) = chain.split_last().ok_or("it shows no certificate")?;
        if let Peers::Certified(_, files) = self {
            check(
                files,
                &issued
                    .iter()
                    .map(|it| it.clone().into_owned())
                    .collect::<Vec<_>>(),
            )?;
        }
        let claimed = Identity::from_certificate(claim).ok();
        claimed
            .filter(|it| it.node_id().is_some())
            .ok_or("this port serves only nodes")
    }
}

fn check(files: &Foreign, chain: &[CertificateDer<'static>]) -> Result<(), &'static str> {
    let own = chain
        .first()
        .ok_or("one side has certificates for peers, and the other has none")?;
    if Version1::of(own).is_some() {
        Err(
            "the certificate of a peer has X.509 version 1: sign it again with openssl x509 -req -extfile",
        )
    } else if lacks_purpose(own) {
        Err("the certificate of a peer needs the usages serverAuth and clientAuth")
    } else if !files.has_issued(chain) {
        Err(
            "the certificate has expired, or is not valid under the CA for peers; check the dates, usages and critical extensions of its chain",
        )
    } else if files.has_revoked(chain) {
        Err("the certificate is revoked")
    } else if !files.allows_host_of(own) {
        Err("the certificate has none of the allowed names")
    } else {
        Ok(())
    }
}

impl Credentials {
    /// Lets ordinary certificates decide who is a peer. Without `tls`, every node is believed.
    #[doc(hidden)]
    pub fn with_foreign_peers(
        mut self,
        tls: Option<&PeerTls>,
    ) -> Result<Credentials, CredentialError> {
        self.peers = Some(Arc::new(tls.map_or(Ok(Peers::Anybody), Peers::load)?));
        Ok(self)
    }

    /// Reads the revocation lists for peers again, and no other file.
    #[doc(hidden)]
    pub fn with_new_peer_revocations(mut self) -> Result<Credentials, CredentialError> {
        if let Some(Peers::Certified(tls, files)) = self.peers.as_deref()
            && let Some(list) = &tls.revoked
        {
            let files = files.clone().with_revocation_lists(list)?;
            self.peers = Some(Arc::new(Peers::Certified(tls.clone(), files)));
        }
        Ok(self)
    }

    /// Whether a peer has to prove who it is.
    #[doc(hidden)]
    #[must_use]
    pub fn authenticates_peers(&self) -> bool {
        !matches!(self.peers.as_deref(), Some(Peers::Anybody))
    }

    /// The ordinary certificates for peers, if it has any.
    #[doc(hidden)]
    #[must_use]
    pub fn peer_files(&self) -> Option<&Foreign> {
        match self.peers.as_deref()? {
            Peers::Anybody => None,
            Peers::Certified(_, files) => Some(files),
        }
    }

    /// The CAs that sign for peers.
    #[doc(hidden)]
    #[must_use]
    pub fn peer_authorities(&self) -> &[CertificateDer<'static>] {
        match self.peers {
            Some(_) => self.peer_files().map_or(&[], Foreign::authorities),
            None => self.authorities(),
        }
    }

    /// The chain and the key that QUIC shows.
    pub(crate) fn for_quic(&self) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        match self.peers.as_deref() {
            Some(Peers::Certified(_, Foreign { own: Some(own), .. })) => (
                [&own.chain[..], &[self.certificate().clone()]].concat(),
                own.key.clone_key(),
            ),
            _ => (self.chain(), self.key()),
        }
    }

    /// The owner of a chain that a handshake has verified, and the certificate that names its cluster.
    pub(crate) fn owner_of<'a>(
        &self,
        chain: &'a [CertificateDer<'a>],
    ) -> Result<(Identity, &'a CertificateDer<'a>), IdentityError> {
        match &self.peers {
            // The files may have changed since the handshake.
            Some(peers) => Ok((
                peers
                    .owner(chain)
                    .map_err(|why| IdentityError::new(why, "a peer"))?,
                &chain[chain.len() - 1],
            )),
            None => Ok((identity_of(chain)?, &chain[0])),
        }
    }
}
