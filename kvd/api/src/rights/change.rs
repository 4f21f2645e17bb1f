//! Changes of the table, and why they are refused.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Issued, PasswordHash, Permission};
use crate::access::Keys;
use crate::auth::CertifiedKey;
use crate::command::Command;
use crate::control::TrustChange;
use crate::protocol::MemberAddress;
use crate::span::Span;

/// A change of the table. All changes of a [`Command::Rights`] take effect, or none. They make no
/// revision of the store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RightsChange {
    /// Lets users and roles count.
    Enable,
    /// Lets every client use all keys.
    Disable,
    /// Changes nothing, but is refused unless the user `root` has the role `root`. Clients of etcd
    /// may have no other administrator.
    RequireRoot,
    /// Adds a user without roles.
    AddUser {
        /// The name.
        user: String,
        /// `None` for a user that needs a certificate.
        password: Option<PasswordHash>,
    },
    /// Adds a user without roles and password, unless it exists.
    EnsureUser {
        /// The name.
        user: String,
    },
    /// Removes a user, and revokes the certificates with its name, except that of the caller.
    RemoveUser {
        /// The name.
        user: String,
    },
    /// Replaces or removes a password, and ends the tokens that were given for the old one.
    SetPassword {
        /// The name of the user.
        user: String,
        /// The new password.
        password: Option<PasswordHash>,
    },
    /// Gives a user a role. The role `root` need not exist.
    GrantRole {
        /// The name of the user.
        user: String,
        /// The name of the role.
        role: String,
    },
    /// Takes a role from a user.
    RevokeRole {
        /// The name of the user.
        user: String,
        /// The name of the role.
        role: String,
    },
    /// Adds a role without permissions.
    AddRole {
        /// The name.
        role: String,
    },
    /// Adds a role without permissions, unless it exists.
    EnsureRole {
        /// The name.
        role: String,
    },
    /// Removes a role, and takes it from its users.
    RemoveRole {
        /// The name.
        role: String,
    },
    /// Gives a role a permission. It replaces one for exactly the same span.
    GrantKeys {
        /// The name of the role.
        role: String,
        /// The permission.
        permission: Permission,
    },
    /// Takes the permission for exactly this span from a role.
    RevokeKeys {
        /// The name of the role.
        role: String,
        /// The keys.
        span: Span,
    },
    /// Refuses a client. A serial number stands for its key too, if the table has that. The
    /// certificates that a name has at this moment stay revoked for good.
    Deny {
        /// Its name, or the serial number of its certificate.
        who: String,
    },
    /// Undoes [`RightsChange::Deny`], in any spelling of a serial number.
    Allow {
        /// The name or the serial number.
        who: String,
    },
    /// Remembers a certificate. This gives it no rights.
    NoteIssued {
        /// Its serial number.
        serial: String,
        /// Its owner and its end.
        certificate: Issued,
    },
    /// Gives a role a permission, and keeps what it may do with the same span.
    AddKeys {
        /// The name of the role.
        role: String,
        /// The permission.
        permission: Permission,
    },
    /// Takes a level from the permission for exactly this span, and keeps the other level.
    TakeKeys {
        /// The name of the role.
        role: String,
        /// The keys, and what the role may no longer do with them.
        permission: Permission,
    },
    /// Changes nothing, but is refused unless this user has the role and no other one has it.
    RequireOwnRole {
        /// The name of the user.
        user: String,
        /// The name of the role.
        role: String,
    },
    /// Remembers a signed change of the authorities, in place of one about the same certificate.
    NoteTrust(TrustChange),
    /// Forgets all changes of the authorities.
    ForgetTrust,
    /// Sets the time in which a new node must reach the cluster.
    OpenJoinToken {
        /// The node. It need not be a member yet.
        member: MemberAddress,
        /// The time from this change on.
        ttl_ms: u64,
    },
    /// Lifts that limit, unless the token has expired. The leader does this when the node arrives.
    CloseJoinToken {
        /// The id of the node.
        member: u64,
    },
    /// Ends an open token. The leader does this when its time is over, and then removes the node.
    ExpireJoinToken {
        /// The id of the node.
        member: u64,
    },
    /// Remembers the key of a certificate that is issued or denied. Command version 7, as are the
    /// changes below.
    NoteKey {
        /// The serial number of the certificate.
        serial: String,
        /// Its key.
        key: CertifiedKey,
        /// The certificate is later than every revocation of its name, whatever its dates say.
        is_new: bool,
    },
    /// Refuses every certificate for a key, for good.
    RevokeKey {
        /// The [id](CertifiedKey::id) of the key.
        id: u64,
        /// The end of its last certificate, in milliseconds since 1970.
        expires_ms: u64,
    },
    /// Decides what plain HTTP serves without a login.
    PlainHttp {
        /// It serves only probes, status and metrics.
        is_closed: bool,
    },
    /// Forgets a certificate whose authority was retired.
    ForgetIssued {
        /// Its serial number.
        serial: String,
    },
    /// As [`RightsChange::RemoveUser`], but its certificates stay valid. Since command version 8.
    RemoveUserOnly {
        /// The name of the user.
        user: String,
    },
    /// Replaces a hash by one that [completes](PasswordHash::completes) it, or does nothing. Since
    /// command version 8.
    CompletePassword {
        /// The name of the user.
        user: String,
        /// The complete hash.
        password: PasswordHash,
    },
}

