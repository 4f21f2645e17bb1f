//! The texts of refusals. They name only what the caller has sent, and its own roles.

use kvd_api::access::{Keys, Need};
use kvd_api::auth::{Operation, PrincipalRef, Role};
use kvd_api::rights::{Denial, Denials};

use super::Rights;

/// A longer key is not repeated in a command.
const QUOTED_BYTES_MAX: usize = 200;

/// Why an access is refused.
#[derive(Debug, Clone, Copy)]
pub(super) enum Lack<'a> {
    /// The client is denied.
    Denied(Denial),
    /// Plain HTTP is closed.
    OpenHttp,
    /// The password of its token has changed.
    Password,
    /// It is no user.
    User,
    Operation(Operation),
    Need(Need<'a>),
}

impl Rights {
    #[cold]
    pub(super) fn explain(&self, who: PrincipalRef<'_>, lack: Lack<'_>) -> String {
        if who.is_anonymous() && self.table.is_enabled {
            return "auth is enabled, so a caller without a certificate or a token may only see the status"
                .to_owned();
        }
        match lack {
            Lack::Denied(denial) => denial.explain(who),
            Lack::OpenHttp => Denials::HTTP_REFUSAL.to_owned(),
            Lack::Password => {
                format!("the token of {who} has ended with its password; log in again")
            }
            Lack::User => format!(
                "{who} is no user of this cluster; an administrator can add it: {}",
                command("user add", "", &[who.user().as_bytes()])
            ),
            Lack::Operation(operation) => {
                let as_admin = PrincipalRef {
                    role: Role::Admin,
                    ..who
                };
                let is_for_admins =
                    self.needs_roles(who) && kvd_api::auth::may(as_admin, operation);
                let others = if is_for_admins {
                    "; only administrators may"
                } else {
                    ""
                };
                format!("{who} may not {}{others}", operation.as_str())
            }
            Lack::Need(need) => self.explain_need(who, need),
        }
    }

    fn explain_need(&self, who: PrincipalRef<'_>, need: Need<'_>) -> String {
        let (verb, keys) = match need {
            Need::Read(keys) => ("read", keys),
            Need::Write(keys) => ("write", keys),
            Need::NewLease => {
                return format!("{who} may not create a lease, because it may write no key");
            }
            Need::UseLease(id) => return not_its_lease(who, "use", id, "write"),
            Need::ExtendLease(id) => {
                return format!(
                    "{who} may not give lease {id} a key: the lease must be its own, or one of an administrator with keys that it may write"
                );
            }
            Need::SeeLease(id) => return not_its_lease(who, "see", id, "read"),
        };
        if matches!(keys.simplified(), Keys::Prefix(b"")) {
            return format!("{who} may not {verb} {keys}; name a prefix that kvctl whoami lists");
        }
        let commands = self.granting(who, verb, keys).join(" && ");
        format!("{who} may not {verb} {keys}; an administrator can grant that: {commands}")
    }

    /// The commands that give a right to this user and to no other one.
    fn granting(&self, who: PrincipalRef<'_>, verb: &str, keys: Keys<'_>) -> Vec<String> {
        let (name, user) = (who.user(), self.user(who));
        let own = user.and_then(|user| {
            user.roles
                .iter()
                .find(|role| is_named_after(role, name) && self.is_held_once(role))
        });
        let role = own.cloned().unwrap_or_else(|| self.free_role_name(name));
        let mut commands = Vec::new();
        if user.is_none() {
            commands.push(command("user add", "", &[name.as_bytes()]));
        }
        if own.is_none() {
            commands.push(command("role add", "", &[role.as_bytes()]));
            commands.push(command(
                "user grant",
                "",
                &[name.as_bytes(), role.as_bytes()],
            ));
        }
        let (option, key) = match keys.simplified() {
            Keys::Key(key) => (String::new(), Some(key)),
            // kvctl refuses an empty key, which may be an empty variable.
            Keys::Between(b"" | b"\0", end) => {
                (format!(" --all-keys --range={}", quoted(end)), None)
            }
            Keys::Prefix(prefix) => (" --prefix".to_owned(), Some(prefix)),
            Keys::Between(start, end) => (format!(" --range={}", quoted(end)), Some(start)),
            Keys::From(start) => (" --from-key".to_owned(), Some(start)),
        };
        let words: Vec<&[u8]> = std::iter::once(role.as_bytes()).chain(key).collect();
        commands.push(command("role grant", &format!(" --{verb}{option}"), &words));
        commands
    }

    fn is_held_once(&self, role: &str) -> bool {
        let mut holders = self
            .table
            .users
            .values()
            .filter(|it| it.roles.contains(role));
        holders.nth(1).is_none()
    }

    fn free_role_name(&self, user: &str) -> String {
        let numbered = (2..).map(|number| format!("{user}-{number}"));
        let mut names = std::iter::once(user.to_owned()).chain(numbered);
        let is_free = |name: &String| name != "root" && !self.table.roles.contains_key(name);
        names.find(is_free).expect("the roles are finite")
    }
}

/// Whether a role is `NAME` or `NAME-2`. Any other one may be meant for sharing.
fn is_named_after(role: &str, user: &str) -> bool {
    let is_number = |rest: &str| {
        rest.strip_prefix('-')
            .is_some_and(|it| it.parse::<u32>().is_ok())
    };
    role.strip_prefix(user)
        .is_some_and(|rest| rest.is_empty() || is_number(rest))
}

fn not_its_lease(who: PrincipalRef<'_>, verb: &str, id: u64, right: &str) -> String {
    format!(
        "{who} may not {verb} lease {id}: it needs the right to {right} all keys of the lease, and \
         a lease without keys belongs to its creator"
    )
}

/// A command of `kvctl` for a shell.
fn command(verb: &str, options: &str, words: &[&[u8]]) -> String {
    let quoted: Vec<String> = words.iter().map(|word| quoted(word)).collect();
    if words.iter().any(|word| word.starts_with(b"-")) {
        format!("kvctl {verb}{options} -- {}", quoted.join(" "))
    } else {
        format!("kvctl {verb} {}{options}", quoted.join(" "))
    }
}

/// One word for a shell, or a placeholder if a terminal could not show it.
fn quoted(word: &[u8]) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:@".contains(c);
    let is_shown = |c: char| "'\"\\".contains(c) || c.escape_debug().len() == 1;
    let text = std::str::from_utf8(word).ok();
    match text.filter(|it| it.len() <= QUOTED_BYTES_MAX && it.chars().all(is_shown)) {
        Some(text) if !text.is_empty() && text.chars().all(is_plain) => text.to_owned(),
        Some(text) => format!("'{}'", text.replace('\'', r"'\''")),
        None => "<KEY>".to_owned(),
    }
}
