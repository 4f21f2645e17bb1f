//! Permissions as they are typed and as they are printed.

use std::collections::BTreeMap;

use bytes::Bytes;
use kvd_api::access::Keys;
use kvd_api::rights::{Level, Permission, ROOT};
use kvd_api::span::Span;

use super::named;
use crate::cli::{LevelArgs, PermissionArgs};
use crate::command::{argument, empty_range};
use crate::document::rights as document;
use crate::fault::Fault;
use crate::output::record;

/// Roles with their permissions.
pub(super) type Roles = BTreeMap<String, Vec<Permission>>;

pub(in crate::command) fn level(args: &LevelArgs) -> Level {
    match (args.read, args.write) {
        (true, false) => Level::Read,
        (false, true) => Level::Write,
        (true, true) | (false, false) => Level::ReadWrite,
    }
}

/// The permission that the arguments name.
pub(super) fn parse(args: &PermissionArgs) -> Result<Permission, Fault> {
    let key = args.key.clone().map(argument);
    if key.as_ref().is_some_and(Bytes::is_empty) {
        // An empty variable must not open all keys.
        return Err(Fault::usage("the key is empty")
            .with_help("to name all keys, give --all-keys instead of a key"));
    }
    let start = key.unwrap_or_default();
    let span = match args.range.clone().map(argument) {
        Some(end) if end <= start => return Err(empty_range(&start, &end)),
        Some(end) => Span::Between { start, end },
        None if args.prefix => Span::prefix(start),
        None if args.from_key || args.all_keys => Span::From(start),
        None => Span::Key(start),
    };
    let level = level(&args.level);
    Ok(Permission { span, level })
}

/// "read and write the keys under `app/`"
pub(super) fn in_words(permission: &Permission) -> String {
    let keys = Keys::from(&permission.span);
    format!("{} {keys}", permission.level.as_str())
}

/// An indented line for each right of these roles.
pub(super) fn lines(roles: &Roles) -> String {
    let root = roles.contains_key(ROOT);
    let root = root.then(|| format!("  do everything (role {ROOT})\n"));
    let line = |(role, it): (&String, _)| format!("  {} (role {})\n", in_words(it), named(role));
    root.into_iter().chain(all(roles).map(line)).collect()
}

/// A record for each permission: the role, the level, the kind, the key, and the end of a range.
pub(super) fn records(roles: &Roles) -> Vec<u8> {
    let one = |(role, permission): (&String, &Permission)| {
        let level = match permission.level {
            Level::Read => "read",
            Level::Write => "write",
            Level::ReadWrite => "read-write",
        };
        let (kind, key, end) = parts(&permission.span);
        let words = [role.as_str(), level, kind].map(str::as_bytes);
        record(words.into_iter().chain([key, end.unwrap_or_default()]))
    };
    all(roles).flat_map(one).collect()
}

pub(super) fn documents(roles: &Roles) -> Vec<document::Permission> {
    let one = |(role, permission): (&String, &Permission)| {
        let (kind, key, end) = parts(&permission.span);
        document::Permission {
            role: role.clone(),
            read: permission.level.reads(),
            write: permission.level.writes(),
            kind,
            key: key.into(),
            end: end.map(Into::into),
        }
    };
    all(roles).map(one).collect()
}

fn all(roles: &Roles) -> impl Iterator<Item = (&String, &Permission)> {
    let roles = roles.iter();
    roles.flat_map(|(role, permissions)| permissions.iter().map(move |it| (role, it)))
}

/// The kind of a span, its key, and its end if the kind does not tell it.
fn parts(span: &Span) -> (&'static str, &[u8], Option<&[u8]>) {
    match Keys::from(span).simplified() {
        Keys::Key(key) => ("key", key, None),
        Keys::Prefix(b"") => ("all-keys", b"", None),
        Keys::Prefix(prefix) => ("prefix", prefix, None),
        Keys::Between(start, end) => ("range", start, Some(end)),
        Keys::From(start) => ("from-key", start, None),
    }
}
