//! Makes the configuration of a node that joins: from its bundle, from the former configuration of
//! the machine, and from the state that it starts with.

use std::collections::BTreeMap;
use std::path::Path;

use kvd_client::bundle::{Bundle, JoinTerms};
use raft_net::Access;
use toml::{Table, Value};

use super::Home;
use crate::config::unit::format_bytes;
use crate::config::{
    Config, ConfigError, LimitsConfig, Places, SOCKET_PATH_BYTES_MAX, Sources, quoted,
};
use crate::offline::restore::Longest;

/// The sections that suit a machine and its work, whichever node runs there.
const INHERITED: [&str; 7] = [
    "raft", "log", "snapshot", "limits", "backup", "recorder", "etcd",
];

/// A valid configuration.
pub(super) struct Settings {
    pub(super) text: String,
    pub(super) config: Config,
    /// What the report says about it.
    pub(super) notes: Vec<String>,
}

impl Settings {
    /// `former` is the configuration file that is in the way. The bundle and its `terms` come first.
    pub(super) fn new(
        bundle: &Bundle,
        terms: &JoinTerms,
        home: Home<'_>,
        places: &Places,
        former: Option<&str>,
        longest: Longest,
        access: Access,
    ) -> Result<Settings, ConfigError> {
        let sources = Sources {
            file: Some(places.config.clone()),
            ..Sources::default()
        };
        let load = |more: &Table| {
            let more = match terms.etcd {
                Some(listen) => with_setting(more.clone(), "etcd", "listen", listen.to_string()),
                None => more.clone(),
            };
            // The node could not start without it.
            let more = match access {
                Access::Any => with_setting(more, "node", "access", "any"),
                _ => more,
            };
            let text = config_text(bundle, home, places, more);
            let config = Config::load_text(&sources, text.clone())?.config;
            Ok::<_, ConfigError>((text, config))
        };
        let mut made = load(&Table::new())?;
        let mut notes = Vec::new();
        let mut more = Table::new();
        let mut inherited = inherited(former.unwrap_or_default());
        notes.extend(inherited.as_mut().and_then(drop_client_authorities));
        match inherited.and_then(|table| Some((load(&table).ok()?, table))) {
            Some((with, table)) => (made, more) = (with, table),
            None => {
                notes.push("the former configuration is invalid: nothing was taken over".into())
            }
        }
        if !more.is_empty() {
            let names: Vec<String> = more.keys().map(|section| describe(section)).collect();
            let names = names.join(" ");
            notes.push(format!("taken over from the former configuration: {names}"));
        }
        let shared = missing_limits(&terms.limits, &made.1.limits);
        if !shared.is_empty() {
            let set = |table, (key, value): &(&str, Value)| {
                with_setting(table, "limits", key, value.clone())
            };
            let alike = shared.iter().fold(more.clone(), set);
            let lines: Vec<String> = shared
                .iter()
                .map(|(key, value)| format!("limits.{key} = {value}"))
                .collect();
            let lines = lines.join(", ");
            match load(&alike) {
                Ok(with) => {
                    (made, more) = (with, alike);
                    notes.push(format!("{lines}, as on the other members"));
                }
                Err(_) => notes.push(format!(
                    "the other members have {lines}, which other settings do not allow: set that, and run kvd config check"
                )),
            }
        }
        let limits = &made.1.limits;
        for (key, bytes) in longest.beyond(limits.key_bytes, limits.value_bytes) {
            let size = format_bytes(bytes);
            let raised = with_setting(more.clone(), "limits", key, size.as_str());
            let setting = format!("limits.{key} = \"{size}\"");
            match load(&raised) {
                Ok(with) => {
                    (made, more) = (with, raised);
                    notes.push(format!("{setting}, which the restored data needs"));
                }
                Err(_) => notes.push(format!(
                    "the restored data needs {setting}, which other settings do not allow: set it, and run kvd config check"
                )),
            }
        }
        let (text, config) = made;
        Ok(Settings {
            text,
            config,
            notes,
        })
    }
}

