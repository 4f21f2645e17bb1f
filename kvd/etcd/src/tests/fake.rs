//! A node with a real store, but without a log, peers or logins. It always leads.

use std::future::ready;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use kvd_account::Account;
use kvd_api::auth::{Principal, Role};
use kvd_api::command::{Command, command_crc};
use kvd_api::envelope::{CommandEnvelope, SessionRef};
use kvd_api::history::HistoryChange;
use kvd_api::limits::StoreLimits;
use kvd_api::protocol::{Refusal, Request, Response};
use kvd_api::rights::PasswordHash;
use kvd_store::rights::Rights;
use kvd_store::view::{Freshness, View};
use kvd_store::{Applied, Store};
use tokio::sync::watch;

use crate::profile::Flags;
use crate::{BoxFuture, Connection, LoginFailure, Node, Standing};

/// Paused time passes only while all tasks wait. Writes move it too, so that a test that writes
/// without end still reaches its deadline.
const WRITE_TIME: Duration = Duration::from_micros(100);

/// Log time stands still, so no lease and no session expires.
const LOG_TIME_MS: u64 = 0;

pub(super) struct FakeNode {
    pub(super) store: watch::Sender<Store>,
    account: Arc<Account>,
    /// How long a renewal or a linearizable view takes, once the store has a revision.
    pub(super) delay: Duration,
    pub(super) flags: Option<Flags>,
    pub(super) election_timeout: Duration,
}

struct FakeConnection {
    store: watch::Sender<Store>,
    principal: Principal,
    delay: Duration,
}

impl FakeNode {
    pub(super) fn new() -> FakeNode {
        let store = watch::Sender::new(Store::new(StoreLimits::default()));
        FakeNode {
            store,
            account: Arc::default(),
            delay: Duration::ZERO,
            flags: None,
            election_timeout: Duration::ZERO,
        }
    }
}

impl FakeConnection {
    fn write(&self, request: Request) -> Response {
        let Request::Write {
            session,
            sequence,
            done_below,
            crc,
            command,
            ..
        } = request
        else {
            panic!("the fake node only writes: {request:?}");
        };
        let envelope = CommandEnvelope {
            principal: self.principal.borrowed(),
            session,
            sequence,
            done_below,
            log_time_ms: LOG_TIME_MS,
            command_crc: crc,
            command: &command,
        };
        let mut applied = None;
        self.store.send_modify(|store| {
            applied = Some(store.apply(store.applied_index() + 1, &envelope.encode()));
        });
        match applied.expect("the closure has run") {
            Applied::Done { session, result } => Response::Written { session, result },
            Applied::Refused(refusal) => Response::Refused(refusal.into()),
        }
    }
}

/// Drops the revisions before this one, as a cluster does by itself.
pub(super) fn cut(store: &watch::Sender<Store>, revision: i64) {
    let connection = FakeConnection {
        store: store.clone(),
        principal: Principal::new(Role::Internal, ""),
        delay: Duration::ZERO,
    };
    let cut = HistoryChange::Cut {
        revision: revision as u64,
    };
    for command in [Command::BeginVersion9, Command::History(cut)] {
        let command = command.encode();
        connection.write(Request::Write {
            session: SessionRef::None,
            sequence: 0,
            done_below: 0,
            crc: command_crc(&command),
            command,
            timeout_ms: 0,
        });
    }
    assert_eq!(store.borrow().oldest_change(), revision as u64);
}

fn is_fresh(store: &Store, freshness: Freshness) -> bool {
    match freshness {
        Freshness::Revision(revision) => store.revision() >= revision,
        Freshness::Change {
            revision,
            rights_changed_at,
        } => store.revision() >= revision || store.rights().changed_at() != rights_changed_at,
        _ => true,
    }
}

/// Waits for a slow cluster, and gives up as a node does.
async fn wait(delay: Duration, timeout_ms: u32) -> Result<(), Refusal> {
    let timeout = Duration::from_millis(timeout_ms.into());
    if !delay.is_zero() {
        tokio::time::sleep(delay.min(timeout)).await;
    }
    let detail = "too slow".to_owned();
    (delay <= timeout)
        .then_some(())
        .ok_or(Refusal::NoLeader { detail })
}

impl Node for FakeNode {
    fn flags(&self) -> Option<&Flags> {
        self.flags.as_ref()
    }

    fn account(&self) -> Arc<Account> {
        self.account.clone()
    }

    fn standing(&self) -> Standing {
        let store = self.store.borrow();
        Standing {
            cluster: 1,
            member: 1,
            term: 1,
            leader: Some(1),
            applied: store.applied_index(),
            revision: store.revision(),
            election_timeout: self.election_timeout,
            watchers_max: usize::MAX,
            is_store_prepared: store.etcd().is_some(),
            ..Standing::default()
        }
    }

    fn view(&self, freshness: Freshness, timeout_ms: u32) -> BoxFuture<'_, Result<View, Refusal>> {
        Box::pin(async move {
            let has_begun = self.store.borrow().revision() > 0;
            if has_begun && matches!(freshness, Freshness::Linearizable) {
                wait(self.delay, timeout_ms).await?;
            }
            let mut changes = self.store.subscribe();
            let fresh = changes.wait_for(|store| is_fresh(store, freshness));
            // When the time is over, a node hands out the state that it has.
            let _ = tokio::time::timeout(Duration::from_millis(timeout_ms.into()), fresh).await;
            let view = View::new(self.store.borrow().clone(), LOG_TIME_MS);
            // A real view comes from another thread, so the store may be ahead when it arrives.
            tokio::task::yield_now().await;
            Ok(view)
        })
    }

    fn connect(&self, principal: Principal) -> Arc<dyn Connection> {
        let store = self.store.clone();
        Arc::new(FakeConnection {
            store,
            principal,
            delay: self.delay,
        })
    }

    fn metrics(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(ready(Some(String::new())))
    }

    fn rights(&self) -> Arc<Rights> {
        self.store.borrow().shared_rights()
    }

    fn log_in<'a>(
        &'a self,
        _user: &'a str,
        _password: &'a [u8],
        _from: IpAddr,
    ) -> BoxFuture<'a, Result<String, LoginFailure>> {
        Box::pin(ready(Err(LoginFailure::AuthIsOff)))
    }

    fn bearer<'a>(&'a self, _token: &'a str) -> BoxFuture<'a, Result<Principal, LoginFailure>> {
        Box::pin(ready(Err(LoginFailure::AuthIsOff)))
    }

    fn hash<'a>(&'a self, _: &'a [u8]) -> BoxFuture<'a, Result<PasswordHash, LoginFailure>> {
        panic!("the fake node has no passwords")
    }
}

impl Connection for FakeConnection {
    fn ask(&self, request: Request) -> BoxFuture<'_, Response> {
        Box::pin(async move {
            if let Request::KeepLease { id, timeout_ms } = request {
                let waited = wait(self.delay, timeout_ms).await;
                // Each lease lives for as many seconds as its id says.
                let kept = Response::LeaseKept { ttl_ms: id * 1_000 };
                return waited.map_or_else(Response::Refused, |()| kept);
            }
            tokio::time::advance(WRITE_TIME).await;
            self.write(request)
        })
    }
}
