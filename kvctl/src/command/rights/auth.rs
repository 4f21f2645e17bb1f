//! `kvctl auth`: decides whether users and roles count.

use std::collections::BTreeSet;

use kvd_api::rights::{ROOT, RightsChange, RightsTable};
use kvd_api::wording::counted;

use super::known::Known;
use super::table::{Editor, with_table};
use super::{Shown, admins, http, listed};
use crate::cli::{AuthVerb, Global, HttpDoor};
use crate::command::Answer;
use crate::connect::Session;
use crate::document::rights::{AuthStatus, AuthSwitched};
use crate::fault::Fault;
use crate::output::{Sentence, record};

pub(crate) async fn run(
    verb: AuthVerb,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    with_table(global, session, async |editor| match verb {
        AuthVerb::Enable { dry_run } => enable(editor, dry_run).await,
        AuthVerb::Disable { dry_run } => disable(editor, dry_run).await,
        AuthVerb::Status => Ok(status(&editor.table)),
        AuthVerb::Admins => Ok(admins::list(editor).await),
        AuthVerb::Http { door } => http::switch(editor, door == HttpDoor::Close).await,
    })
    .await
}

async fn enable(editor: &Editor<'_>, dry_run: bool) -> Result<Answer, Fault> {
    let known = editor.known().await;
    known.note_gaps(&editor.printer);
    let without_access = without_access(&editor.table, &known);
    let losses = losses(&without_access);
    let facts = AuthSwitched {
        ok: true,
        dry_run,
        enabled: true,
        changed: !editor.table.is_enabled,
        without_access,
    };
    if dry_run && facts.changed {
        let text = format!("auth would be enabled\n{losses}");
        return Ok(Answer::done(Sentence { text, facts }));
    }
    if facts.changed {
        editor.printer.note(losses);
        editor.confirm("enabling auth", "Enable auth").await?;
    }
    switch(editor, RightsChange::Enable, facts).await
}

async fn disable(editor: &Editor<'_>, dry_run: bool) -> Result<Answer, Fault> {
    let clients = if editor.table.holds_users {
        "Users keep their roles. Every other client"
    } else {
        "Every client"
    };
    let effect = format!(
        "{clients} with a certificate that is not revoked will read and write all keys, and so will \
         callers on loopback, unless plain HTTP is closed. Clients with TLS and only a password are shut out."
    );
    let facts = AuthSwitched {
        ok: true,
        dry_run,
        enabled: false,
        changed: editor.table.is_enabled,
        without_access: Vec::new(),
    };
    if dry_run && facts.changed {
        let text = format!("auth would be disabled\n{effect}");
        return Ok(Answer::done(Sentence { text, facts }));
    }
    if facts.changed {
        editor.printer.note(effect);
        editor.confirm("disabling auth", "Disable auth").await?;
    }
    switch(editor, RightsChange::Disable, facts).await
}

/// The change is sent even if it seems to change nothing: a local read may be stale.
async fn switch(
    editor: &Editor<'_>,
    change: RightsChange,
    facts: AuthSwitched,
) -> Result<Answer, Fault> {
    if !facts.dry_run {
        editor.change(change).await?;
    }
    let already = if facts.changed { "" } else { " already" };
    let text = format!("auth is {}{already}", state(facts.enabled));
    Ok(Answer::confirmed(Sentence { text, facts }, &editor.printer))
}

fn state(is_enabled: bool) -> &'static str {
    if is_enabled { "enabled" } else { "disabled" }
}

/// The users, and the owners of certificates in use or still valid, that have no right to any key.
fn without_access(table: &RightsTable, known: &Known) -> Vec<String> {
    let owners = known.valid().filter(|it| !it.is_admin).map(|it| &it.name);
    let names: BTreeSet<&String> = owners.chain(table.users.keys()).collect();
    let gives_keys =
        |role: &String| role == ROOT || table.roles.get(role).is_some_and(|it| !it.is_empty());
    let has_keys = |name: &String| {
        let user = table.users.get(name);
        user.is_some_and(|user| user.roles.iter().any(gives_keys))
    };
    let loses = |name: &&String| !has_keys(name) && !table.denied.contains_key(*name);
    names.into_iter().filter(loses).cloned().collect()
}

fn losses(without_access: &[String]) -> String {
    let known = match without_access {
        [] => String::new(),
        names => format!("  {}: no role with keys\n", listed(names)),
    };
    format!(
        "These lose access to all keys, and may only see the status:\n\
         {known}  \
         any client that is no user; the cluster may not know of every certificate\n  \
         callers of HTTP and of the etcd API without a certificate or a token\n\
         Users keep the keys of their roles, and administrators keep all rights."
    )
}

fn status(table: &RightsTable) -> Answer {
    let facts = AuthStatus {
        enabled: table.is_enabled,
        users: table.users.len(),
        roles: table.roles.len(),
        http_closed: table.closes_http() == Some(true),
    };
    let effect = if table.is_enabled {
        "each client may use only the keys of its roles"
    } else if table.holds_users {
        "each user may use only the keys of its roles, and every other client all keys"
    } else {
        "every client may read and write all keys"
    };
    let state = state(facts.enabled);
    let (users, roles) = (counted(facts.users, "user"), counted(facts.roles, "role"));
    let http = if facts.http_closed {
        "plain HTTP is closed\n"
    } else {
        ""
    };
    let fields = [state, &facts.users.to_string(), &facts.roles.to_string()];
    Answer::done(Shown {
        human: format!("auth is {state}: {effect}\n{users}, {roles}\n{http}"),
        plain: record(fields.map(str::as_bytes)),
        facts,
        list: None,
    })
}