impl RightsChange {
    pub(crate) fn needs_bcrypt(&self) -> bool {
        if let RightsChange::AddUser { password, .. } | RightsChange::SetPassword { password, .. } =
            self
        {
            return password.as_ref().is_some_and(PasswordHash::is_bcrypt);
        }
        matches!(self, RightsChange::CompletePassword { .. })
    }

    /// Whether the change needs the table's [`Guard`](super::Guard), which older members lack.
    pub fn needs_guard(&self) -> bool {
        matches!(
            self,
            RightsChange::NoteKey { .. }
                | RightsChange::RevokeKey { .. }
                | RightsChange::PlainHttp { .. }
                | RightsChange::ForgetIssued { .. }
        )
    }
}

impl From<RightsChange> for Command {
    fn from(change: RightsChange) -> Command {
        Command::Rights(vec![change])
    }
}

/// The change in words, for logs. Names and keys are escaped, and passwords are left out.
impl fmt::Display for RightsChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use RightsChange as Change;
        match self {
            Change::Enable => f.write_str("enable auth"),
            Change::Disable => f.write_str("disable auth"),
            Change::RequireRoot => f.write_str("require the user root"),
            Change::AddUser { user, .. } => write!(f, "add user {user:?}"),
            Change::EnsureUser { user } => write!(f, "add user {user:?} if it is new"),
            Change::RemoveUser { user } | Change::RemoveUserOnly { user } => {
                write!(f, "remove user {user:?}")
            }
            Change::SetPassword { user, password } => match password {
                Some(_) => write!(f, "set the password of user {user:?}"),
                None => write!(f, "remove the password of user {user:?}"),
            },
            Change::CompletePassword { user, .. } => {
                write!(f, "complete the hash of user {user:?}")
            }
            Change::GrantRole { user, role } => write!(f, "give user {user:?} the role {role:?}"),
            Change::RevokeRole { user, role } => {
                write!(f, "take the role {role:?} from user {user:?}")
            }
            Change::AddRole { role } => write!(f, "add role {role:?}"),
            Change::EnsureRole { role } => write!(f, "add role {role:?} if it is new"),
            Change::RemoveRole { role } => write!(f, "remove role {role:?}"),
            Change::GrantKeys { role, permission } | Change::AddKeys { role, permission } => {
                let (level, keys) = (permission.level.as_str(), Keys::from(&permission.span));
                write!(f, "let role {role:?} {level} {keys}")
            }
            Change::RevokeKeys { role, span } => {
                write!(f, "take {} from role {role:?}", Keys::from(span))
            }
            Change::TakeKeys { role, permission } => {
                let (level, keys) = (permission.level.as_str(), Keys::from(&permission.span));
                write!(f, "take the right to {level} {keys} from role {role:?}")
            }
            Change::RequireOwnRole { user, role } => {
                write!(f, "require that only user {user:?} has the role {role:?}")
            }
            Change::Deny { who } => write!(f, "revoke {who:?}"),
            Change::Allow { who } => write!(f, "allow {who:?}"),
            Change::NoteKey { serial, key, .. } => write!(
                f,
                "note that certificate {serial:?} has key {:016x}",
                key.id
            ),
            Change::RevokeKey { id, .. } => write!(f, "revoke key {id:016x}"),
            Change::PlainHttp { is_closed: true } => f.write_str("close plain HTTP"),
            Change::PlainHttp { is_closed: false } => f.write_str("open plain HTTP"),
            Change::NoteTrust(change) => {
                if change.trusted {
                    f.write_str("note that a CA is trusted")
                } else {
                    f.write_str("note that a CA is retired")
                }
            }
            Change::ForgetIssued { serial } => write!(f, "forget the certificate {serial:?}"),
            Change::ForgetTrust => f.write_str("forget the changes of the CAs"),
            Change::OpenJoinToken { member, ttl_ms } => {
                write!(
                    f,
                    "give node {:?} a join token for {ttl_ms} ms",
                    member.name
                )
            }
            Change::CloseJoinToken { member } => {
                write!(f, "close the join token of node {member:016x}")
            }
            Change::ExpireJoinToken { member } => {
                write!(f, "let the join token of node {member:016x} expire")
            }
            Change::NoteIssued {
                serial,
                certificate,
            } => {
                let kind = if certificate.is_admin {
                    "administrator"
                } else {
                    "client"
                };
                write!(
                    f,
                    "issue certificate {serial:?} for {kind} {:?}",
                    certificate.name
                )
            }
        }
    }
}

