//! The client that a certificate stands for.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use kvd_api::auth::{CertifiedKey, Principal, Role};
use kvd_api::rights::{NAME_BYTES_MAX, ROOT};
use raft_net::pki::{CertificateFacts, Validity};
use raft_net::{CertificateDer, Identity};

use super::{Gate, Invalid, Proof, Visitor};

/// The certificate of a client.
#[derive(Debug)]
pub(in crate::node) struct Certified {
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(in crate::node) serial: String,
    pub(in crate::node) validity: Validity,
    pub(super) is_foreign: bool,
}

impl Certified {
    /// A certificate is still valid during its last second.
    pub(super) fn has_expired(&self) -> bool {
        self.validity.not_after + Duration::from_secs(1) <= SystemTime::now()
    }
}

impl Gate {
    /// What a chain proves at the etcd port. If its CA is that of the cluster and in
    /// `etcd.client_ca` too, a URI name of kvd goes before the common name.
    pub(in crate::node) fn proof_of<'a>(&self, chain: &'a [CertificateDer<'static>]) -> Proof<'a> {
        let has_uri = || CertificateFacts::of(&chain[0]).is_ok_and(|it| it.uri.is_some());
        if self.endpoint.credentials().has_issued(chain)
            && (has_uri() || !self.foreign.borrow().has_issued(chain))
        {
            Proof::Certificate(chain)
        } else {
            Proof::ForeignCertificate(chain)
        }
    }

    pub(super) fn owner(
        &self,
        chain: &[CertificateDer<'static>],
        is_foreign: bool,
    ) -> Result<Arc<Visitor>, Invalid> {
        let known = self.seen.lock().find(chain, is_foreign);
        // The trusted CAs decide about the end of a chain, and they may have changed.
        let known = known.filter(|it| !it.certificate.iter().any(Certified::has_expired));
        let visitor = known
            .map_or_else(|| self.read(chain, is_foreign), Ok)
            .map_err(Invalid::Certificate)?;
        if is_foreign {
            self.endpoint
                .note_foreign_client(visitor.principal.user(), &chain[0]);
        }
        Ok(visitor)
    }

    fn read(
        &self,
        chain: &[CertificateDer<'static>],
        is_foreign: bool,
    ) -> Result<Arc<Visitor>, String> {
        let credentials = self.endpoint.credentials();
        let facts = if is_foreign {
            CertificateFacts::of_chain(chain, self.foreign.borrow().authorities())
        } else {
            CertificateFacts::of_chain(chain, credentials.authorities())
        };
        let facts = facts.map_err(|error| error.to_string())?;
        // The issuer decides: a foreign authority can write any identity into a certificate.
        let user = if is_foreign {
            self.check_foreign(chain, &facts)?;
            let name = self.foreign.borrow().name_of(&chain[0]);
            foreign_user(name.as_ref().unwrap_or(&facts.common_name))?
        } else {
            self.own_user(&chain[0])?
        };
        let key = CertifiedKey::new(&facts.key_fingerprint, facts.validity.not_before);
        let visitor = Arc::new(Visitor {
            principal: user.with_certificate(&facts.serial, key),
            certificate: Some(Certified {
                chain: chain.to_vec(),
                serial: facts.serial,
                validity: facts.validity,
                is_foreign,
            }),
        });
        self.seen.lock().add(&chain[0], &visitor);
        Ok(visitor)
    }

    /// Refuses the common name of a certificate whose URI would count. Its owner could otherwise
    /// become another user by leaving out an intermediate CA that `etcd.client_ca` has.
    fn check_foreign(
        &self,
        chain: &[CertificateDer<'static>],
        facts: &CertificateFacts,
    ) -> Result<(), String> {
        if facts.uri.is_none() {
            return Ok(());
        }
        let credentials = self.endpoint.credentials();
        let own = CertificateFacts::of(credentials.certificate()).map_err(|it| it.to_string())?;
        let names_cluster =
            own.cluster_name().is_some() && own.cluster_name() == facts.cluster_name();
        if names_cluster
            || credentials.has_issued(&[chain, self.foreign.borrow().authorities()].concat())
        {
            return Err(
                "it has a URI name of kvd, so its chain must lead to the cluster's CA".into(),
            );
        }
        Ok(())
    }

    fn own_user(&self, certificate: &CertificateDer<'_>) -> Result<Principal, String> {
        match Identity::from_certificate(certificate).map_err(|error| error.to_string())? {
            other
                if !self
                    .endpoint
                    .credentials()
                    .shares_cluster(&other, certificate) =>
            {
                Err("it belongs to another cluster".to_owned())
            }
            Identity::Client { name, .. } => Ok(Principal::new(Role::Client, name)),
            Identity::Admin { name, .. } => Ok(Principal::new(Role::Admin, name)),
            Identity::Node { .. } => Err("it is that of a node; use one of a client".to_owned()),
        }
    }
}

/// The user with this common name. `root` is an administrator, as in etcd. Without a name, the
/// caller is trusted, but no user.
fn foreign_user(name: &str) -> Result<Principal, String> {
    if name.is_empty() {
        return Ok(Principal::new(Role::Http, "(unnamed)"));
    }
    if name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(format!(
            "its common name has a control character or more than {NAME_BYTES_MAX} bytes"
        ));
    }
    Ok(Principal::new(
        if name == ROOT {
            Role::Admin
        } else {
            Role::Client
        },
        name,
    ))
}
