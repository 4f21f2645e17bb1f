//! The replicated table of users, roles and denied clients.
//!
//! A user is a [`Role::Client`] principal, named by a certificate or a
//! token. While the table [counts roles](RightsTable::counts_roles), it may use only the keys of its
//! roles. Denied clients are refused in either case. [`RightsChange`] changes the table.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::auth::{CertifiedKey, Credential, Principal, Role};
use crate::control::TrustChange;
use crate::span::Span;

mod change;
mod denials;
mod guard;
#[cfg(feature = "passwords")]
pub mod password;
#[cfg(test)]
mod tests;

pub use change::{RightsChange, RightsRefusal};
pub use denials::{Denial, Denials};
pub use guard::{CUT_OFFS_MAX, Guard, REVOKED_KEYS_MAX};

/// The role whose users are administrators, and the user that clients of etcd expect to have it.
pub const ROOT: &str = "root";

// Replicas check these limits when they apply a change, so they must never change. Together they
// keep the table within one frame.

/// The most users.
pub const USERS_MAX: usize = 10_000;
/// The most roles.
pub const ROLES_MAX: usize = 4_096;
/// The most roles of one user.
pub const ROLES_OF_USER_MAX: usize = 1_024;
/// The most ranges of one role.
pub const RANGES_OF_ROLE_MAX: usize = 1_024;
/// The most ranges of all roles.
pub const RANGES_MAX: usize = 16_384;
/// The size of all users and roles in their encoding.
pub const USERS_AND_ROLES_BYTES_MAX: usize = 2 << 20;
/// The longest name of a user or a role, in bytes.
pub const NAME_BYTES_MAX: usize = 255;
/// The longest key at either end of a range, in bytes.
pub const BOUND_BYTES_MAX: usize = 4_096;
/// The most denied names and serial numbers.
pub const DENIED_MAX: usize = 4_096;
/// The longest name or serial number that can be denied, in bytes.
pub const DENIED_BYTES_MAX: usize = 128;
/// The most certificates that are remembered. Those that end first make room for new ones.
pub const ISSUED_MAX: usize = 4_096;
/// The most changes of trust that are remembered. The oldest one makes room for a new one.
pub const TRUST_CHANGES_MAX: usize = 32;
/// The size of the certificate and the signature in one of them.
pub const TRUST_CHANGE_BYTES_MAX: usize = 4_096;
/// The most join tokens that are remembered. Those that have ended make room for new ones.
pub const JOIN_TOKENS_MAX: usize = 256;
/// The most changes in one command.
pub const CHANGES_MAX: usize = 512;

/// Users, roles and denied clients. Snapshots contain it: never change this type or its parts, but
/// add new ones.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RightsTable {
    /// Access control is on: callers that are no users get no keys.
    pub is_enabled: bool,
    /// The number of changes of users and roles.
    pub revision: u64,
    /// The users, by name.
    pub users: BTreeMap<String, User>,
    /// The permissions of each role, in the order of their first keys.
    pub roles: BTreeMap<String, Vec<Permission>>,
    /// The names and serial numbers that are refused.
    pub denied: BTreeMap<String, Stamp>,
    /// The certificates of clients that the cluster was told of, by serial number.
    pub issued: BTreeMap<String, (Issued, Stamp)>,
    /// Signed changes of the authorities, for nodes that have missed them; the oldest first. Each
    /// node checks the signatures itself.
    pub trust: Vec<(TrustChange, Stamp)>,
    /// The join tokens that were not used, by the id of their node.
    pub join_tokens: BTreeMap<u64, JoinToken>,
    /// `None` until all members know it. It is encoded apart from the table.
    #[serde(skip)]
    pub guard: Option<Guard>,
    /// Users are held to their roles while access control is off too. That begins with
    /// [`Command::BeginVersion10`](crate::command::Command::BeginVersion10), and is encoded apart
    /// from the table.
    #[serde(skip)]
    pub holds_users: bool,
}

impl RightsTable {
    /// Whether users get only the keys of their roles.
    pub fn counts_roles(&self) -> bool {
        self.is_enabled || self.holds_users
    }

    /// Whether the role [`ROOT`] makes an administrator of a user with a certificate.
    pub fn counts_root(&self) -> bool {
        self.is_enabled || self.guard.is_some()
    }

    /// Whether plain HTTP without a login is closed; `None` if nobody has decided that.
    pub fn closes_http(&self) -> Option<bool> {
        self.guard.as_ref()?.closes_http
    }

    /// The key of a certificate, if the cluster was told of it.
    pub fn key_of(&self, serial: &str) -> Option<CertifiedKey> {
        self.guard.as_ref()?.key_of(serial)
    }

