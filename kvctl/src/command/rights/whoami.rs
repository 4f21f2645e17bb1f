//! `kvctl whoami`: who the caller is to the cluster, and what it may do.

use kvd_api::rights::OwnRights;

use super::{Shown, named, permission, table};
use crate::command::Answer;
use crate::connect::Session;
use crate::document::rights::{Caller, ClientRights};
use crate::fault::Fault;
use crate::output::record;

/// What decides about the requests of a client.
#[derive(Clone, Copy)]
enum Access {
    Everything,
    AllKeys,
    Roles,
    Status,
}

impl Access {
    fn of(rights: &OwnRights) -> Access {
        let mut roles = rights.roles.iter().flatten();
        match () {
            () if rights.is_admin => Access::Everything,
            () if !rights.needs_roles() => Access::AllKeys,
            () if roles.any(|(_, permissions)| !permissions.is_empty()) => Access::Roles,
            () => Access::Status,
        }
    }

    fn as_str(self) -> &'static str {
        match self {
            Access::Everything => "everything",
            Access::AllKeys => "all-keys",
            Access::Roles => "roles",
            Access::Status => "status",
        }
    }
}

pub(crate) async fn run(session: &Session) -> Result<Answer, Fault> {
    let client = session.client();
    let rights = client.own_rights(session.consistency).await;
    client.close().await;
    let rights = rights.map_err(table::fault)?;
    let caller = Caller {
        name: rights.principal.user().to_owned(),
        kind: rights.principal.role.as_str(),
        rights: facts(&rights),
    };
    let first = [&caller.name, caller.kind, caller.rights.access];
    let permissions = rights.roles.as_ref().map(permission::records);
    Ok(Answer::done(Shown {
        human: format!("{} {}", caller.kind, in_words(&rights)),
        plain: [
            record(first.map(str::as_bytes)),
            permissions.unwrap_or_default(),
        ]
        .concat(),
        facts: caller,
        list: None,
    }))
}

/// Lines that begin with the name of the client.
pub(in crate::command) fn in_words(rights: &OwnRights) -> String {
    let name = named(rights.principal.user());
    let lines = rights.roles.as_ref().map(permission::lines);
    let all_keys = "may read and write all keys and see the status, because auth is disabled";
    match (Access::of(rights), lines) {
        (Access::Everything, _) => format!("{name} may do everything.\n"),
        (Access::AllKeys, Some(lines)) if !lines.is_empty() => {
            format!("{name} {all_keys}.\nWhen auth is enabled, it may:\n{lines}")
        }
        (Access::AllKeys, _) => format!("{name} {all_keys}.\n"),
        (Access::Roles, Some(lines)) => format!("{name} may see the status, and:\n{lines}"),
        (Access::Status, Some(_)) => {
            format!("{name} may only see the status: it has no role with keys.\n")
        }
        (Access::Roles | Access::Status, None) => {
            format!("{name} may only see the status: it is no user of this cluster.\n")
        }
    }
}

pub(in crate::command) fn facts(rights: &OwnRights) -> ClientRights {
    let roles = rights.roles.clone().unwrap_or_default();
    ClientRights {
        enabled: rights.is_enabled,
        access: Access::of(rights).as_str(),
        user: rights.roles.is_some(),
        permissions: permission::documents(&roles),
        roles: roles.into_keys().collect(),
    }
}
