//! The one place that decides whether a caller is still valid, for every listener and every open
//! connection. The store decides what a valid caller may do.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, SystemTime};

use kvd_api::auth::{ANONYMOUS_ADMIN, Credential, Principal, PrincipalRef, Role};
use kvd_api::control::Callers;
use kvd_api::protocol::Refusal;
use kvd_api::rights::Denials;
use parking_lot::Mutex;
use raft_net::pki::Validity;
use raft_net::{CertificateDer, Endpoint, Foreign, Verdict};
use tokio::sync::watch;

pub(super) use self::certified::Certified;
use self::seen::Seen;
use crate::config::Config;

mod certified;
mod doors;
mod seen;

/// How often a certificate is checked at least. The clock may jump past its end.
const RECHECK_EVERY: Duration = Duration::from_secs(60);

/// What a caller has shown. A test crosses these with all listeners, and with all ways to end them.
#[derive(Clone, Copy, Debug)]
pub enum Proof<'a> {
    /// A chain that a handshake has verified under an authority of the cluster.
    Certificate(&'a [CertificateDer<'static>]),
    /// The same under `etcd.client_ca`.
    ForeignCertificate(&'a [CertificateDer<'static>]),
    /// The right password of this user, or a valid token for it.
    Password(&'a str, Credential),
    /// Nothing, at the HTTP endpoint on loopback.
    PlainHttp,
    /// TLS without a certificate, where `etcd.allow_without_cert` is set.
    AnonymousTls {
        /// `etcd.anonymous_admin`.
        is_admin: bool,
    },
    /// Nothing, where the etcd API is served without TLS.
    PlainEtcd {
        /// `etcd.anonymous_admin`.
        is_admin: bool,
    },
}

/// Whom a proof stands for. [`Gate::check`] says whether it still counts.
#[derive(Debug)]
pub(super) struct Visitor {
    pub(super) principal: Principal,
    pub(super) certificate: Option<Certified>,
}

/// Why a proof does not count.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Invalid {
    #[error("{0}")]
    Revoked(String),
    #[error("certificate refused: {0}")]
    Certificate(String),
}

/// It can be used from any thread.
pub(super) struct Gate {
    pub(super) endpoint: Arc<Endpoint>,
    /// What the etcd listener has loaded.
    pub(super) foreign: watch::Sender<Foreign>,
    /// Why it cannot load its present files.
    pub(super) foreign_failure: Mutex<Option<String>>,
    /// Whether the file of its revocation lists is one of them.
    pub(super) lacks_revocations: AtomicBool,
    denied: Mutex<Denied>,
    seen: Mutex<Seen>,
    doors: Callers,
    /// What the settings of the etcd API give up, for `status`.
    pub(super) warnings: Vec<String>,
}

struct Denied {
    by_cluster: Denials,
    by_file: Denials,
    /// Tells when the file may have changed.
    reloads: watch::Receiver<u64>,
}

impl Gate {
    /// [`Gate::follow`] must come before the first client.
    pub(super) fn new(config: &Config, endpoint: Arc<Endpoint>) -> Arc<Gate> {
        let denied = Denied {
            by_cluster: Denials::default(),
            by_file: Denials::default(),
            reloads: endpoint.reloads(),
        };
        Arc::new(Gate {
            endpoint,
            foreign: watch::Sender::default(),
            foreign_failure: Mutex::default(),
            lacks_revocations: AtomicBool::new(false),
            denied: denied.into(),
            seen: Mutex::default(),
            doors: doors::of(config),
            warnings: doors::warnings(config),
        })
    }

    /// Takes whom the cluster denies, and has all connections checked again.
    pub(super) fn follow(self: &Arc<Gate>, entries: &BTreeSet<String>) {
        self.denied.lock().by_cluster = Denials::of(entries);
        self.judge_again();
    }

    /// Takes what the etcd listener has loaded. Its revocation lists hold at every listener.
    pub(super) fn use_foreign(self: &Arc<Gate>, foreign: Foreign) {
        self.foreign.send_replace(foreign);
        self.judge_again();
    }

    fn judge_again(self: &Arc<Gate>) {
        let gate = Arc::downgrade(self);
        self.endpoint.judge_clients(move |chain| {
            let Some(gate) = gate.upgrade() else {
                return Verdict::Ended("stopping".to_owned());
            };
            match gate.enter(Proof::Certificate(chain)) {
                Ok(visitor) => Verdict::ValidFor(gate.time_to_recheck(&visitor)),
                Err(Invalid::Revoked(_)) => Verdict::Denied,
                Err(_) if gate.foreign.borrow().has_revoked(chain) => Verdict::Denied,
                Err(invalid) => Verdict::Ended(invalid.to_string()),
            }
        });
    }

    /// The caller with this proof, if it counts at this moment.
    pub(super) fn enter(&self, proof: Proof<'_>) -> Result<Arc<Visitor>, Invalid> {
        let visitor = self.identify(proof)?;
        self.check(&visitor).map(|()| visitor)
    }

