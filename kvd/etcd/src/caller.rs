//! Who is at the other end of a connection, and whose rights each of its calls has.
//!
//! A token counts before a certificate, but only while auth is on.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use kvd_account::{ALLOWANCE_BYTES, Holder, Kind, Listener};
use kvd_api::access::Access;
use kvd_api::audit::Trail;
use kvd_api::auth::{Operation, Principal, Role};
use kvd_api::profile::Administrators;
use kvd_etcd_proto::{Error, Method};
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::{Code, Status};

use crate::call::{RETRY_PAUSE, User};
use crate::node::LoginFailure;
use crate::profile::{Scope, anybody};
use crate::refusals;
use crate::repetition::passing;
use crate::rules;
use crate::shared::Shared;

/// The memory of a call that has no user yet, with its stream.
const UNPROVEN_BYTES: usize = 18 << 10;

/// How long a login that must not fail waits for a leader.
const LEADER_PATIENCE: Duration = Duration::from_secs(60);

/// How often a connection that has only a token is checked. It is closed after two failures in a
/// row, so that its client has the time to log in again.
pub(crate) const RECHECK_EVERY: Duration = Duration::from_secs(3);

/// Where a connection without a certificate stays until it has shown a password or a token.
pub trait Waiting: Send + Sync + 'static {
    /// A password has arrived. Its check may have to wait for those of other callers.
    fn logs_in(&self);

    /// Finds a lasting slot for the connection. It is called once.
    ///
    /// # Errors
    /// Why there is none. The calls then end as those [beyond the limit](Caller::beyond_limit).
    fn take_place(&self) -> Result<(), String>;

    /// The same for those who count the slots of each user.
    ///
    /// # Errors
    /// As for [`Waiting::take_place`].
    fn take_place_for(&self, _user: &Principal) -> Result<(), String> {
        self.take_place()
    }
}

/// Who is at the other end of a connection.
pub struct Caller {
    from: IpAddr,
    is_tls: bool,
    scope: Scope,
    takes_any_host: bool,
    proof: Proof<Principal>,
    trail: Option<Arc<dyn Trail>>,
}

enum Proof<U> {
    /// A certificate, or a connection on loopback.
    Known(U),
    /// The caller needs a password or a token.
    Missing(Box<dyn Waiting>),
    /// Only the endpoints for probes are served.
    Refused(Status),
}

impl Caller {
    fn new(from: IpAddr, is_tls: bool, proof: Proof<Principal>) -> Caller {
        Caller {
            from,
            is_tls,
            scope: Scope::All,
            takes_any_host: is_tls,
            proof,
            trail: None,
        }
    }

    /// A caller whose calls have the rights of this principal, unless they carry a token.
    pub fn known(principal: Principal, from: IpAddr, is_tls: bool) -> Caller {
        Caller::new(from, is_tls, Proof::Known(principal))
    }

    /// Writes the actions, logins and refusals of the caller into a trail.
    #[must_use]
    pub fn audited(self, trail: Arc<dyn Trail>) -> Caller {
        Caller {
            trail: Some(trail),
            ..self
        }
    }

    /// Serves the metrics whatever name the caller has dialled, as with TLS.
    #[must_use]
    pub fn with_any_host(self) -> Caller {
        Caller {
            takes_any_host: true,
            ..self
        }
    }

    /// Limits what the caller gets from a node with [etcd's flags](crate::Node::flags).
    #[doc(hidden)]
    #[must_use]
    pub fn within(self, scope: Scope) -> Caller {
        Caller { scope, ..self }
    }

    /// A caller with TLS but without a certificate.
    pub fn without_certificate(from: IpAddr, waiting: impl Waiting) -> Caller {
        Caller::new(from, true, Proof::Missing(Box::new(waiting)))
    }

    /// A caller whose certificate is refused for this reason. No token helps it.
    pub fn refused(why: &str, from: IpAddr) -> Caller {
        Caller::new(
            from,
            true,
            Proof::Refused(Status::unauthenticated(format!("kvd: {why}"))),
        )
    }

    /// A caller for whom this node has no room. Its calls end with a code that sends it to another.
    pub fn beyond_limit(why: &str, from: IpAddr, is_tls: bool) -> Caller {
        Caller::new(from, is_tls, Proof::Refused(no_room(why)))
    }
}

/// A [`Caller`] while its connection is served.
pub(crate) struct Peer {
    shared: Arc<Shared>,
    pub(crate) holder: Arc<Holder>,
    pub(crate) from: IpAddr,
    pub(crate) is_tls: bool,
    pub(crate) scope: Scope,
    pub(crate) takes_any_host: bool,
    pub(crate) trail: Option<Arc<dyn Trail>>,
    proof: Proof<Arc<User>>,
    /// The result of [`Waiting::take_place`].
    slot: OnceLock<Result<(), Status>>,
    /// The owner of the last valid token.
    last_owner: Mutex<Option<Arc<User>>>,
    /// Logins take turns. The last one is kept only while others wait.
    last_login: Mutex<Weak<tokio::sync::Mutex<Option<Login>>>>,
}

