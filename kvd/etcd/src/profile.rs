//! What etcd's flags decide about the API of a node that is started with them.

use std::fmt;
use std::time::Duration;

use kvd_api::auth::{ANONYMOUS_ADMIN, Principal, Role};
pub use kvd_api::history::Retention;

/// The values of etcd's flags. Behaviour that no flag changes is in [`kvd_api::profile::Profile`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flags {
    /// The name of this member as it was given.
    pub name: String,
    /// Its URLs for peers.
    pub peer_urls: Vec<String>,
    /// Whether peers use `https`.
    pub has_peer_tls: bool,
    /// Its URLs for clients.
    pub client_urls: Vec<String>,
    /// The longest list of a transaction.
    pub txn_ops: usize,
    /// The largest write.
    pub request_bytes: usize,
    /// The time after which quiet watchers with `progress_notify` hear of the revision.
    pub notify_after: Duration,
    /// What automatic compaction keeps; `None` turns it off.
    pub retention: Option<Retention>,
    /// Whether the common name of a certificate is a user.
    pub names_users: bool,
    /// Whether each use of a token begins its lifetime again.
    pub has_simple_tokens: bool,
    /// The cost of bcrypt for new passwords.
    pub bcrypt_cost: u32,
    /// The allowed `Host` headers without TLS. An empty list allows all. gRPC is not checked.
    pub hosts: Vec<String>,
    /// Whether the calls are served as JSON too.
    pub has_gateway: bool,
    /// If auth is off at a start, `root` gets this password, and auth is enabled.
    pub root_password: Option<Password>,
}

/// A text that is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub String);

/// What a port serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Everything.
    All,
    /// Only gRPC.
    Grpc,
    /// All but gRPC.
    Http,
    /// Only probes and metrics.
    Probes,
}

impl Flags {
    /// Whose rights a connection has. The name `root` is a user like any other.
    pub(crate) fn principal_of(&self, shown: Principal) -> Principal {
        if self.names_users && !shown.borrowed().is_anonymous() {
            Principal::new(Role::Client, shown.name)
        } else {
            anybody()
        }
    }
}

/// The anonymous administrator. The store gives it all rights only while auth is off.
pub(crate) fn anybody() -> Principal {
    Principal::new(Role::Admin, ANONYMOUS_ADMIN)
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}
