//! `kvctl role`: named sets of rights to keys.

use std::collections::{BTreeMap, BTreeSet};

use kvd_api::access::Keys;
use kvd_api::rights::{Permission, ROOT, RightsChange, RightsRefusal, RightsTable};

use super::permission::{self, Roles, in_words};
use super::table::{Editor, Subject, with_table};
use super::{Shown, listed, named};
use crate::cli::{Global, RoleVerb};
use crate::command::Answer;
use crate::command::table::table as columns;
use crate::connect::Session;
use crate::document::rights as document;
use crate::fault::Fault;
use crate::output::record;

pub(crate) async fn run(
    verb: RoleVerb,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    if let RoleVerb::Grant(args) | RoleVerb::Revoke { args, .. } = &verb {
        // A wrong command line is reported without waiting for a cluster.
        permission::parse(args)?;
    }
    with_table(global, session, async |editor| match &verb {
        RoleVerb::Add {
            new_role,
            if_not_exists,
        } => editor.tolerate(
            *if_not_exists,
            Subject::Role(new_role),
            add(editor, new_role).await,
        ),
        RoleVerb::Remove {
            role,
            if_exists,
            dry_run,
        } => editor.tolerate(
            *if_exists,
            Subject::Role(role),
            remove(editor, role, *dry_run).await,
        ),
        RoleVerb::List => Ok(list(&editor.table)),
        RoleVerb::Show { role } => show(&editor.table, role),
        RoleVerb::Grant(args) => grant(editor, &args.role, permission::parse(args)?).await,
        RoleVerb::Revoke { args, if_exists } => {
            revoke(editor, &args.role, permission::parse(args)?, *if_exists).await
        }
    })
    .await
}

async fn add(editor: &Editor<'_>, name: &str) -> Result<Answer, Fault> {
    let role = name.to_owned();
    editor.change(RightsChange::AddRole { role }).await?;
    Ok(editor.changed(
        format!("role {} is added", named(name)),
        Subject::Role(name),
    ))
}

async fn remove(editor: &Editor<'_>, name: &str, dry_run: bool) -> Result<Answer, Fault> {
    permissions_of(&editor.table, name)?;
    let role = format!("role {}", named(name));
    let from_users = match users_by_role(&editor.table).get(name) {
        None => String::new(),
        Some(users) => format!(" and taken from {}", listed(users)),
    };
    let would = format!("{role} would be removed{from_users}");
    if dry_run {
        return Ok(editor.would_change(would, Subject::Role(name)));
    }
    let doing = format!("{role} will be removed{from_users}");
    editor.confirm(&doing, &format!("Remove {role}")).await?;
    let change = RightsChange::RemoveRole { role: name.into() };
    editor.change(change).await?;
    Ok(editor.changed(format!("{role} is removed"), Subject::Role(name)))
}

async fn grant(
    editor: &Editor<'_>,
    name: &str,
    mut permission: Permission,
) -> Result<Answer, Fault> {
    let text = format!("role {} may {}", named(name), in_words(&permission));
    spell_as_stored(&mut permission, &editor.table, name);
    let role = name.to_owned();
    editor
        .change(RightsChange::AddKeys { role, permission })
        .await?;
    editor.note_if_off();
    Ok(editor.changed(text, Subject::Role(name)))
}

async fn revoke(
    editor: &Editor<'_>,
    name: &str,
    mut taken: Permission,
    if_exists: bool,
) -> Result<Answer, Fault> {
    let before = match permissions_of(&editor.table, name) {
        Err(missing) if if_exists => {
            return Ok(editor.changed(
                format!("{}; nothing was changed", missing.what),
                Subject::Role(name),
            ));
        }
        before => before?,
    };
    spell_as_stored(&mut taken, &editor.table, name);
    let (role, right) = (format!("role {}", named(name)), in_words(&taken));
    let alike = before.iter().filter(|it| shares_right(it, &taken));
    let (same, others): (Vec<_>, Vec<_>) = alike.partition(|it| it.span == taken.span);
    let others = others.into_iter().filter(|it| overlap(it, &taken));
    let others: Vec<String> = others.map(in_words).collect();
    if same.is_empty() {
        let fault = Fault::no(format!("{role} was not granted the right to {right}"));
        let known = others.iter().map(|it| format!("it may {it}"));
        if if_exists {
            known.for_each(|it| editor.printer.note(format!("note: {it}")));
            let text = format!("{}; nothing was changed", fault.what);
            return Ok(editor.changed(text, Subject::Role(name)));
        }
        return Err(known
            .fold(fault, Fault::with_known)
            .with_help("name the keys as they were granted; kvctl role show lists them"));
    }
    let change = RightsChange::TakeKeys {
        role: name.to_owned(),
        permission: taken,
    };
    editor.change(change).await?;
    for other in others {
        editor
            .printer
            .note(format!("note: {role} may still {other}"));
    }
    editor.note_if_off();
    let text = format!("{role} has lost the right to {right}");
    Ok(editor.changed(text, Subject::Role(name)))
}

