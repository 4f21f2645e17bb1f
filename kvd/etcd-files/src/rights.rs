//! Reads and writes users and roles. etcd counts their revisions from 1, and kvd from 0.

use std::io;

use kvd_api::names::is_reserved_name;
use kvd_api::rights::password::BCRYPT_COSTS;
use kvd_api::rights::{self, PasswordHash, ROOT, RightsChange, RightsTable};
use kvd_etcd_proto::UserAddOptions;
use kvd_store::store::rebuild::Rebuild;
use prost::Message as _;

use crate::bolt::write::Writer;
use crate::schema::{self, Role, User};
use crate::{Database, Error, Result, damaged, permission, require};

pub(crate) fn read(database: &Database<'_>, store: &mut Rebuild) -> Result<()> {
    let (mut changes, mut revision) = (Vec::new(), 0);
    database.walk(schema::ROLES, |key, value| {
        add_role(&key, Role::decode(value)?, &mut changes)
    })?;
    database.walk(schema::USERS, |key, value| {
        add_user(&key, User::decode(value)?, &mut changes)
    })?;
    database.walk(schema::AUTH, |key, value| {
        match (&key[..], &value[..]) {
            (schema::AUTH_ENABLED, [0]) => {}
            (schema::AUTH_ENABLED, [1]) => changes.push(RightsChange::Enable),
            (schema::AUTH_REVISION, _) => revision = schema::number(&value)?.saturating_sub(1),
            _ => return Err(damaged("the state of auth is invalid")),
        }
        Ok(())
    })?;
    Ok(store.rights(changes, revision)?)
}

fn add_role(
    key: &[u8],
    Role { name, permissions }: Role,
    changes: &mut Vec<RightsChange>,
) -> Result<()> {
    check_name(key, &name)?;
    changes.push(RightsChange::AddRole { role: name.clone() });
    // etcd stores permissions with an empty key or range, or an unknown type. They allow nothing.
    let known = permissions
        .into_iter()
        .filter(|it| !it.key.is_empty())
        .filter_map(permission::from_etcd);
    for permission in known.filter(|it| !it.span.is_empty()) {
        // etcd may list one range twice, and both entries count.
        changes.push(RightsChange::AddKeys {
            role: name.clone(),
            permission,
        });
    }
    Ok(())
}

fn add_user(
    key: &[u8],
    User {
        name,
        password,
        roles,
        options,
    }: User,
    changes: &mut Vec<RightsChange>,
) -> Result<()> {
    check_name(key, &name)?;
    if is_reserved_name(&name) {
        return Err(Error::Unsupported(format!(
            "the name of the user {name:?} is reserved in kvd"
        )));
    }
    let unusable = || {
        Error::Unsupported(format!(
            "the password of {name:?} is no hash of bcrypt with a cost of at most {}",
            BCRYPT_COSTS.end()
        ))
    };
    let password = if password.is_empty() || options.is_some_and(|it| it.no_password) {
        None
    } else {
        Some(PasswordHash::from_bcrypt(&password).ok_or_else(unusable)?)
    };
    changes.push(RightsChange::AddUser {
        user: name.clone(),
        password,
    });
    changes.extend(roles.into_iter().map(|role| RightsChange::GrantRole {
        user: name.clone(),
        role,
    }));
    Ok(())
}

fn check_name(key: &[u8], name: &str) -> Result<()> {
    require(key == name.as_bytes(), "a user or role has two names")?;
    if name.len() <= rights::NAME_BYTES_MAX {
        Ok(())
    } else {
        Err(Error::Unsupported(format!(
            "the name {name:?} has over {} bytes",
            rights::NAME_BYTES_MAX
        )))
    }
}

pub(crate) fn write(table: &RightsTable, out: &mut Writer<'_>) -> io::Result<()> {
    let state = [
        (schema::AUTH_ENABLED.into(), vec![table.is_enabled.into()]),
        (
            schema::AUTH_REVISION.into(),
            schema::number_bytes(table.revision + 1),
        ),
    ];
    let roles = table.roles.iter().map(|(name, permissions)| {
        let role = Role {
            name: name.clone(),
            permissions: permissions
                .iter()
                .filter_map(permission::to_stored)
                .collect(),
        };
        (name.clone().into(), role.encode_to_vec())
    });
    let users = admitted(table).map(|(name, user)| {
        let user = User {
            name: name.clone(),
            // No password matches an empty hash. With `no_password`, etcd would refuse to set one.
            password: user
                .password
                .as_ref()
                .and_then(PasswordHash::to_bcrypt)
                .unwrap_or_default(),
            roles: user.roles.iter().cloned().collect(),
            options: Some(UserAddOptions {
                no_password: user.password.is_none(),
            }),
        };
        (name.clone().into(), user.encode_to_vec())
    });
    out.bucket(schema::AUTH, state)?;
    out.bucket(schema::ROLES, roles)?;
    out.bucket(schema::USERS, users)
}

/// etcd has no revoked names, so it must not know their users.
fn admitted(table: &RightsTable) -> impl Iterator<Item = (&String, &rights::User)> {
    table
        .users
        .iter()
        .filter(|(name, _)| !table.denied.contains_key(*name))
}

pub(crate) fn left_out(table: &RightsTable) -> Vec<String> {
    let lost = admitted(table)
        .filter(|(_, user)| user.password.as_ref().is_some_and(|it| !it.is_bcrypt()));
    let mut parts: Vec<_> = lost
        .map(|(name, _)| format!("the password of {name:?}, which has no hash of bcrypt"))
        .collect();
    parts.extend(table.denied.keys().map(|name| {
        if table.users.contains_key(name) {
            format!("the revoked user {name:?}")
        } else {
            format!("the revocation of {name:?}")
        }
    }));
    let can_administer = |user: &rights::User| {
        user.roles.contains(ROOT) && user.password.as_ref().is_some_and(PasswordHash::is_bcrypt)
    };
    if table.is_enabled && !admitted(table).any(|(_, user)| can_administer(user)) {
        parts.push("an administrator with a password; auth stays on, so etcd needs a certificate for a user with the role root".to_owned());
    }
    parts
}
