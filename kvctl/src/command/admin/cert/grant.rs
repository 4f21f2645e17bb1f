//! Turns `--prefix` and `--role` of `cert issue` into changes of the table of rights.

use kvd_api::names::is_reserved_name;
use kvd_api::rights::{Permission, ROOT, RightsChange, RightsTable};
use kvd_api::span::Span;

use crate::cli::IssueArgs;
use crate::command::argument;
use crate::command::rights::permission::level;
use crate::fault::Fault;

/// What a new client gets.
pub(super) struct Grant {
    user: String,
    permissions: Vec<Permission>,
    roles: Vec<String>,
}

impl Grant {
    /// `None` if the arguments ask for no rights.
    pub(super) fn of(args: &IssueArgs) -> Result<Option<Grant>, Fault> {
        if args.prefixes.is_empty() && (args.level.read || args.level.write) {
            return Err(Fault::usage("--read and --write need --prefix"));
        }
        if args.prefixes.iter().any(|prefix| prefix.is_empty()) {
            // An empty variable must not open all keys.
            return Err(Fault::usage("the prefix is empty").with_help(
                "for all keys: kvctl role grant ROLE --all-keys, and then --role ROLE",
            ));
        }
        if args.prefixes.is_empty() && args.roles.is_empty() {
            return Ok(None);
        }
        if is_reserved_name(&args.name) {
            return Err(Fault::usage(reserved(&args.name)).with_help("choose another name"));
        }
        let permissions = args.prefixes.iter().map(|prefix| Permission {
            span: Span::prefix(argument(prefix.clone())),
            level: level(&args.level),
        });
        Ok(Some(Grant {
            user: args.name.clone(),
            permissions: permissions.collect(),
            roles: args.roles.clone(),
        }))
    }

    /// The changes that add this to what the user may do.
    pub(super) fn changes(&self, table: &RightsTable) -> Vec<RightsChange> {
        let user = self.user.clone();
        let mut changes = vec![RightsChange::EnsureUser { user }];
        if !self.permissions.is_empty() {
            let (role, preparation) = self.own_role(table);
            changes.extend(preparation);
            changes.extend(self.permissions.iter().map(|it| RightsChange::AddKeys {
                role: role.clone(),
                permission: it.clone(),
            }));
        }
        changes.extend(self.roles.iter().map(|role| self.membership(role)));
        changes
    }

    /// The first of the roles NAME, NAME-2, ... that is new or belongs to this user alone. The changes
    /// are refused if that has ceased to be true, so no other user gains or gives a right.
    fn own_role(&self, table: &RightsTable) -> (String, Vec<RightsChange>) {
        let user = self.user.clone();
        let is_own = |role: &String| {
            let holders = table.users.iter().filter(|(_, it)| it.roles.contains(role));
            holders.map(|(name, _)| name).eq([&user])
        };
        let is_usable = |role: &String| {
            let is_new = !table.roles.contains_key(role) && !self.roles.contains(role);
            role != ROOT && (is_new || is_own(role))
        };
        let numbered = (2..).map(|number| format!("{user}-{number}"));
        let role = std::iter::once(user.clone())
            .chain(numbered)
            .find(is_usable);
        let name = role.expect("the roles are finite");
        let role = name.clone();
        let changes = if table.roles.contains_key(&role) {
            vec![RightsChange::RequireOwnRole { user, role }]
        } else {
            vec![RightsChange::AddRole { role }, self.membership(&name)]
        };
        (name, changes)
    }

    fn membership(&self, role: &str) -> RightsChange {
        RightsChange::GrantRole {
            user: self.user.clone(),
            role: role.to_owned(),
        }
    }
}

pub(super) fn reserved(name: &str) -> String {
    format!("nodes give the name {name} to callers without a certificate, so it cannot be revoked")
}