    /// The caller with this proof, whether it counts or not.
    pub(super) fn identify(&self, proof: Proof<'_>) -> Result<Arc<Visitor>, Invalid> {
        let principal = match proof {
            Proof::Certificate(chain) => return self.owner(chain, false),
            Proof::ForeignCertificate(chain) => return self.owner(chain, true),
            Proof::Password(user, password) => {
                Principal::new(Role::Client, user).with_credential(password)
            }
            Proof::PlainHttp => nobody().with_credential(Credential::PlainHttp),
            Proof::PlainEtcd { is_admin: true } | Proof::AnonymousTls { is_admin: true } => {
                Principal::new(Role::Admin, ANONYMOUS_ADMIN)
            }
            Proof::PlainEtcd { is_admin: false } | Proof::AnonymousTls { is_admin: false } => {
                nobody()
            }
        };
        Ok(Arc::new(Visitor {
            principal,
            certificate: None,
        }))
    }

    /// Checks whether a proof still counts.
    pub(super) fn check(&self, visitor: &Visitor) -> Result<(), Invalid> {
        let admitted = self.admit(visitor.principal.borrowed());
        let Some(
            certified @ Certified {
                chain, is_foreign, ..
            },
        ) = &visitor.certificate
        else {
            return admitted;
        };
        admitted.map_err(|why| Invalid::Revoked(format!("certificate refused: {why}")))?;
        let why = if certified.has_expired() {
            "it has expired, or an intermediate CA has"
        } else if !is_foreign && self.endpoint.is_retired(chain) {
            "its authority was retired"
        } else if !is_foreign && self.endpoint.credentials().has_outlived_authority(chain) {
            "its authority has expired"
        } else if *is_foreign && !self.foreign.borrow().has_issued(chain) {
            raft_net::NO_VALID_ISSUER
        } else if *is_foreign && !self.foreign.borrow().allows_host_of(&chain[0]) {
            "it has no name of --client-cert-allowed-hostname or of allowed-cn"
        } else if self.foreign.borrow().has_revoked(chain) {
            "it is on the revocation list of its authority"
        } else {
            return Ok(());
        };
        Err(Invalid::Certificate(why.to_owned()))
    }

    /// The quick part of [`Gate::check`]: revocations and the deny file.
    pub(super) fn admit(&self, who: PrincipalRef<'_>) -> Result<(), Invalid> {
        let mut denied = self.denied.lock();
        if denied.reloads.has_changed().unwrap_or(false) {
            denied.reloads.mark_unchanged();
            denied.by_file = Denials::of(self.endpoint.credentials().deny_list().entries());
        }
        match (denied.by_cluster.find(who), denied.by_file.find(who)) {
            (Some(denial), _) => Err(Invalid::Revoked(denial.explain(who))),
            (None, Some(_)) => Err(Invalid::Revoked(format!("{who} is on the deny list"))),
            (None, None) => Ok(()),
        }
    }

    /// Whether a caller gets only the status. The store may not know that yet, after a start.
    pub(super) fn is_closed_to(&self, who: PrincipalRef<'_>) -> bool {
        self.denied.lock().by_cluster.is_closed_to(who)
    }

    /// Waits until a proof does not count any more.
    pub(super) async fn end_of(&self, visitor: &Visitor) -> Invalid {
        let (mut reloads, mut foreign) = (self.endpoint.reloads(), self.foreign.subscribe());
        loop {
            if let Err(invalid) = self.check(visitor) {
                return invalid;
            }
            tokio::select! {
                Ok(()) = reloads.changed() => {}
                Ok(()) = foreign.changed() => {}
                () = tokio::time::sleep(self.time_to_recheck(visitor)) => {}
            }
        }
    }

    /// The time until the certificate ends, or a trusted CA begins or ends.
    fn time_to_recheck(&self, visitor: &Visitor) -> Duration {
        let (credentials, foreign) = (self.endpoint.credentials(), self.foreign.borrow());
        let authorities = credentials
            .authorities()
            .iter()
            .chain(foreign.authorities());
        let dates = authorities
            .flat_map(Validity::of)
            .flat_map(|validity| [validity.not_before, validity.not_after]);
        let own = visitor.certificate.iter().map(|own| own.validity.not_after);
        // A certificate is valid during its last second, and may have been checked in that second.
        let (now, margin) = (SystemTime::now(), Duration::from_secs(2));
        let coming = own.chain(dates.filter(|date| *date + margin > now));
        let left = coming.map(|date| date.duration_since(now).unwrap_or_default());
        left.fold(RECHECK_EVERY, Duration::min) + Duration::from_secs(1)
    }
}

impl From<Invalid> for Refusal {
    fn from(invalid: Invalid) -> Refusal {
        Refusal::NotAuthorised {
            why: invalid.to_string(),
        }
    }
}

/// A caller without a name.
pub(super) fn nobody() -> Principal {
    Principal::new(Role::Http, "http")
}
