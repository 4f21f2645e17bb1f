//! Passwords and tokens, for the HTTP endpoint and the etcd API.
//!
//! This module only finds out who a caller is. The store decides what the caller may do.

mod failures;
mod hasher;
mod known;
mod line;
mod records;
mod uses;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

use kvd_api::auth::{Principal, Role};
use kvd_api::cause::Limit;
use kvd_api::command::{Command, command_crc};
use kvd_api::envelope::SessionRef;
use kvd_api::protocol::{Refusal, Request, Response};
use kvd_api::rights::password::{PASSWORD_BYTES_MAX, PasswordError, Secret, Token};
use kvd_api::rights::{PasswordHash, RightsChange};
use kvd_store::rights::Rights;
use kvd_store::store::Store;
use kvd_store::view::Freshness;
use tokio::sync::{Mutex, watch};

use self::failures::FailureLog;
use self::hasher::Hasher;
use self::known::KnownPasswords;
use self::records::{Outcome, Source};
use self::uses::{Use, Uses};
use super::clients::connection::Connector;
use super::gate::{Gate, Proof};
use super::shared::now_ms;
use crate::config::Config;

/// How long the node may take to catch up with the cluster.
const CATCH_UP_MS: u32 = 5_000;

/// How long a login of the etcd API tries to get a turn. A thousand hashes take less.
const TURN_PATIENCE: Duration = Duration::from_secs(300);

/// Why a password or a token is refused.
#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum LoginError {
    #[error("auth is not enabled, so nobody needs to log in")]
    AuthOff,
    #[error("wrong user name or password")]
    WrongPassword,
    /// The user needs a certificate. The text does not tell that it exists.
    #[error("wrong user name or password")]
    NoPassword,
    #[error("the token is invalid or has ended; log in again")]
    BadToken,
    #[error("too many logins; try again in {retry_after_s} s")]
    TooMany { retry_after_s: u64 },
    /// The client is denied, the node has no quorum, or the password is too long.
    #[error("{0}")]
    Refused(Refusal),
    /// The operating system has failed.
    #[error("{0}")]
    System(String),
}

impl From<PasswordError> for LoginError {
    fn from(error: PasswordError) -> LoginError {
        LoginError::System(error.to_string())
    }
}

/// The logins of one node. It can be used from any thread.
#[derive(Clone)]
pub(super) struct Logins(Arc<Inner>);

struct Inner {
    connector: Connector,
    gate: Arc<Gate>,
    /// See [`Logins::set_realm`].
    realm: AtomicU32,
    cluster: u32,
    binding: Binding,
    /// `None`: new passwords get PBKDF2.
    bcrypt_cost: Option<u32>,
    token_lifetime: Duration,
    /// The rights that the node has applied.
    posted: watch::Sender<Arc<Rights>>,
    caught_up: Mutex<Option<CaughtUp>>,
    hasher: Hasher,
    known: Arc<KnownPasswords>,
    uses: parking_lot::Mutex<Uses>,
    failures: FailureLog,
}

/// What a token is bound to, beside its cluster and its password.
#[derive(Clone, Copy)]
enum Binding {
    Nothing,
    /// etcd's simple tokens end when auth is turned off, and when their lifetime changes.
    PeriodOfAuth,
    /// The digest of what `--auth-token` names. These tokens too end when auth is turned off.
    Keys(u64),
}

/// The result of the last linearizable read of the rights.
struct CaughtUp {
    began: Instant,
    rights: Result<Arc<Rights>, Refusal>,
}

impl Logins {
    pub(super) fn new(
        connector: Connector,
        gate: Arc<Gate>,
        cluster: u32,
        config: &Config,
        store: &Store,
    ) -> Logins {
        let given = config.as_etcd.as_deref();
        let binding = match given.map(|given| given.jwt_digest) {
            None => Binding::Nothing,
            Some(None) => Binding::PeriodOfAuth,
            Some(Some(digest)) => Binding::Keys(digest),
        };
        let logins = Logins(Arc::new(Inner {
            connector,
            gate,
            realm: AtomicU32::new(cluster),
            cluster,
            binding,
            bcrypt_cost: given.map(|given| given.flags.bcrypt_cost),
            token_lifetime: config.token_lifetime,
            posted: watch::Sender::new(store.shared_rights()),
            caught_up: Mutex::default(),
            hasher: Hasher::default(),
            known: Arc::new(KnownPasswords::new()),
            uses: Default::default(),
            failures: FailureLog::default(),
        }));
        logins.set_realm(store);
        logins
    }

