//! What the server needs from a node.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

pub use futures_util::future::BoxFuture;
use kvd_account::{Account, Upload};
use kvd_api::auth::Principal;
use kvd_api::health::probe::{Trouble, Troubles};
use kvd_api::limits::CommandLimits;
use kvd_api::memory::DataQuota;
use kvd_api::nested;
use kvd_api::protocol::{Refusal, Request, Response};
use kvd_api::rights::PasswordHash;
use kvd_store::rights::Rights;
use kvd_store::view::{Freshness, View};

use crate::profile::Flags;

/// A running node.
pub trait Node: Send + Sync + 'static {
    /// The node's latest standing. It is never older than an answer or a view that has arrived.
    fn standing(&self) -> Standing;

    /// The values of etcd's flags, if the node was started with them.
    #[doc(hidden)]
    fn flags(&self) -> Option<&Flags> {
        None
    }

    /// Waits until the leader or [`Standing::is_drained`] may have changed since the last call.
    fn change_of_standing(&self) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(Duration::from_millis(50)))
    }

    /// The most bytes of unfinished requests, on all connections together.
    fn receiving_bytes_max(&self) -> usize {
        usize::MAX
    }

    /// The most bytes that a client should send ahead in one call.
    fn window_bytes_max(&self) -> u32 {
        u32::MAX
    }

    /// The account to which connections, calls and answers are charged.
    fn account(&self) -> Arc<Account> {
        Arc::default()
    }

    /// Learns why a library has refused a request or a connection from this address.
    fn note_refusal(&self, _from: IpAddr, _why: &str) {}

    /// The memory for a large write of this length. It is not taken yet.
    fn share(&self, bytes: usize) -> Box<dyn Share> {
        Box::new(self.account().upload(bytes))
    }

    /// Asks for a view of the node's state.
    fn view(&self, freshness: Freshness, timeout_ms: u32) -> BoxFuture<'_, Result<View, Refusal>>;

    /// What is wrong with the node. Unless `is_local`, a quorum must confirm a read.
    fn troubles(&self, is_local: bool) -> BoxFuture<'_, Troubles> {
        Box::pin(async move {
            let it = self.standing();
            let is_stuck = !is_local && self.view(Freshness::Linearizable, 1_000).await.is_err();
            let all = [
                (Trouble::NoSpace, it.is_full || it.has_space_alarm),
                (Trouble::Corrupt, it.has_diverged || it.has_corruption_alarm),
                (Trouble::NoLeader, it.leader.is_none()),
                (Trouble::Stuck, is_stuck),
                (Trouble::Drained, it.is_drained),
            ];
            let found = all.into_iter().filter(|(_, holds)| *holds);
            found
                .map(|(trouble, _)| (trouble, trouble.words().to_owned()))
                .collect()
        })
    }

    /// Opens a connection whose requests have the rights of `principal`.
    fn connect(&self, principal: Principal) -> Arc<dyn Connection>;

    /// The node's metrics in Prometheus' text format; `None` if it has stopped.
    fn metrics(&self) -> BoxFuture<'_, Option<String>>;

    /// The users and roles that the node has applied.
    fn rights(&self) -> Arc<Rights>;

    /// Checks that a caller is not revoked. A node may know more about that than its store.
    ///
    /// # Errors
    /// [`Refusal::NotAuthorised`].
    fn admit(&self, who: &Principal) -> Result<(), Refusal> {
        self.rights().admit(who.borrowed())
    }

    /// Checks the password of a caller at this address, and returns a token.
    fn log_in<'a>(
        &'a self,
        user: &'a str,
        password: &'a [u8],
        from: IpAddr,
    ) -> BoxFuture<'a, Result<String, LoginFailure>>;

    /// The owner of a token.
    fn bearer<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<Principal, LoginFailure>>;

    /// Hashes a new password, on another thread.
    fn hash<'a>(&'a self, password: &'a [u8]) -> BoxFuture<'a, Result<PasswordHash, LoginFailure>>;
}

/// Why a password or a token is refused.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum LoginFailure {
    /// Auth is not enabled.
    AuthIsOff,
    /// The user does not exist, or does not have this password.
    WrongPassword,
    /// The token is unknown, or has ended.
    BadToken,
    /// Too many logins wait or have failed.
    TooMany,
    /// The node has refused.
    Refused(Refusal),
    /// The operating system has failed.
    System(String),
}

/// A connection to a node. Many requests may be in flight on it.
pub trait Connection: Send + Sync {
    /// Makes a request. If the node stops, the answer is a refusal.
    fn ask(&self, request: Request) -> BoxFuture<'_, Response>;
}

/// The memory for one large write. It is returned when this is dropped.
pub trait Share: Send + Sync {
    /// Takes the memory if that needs no waiting. Returns whether the write has it.
    fn try_take(&mut self) -> bool;

    /// Waits until the write has the memory.
    fn take(&mut self) -> BoxFuture<'_, ()>;

    /// Runs while the client is silent after `received` bytes, and returns when the call must end.
    /// Meanwhile the memory may go to another request, and must then be taken again.
    fn bear_silence(&mut self, received: usize) -> BoxFuture<'_, ()>;
}

impl Share for Upload {
    fn try_take(&mut self) -> bool {
        Upload::try_take(self)
    }

    fn take(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(Upload::take(self))
    }

    fn bear_silence(&mut self, received: usize) -> BoxFuture<'_, ()> {
        Box::pin(Upload::bear_silence(self, received))
    }
}

/// The facts about a node that nearly every call needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Standing {
    /// The id of the cluster.
    pub cluster: u64,
    /// The id of the node.
    pub member: u64,
    /// The node's term.
    pub term: u64,
    /// The id of the leader, if the node knows one.
    pub leader: Option<u64>,
    /// Index of the last entry that the node has applied.
    pub applied: u64,
    /// Revision of the node's store.
    pub revision: u64,
    /// The alarm NOSPACE was raised by hand.
    pub has_space_alarm: bool,
    /// The alarm CORRUPT was raised by hand.
    pub has_corruption_alarm: bool,
    /// The node's log has no room.
    pub is_full: bool,
    /// New keys are refused for want of memory. This may be a second old.
    pub is_memory_full: bool,
    /// The quota of the node, if it has one.
    #[doc(hidden)]
    pub quota: Option<DataQuota>,
    /// The node's state differs from that of the majority.
    pub has_diverged: bool,
    /// An administrator has drained the node.
    pub is_drained: bool,
    /// The node was removed from the cluster.
    pub is_removed: bool,
    /// The node holds one of two histories, and serves no call.
    pub is_halted: bool,
    /// The shortest time without a leader after which the node stands for election.
    pub election_timeout: Duration,
    /// When a quorum has last confirmed that the state of the node is current.
    pub confirmed_at: Option<SystemTime>,
    /// The most watchers of all APIs together.
    pub watchers_max: usize,
    /// The node's limits for kvd's own commands.
    pub limits: CommandLimits,
    /// The store has applied a command of this API, and keeps the history that its clients expect.
    pub is_store_prepared: bool,
}

impl dyn Node {
    /// The largest write. Clients count on etcd's default, whatever the node's limits are.
    pub(crate) fn request_bytes_max(&self) -> usize {
        match self.flags() {
            Some(flags) => flags.request_bytes,
            None => self.standing().limits.value_bytes.max(nested::VALUE_BYTES),
        }
    }

    /// The longest list of a transaction, in the same way.
    pub(crate) fn txn_ops_max(&self) -> usize {
        match self.flags() {
            Some(flags) => flags.txn_ops,
            None => self.standing().limits.txn_ops.max(128),
        }
    }
}
