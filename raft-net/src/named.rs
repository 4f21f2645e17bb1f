//! Certificates that name their cluster, because their CA issues them before there are any ids:
//! `kvd://prod/node`, `kvd://prod/client/NAME` and `kvd://prod/admin/NAME`.
//!
//! Such a node ends its chain with a *claim*, a self-signed certificate with its whole identity.
//! The handshake signs the chain, so the claim comes from the holder of the key.

use rustls_pki_types::{CertificateDer, ServerName};

use crate::Credentials;
use crate::identity::{
    ANY_NODE_NAME, ClusterId, Identity, IdentityError, node_dns_name, split_named, uri_of,
};

pub(crate) fn cluster_name(certificate: &CertificateDer<'_>) -> Option<String> {
    Some(split_named(&uri_of(certificate).ok()?)?.0.to_owned())
}

/// Whether a certificate is for nodes, and has no ids.
pub(crate) fn needs_claim(certificate: &CertificateDer<'_>) -> bool {
    uri_of(certificate).is_ok_and(|uri| matches!(split_named(&uri), Some((_, "node"))))
}

/// The owner of a verified chain.
pub(crate) fn identity_of(chain: &[CertificateDer<'_>]) -> Result<Identity, IdentityError> {
    match chain {
        [own, .., claim] if needs_claim(own) => claimed(own, claim),
        [own, ..] => Identity::from_certificate(own),
        [] => Err(IdentityError::new("nothing", "a certificate chain")),
    }
}

fn claimed(
    own: &CertificateDer<'_>,
    claim: &CertificateDer<'_>,
) -> Result<Identity, IdentityError> {
    let identity = Identity::from_certificate(claim)?;
    if identity.node_id().is_none() {
        return Err(IdentityError::new(&identity.to_string(), "a node"));
    }
    for name in [ANY_NODE_NAME, &node_dns_name(identity.name())] {
        let parsed = webpki::EndEntityCert::try_from(own)
            .ok()
            .zip(ServerName::try_from(name).ok());
        if parsed.is_none_or(|(own, name)| own.verify_is_valid_for_subject_name(&name).is_err()) {
            return Err(IdentityError::new(
                name,
                "among the DNS names of the certificate",
            ));
        }
    }
    Ok(identity)
}

impl Credentials {
    /// Whether the owner of a verified certificate belongs to the same cluster as these credentials.
    #[must_use]
    pub fn shares_cluster(&self, owner: &Identity, certificate: &CertificateDer<'_>) -> bool {
        let name = cluster_name(certificate);
        let lacks_id = |it: &Identity| name.is_some() && it.node_id().is_none();
        let own = self.identity();
        name == cluster_name(self.certificate())
            && (owner.cluster() == own.cluster() || lacks_id(owner) || lacks_id(own))
    }

    /// Whether questions pass between the owner of a verified certificate and this node.
    pub(crate) fn shares_questions(
        &self,
        owner: &Identity,
        certificate: &CertificateDer<'_>,
    ) -> bool {
        let is_newcomer = [owner, self.identity()]
            .map(Identity::cluster)
            .contains(&ClusterId::NONE);
        let has_same_name = cluster_name(certificate) == cluster_name(self.certificate());
        self.shares_cluster(owner, certificate)
            || self.knows_newcomers && is_newcomer && has_same_name
    }

    /// The certificate and its intermediate authorities, without a claim.
    #[must_use]
    pub fn issued_chain(&self) -> Vec<CertificateDer<'static>> {
        let mut chain = self.chain();
        if needs_claim(self.certificate()) {
            chain.pop();
        }
        chain
    }
}
