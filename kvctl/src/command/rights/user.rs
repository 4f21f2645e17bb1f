//! `kvctl user`: the clients that have roles.

use kvd_api::auth::{Principal, Role};
use kvd_api::rights::{OwnRights, ROOT, RightsChange, RightsRefusal, RightsTable, User};

use super::known::Known;
use super::password::{self, Source};
use super::table::{Editor, Subject, change, with_table};
use super::{Shown, listed, named, permission};
use crate::cli::{Global, MembershipArgs, PasswordArgs, UserVerb};
use crate::command::Answer;
use crate::command::table::table as columns;
use crate::connect::Session;
use crate::document::rights as document;
use crate::fault::Fault;
use crate::output::record;

pub(crate) async fn run(
    verb: UserVerb,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    with_table(global, session, async |editor| match &verb {
        UserVerb::Add {
            new_user,
            if_not_exists,
            password,
            password_stdin,
        } => {
            let source = (*password || *password_stdin).then(|| Source::of(*password_stdin));
            editor.tolerate(
                *if_not_exists,
                Subject::User(new_user),
                add(editor, new_user, source).await,
            )
        }
        UserVerb::Remove {
            user,
            if_exists,
            dry_run,
        } => editor.tolerate(
            *if_exists,
            Subject::User(user),
            remove(editor, user, *dry_run).await,
        ),
        UserVerb::List => Ok(list(&editor.table)),
        UserVerb::Show { user } => show(editor, user).await,
        UserVerb::Grant(args) => grant(editor, args).await,
        UserVerb::Revoke { args, if_exists } => revoke(editor, args, *if_exists).await,
        UserVerb::Password(args) => set_password(editor, args).await,
    })
    .await
}

async fn add(editor: &Editor<'_>, name: &str, source: Option<Source>) -> Result<Answer, Fault> {
    let user = name.to_owned();
    if source.is_some() && editor.table.users.contains_key(name) {
        return Err(Fault::from(RightsRefusal::UserExists(user))
            .with_help("kvctl user password changes its password"));
    }
    let password = source.map(|it| password::read(it, name, editor.global));
    let password = password.transpose()?;
    editor
        .change(RightsChange::AddUser { user, password })
        .await?;
    if name.contains(':') && source.is_none() {
        // `etcdctl` takes NAME:PASSWORD.
        let note = "note: the text after the colon is part of the name, not a password";
        editor.printer.note(note);
    }
    note_if_revoked(editor, name);
    Ok(editor.changed(
        format!("user {} is added", named(name)),
        Subject::User(name),
    ))
}

async fn remove(editor: &Editor<'_>, name: &str, dry_run: bool) -> Result<Answer, Fault> {
    let has_password = find(&editor.table, name)?.password.is_some();
    let user = format!("user {}", named(name));
    if editor.table.guard.is_some() {
        editor.printer.note("note: this revokes the present certificates of that name for good, except the key in use \
             here. Another CA can still renew an unknown key: kvctl cert revoke --file stops that");
    }
    if dry_run {
        return Ok(editor.would_change(format!("{user} would be removed"), Subject::User(name)));
    }
    let (doing, action) = (format!("removing {user}"), format!("Remove {user}"));
    editor.confirm(&doing, &action).await?;
    let known = editor.known().await;
    let mut changes = known.notes_of(name, &editor.table);
    changes.push(RightsChange::RemoveUser { user: name.into() });
    change(editor.client, changes).await?;
    let has_certificates = !has_password || known.valid().any(|it| it.name == name);
    if has_certificates && editor.table.guard.is_none() && !editor.table.denied.contains_key(name) {
        return Err(Fault::no(format!(
            "{user} is removed, but its certificates stay valid beside a member of an older release"
        ))
        .with_help("kvctl cert revoke NAME shuts them out"));
    }
    editor.note_if_off();
    Ok(editor.changed(format!("{user} is removed"), Subject::User(name)))
}

async fn grant(editor: &Editor<'_>, args: &MembershipArgs) -> Result<Answer, Fault> {
    let MembershipArgs { user, role } = args;
    let change = RightsChange::GrantRole {
        user: user.clone(),
        role: role.clone(),
    };
    editor.change(change).await?;
    note_if_revoked(editor, user);
    if role != ROOT || !editor.table.counts_root() {
        editor.note_if_off();
    }
    let effect = if role == ROOT {
        ", which may do everything"
    } else {
        ""
    };
    let text = format!("user {} has the role {}{effect}", named(user), named(role));
    Ok(editor.changed(text, Subject::Both { user, role }))
}