    /// The owner of a certificate in [`RightsTable::issued`], with its credential.
    pub fn owner_of(&self, serial: &str, issued: &Issued) -> Principal {
        let role = if issued.is_admin {
            Role::Admin
        } else {
            Role::Client
        };
        Principal::new(role, &issued.name).with_certificate(serial, self.key_of(serial))
    }

    /// A copy in which all password hashes are blank.
    #[must_use]
    pub fn without_secrets(&self) -> RightsTable {
        let mut table = self.clone();
        for user in table.users.values_mut() {
            user.password = user.password.as_ref().map(|_| PasswordHash::default());
        }
        table
    }
}

/// A user.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct User {
    /// The names of its roles.
    pub roles: BTreeSet<String>,
    /// `None` for a user that needs a certificate.
    pub password: Option<PasswordHash>,
}

/// What a role may do with some keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permission {
    /// The keys.
    pub span: Span,
    /// What it may do with them.
    pub level: Level,
}

/// Reading, writing, or both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Level {
    /// Read, compare and watch.
    Read,
    /// Set and delete.
    Write,
    /// Both.
    ReadWrite,
}

impl Level {
    /// Whether it includes reading.
    pub fn reads(self) -> bool {
        self != Level::Write
    }

    /// Whether it includes writing.
    pub fn writes(self) -> bool {
        self != Level::Read
    }

    /// The words for users.
    pub fn as_str(self) -> &'static str {
        match self {
            Level::Read => "read",
            Level::Write => "write",
            Level::ReadWrite => "read and write",
        }
    }
}

/// What the cluster keeps of a password. The module `password` makes and checks it.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PasswordHash {
    /// The rounds of PBKDF2, or [`PasswordHash::BCRYPT`] and the cost.
    iterations: u32,
    salt: [u8; 16],
    /// SHA-256 of the secret that is derived from the password. Zeros while it is not known.
    verifier: [u8; 32],
    /// Seals the tokens for this password. With bcrypt, it begins with the hash that etcd keeps.
    token_key: [u8; 32],
}

impl PasswordHash {
    const BCRYPT: u32 = 1 << 31;

    /// Whether etcd can check this password too.
    pub fn is_bcrypt(&self) -> bool {
        self.iterations & PasswordHash::BCRYPT != 0
    }

    /// Whether `stored` is this hash as it came from etcd, which cannot check tokens.
    pub fn completes(&self, stored: &PasswordHash) -> bool {
        stored.is_bcrypt()
            && *stored
                == PasswordHash {
                    verifier: [0; 32],
                    ..*self
                }
    }

    /// The credential of those who have logged in with this password.
    pub fn credential(&self) -> Credential {
        let start = self.salt.first_chunk().expect("the salt is longer");
        Credential::Password(u64::from_le_bytes(*start))
    }
}

/// Commands are printed in logs and dumps.
impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

/// A certificate of a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issued {
    /// The name of the client.
    pub name: String,
    /// It is the certificate of an administrator.
    pub is_admin: bool,
    /// Its end, in milliseconds since 1970.
    pub expires_ms: u64,
}

/// A join token whose node has not reached the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// The name of the node.
    pub node: String,
    /// Its address.
    pub address: String,
    /// The end of the token, in milliseconds since 1970 by the leader's clock.
    pub expires_ms: u64,
    /// A leader has seen the end pass. This is final, and the node is removed.
    pub is_expired: bool,
}

/// Who has made an entry, and when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// The name of the administrator, cut to 64 bytes.
    pub by: String,
    /// Milliseconds since 1970, by the leader's clock.
    pub at_ms: Option<u64>,
}

/// What one principal may do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OwnRights {
    /// The principal, without its credential.
    pub principal: Principal,
    /// Access control is on.
    pub is_enabled: bool,
    /// As [`RightsTable::revision`].
    pub revision: u64,
    /// It may do everything.
    pub is_admin: bool,
    /// Its roles with their permissions; `None` if it is no user of the table.
    pub roles: Option<BTreeMap<String, Vec<Permission>>>,
    /// As [`RightsTable::holds_users`].
    #[serde(skip)]
    pub holds_users: bool,
}

impl OwnRights {
    /// Whether only roles give it keys, unless it is an administrator.
    pub fn needs_roles(&self) -> bool {
        self.is_enabled || self.holds_users && self.roles.is_some()
    }

    /// The rights of a principal in a table. `user` is its entry there.
    pub fn new(
        principal: Principal,
        is_admin: bool,
        table: &RightsTable,
        user: Option<&User>,
    ) -> OwnRights {
        // Users may have the role `root` although it was never added.
        let role = |name: &String| {
            (
                name.clone(),
                table.roles.get(name).cloned().unwrap_or_default(),
            )
        };
        OwnRights {
            principal,
            is_enabled: table.is_enabled,
            revision: table.revision,
            is_admin,
            roles: user.map(|user| user.roles.iter().map(role).collect()),
            holds_users: table.holds_users,
        }
    }
}
