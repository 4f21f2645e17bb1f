//! The node, as the etcd API uses it.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use kvd_account::Account;
use kvd_api::auth::Principal;
use kvd_api::etcd::Alarm;
use kvd_api::health::probe::Troubles;
use kvd_api::protocol::{Refusal, Request, Response};
use kvd_api::rights::PasswordHash;
use kvd_etcd::profile::Flags;
use kvd_etcd::{BoxFuture, LoginFailure, Standing};
use kvd_store::rights::Rights;
use kvd_store::view::{Freshness, View};
use parking_lot::Mutex;
use raft_net::Endpoint;
use tokio::sync::{Notify, watch};

use crate::config::Budget;
use crate::node::asker::Asker;
use crate::node::clients::concurrent::ConcurrentConnection;
use crate::node::gate::Gate;
use crate::node::known_problems::{KnownProblems, words};
use crate::node::logins::{LoginError, Logins};
use crate::node::observe::metrics::{Format, Metrics};
use kvd_core::driver::Driver;

pub(in crate::node) struct Backend {
    pub(in crate::node) asker: Asker,
    pub(in crate::node) flags: Option<Flags>,
    pub(in crate::node) board: Board,
    pub(in crate::node) gate: Arc<Gate>,
    pub(in crate::node) logins: Logins,
    pub(in crate::node) metrics: Arc<Metrics>,
    pub(in crate::node) endpoint: Arc<Endpoint>,
    pub(in crate::node) budget: Budget,
    pub(in crate::node) problems: KnownProblems,
}

/// Where the loop posts the standing of the node, so that a call need not ask for it.
#[derive(Clone, Default)]
pub(in crate::node) struct Board {
    standing: Arc<Mutex<Standing>>,
    change: Arc<Notify>,
    pub(super) is_halted: watch::Sender<bool>,
}

impl Board {
    /// Posts what is too costly for each turn. `confirmed_ms` is the time in milliseconds since 1970
    /// at which a quorum has last confirmed a read.
    pub(in crate::node) fn post_measurement(&self, confirmed_ms: Option<u64>, driver: &Driver) {
        let mut standing = self.standing.lock();
        standing.confirmed_at = confirmed_ms.map(|ms| UNIX_EPOCH + Duration::from_millis(ms));
        standing.is_memory_full = driver.is_memory_full();
    }

    /// Must be called before the answers of a turn leave.
    pub(in crate::node) fn post(&self, cluster: u32, driver: &Driver) {
        let store = driver.store();
        let has_alarm = |kind| {
            store
                .etcd()
                .is_some_and(|it| it.alarms().any(|(_, alarm)| alarm == kind))
        };
        let mut standing = self.standing.lock();
        let before = (standing.leader, standing.is_drained);
        // Clients take 0 for "not set".
        standing.cluster = u64::from(cluster).max(1);
        standing.member = driver.node().id().0;
        standing.term = driver.node().term().0;
        standing.leader = driver.leader().map(|leader| leader.0);
        standing.applied = store.applied_index();
        standing.revision = store.revision();
        standing.has_space_alarm = has_alarm(Alarm::NoSpace);
        standing.has_corruption_alarm = has_alarm(Alarm::Corrupt);
        standing.is_full = driver.is_full();
        standing.quota = driver.quota();
        standing.has_diverged = driver.is_quarantined();
        standing.is_drained = driver.is_drained();
        standing.is_removed = driver.is_removed();
        standing.is_halted = driver.is_halted();
        standing.election_timeout = Duration::from_micros(driver.election_timeout_us());
        standing.watchers_max = driver.watchers_max();
        standing.limits = driver.command_limits();
        standing.is_store_prepared = store.etcd().is_some();
        if before != (standing.leader, standing.is_drained) {
            self.change.notify_one();
        }
        if driver.is_halted() && !*self.is_halted.borrow() {
            self.is_halted.send_replace(true);
        }
    }
}

impl kvd_etcd::Node for Backend {
    fn standing(&self) -> Standing {
        *self.board.standing.lock()
    }

    fn flags(&self) -> Option<&Flags> {
        self.flags.as_ref()
    }

    fn change_of_standing(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.board.change.notified())
    }

    fn receiving_bytes_max(&self) -> usize {
        usize::try_from(self.budget.etcd_bytes()).unwrap_or(usize::MAX)
    }

    fn window_bytes_max(&self) -> u32 {
        u32::try_from(self.budget.client_window_bytes()).unwrap_or(u32::MAX)
    }

    fn account(&self) -> Arc<Account> {
        self.asker.connector.account().clone()
    }

    fn note_refusal(&self, from: IpAddr, error: &str) {
        if self
            .problems
            .is_new(&format!("{from} {}", words(error)), error)
        {
            tracing::warn!(%from, error, "etcd request refused");
        }
    }

    fn view(&self, freshness: Freshness, timeout_ms: u32) -> BoxFuture<'_, Result<View, Refusal>> {
        Box::pin(self.asker.connector.view(freshness, timeout_ms))
    }

    fn troubles(&self, is_local: bool) -> BoxFuture<'_, Troubles> {
        Box::pin(self.asker.troubles(is_local))
    }

    fn connect(&self, principal: Principal) -> Arc<dyn kvd_etcd::Connection> {
        Arc::new(ConcurrentConnection::new(
            self.asker.connector.open(principal),
        ))
    }

    fn metrics(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(async {
            let registry = self
                .asker
                .scrape(&self.metrics, &self.endpoint, true)
                .await?;
            Format::Prometheus
                .encode(&registry)
                .inspect_err(|error| tracing::error!(%error, "metrics not encoded"))
                .ok()
        })
    }

    fn rights(&self) -> Arc<Rights> {
        self.logins.rights()
    }

    fn admit(&self, who: &Principal) -> Result<(), Refusal> {
        Ok(self.gate.admit(who.borrowed())?)
    }

    fn log_in<'a>(
        &'a self,
        user: &'a str,
        password: &'a [u8],
        from: IpAddr,
    ) -> BoxFuture<'a, Result<String, LoginFailure>> {
        Box::pin(async move { Ok(self.logins.log_in_patiently(user, password, from).await?) })
    }

    fn bearer<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<Principal, LoginFailure>> {
        if self.flags().is_none_or(|flags| flags.has_simple_tokens) {
            Box::pin(async { Ok(self.logins.prolonged_bearer(token).await?) })
        } else {
            Box::pin(async { Ok(self.logins.bearer(token).await?) })
        }
    }

    fn hash<'a>(&'a self, password: &'a [u8]) -> BoxFuture<'a, Result<PasswordHash, LoginFailure>> {
        Box::pin(async { Ok(self.logins.hash(password).await?) })
    }
}

impl From<LoginError> for LoginFailure {
    fn from(error: LoginError) -> LoginFailure {
        match error {
            LoginError::AuthOff => LoginFailure::AuthIsOff,
            // etcd has an error for the second one, which tells that the user exists.
            LoginError::WrongPassword | LoginError::NoPassword => LoginFailure::WrongPassword,
            LoginError::BadToken => LoginFailure::BadToken,
            LoginError::TooMany { .. } => LoginFailure::TooMany,
            LoginError::Refused(refusal) => LoginFailure::Refused(refusal),
            LoginError::System(why) => LoginFailure::System(why),
        }
    }
}

impl kvd_etcd::Connection for ConcurrentConnection {
    fn ask(&self, request: Request) -> BoxFuture<'_, Response> {
        Box::pin(ConcurrentConnection::ask(self, request))
    }
}