/// The limits of the other members that this node does not have anyway, as values for the file.
fn missing_limits(
    shared: &BTreeMap<String, u64>,
    own: &LimitsConfig,
) -> Vec<(&'static str, Value)> {
    let differing = |key, own: u64| shared.get(key).copied().filter(|limit| *limit != own);
    let sizes = [
        ("key_bytes", own.key_bytes),
        ("value_bytes", own.value_bytes),
        ("request_bytes", own.request_bytes),
    ];
    let sizes = sizes
        .into_iter()
        .filter_map(|(key, own)| Some((key, format_bytes(differing(key, own)?).into())));
    let steps = differing("txn_ops", own.txn_ops as u64);
    let steps = steps.map(|steps| ("txn_ops", i64::try_from(steps).unwrap_or(i64::MAX).into()));
    sizes.chain(steps).collect()
}

/// The settings of a former configuration that stay; `None` if it is not TOML.
fn inherited(former: &str) -> Option<Table> {
    let mut table: Table = former.parse().ok()?;
    let access = table
        .get("node")
        .and_then(|node| node.get("access"))
        .cloned();
    table.retain(|section, _| INHERITED.contains(&section));
    if let Some(access) = access {
        let node = Table::from_iter([("access".to_owned(), access)]);
        table.insert("node".to_owned(), node.into());
    }
    Some(table)
}

/// The file `deny` and the revocations after the backup do not stay, so revoked clients of these
/// authorities could be served again.
/// Returns the note about it.
fn drop_client_authorities(settings: &mut Table) -> Option<String> {
    let etcd = settings.get_mut("etcd")?.as_table_mut()?;
    let lists = etcd
        .remove("client_crl")
        .filter(|it| it.as_str() != Some(""));
    let lists = lists.map_or_else(String::new, |file| {
        format!(", with etcd.client_crl = {file}")
    });
    let file = etcd
        .remove("client_ca")
        .filter(|it| it.as_str() != Some(""))?;
    Some(format!(
        "etcd.client_ca = {file} was not taken over: revoke its former clients again if needed, and then set it{lists}"
    ))
}

fn describe(section: &str) -> String {
    match section {
        "node" => "node.access".to_owned(),
        _ => format!("[{section}]"),
    }
}

/// Sets one key. A section that is not a table stays as it is, and is refused when it is loaded.
fn with_setting(mut settings: Table, section: &str, key: &str, value: impl Into<Value>) -> Table {
    let section = settings.entry(section).or_insert(Table::new().into());
    if let Some(section) = section.as_table_mut() {
        section.insert(key.to_owned(), value.into());
    }
    settings
}

/// The configuration file, with the keys that this node needs, and `more`.
fn config_text(bundle: &Bundle, home: Home<'_>, places: &Places, mut more: Table) -> String {
    let members: Vec<String> = bundle
        .members
        .iter()
        .map(|member| format!("{} = {}", member.name, quoted(&member.address)))
        .collect();
    let written = match home {
        Home::System | Home::Fixed(_) => places,
        Home::Movable(_) => &Places::below(Path::new("")),
    };
    let path = |path: &Path| quoted(&path.to_string_lossy());
    // A path that is too long for a unix socket would make the node refuse its own configuration.
    let socket = if places.socket.as_os_str().len() > SOCKET_PATH_BYTES_MAX {
        "\"\"                        # the path below this directory is too long for a socket"
            .to_owned()
    } else {
        path(&written.socket)
    };
    let http = bundle
        .http
        .map_or_else(String::new, |listen| listen.to_string());
    let node = more.remove("node");
    let access = node.as_ref().and_then(|node| node.get("access"));
    let access = access.map_or_else(String::new, |access| format!("\naccess = {access}"));
    [
        "# Written by `kvd join`. All other keys and their defaults: kvd config default".to_owned(),
        "[cluster]".to_owned(),
        format!("id = {}", quoted(&bundle.cluster.to_string())),
        format!("name = {}", quoted(&bundle.cluster_name)),
        format!("members = {{ {} }}", members.join(", ")),
        "[node]".to_owned(),
        format!("name = {}", quoted(&bundle.node)),
        format!("listen = {}", quoted(&bundle.listen.to_string())),
        format!("data = {}", path(&written.data)),
        format!("socket = {socket}{access}"),
        "[tls]".to_owned(),
        format!("dir = {}", path(&written.tls)),
        "[http]".to_owned(),
        format!("listen = {}", quoted(&http)),
        more.to_string(),
    ]
    .join("\n")
}
