//! The command lines of `auth`, `user` and `role`.

use std::ffi::OsString;

use clap::{Args, Subcommand};

/// The subcommands of `auth`.
#[derive(Debug, Subcommand)]
pub(crate) enum AuthVerb {
    /// Give no keys to clients that are no user.
    #[command(
        after_help = "Users are held to their roles with auth on or off, except under etcd's flags. Administrators' certificates and the admin socket keep all rights. Clients that are no user, and callers without a certificate or a token, may then only see the status."
    )]
    Enable {
        /// Change nothing; print who would lose access.
        #[arg(long)]
        dry_run: bool,
    },
    /// Give all keys to clients that are no user; users keep their roles.
    Disable {
        /// Change nothing; print what would change.
        #[arg(long)]
        dry_run: bool,
    },
    /// Show whether auth is on, and plain HTTP closed.
    Status,
    /// List everybody who may do everything.
    #[command(after_help = "It ends with code 1 if a node could not be asked.")]
    Admins,
    /// Decide what plain HTTP serves without a login, on all present and later members.
    Http {
        /// What to do with it.
        door: HttpDoor,
    },
}

/// The argument of `auth http`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum HttpDoor {
    /// Serve only probes, status and metrics.
    Close,
    /// Serve all keys to every local user, while auth is disabled.
    Open,
}

/// The subcommands of `user`.
#[derive(Debug, Subcommand)]
pub(crate) enum UserVerb {
    /// Add a user without roles.
    #[command(
        after_help = "A client is the user whose name is in its certificate. Only clients of HTTP and of the etcd API can use a password instead."
    )]
    Add {
        /// Name of the user.
        #[arg(value_name = "NAME")]
        new_user: String,
        /// Succeed if the user exists, and leave it and its password as they are.
        #[arg(long)]
        if_not_exists: bool,
        /// Ask for a password on the terminal.
        #[arg(long, conflicts_with = "password_stdin")]
        password: bool,
        /// Read a password from standard input.
        #[arg(long)]
        password_stdin: bool,
    },
    /// Remove a user.
    Remove {
        /// Name of the user.
        #[arg(value_name = "NAME")]
        user: String,
        /// Succeed if there is no such user.
        #[arg(long)]
        if_exists: bool,
        /// Remove nothing; print what would be removed.
        #[arg(long)]
        dry_run: bool,
    },
    /// List the users and their roles.
    List,
    /// Show what a user may do.
    Show {
        /// Name of the user.
        #[arg(value_name = "NAME")]
        user: String,
    },
    /// Give a user a role; the role root makes it an administrator.
    Grant(MembershipArgs),
    /// Take a role from a user.
    Revoke {
        #[command(flatten)]
        args: MembershipArgs,
        /// Succeed if the user does not have the role.
        #[arg(long)]
        if_exists: bool,
    },
    /// Set the password of a user, and invalidate its tokens.
    Password(PasswordArgs),
}

/// `user grant` and `user revoke`
#[derive(Debug, Args)]
pub(crate) struct MembershipArgs {
    /// Name of the user.
    #[arg(value_name = "NAME")]
    pub(crate) user: String,
    /// Name of the role.
    pub(crate) role: String,
}

/// `user password`
#[derive(Debug, Args)]
pub(crate) struct PasswordArgs {
    /// Name of the user.
    #[arg(value_name = "NAME")]
    pub(crate) user: String,
    /// Ask for the password on the terminal; this is the default.
    #[arg(long, conflicts_with_all = ["password_stdin", "remove"])]
    password: bool,
    /// Read the password from standard input.
    #[arg(long, conflicts_with = "remove")]
    pub(crate) password_stdin: bool,
    /// Remove the password, so that the user needs a certificate.
    #[arg(long)]
    pub(crate) remove: bool,
}

/// The subcommands of `role`.
#[derive(Debug, Subcommand)]
pub(crate) enum RoleVerb {
    /// Add a role without rights.
    Add {
        /// Name of the role.
        #[arg(value_name = "ROLE")]
        new_role: String,
        /// Succeed if the role exists.
        #[arg(long)]
        if_not_exists: bool,
    },
    /// Remove a role, and take it from its users.
    Remove {
        /// Name of the role.
        role: String,
        /// Succeed if there is no such role.
        #[arg(long)]
        if_exists: bool,
        /// Remove nothing; print what would be removed.
        #[arg(long)]
        dry_run: bool,
    },
    /// List the roles and their users.
    List,
    /// Show the keys and the users of a role.
    Show {
        /// Name of the role.
        role: String,
    },
    /// Let a role read or write keys, in addition to what it may do.
    Grant(PermissionArgs),
    /// Take back a right; name the keys as they were granted.
    Revoke {
        #[command(flatten)]
        args: PermissionArgs,
        /// Succeed if the role was not granted this right.
        #[arg(long)]
        if_exists: bool,
    },
}

/// `role grant` and `role revoke`
#[derive(Debug, Args)]
pub(crate) struct PermissionArgs {
    /// Name of the role.
    pub(crate) role: String,
    /// The key; with --prefix the prefix, with --range or --from-key the first key.
    #[arg(required_unless_present = "all_keys")]
    pub(crate) key: Option<OsString>,
    #[command(flatten)]
    pub(crate) level: LevelArgs,
    /// All keys that begin with KEY.
    #[arg(long, conflicts_with_all = ["range", "from_key"])]
    pub(crate) prefix: bool,
    /// All keys from KEY up to, but not including, END.
    #[arg(long, value_name = "END", conflicts_with = "from_key")]
    pub(crate) range: Option<OsString>,
    /// KEY and all keys after it.
    #[arg(long)]
    pub(crate) from_key: bool,
    /// All keys, instead of KEY; with --range, all keys before END.
    #[arg(long, conflicts_with_all = ["key", "prefix", "from_key"])]
    pub(crate) all_keys: bool,
}

/// Reading, writing, or both.
#[derive(Debug, Args)]
pub(crate) struct LevelArgs {
    /// The right to read, compare and watch; without --read and --write, both rights.
    #[arg(long)]
    pub(crate) read: bool,
    /// The right to set and delete.
    #[arg(long)]
    pub(crate) write: bool,
}
