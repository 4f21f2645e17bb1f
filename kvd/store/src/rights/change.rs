//! Applies changes to a copy of the table, which replaces the table if all of them pass.

mod keys;
mod nodes;

use std::sync::Arc;

use kvd_api::auth::{Credential, PrincipalRef, Role};
use kvd_api::codec;
use kvd_api::command::{CommandResult, OpResult};
use kvd_api::names::{is_reserved_name, is_same_client};
use kvd_api::rights::{
    BOUND_BYTES_MAX, DENIED_BYTES_MAX, DENIED_MAX, ISSUED_MAX, Issued, Level, NAME_BYTES_MAX,
    PasswordHash, Permission, RANGES_MAX, RANGES_OF_ROLE_MAX, ROLES_MAX, ROLES_OF_USER_MAX, ROOT,
    RightsChange, RightsRefusal, RightsTable, Stamp, USERS_AND_ROLES_BYTES_MAX, USERS_MAX, User,
};
use kvd_api::span::Span;

use super::Rights;
use crate::store::Store;

/// The longest name in a stamp, and the longest name and serial number of an issued certificate.
const NOTED_BYTES_MAX: usize = 64;

type Done = Result<(), RightsRefusal>;

impl Store {
    pub(crate) fn change_rights(
        &mut self,
        who: PrincipalRef<'_>,
        changes: Vec<RightsChange>,
    ) -> CommandResult {
        let mut draft = self.draft(who);
        if changes.iter().any(RightsChange::needs_guard) {
            draft.begin_guard();
        } else {
            draft.spare_sole_issue(&changes);
        }
        let applied = changes
            .into_iter()
            .try_for_each(|change| draft.apply(change));
        if let Err(refusal) = applied.and_then(|()| draft.check_sizes()) {
            return self.without_change(OpResult::RightsRefused(refusal));
        }
        draft.forget_unused_keys();
        if self.rights.table.is_enabled && !draft.table.is_enabled {
            self.count_auth_pause();
        }
        self.rights = Arc::new(Rights::new(draft.table, self.applied));
        self.without_results()
    }

    /// Applies [`Command::Guard`](kvd_api::command::Command::Guard).
    pub(crate) fn begin_guard(&mut self, who: PrincipalRef<'_>, closes_http: bool) {
        let mut draft = self.draft(who);
        let guard = draft.begin_guard();
        guard.closes_http = guard.closes_http.or(closes_http.then_some(true));
        // An unused table gives everybody the same rights as before.
        let is_used = closes_http || self.rights.changed_at > 0;
        self.rights = Arc::new(Rights::new(
            draft.table,
            if is_used { self.applied } else { 0 },
        ));
    }

    /// Holds the users to their roles from this entry on.
    pub(crate) fn hold_users(&mut self) {
        let mut table = self.rights.table.clone();
        table.holds_users = true;
        // Watches are checked again after a change. Without users, nobody's rights change.
        let changed_at = if table.users.is_empty() {
            self.rights.changed_at
        } else {
            self.applied
        };
        self.rights = Arc::new(Rights::new(table, changed_at));
    }

    fn draft<'a>(&self, who: PrincipalRef<'a>) -> Draft<'a> {
        Draft {
            table: self.rights.table.clone(),
            who,
            now_ms: self.unix_ms(),
        }
    }

    /// Another cluster has another authority, and accepts none of these certificates and tokens.
    pub(crate) fn forget_issued(&mut self) {
        let mut table = self.rights.table.clone();
        table.issued.clear();
        table.join_tokens.clear();
        table.trust.clear();
        self.rights = Arc::new(Rights::new(table, self.rights.changed_at));
    }
}

/// The next table, and who changes it.
struct Draft<'a> {
    table: RightsTable,
    who: PrincipalRef<'a>,
    now_ms: Option<u64>,
}