/// Why a change of the table was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum RightsRefusal {
    /// The user exists.
    #[error("there is a user {0:?} already")]
    UserExists(String),
    /// The user does not exist.
    #[error("there is no user {0:?}")]
    NoSuchUser(String),
    /// The role exists.
    #[error("there is a role {0:?} already")]
    RoleExists(String),
    /// The role does not exist.
    #[error("there is no role {0:?}")]
    NoSuchRole(String),
    /// The user does not have this role.
    #[error("the user does not have the role {0:?}")]
    RoleNotGranted(String),
    /// The role has no permission for exactly this span.
    #[error("the role has no permission for exactly these keys")]
    KeysNotGranted,
    /// The span has no keys.
    #[error("the range is empty: its end must come after its first key")]
    EmptySpan,
    /// There is no user `root`.
    #[error("there is no user root")]
    NoRootUser,
    /// The user `root` does not have the role `root`.
    #[error("the user root does not have the role root")]
    NoRootRole,
    /// The change would take the user `root` or its role away.
    #[error("the user root and the role root stay while auth is enabled")]
    RootIsNeeded,
    /// The change would refuse the administrator who makes it, or the admin socket.
    #[error("{0:?} stands for the caller or for the admin socket, who cannot be revoked")]
    LocksOut(String),
    /// This name or serial number is not denied.
    #[error("{0:?} is not revoked")]
    NotDenied(String),
    /// A name is empty or too long, or has a character that is not allowed.
    #[error("{0}")]
    BadName(String),
    /// The table would exceed a limit.
    #[error("too many {what}, limit {limit}")]
    TooMany {
        /// What is counted.
        what: String,
        /// The limit.
        limit: u64,
    },
    /// The role does not belong to the user alone.
    #[error("the role {0:?} does not belong to this user alone")]
    RoleShared(String),
    /// The node is being removed, because its token has expired.
    #[error("the join token of {0:?} has expired")]
    JoinTokenExpired(String),
    /// No leader has stated the time of day.
    #[error("the cluster does not know the time of day")]
    NoClock,
}