/// A finished login. Equal ones that came before it began share its result: jetcd makes one for
/// each call that finds no token.
struct Login {
    began: Instant,
    name_and_password: (String, String),
    token: Result<String, LoginFailure>,
}

impl Peer {
    pub(crate) fn new(shared: Arc<Shared>, caller: Caller) -> Peer {
        let proof = match caller.proof {
            Proof::Known(mut principal) => {
                if let Some(flags) = shared.node.flags() {
                    principal = flags.principal_of(principal);
                }
                Proof::Known(User::new(&shared, principal, false))
            }
            Proof::Missing(waiting) => Proof::Missing(waiting),
            Proof::Refused(status) => Proof::Refused(status),
        };
        let listener = if matches!(proof, Proof::Known(_)) && caller.scope != Scope::Probes {
            Listener::Etcd
        } else {
            Listener::Lobby
        };
        Peer {
            holder: shared.node.account().connect(listener),
            shared,
            from: caller.from,
            is_tls: caller.is_tls,
            scope: caller.scope,
            takes_any_host: caller.takes_any_host,
            trail: caller.trail,
            proof,
            slot: OnceLock::new(),
            last_owner: Mutex::default(),
            last_login: Mutex::default(),
        }
    }

    /// Whether the caller needs no token.
    pub(crate) fn is_known(&self) -> bool {
        matches!(self.proof, Proof::Known(_))
    }

    /// Whether it has no certificate, and no login can make up for that.
    pub(crate) fn lacks_certificate(&self) -> bool {
        matches!(self.proof, Proof::Missing(_)) && !self.has_auth()
    }

    pub(crate) fn is_refused(&self) -> bool {
        matches!(self.proof, Proof::Refused(_))
    }

    /// The user of a call without a token.
    pub(crate) fn user(&self) -> Result<Arc<User>, Status> {
        match &self.proof {
            Proof::Known(user) => Ok(user.clone()),
            Proof::Missing(_) if self.has_auth() => Err(Error::UserEmpty.into()),
            Proof::Missing(_) => Err(refusals::needs_certificate()),
            Proof::Refused(status) => Err(status.clone()),
        }
    }

    /// The same for the calls that Patroni and scripts make before they log in.
    pub(crate) fn user_or_stranger(&self) -> Result<Arc<User>, Status> {
        match self.proof {
            Proof::Missing(_) if self.has_auth() => Ok(User::new(
                &self.shared,
                Principal::new(Role::Http, "http"),
                true,
            )),
            _ => self.user(),
        }
    }

    /// The user as whom the profile lets a call run.
    pub(crate) fn by_profile(&self, method: Method, user: Arc<User>) -> Result<Arc<User>, Status> {
        let profile = self.shared.profile;
        if user.principal.borrowed().is_anonymous() {
            if profile.status_needs_user && rules::needs_user(method) && self.has_auth() {
                return Err(Error::UserEmpty.into());
            }
        } else if profile.administrators == Administrators::Everybody
            && rules::administers(method)
            && !self.has_auth()
        {
            self.admit()?;
            return Ok(User::new(&self.shared, anybody(), false));
        }
        Ok(user)
    }

    /// Counts a call that has no user yet, until the result is dropped. Beyond a few on each connection,
    /// such calls leave half of the free memory to others.
    pub(crate) fn admit_unproven(&self) -> Result<Arc<()>, Status> {
        let all = &self.shared.unproven_calls;
        let has_room = Arc::strong_count(all) * UNPROVEN_BYTES
            < self.shared.node.account().room(Kind::Request);
        if has_room || self.holder.held(Kind::Request) <= ALLOWANCE_BYTES {
            Ok(all.clone())
        } else {
            Err(no_room(
                "memory is short, and too many calls wait for a login",
            ))
        }
    }

    /// The user of a call with a token.
    pub(crate) async fn bearer(&self, token: &str) -> Result<Arc<User>, Status> {
        self.admit()?;
        let is_proven = self.is_known() || matches!(self.slot.get(), Some(Ok(())));
        let _waiting = (!is_proven).then(|| self.admit_unproven()).transpose()?;
        match self.shared.node.bearer(token).await {
            Ok(principal) => self.welcome(principal),
            Err(LoginFailure::AuthIsOff) => self.user(),
            Err(failure) => Err(passing(refusals::of_login(failure))),
        }
    }