impl Draft<'_> {
    fn apply(&mut self, change: RightsChange) -> Done {
        match change {
            RightsChange::Enable => self.enable(true),
            RightsChange::Disable => self.enable(false),
            RightsChange::RequireRoot => self.require_root(),
            RightsChange::AddUser { user, password } => self.add_user(user, password),
            RightsChange::EnsureUser { user } if self.table.users.contains_key(&user) => Ok(()),
            RightsChange::EnsureUser { user } => self.add_user(user, None),
            RightsChange::RemoveUser { user } => self
                .remove_user(&user)
                .map(|had_password| self.cut_off(&user, !had_password)),
            RightsChange::RemoveUserOnly { user } => self.remove_user(&user).map(drop),
            RightsChange::SetPassword { user, password } => {
                self.change_user(&user).map(|user| user.password = password)
            }
            RightsChange::CompletePassword { user, password } => {
                let stored = self
                    .table
                    .users
                    .get_mut(&user)
                    .and_then(|it| it.password.as_mut());
                if let Some(stored) = stored.filter(|it| password.completes(it)) {
                    *stored = password;
                }
                Ok(())
            }
            RightsChange::GrantRole { user, role } => self.grant_role(&user, role),
            RightsChange::RevokeRole { user, role } => self.revoke_role(&user, role),
            RightsChange::EnsureRole { role } if self.table.roles.contains_key(&role) => Ok(()),
            RightsChange::AddRole { role } | RightsChange::EnsureRole { role } => {
                self.add_role(role)
            }
            RightsChange::RemoveRole { role } => self.remove_role(&role),
            RightsChange::GrantKeys { role, permission } => self.grant_keys(&role, permission),
            RightsChange::RevokeKeys { role, span } => self.revoke_keys(&role, &span),
            RightsChange::Deny { who } => self.deny(who),
            RightsChange::Allow { who } => self.allow(&who),
            RightsChange::NoteIssued {
                serial,
                certificate,
            } => self.note_issued(serial, certificate),
            RightsChange::AddKeys { role, permission } => self.add_keys(&role, permission),
            RightsChange::TakeKeys { role, permission } => self.take_keys(&role, permission),
            RightsChange::RequireOwnRole { user, role } => self.require_own_role(&user, &role),
            RightsChange::NoteTrust(change) => self.note_trust(change),
            RightsChange::ForgetTrust => {
                self.table.trust.clear();
                Ok(())
            }
            RightsChange::OpenJoinToken { member, ttl_ms } => self.open_join_token(member, ttl_ms),
            RightsChange::CloseJoinToken { member } => self.close_join_token(member),
            RightsChange::ExpireJoinToken { member } => {
                if let Some(token) = self.table.join_tokens.get_mut(&member) {
                    token.is_expired = true;
                }
                Ok(())
            }
            RightsChange::NoteKey {
                serial,
                key,
                is_new,
            } => self.note_key(&serial, key, is_new),
            RightsChange::RevokeKey { id, expires_ms } => self.revoke_key(id, expires_ms),
            RightsChange::ForgetIssued { serial } => {
                self.table.issued.remove(&serial);
                Ok(())
            }
            RightsChange::PlainHttp { is_closed } => {
                self.begin_guard().closes_http = Some(is_closed);
                Ok(())
            }
            _ => crate::unknown_variant(),
        }
    }

    /// The revision counts as that of etcd does.
    fn enable(&mut self, is_enabled: bool) -> Done {
        self.table.revision += u64::from(self.table.is_enabled && !is_enabled);
        self.table.is_enabled = is_enabled;
        Ok(())
    }

    fn require_root(&self) -> Done {
        let root = self
            .table
            .users
            .get(ROOT)
            .ok_or(RightsRefusal::NoRootUser)?;
        require(root.roles.contains(ROOT), || RightsRefusal::NoRootRole)
    }

    /// Clients of etcd may have no other administrator than the user `root`. An administrator with
    /// a certificate is one.
    fn keep_root(&self, is_touched: bool) -> Done {
        let is_needed =
            self.table.is_enabled && self.require_root().is_ok() && self.who.role != Role::Admin;
        require(!(is_touched && is_needed), || RightsRefusal::RootIsNeeded)
    }

    fn add_user(&mut self, name: String, password: Option<PasswordHash>) -> Done {
        check_name("name of a user", &name, NAME_BYTES_MAX)?;
        if self.table.guard.is_some() && is_reserved_name(&name) {
            return Err(RightsRefusal::BadName(format!(
                "the name {name:?} is reserved for callers on a node's own machine"
            )));
        }
        if self.table.users.contains_key(&name) {
            return Err(RightsRefusal::UserExists(name));
        }
        let mut user = User::default();
        user.password = password;
        self.table.users.insert(name, user);
        self.table.revision += 1;
        at_most("users", self.table.users.len(), USERS_MAX)
    }

    /// Returns whether the user had a password.
    fn remove_user(&mut self, name: &str) -> Result<bool, RightsRefusal> {
        self.keep_root(name == ROOT)?;
        let has_password = self.change_user(name)?.password.is_some();
        self.table.users.remove(name);
        Ok(has_password)
    }

    fn grant_role(&mut self, name: &str, role: String) -> Done {
        if self.user(name)?.roles.contains(&role) {
            return Ok(());
        }
        if role != ROOT && !self.table.roles.contains_key(&role) {
            return Err(RightsRefusal::NoSuchRole(cut(&role, NAME_BYTES_MAX)));
        }
        let roles = &mut self.change_user(name)?.roles;
        roles.insert(role);
        at_most("roles of one user", roles.len(), ROLES_OF_USER_MAX)
    }

    fn revoke_role(&mut self, name: &str, role: String) -> Done {
        self.keep_root(name == ROOT && role == ROOT)?;
        let had_it = self.change_user(name)?.roles.remove(&role);
        require(had_it, || {
            RightsRefusal::RoleNotGranted(cut(&role, NAME_BYTES_MAX))
        })
    }

    fn add_role(&mut self, name: String) -> Done {
        check_name("name of a role", &name, NAME_BYTES_MAX)?;
        if self.table.roles.contains_key(&name) {
            return Err(RightsRefusal::RoleExists(name));
        }
        self.table.roles.insert(name, Vec::new());
        self.table.revision += 1;
        at_most("roles", self.table.roles.len(), ROLES_MAX)
    }

    fn remove_role(&mut self, name: &str) -> Done {
        self.keep_root(name == ROOT)?;
        self.change_role(name)?;
        self.table.roles.remove(name);
        for user in self.table.users.values_mut() {
            user.roles.remove(name);
        }
        Ok(())
    }

    fn grant_keys(&mut self, name: &str, permission: Permission) -> Done {
        let permissions = self.change_role(name)?;
        check_span(&permission.span)?;
        match permissions.iter_mut().find(|it| it.span == permission.span) {
            Some(same) => *same = permission,
            None => permissions.push(permission),
        }
        permissions.sort_by(|one, other| one.span.start().cmp(other.span.start()));
        at_most("ranges of one role", permissions.len(), RANGES_OF_ROLE_MAX)
    }

    fn revoke_keys(&mut self, name: &str, span: &Span) -> Done {
        let permissions = self.change_role(name)?;
        let position = permissions.iter().position(|it| it.span == *span);
        permissions.remove(position.ok_or(RightsRefusal::KeysNotGranted)?);
        Ok(())
    }

    fn add_keys(&mut self, name: &str, mut added: Permission) -> Done {
        if self
            .level(name, &added.span)
            .is_some_and(|it| it != added.level)
        {
            added.level = Level::ReadWrite;
        }
        self.grant_keys(name, added)
    }

    fn take_keys(&mut self, name: &str, Permission { span, level }: Permission) -> Done {
        let left = match (self.level(name, &span), level) {
            (Some(Level::ReadWrite), Level::Read) => Level::Write,
            (Some(Level::ReadWrite), Level::Write) => Level::Read,
            (Some(Level::Read), Level::Write) | (Some(Level::Write), Level::Read) => {
                return Err(RightsRefusal::KeysNotGranted);
            }
            _ => return self.revoke_keys(name, &span),
        };
        self.grant_keys(name, Permission { span, level: left })
    }

    /// The level of a role's permission for exactly this span.
    fn level(&self, role: &str, span: &Span) -> Option<Level> {
        let mut permissions = self.table.roles.get(role)?.iter();
        permissions.find(|it| it.span == *span).map(|it| it.level)
    }

    fn require_own_role(&self, name: &str, role: &str) -> Done {
        let users = self.table.users.iter();
        let holders = users.filter(|(_, it)| it.roles.contains(role));
        require(holders.map(|(holder, _)| holder).eq([name]), || {
            RightsRefusal::RoleShared(cut(role, NAME_BYTES_MAX))
        })
    }

    fn deny(&mut self, who: String) -> Done {
        check_name("name or serial number", &who, DENIED_BYTES_MAX)?;
        let is_caller =
            who == self.who.user() || self.who.credential() == Some(Credential::of_serial(&who));
        if is_caller || self.stands_for_own_key(&who) || is_reserved_name(&who) {
            return Err(RightsRefusal::LocksOut(who));
        }
        self.follow_denial(&who);
        let stamp = self.stamp();
        self.table.denied.entry(who).or_insert(stamp);
        at_most(
            "revoked names and serial numbers",
            self.table.denied.len(),
            DENIED_MAX,
        )
    }

    fn allow(&mut self, who: &str) -> Done {
        let before = self.table.denied.len();
        self.table
            .denied
            .retain(|entry, _| !is_same_client(entry, who));
        let was_denied = self.table.denied.len() < before;
        require(was_denied, || {
            RightsRefusal::NotDenied(cut(who, DENIED_BYTES_MAX))
        })
    }

    fn note_issued(&mut self, serial: String, certificate: Issued) -> Done {
        check_name("serial number", &serial, NOTED_BYTES_MAX)?;
        check_name("name of a client", &certificate.name, NOTED_BYTES_MAX)?;
        let stamp = self.stamp();
        let issued = &mut self.table.issued;
        if issued.len() >= ISSUED_MAX && !issued.contains_key(&serial) {
            let first = issued.iter().min_by_key(|(_, (it, _))| it.expires_ms);
            let first = first.map(|(serial, _)| serial.clone()).unwrap_or_default();
            issued.remove(&first);
        }
        issued.entry(serial).or_insert((certificate, stamp));
        Ok(())
    }

    fn check_sizes(&self) -> Done {
        let RightsTable { users, roles, .. } = &self.table;
        at_most("ranges", roles.values().map(Vec::len).sum(), RANGES_MAX)?;
        let bytes = codec::extend(Vec::new(), &(users, roles)).len();
        at_most("bytes of users and roles", bytes, USERS_AND_ROLES_BYTES_MAX)
    }

    fn user(&self, name: &str) -> Result<&User, RightsRefusal> {
        self.table.users.get(name).ok_or_else(|| no_such_user(name))
    }

    fn change_user(&mut self, name: &str) -> Result<&mut User, RightsRefusal> {
        self.table.revision += 1;
        self.table
            .users
            .get_mut(name)
            .ok_or_else(|| no_such_user(name))
    }

    fn change_role(&mut self, name: &str) -> Result<&mut Vec<Permission>, RightsRefusal> {
        self.table.revision += 1;
        let role = self.table.roles.get_mut(name);
        role.ok_or_else(|| RightsRefusal::NoSuchRole(cut(name, NAME_BYTES_MAX)))
    }

    fn stamp(&self) -> Stamp {
        Stamp {
            by: cut(self.who.user(), NOTED_BYTES_MAX),
            at_ms: self.now_ms,
        }
    }
}