/// Clients of etcd spell "all keys" with a zero byte, which no command line can hold.
fn spell_as_stored(permission: &mut Permission, table: &RightsTable, role: &str) {
    let keys = Keys::from(&permission.span).simplified();
    let mut stored = table.roles.get(role).into_iter().flatten();
    if let Some(same) = stored.find(|it| Keys::from(&it.span).simplified() == keys) {
        permission.span = same.span.clone();
    }
}

fn shares_right(one: &Permission, other: &Permission) -> bool {
    one.level.reads() && other.level.reads() || one.level.writes() && other.level.writes()
}

fn overlap(one: &Permission, other: &Permission) -> bool {
    one.span.contains(other.span.start()) || other.span.contains(one.span.start())
}

fn permissions_of<'a>(table: &'a RightsTable, name: &str) -> Result<&'a [Permission], Fault> {
    let permissions = table.roles.get(name).map(Vec::as_slice);
    permissions.ok_or_else(|| RightsRefusal::NoSuchRole(name.to_owned()).into())
}

/// The roles that have users.
fn users_by_role(table: &RightsTable) -> BTreeMap<&str, Vec<String>> {
    let mut users = BTreeMap::<_, Vec<_>>::new();
    for (name, user) in &table.users {
        for role in &user.roles {
            users.entry(role.as_str()).or_default().push(name.clone());
        }
    }
    users
}

fn list(table: &RightsTable) -> Answer {
    let mut users = users_by_role(table);
    // Users may have the role `root` although it was never added.
    let names = table.roles.keys().map(String::as_str);
    let names: BTreeSet<&str> = names.chain(users.keys().copied()).collect();
    let facts = |name| facts(table, name, users.remove(name).unwrap_or_default());
    let roles: Vec<document::Role> = names.into_iter().map(facts).collect();
    let row = |role: &document::Role| {
        let rights = match table.roles.get(&role.name).map(Vec::as_slice) {
            _ if role.name == ROOT => "do everything".to_owned(),
            None | Some([]) => "-".to_owned(),
            Some([only]) => in_words(only),
            Some([first, rest @ ..]) => format!("{}, and {} more", in_words(first), rest.len()),
        };
        vec![named(&role.name), listed(&role.users), rights]
    };
    let rows: Vec<_> = roles.iter().map(row).collect();
    Answer::done(Shown {
        human: columns(&["ROLE", "USERS", "MAY"], &rows),
        plain: roles.iter().flat_map(plain).collect(),
        facts: document::Roles { roles },
        list: Some("roles"),
    })
}

fn show(table: &RightsTable, name: &str) -> Result<Answer, Fault> {
    if name != ROOT {
        permissions_of(table, name)?;
    }
    let users = users_by_role(table).remove(name).unwrap_or_default();
    let (facts, alone) = (facts(table, name, users), alone(table, name));
    let rights = match permission::lines(&alone) {
        lines if lines.is_empty() => "may use no key\n".to_owned(),
        lines => format!("may:\n{lines}"),
    };
    let users: Vec<String> = facts.users.iter().map(|it| named(it)).collect();
    let users = if users.is_empty() {
        "It has no user.".to_owned()
    } else {
        format!("Users: {}", users.join(", "))
    };
    let others = if name == ROOT {
        "Other administrators need no role; kvctl auth admins lists all.\n"
    } else {
        ""
    };
    Ok(Answer::done(Shown {
        human: format!("role {} {rights}{users}\n{others}", named(name)),
        plain: [plain(&facts), permission::records(&alone)].concat(),
        facts,
        list: None,
    }))
}

fn alone(table: &RightsTable, name: &str) -> Roles {
    let permissions = table.roles.get(name).cloned().unwrap_or_default();
    Roles::from([(name.to_owned(), permissions)])
}

fn facts(table: &RightsTable, name: &str, users: Vec<String>) -> document::Role {
    document::Role {
        name: name.to_owned(),
        users,
        permissions: permission::documents(&alone(table, name)),
    }
}

fn plain(role: &document::Role) -> Vec<u8> {
    record([role.name.as_bytes(), role.users.join(",").as_bytes()])
}
