//! What the commands for users and roles print.

use kvd_client::text::documents::Text;
use schemars::JsonSchema;
use serde::Serialize;

/// Whether users and roles count.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AuthStatus {
    /// Auth is enabled: each client may use only the keys of its roles.
    pub(crate) enabled: bool,
    /// The number of users.
    pub(crate) users: usize,
    /// The number of roles.
    pub(crate) roles: usize,
    /// Plain HTTP without a login serves only probes, status and metrics, also while auth is disabled.
    pub(crate) http_closed: bool,
}

/// Plain HTTP was closed or opened.
#[derive(Serialize, JsonSchema)]
pub(crate) struct HttpSwitched {
    /// Always true.
    pub(crate) ok: bool,
    /// Without a login, it serves only probes, status and metrics.
    pub(crate) http_closed: bool,
}

/// Everybody who may do everything. It is printed with exit code 1 too.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Administrators {
    /// All nodes have answered.
    pub(crate) complete: bool,
    /// Those of the cluster, and then those of single nodes.
    pub(crate) administrators: Vec<Administrator>,
}

/// One way to be an administrator.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Administrator {
    /// `certificate`, `user`, `authority`, `socket` or `anonymous`.
    pub(crate) kind: &'static str,
    /// The name of the client, or the file or address that makes administrators.
    pub(crate) name: String,
    /// The serial number of a certificate; otherwise null.
    pub(crate) serial: Option<String>,
    /// The node on which it holds; null for all.
    pub(crate) node: Option<String>,
    /// Who that is, in words.
    pub(crate) about: String,
}

/// Auth was enabled or disabled.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AuthSwitched {
    /// Always true.
    pub(crate) ok: bool,
    /// Nothing was changed, because of `--dry-run`.
    pub(crate) dry_run: bool,
    /// The state that was asked for.
    pub(crate) enabled: bool,
    /// The state was another one before.
    pub(crate) changed: bool,
    /// The known clients and users that may use no key in this state.
    pub(crate) without_access: Vec<String>,
}

/// A user or a role was changed.
#[derive(Serialize, JsonSchema)]
pub(crate) struct RightsChanged {
    /// Always true.
    pub(crate) ok: bool,
    /// Nothing was changed, because of `--dry-run`.
    pub(crate) dry_run: bool,
    /// Auth is enabled. Otherwise users and roles do not count.
    pub(crate) enabled: bool,
    /// The user that the command names, if it names one.
    pub(crate) user: Option<String>,
    /// The role that the command names, if it names one.
    pub(crate) role: Option<String>,
}

/// The users.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Users {
    /// In the order of their names.
    pub(crate) users: Vec<User>,
}

/// A user.
#[derive(Serialize, JsonSchema)]
pub(crate) struct User {
    /// Its name.
    pub(crate) name: String,
    /// The names of its roles.
    pub(crate) roles: Vec<String>,
    /// It has a password.
    pub(crate) password: bool,
    /// Its name is revoked, so the cluster refuses it.
    pub(crate) revoked: bool,
}

/// A user and its rights.
#[derive(Serialize, JsonSchema)]
pub(crate) struct UserShown {
    #[serde(flatten)]
    pub(crate) user: User,
    /// The rights of all its roles.
    pub(crate) permissions: Vec<Permission>,
}

/// The roles.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Roles {
    /// In the order of their names.
    pub(crate) roles: Vec<Role>,
}

/// A role.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Role {
    /// Its name. The users of `root` may do everything.
    pub(crate) name: String,
    /// The names of its users.
    pub(crate) users: Vec<String>,
    /// Its rights.
    pub(crate) permissions: Vec<Permission>,
}

/// What a role may do with some keys.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Permission {
    /// The name of the role.
    pub(crate) role: String,
    /// It may read, compare and watch them.
    pub(crate) read: bool,
    /// It may set and delete them.
    pub(crate) write: bool,
    /// `key`, `prefix`, `range`, `from-key` or `all-keys`.
    pub(crate) kind: &'static str,
    /// The key, the prefix, or the first key.
    pub(crate) key: Text,
    /// The first key after a `range`; otherwise null.
    pub(crate) end: Option<Text>,
}

/// What a client may do.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ClientRights {
    /// Auth is enabled.
    pub(crate) enabled: bool,
    /// `everything` for an administrator, `all-keys` for who is no user while auth is disabled, `roles` if the
    /// permissions decide, or `status` if it may use no key.
    pub(crate) access: &'static str,
    /// It is a user of the cluster.
    pub(crate) user: bool,
    /// The names of its roles.
    pub(crate) roles: Vec<String>,
    /// The rights of all its roles.
    pub(crate) permissions: Vec<Permission>,
}

/// Who the caller is, and what it may do.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Caller {
    /// Its name.
    pub(crate) name: String,
    /// `client` or `administrator`, by its certificate or socket.
    pub(crate) kind: &'static str,
    #[serde(flatten)]
    pub(crate) rights: ClientRights,
}