    /// A token is valid only in the realm in which it was made.
    fn set_realm(&self, store: &Store) {
        let cluster = u64::from(self.0.cluster);
        let parts: &[u64] = match self.0.binding {
            Binding::Nothing => return,
            Binding::PeriodOfAuth => &[cluster, store.auth_pauses(), self.token_lifetime_ms()],
            Binding::Keys(digest) => &[cluster, digest.wrapping_add(store.auth_pauses())],
        };
        let bytes: Vec<_> = parts.iter().flat_map(|part| part.to_le_bytes()).collect();
        self.0.realm.store(command_crc(&bytes), Relaxed);
    }

    /// The loop calls this before the answers of a turn leave.
    pub(super) fn post(&self, store: &Store) {
        if !std::ptr::eq(&**self.0.posted.borrow(), store.rights()) {
            self.set_realm(store);
            self.0.posted.send_replace(store.shared_rights());
        }
    }

    /// The rights that the node has applied. They may lag behind those of the cluster.
    pub(super) fn rights(&self) -> Arc<Rights> {
        self.0.posted.borrow().clone()
    }

    /// How long a new token is valid.
    pub(super) fn token_lifetime_ms(&self) -> u64 {
        u64::try_from(self.0.token_lifetime.as_millis()).unwrap_or(u64::MAX)
    }

    /// Checks a password and returns a token. After failures it waits, or refuses to check.
    pub(super) async fn log_in(
        &self,
        user: &str,
        password: &[u8],
        from: IpAddr,
    ) -> Result<String, LoginError> {
        check_length(password)?;
        let rights = self.catch_up().await.map_err(LoginError::Refused)?;
        if !rights.table().is_enabled {
            return Err(LoginError::AuthOff);
        }
        let entry = rights.table().users.get(user);
        let own = entry.and_then(|entry| entry.password.clone());
        let has_no_password = entry.is_some() && own.is_none();
        // A blank hash takes as long as the first user's. The time tells only of users with another cost.
        let blank = || {
            rights
                .table()
                .users
                .values()
                .find_map(|it| Some(it.password.as_ref()?.to_blank()))
        };
        let hash = own.or_else(blank).unwrap_or_default();
        let Some(secret) = self.check(from, user, &hash, password).await? else {
            // An unknown name may be a password that was typed into the wrong field.
            self.0.failures.note(entry.map(|_| user), from);
            return Err(if has_no_password {
                LoginError::NoPassword
            } else {
                LoginError::WrongPassword
            });
        };
        self.admitted(user, &hash)?;
        if let Some(complete) = hash.completed(&secret) {
            self.complete(user.to_owned(), complete).await?;
        }
        let expires_ms = now_ms().saturating_add(self.token_lifetime_ms());
        Ok(hash.token(&secret, (self.0.realm.load(Relaxed), user), expires_ms)?)
    }

    /// As [`log_in`](Logins::log_in), for clients that do not try again while the line is full.
    pub(super) async fn log_in_patiently(
        &self,
        user: &str,
        password: &[u8],
        from: IpAddr,
    ) -> Result<String, LoginError> {
        let began = Instant::now();
        loop {
            match self.log_in(user, password, from).await {
                // A longer time is the delay after wrong passwords.
                Err(LoginError::TooMany { retry_after_s: 1 })
                    if began.elapsed() < TURN_PATIENCE =>
                {
                    tokio::time::sleep(Duration::from_millis(rand::random_range(500..1_500))).await;
                }
                answer => return answer,
            }
        }
    }

    /// The owner of a token. A valid token costs no request to the node.
    pub(super) async fn bearer(&self, token: &str) -> Result<Principal, LoginError> {
        self.bearer_at(token, now_ms()).await
    }

    /// As [`bearer`](Logins::bearer), and the lifetime of the token begins again.
    pub(super) async fn prolonged_bearer(&self, token: &str) -> Result<Principal, LoginError> {
        let (now_ms, lifetime_ms) = (now_ms(), self.token_lifetime_ms());
        // Most tokens are used only for a moment, so the first tenth of a lifetime leaves no record.
        let late_ms = now_ms.saturating_add(lifetime_ms - lifetime_ms / 10);
        if let Some(Ok(owner)) =
            Token::parse(token).map(|it| self.owner(&it, &self.rights(), late_ms))
        {
            return Ok(owner);
        }
        let valid_ms = self.0.uses.lock().valid_ms(token, now_ms);
        let owner = self.bearer_at(token, valid_ms).await?;
        let expires_ms = now_ms.saturating_add(lifetime_ms);
        self.0.uses.lock().note(
            token,
            Use {
                valid_ms,
                expires_ms,
            },
            now_ms,
        );
        Ok(owner)
    }