    /// Checks the name and the password that `request` reads. Returns a token.
    pub(crate) async fn log_in(
        &self,
        request: impl Future<Output = Result<(String, String), Status>>,
        waits_for_leader: bool,
    ) -> Result<String, Status> {
        let _waiting = self.admit_unproven()?;
        let name_and_password = request.await?;
        let _texts = self.holder.charge(
            Kind::Request,
            name_and_password.0.len() + name_and_password.1.len(),
        );
        self.admit()?;
        if let Proof::Missing(waiting) = &self.proof
            && self.has_auth()
        {
            waiting.logs_in();
        }
        let give_up_at = Instant::now() + LEADER_PATIENCE;
        let token = loop {
            match self
                .check(&name_and_password)
                .await
                .map_err(refusals::of_login)
            {
                Err(status)
                    if waits_for_leader
                        && status.code() == Code::Unavailable
                        && Instant::now() < give_up_at =>
                {
                    tokio::time::sleep(RETRY_PAUSE).await
                }
                checked => break checked,
            }
        };
        if let Some(trail) = self.trail.as_ref().filter(|_| self.has_auth()) {
            let refusal = token.as_ref().err().map(Status::message);
            trail.logged_in(
                &name_and_password.0,
                self.shared.node.rights().table(),
                refusal,
            );
        }
        let token = token?;
        // The token may have ended already. Its first use reports that.
        if let Ok(owner) = self.shared.node.bearer(&token).await {
            self.welcome(owner)?;
        }
        Ok(token)
    }

    async fn check(&self, name_and_password: &(String, String)) -> Result<String, LoginFailure> {
        let asked = Instant::now();
        let turn = self.last_login.lock().upgrade().unwrap_or_default();
        *self.last_login.lock() = Arc::downgrade(&turn);
        let mut last = turn.lock().await;
        if let Some(last) = last
            .as_ref()
            .filter(|it| it.began > asked && it.name_and_password == *name_and_password)
        {
            return last.token.clone();
        }
        let (name, password) = name_and_password;
        let login = Login {
            began: Instant::now(),
            token: self
                .shared
                .node
                .log_in(name, password.as_bytes(), self.from)
                .await,
            name_and_password: name_and_password.clone(),
        };
        last.insert(login).token.clone()
    }

    /// Waits until a caller without a certificate has no valid password any more. It never returns
    /// for other callers.
    pub(crate) async fn has_lost_password(&self) {
        if !matches!(self.proof, Proof::Missing(_)) {
            return std::future::pending().await;
        }
        let mut passed_at = None;
        let mut failures = 0;
        while failures < 2 {
            tokio::time::sleep(RECHECK_EVERY).await;
            let rights = Some(self.shared.node.rights().changed_at());
            // The time of a connection without a slot is limited elsewhere.
            if self.slot.get().is_none() {
                continue;
            }
            let is_admitted = self
                .last_owner
                .lock()
                .iter()
                .all(|it| self.shared.node.admit(&it.principal).is_ok());
            if is_admitted && (passed_at == rights || self.has_password().await) {
                (passed_at, failures) = (rights, 0);
            } else {
                failures += 1;
            }
        }
    }

    async fn has_password(&self) -> bool {
        let Some(owner) = self.last_owner.lock().clone() else {
            return false;
        };
        let (who, status) = (
            owner.principal.borrowed(),
            Access::new(Operation::Status, None),
        );
        let view = self.shared.local.next().await;
        self.has_auth() && view.is_ok_and(|view| view.store.allows(who, status))
    }

    /// Refuses a certificate that is denied, also before its connection is closed.
    fn admit(&self) -> Result<(), Status> {
        match &self.proof {
            Proof::Known(user) => {
                let admitted = self.shared.node.admit(&user.principal);
                admitted.map_err(refusals::of_refusal)
            }
            Proof::Missing(_) => Ok(()),
            Proof::Refused(status) => Err(status.clone()),
        }
    }

    /// Notes the owner of a valid token.
    fn welcome(&self, principal: Principal) -> Result<Arc<User>, Status> {
        if let Proof::Missing(waiting) = &self.proof {
            let take = || {
                waiting
                    .take_place_for(&principal)
                    .map_err(|why| no_room(&why))?;
                self.holder.enter(Listener::Etcd);
                Ok(())
            };
            self.slot.get_or_init(take).clone()?;
        }
        let mut last = self.last_owner.lock();
        let same = last.take().filter(|last| last.principal == principal);
        let user = same.unwrap_or_else(|| User::new(&self.shared, principal, !self.is_known()));
        Ok(last.insert(user).clone())
    }

    pub(crate) fn has_auth(&self) -> bool {
        self.shared.node.rights().table().is_enabled
    }
}

pub(crate) fn no_room(why: &str) -> Status {
    Status::unavailable(format!("kvd: {why}"))
}
