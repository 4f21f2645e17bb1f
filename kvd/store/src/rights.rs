//! The table of users, roles and denied clients, with what makes a check of it quick.

use std::collections::HashMap;
use std::sync::OnceLock;

use kvd_api::auth::{PrincipalRef, Role};
use kvd_api::codec;
use kvd_api::rights::{Denials, Level, OwnRights, ROOT, RightsTable, User};

use self::coverage::{Coverage, Intervals};
use crate::hash::content_hash;

mod change;
mod coverage;
mod decide;
mod leases;
mod refusal;

/// The table at one position of the log. Changes are rare, so each one makes a new table.
#[derive(Debug, Default)]
pub struct Rights {
    table: RightsTable,
    changed_at: u64,
    /// The hash and the size of the encoded table.
    digest: (u64, u64),
    denials: Denials,
    pub(crate) has_bcrypt: bool,
    /// One for each user. It is computed at the user's first request. The map is only searched, so its
    /// order cannot make replicas differ.
    allowed: HashMap<String, OnceLock<Allowed>>,
    /// The same for each role. All its users share it.
    granted: HashMap<String, OnceLock<Granted>>,
}

/// The keys of a role.
#[derive(Debug)]
struct Granted {
    read: Intervals,
    write: Intervals,
}

/// The sum of the roles of a user. The check of a key is one binary search for each role.
#[derive(Debug, Default)]
struct Allowed {
    is_root: bool,
    read: Coverage,
    write: Coverage,
}

impl Rights {
    pub(crate) fn new(table: RightsTable, changed_at: u64) -> Rights {
        let encoded = table
            .guard
            .iter()
            .fold(codec::extend(Vec::new(), &table), codec::extend);
        Rights {
            digest: (content_hash(&encoded), encoded.len() as u64),
            denials: Denials::of(table.denial_entries()),
            has_bcrypt: table
                .users
                .values()
                .flat_map(|it| &it.password)
                .any(|it| it.is_bcrypt()),
            allowed: empty_cells(table.users.keys()),
            granted: empty_cells(table.roles.keys()),
            changed_at,
            table,
        }
    }

    /// The table, with the hashes of the passwords.
    pub fn table(&self) -> &RightsTable {
        &self.table
    }

    /// Index of the log entry that has changed the table last; 0 if none has.
    pub fn changed_at(&self) -> u64 {
        self.changed_at
    }

    /// Whether a principal may do everything: by its certificate or its socket, or by the role
    /// `root`. It may be denied all the same.
    pub fn is_admin(&self, who: PrincipalRef<'_>) -> bool {
        match who.role {
            Role::Internal => true,
            Role::Admin => !(self.table.is_enabled && who.is_anonymous()),
            Role::Client | Role::Http => {
                // While auth is off, nobody checks passwords.
                let counts =
                    self.table.is_enabled || self.table.counts_root() && !who.has_password();
                counts && self.allowed(who).is_some_and(|it| it.is_root)
            }
            _ => false,
        }
    }

    /// Whether only roles give a principal its rights, unless it is an administrator.
    pub fn needs_roles(&self, who: PrincipalRef<'_>) -> bool {
        // While auth is off, nobody checks passwords, so `root` must not count for one.
        self.table.is_enabled
            || self.table.holds_users && self.allowed(who).is_some_and(|user| !user.is_root)
    }

    /// What a principal may do.
    pub fn of(&self, who: PrincipalRef<'_>) -> OwnRights {
        let principal = who.without_credential().to_owned();
        OwnRights::new(principal, self.is_admin(who), &self.table, self.user(who))
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest.0
    }

    pub(crate) fn encoded_bytes(&self) -> u64 {
        self.digest.1
    }

    fn user(&self, who: PrincipalRef<'_>) -> Option<&User> {
        let user = self.table.users.get(who.user());
        user.filter(|_| who.role == Role::Client)
    }

    /// `None` if the principal is no user.
    fn allowed(&self, who: PrincipalRef<'_>) -> Option<&Allowed> {
        let (name, allowed) = self.allowed.get_key_value(who.user())?;
        let sum = || self.sum_of_roles(&self.table.users[name]);
        (who.role == Role::Client).then(|| allowed.get_or_init(sum))
    }

    fn sum_of_roles(&self, user: &User) -> Allowed {
        let roles = user.roles.iter().filter_map(|role| self.granted(role));
        Allowed {
            is_root: user.roles.contains(ROOT),
            read: Coverage::of(roles.clone().map(|role| &role.read)),
            write: Coverage::of(roles.map(|role| &role.write)),
        }
    }

    /// `None` if the table has no such role.
    fn granted(&self, role: &str) -> Option<&Granted> {
        let permissions = self.table.roles.get(role)?;
        let with = |includes: fn(Level) -> bool| {
            let included = permissions.iter().filter(|given| includes(given.level));
            Intervals::of(included.map(|given| &given.span))
        };
        Some(self.granted[role].get_or_init(|| Granted {
            read: with(Level::reads),
            write: with(Level::writes),
        }))
    }
}

fn empty_cells<'a, T>(names: impl Iterator<Item = &'a String>) -> HashMap<String, OnceLock<T>> {
    names.map(|name| (name.clone(), OnceLock::new())).collect()
}