async fn revoke(
    editor: &Editor<'_>,
    args: &MembershipArgs,
    if_exists: bool,
) -> Result<Answer, Fault> {
    let MembershipArgs { user, role } = args;
    let change = RightsChange::RevokeRole {
        user: user.clone(),
        role: role.clone(),
    };
    let changed = editor.client.change_rights(vec![change]).await;
    match changed.map_err(super::table::fault)? {
        Err(
            why @ (RightsRefusal::RoleNotGranted(_)
            | RightsRefusal::NoSuchUser(_)
            | RightsRefusal::NoSuchRole(_)),
        ) if if_exists => {
            let text = format!("{why}; nothing was changed");
            return Ok(editor.changed(text, Subject::Both { user, role }));
        }
        changed => changed?,
    }
    editor.note_if_off();
    let text = format!("user {} has lost the role {}", named(user), named(role));
    Ok(editor.changed(text, Subject::Both { user, role }))
}

async fn set_password(editor: &Editor<'_>, args: &PasswordArgs) -> Result<Answer, Fault> {
    let name = &args.user;
    find(&editor.table, name)?;
    let source = (!args.remove).then(|| Source::of(args.password_stdin));
    let password = source.map(|it| password::read(it, name, editor.global));
    let change = RightsChange::SetPassword {
        user: name.clone(),
        password: password.transpose()?,
    };
    editor.change(change).await?;
    let has = if args.remove { "no" } else { "a new" };
    let text = format!("user {} has {has} password", named(name));
    Ok(editor.changed(text, Subject::User(name)))
}

fn note_if_revoked(editor: &Editor<'_>, name: &str) {
    if editor.table.denied.contains_key(name) {
        editor.printer.note(revoked_note(name));
    }
}

pub(in crate::command) fn revoked_note(name: &str) -> String {
    format!(
        "warning: the name {} is revoked, so the cluster refuses it; kvctl cert allow frees it for new certificates",
        named(name)
    )
}

/// Roles do not limit an administrator's certificate with the same name.
pub(in crate::command) fn admin_note(known: &Known, name: &str) -> Option<String> {
    let serials: Vec<_> = known
        .valid()
        .filter(|it| it.is_admin && it.name == name)
        .map(|it| it.serial.clone())
        .collect();
    let (name, all) = (named(name), listed(&serials));
    (!serials.is_empty()).then(|| format!("warning: {name} also has an administrator's certificate, which may do everything: {all}"))
}

fn find<'a>(table: &'a RightsTable, name: &str) -> Result<&'a User, Fault> {
    let user = table.users.get(name);
    user.ok_or_else(|| RightsRefusal::NoSuchUser(name.to_owned()).into())
}

/// What the owner of a client's certificate with this name may do.
pub(in crate::command) fn rights_of(table: &RightsTable, name: &str) -> OwnRights {
    let user = table.users.get(name);
    let is_admin = table.counts_root() && user.is_some_and(|it| it.roles.contains(ROOT));
    OwnRights::new(Principal::new(Role::Client, name), is_admin, table, user)
}

fn list(table: &RightsTable) -> Answer {
    let users = table.users.iter();
    let users: Vec<_> = users.map(|(name, it)| facts(table, name, it)).collect();
    let row = |user: &document::User| {
        let revoked = if user.revoked { " (revoked)" } else { "" };
        let password = if user.password { "yes" } else { "no" };
        let name = format!("{}{revoked}", named(&user.name));
        vec![name, password.to_owned(), listed(&user.roles)]
    };
    let rows: Vec<_> = users.iter().map(row).collect();
    Answer::done(Shown {
        human: columns(&["USER", "PASSWORD", "ROLES"], &rows),
        plain: users.iter().flat_map(plain).collect(),
        facts: document::Users { users },
        list: Some("users"),
    })
}

async fn show(editor: &Editor<'_>, name: &str) -> Result<Answer, Fault> {
    let table = &editor.table;
    let user = facts(table, name, find(table, name)?);
    let roles = rights_of(table, name).roles.unwrap_or_default();
    note_if_revoked(editor, name);
    editor.note_if_off();
    let rights = match permission::lines(&roles) {
        lines if lines.is_empty() => "may use no key\n".to_owned(),
        lines => format!("may:\n{lines}"),
    };
    let password = if user.password { "yes" } else { "no" };
    admin_note(&editor.known().await, name)
        .into_iter()
        .for_each(|note| editor.printer.note(note));
    let about = format!("Roles: {}\nPassword: {password}", listed(&user.roles));
    Ok(Answer::done(Shown {
        human: format!("user {} {rights}{about}\n", named(name)),
        plain: [plain(&user), permission::records(&roles)].concat(),
        facts: document::UserShown {
            user,
            permissions: permission::documents(&roles),
        },
        list: None,
    }))
}

fn facts(table: &RightsTable, name: &str, user: &User) -> document::User {
    document::User {
        name: name.to_owned(),
        roles: user.roles.iter().cloned().collect(),
        password: user.password.is_some(),
        revoked: table.denied.contains_key(name),
    }
}

fn plain(user: &document::User) -> Vec<u8> {
    let password = if user.password { "password" } else { "-" };
    let revoked = if user.revoked { "revoked" } else { "-" };
    let fields = [&user.name, &user.roles.join(","), password, revoked];
    record(fields.map(str::as_bytes))
}
