//! Makes the configuration of a node that joins: from its bundle, from the former configuration of
//! the machine, and from the state that it starts with.

use std::path::Path;

use kvd_client::bundle::Bundle;
use toml::{Table, Value};

use crate::config::unit::format_bytes;
use crate::config::{Config, ConfigError, Places, SOCKET_PATH_BYTES_MAX, Sources, quoted};
use crate::offline::restore::Longest;

/// The sections that suit a machine and its work, whichever node runs there.
const INHERITED: [&str; 6] = ["raft", "log", "snapshot", "limits", "backup", "recorder"];

/// A valid configuration.
pub(super) struct Settings {
    pub(super) text: String,
    pub(super) config: Config,
    /// What the report says about it.
    pub(super) notes: Vec<String>,
}

impl Settings {
    /// `former` is the configuration file that is in the way.
    pub(super) fn new(
        bundle: &Bundle,
        places: &Places,
        former: Option<&str>,
        longest: Longest,
    ) -> Result<Settings, ConfigError> {
        let sources = Sources {
            file: Some(places.config.clone()),
            ..Sources::default()
        };
        let load = |more: &Table| {
            let text = config_text(bundle, places, more.clone());
            let config = Config::load_text(&sources, text.clone())?.config;
            Ok::<_, ConfigError>((text, config))
        };
        let mut made = load(&Table::new())?;
        let mut notes = Vec::new();
        let mut more = Table::new();
        let inherited = inherited(former.unwrap_or_default());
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
        let limits = &made.1.limits;
        for (key, bytes) in longest.beyond(limits.key_bytes, limits.value_bytes) {
            let size = format_bytes(bytes);
            let raised = with_limit(more.clone(), key, &size);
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

fn describe(section: &str) -> String {
    match section {
        "node" => "node.access".to_owned(),
        _ => format!("[{section}]"),
    }
}

fn with_limit(mut settings: Table, key: &str, size: &str) -> Table {
    let limits = settings.entry("limits").or_insert(Table::new().into());
    let limits = limits.as_table_mut().expect("the settings are valid");
    limits.insert(key.to_owned(), Value::from(size));
    settings
}

/// The configuration file, with the keys that this node needs, and `more`.
fn config_text(bundle: &Bundle, places: &Places, mut more: Table) -> String {
    let members: Vec<String> = bundle
        .members
        .iter()
        .map(|member| format!("{} = {}", member.name, quoted(&member.address)))
        .collect();
    let path = |path: &Path| quoted(&path.to_string_lossy());
    // A path that is too long for a unix socket would make the node refuse its own configuration.
    let socket = if places.socket.as_os_str().len() > SOCKET_PATH_BYTES_MAX {
        "\"\"                        # the path below this directory is too long for a socket"
            .to_owned()
    } else {
        path(&places.socket)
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
        format!("data = {}", path(&places.data)),
        format!("socket = {socket}{access}"),
        "[tls]".to_owned(),
        format!("dir = {}", path(&places.tls)),
        "[http]".to_owned(),
        format!("listen = {}", quoted(&http)),
        more.to_string(),
    ]
    .join("\n")
}