    async fn bearer_at(&self, token: &str, time_ms: u64) -> Result<Principal, LoginError> {
        let known = self.rights();
        let Some(token) = Token::parse(token) else {
            return Err(no_owner(&known));
        };
        if let Ok(owner) = self.owner(&token, &known, time_ms) {
            return Ok(owner);
        }
        // The user may have got its password a moment ago, through another node.
        let refusal = match self.catch_up().await {
            Ok(rights) => return self.owner(&token, &rights, time_ms),
            Err(refusal) => refusal,
        };
        // A node that replays its log begins with auth off, and may have come further meanwhile.
        let view = self.0.connector.view(Freshness::Local, CATCH_UP_MS).await;
        let view = view.ok().filter(|it| !it.has_old_rights);
        match view.map(|it| self.owner(&token, it.store.rights(), time_ms)) {
            None | Some(Err(LoginError::BadToken)) => Err(LoginError::Refused(refusal)),
            Some(owner) => owner,
        }
    }

    /// Hashes a new password. The caller checks first that its client may set one.
    pub(super) async fn hash(&self, password: &[u8]) -> Result<PasswordHash, LoginError> {
        check_length(password)?;
        let password = password.to_vec();
        let cost = self.0.bcrypt_cost;
        let work = move || match cost {
            Some(cost) => (PasswordHash::with_bcrypt(&password, cost), Outcome::Right),
            None => (PasswordHash::new(&password), Outcome::Right),
        };
        Ok(self.0.hasher.run(Source::administrator(), work).await??)
    }

    /// Lets all nodes check the tokens for a password that came from etcd.
    async fn complete(&self, user: String, password: PasswordHash) -> Result<(), LoginError> {
        let command = Command::from(RightsChange::CompletePassword { user, password }).encode();
        let write = Request::Write {
            session: SessionRef::None,
            sequence: 0,
            done_below: 0,
            crc: command_crc(&command),
            command,
            timeout_ms: CATCH_UP_MS,
        };
        let mut connection = self
            .0
            .connector
            .open(Principal::new(Role::Admin, "etcd listener"));
        match connection.ask_or_refuse(write).await {
            Response::Refused(refusal) => Err(LoginError::Refused(refusal)),
            _ => Ok(()),
        }
    }

    async fn check(
        &self,
        from: IpAddr,
        user: &str,
        hash: &PasswordHash,
        password: &[u8],
    ) -> Result<Option<Arc<Secret>>, LoginError> {
        let hash = hash.clone();
        let password = password.to_vec();
        let (known, name) = (self.0.known.clone(), user.to_owned());
        let work = move || match known.check(name, hash, &password) {
            Some(secret) => (Some(secret), Outcome::Right),
            None => (None, Outcome::Wrong),
        };
        self.0.hasher.run(Source::new(from, user), work).await
    }

    fn owner(&self, token: &Token, rights: &Rights, time_ms: u64) -> Result<Principal, LoginError> {
        let table = rights.table();
        let user = table.users.get(token.user()).filter(|_| table.is_enabled);
        let hash = user.and_then(|user| user.password.as_ref());
        match hash.filter(|hash| hash.accepts(token, self.0.realm.load(Relaxed), time_ms)) {
            Some(hash) => self.admitted(token.user(), hash),
            None => Err(no_owner(rights)),
        }
    }

    /// The rights with every change that was acknowledged before the call. Callers that wait at the
    /// same time share one read.
    async fn catch_up(&self) -> Result<Arc<Rights>, Refusal> {
        let asked = Instant::now();
        let mut last = self.0.caught_up.lock().await;
        if let Some(last) = last.as_ref().filter(|last| last.began > asked) {
            return last.rights.clone();
        }
        let began = Instant::now();
        let view = self.0.connector.view(Freshness::Linearizable, CATCH_UP_MS);
        let rights = view.await.map(|view| view.store.shared_rights());
        last.insert(CaughtUp { began, rights }).rights.clone()
    }

    /// The principal of a user who has proved to know its password, unless it is denied.
    fn admitted(&self, user: &str, hash: &PasswordHash) -> Result<Principal, LoginError> {
        let visitor = self.0.gate.enter(Proof::Password(user, hash.credential()));
        visitor
            .map(|it| it.principal.clone())
            .map_err(|why| LoginError::Refused(why.into()))
    }
}

fn no_owner(rights: &Rights) -> LoginError {
    if rights.table().is_enabled {
        LoginError::BadToken
    } else {
        LoginError::AuthOff
    }
}

fn check_length(password: &[u8]) -> Result<(), LoginError> {
    if password.len() <= PASSWORD_BYTES_MAX {
        return Ok(());
    }
    let refusal = Limit::Password.too_large(password.len() as u64, PASSWORD_BYTES_MAX as u64);
    Err(LoginError::Refused(refusal))
}