fn no_such_user(name: &str) -> RightsRefusal {
    RightsRefusal::NoSuchUser(cut(name, NAME_BYTES_MAX))
}

/// Sessions keep refusals, so a name in one must be short.
fn cut(text: &str, bytes_max: usize) -> String {
    let ends = (0..=text.len().min(bytes_max)).rev();
    ends.filter_map(|end| text.get(..end)).take(1).collect()
}

fn check_name(what: &str, name: &str, bytes_max: usize) -> Done {
    let why = if name.is_empty() {
        "is empty".to_owned()
    } else if name.len() > bytes_max {
        format!("has {} bytes, limit {bytes_max}", name.len())
    } else if name.contains(char::is_control) {
        "has a control character".to_owned()
    } else {
        return Ok(());
    };
    Err(RightsRefusal::BadName(format!("the {what} {why}")))
}

fn check_span(span: &Span) -> Done {
    let (longest, is_empty) = match span {
        Span::Key(key) => (key.len(), key.is_empty()),
        Span::Between { start, end } => (start.len().max(end.len()), start >= end),
        Span::From(start) => (start.len(), false),
    };
    require(!is_empty, || RightsRefusal::EmptySpan)?;
    at_most("bytes in the key of a range", longest, BOUND_BYTES_MAX)
}

fn at_most(what: &str, count: usize, limit: usize) -> Done {
    require(count <= limit, || RightsRefusal::TooMany {
        what: what.to_owned(),
        limit: limit as u64,
    })
}

fn require(holds: bool, refusal: impl FnOnce() -> RightsRefusal) -> Done {
    holds.then_some(()).ok_or_else(refusal)
}
