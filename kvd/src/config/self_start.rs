//! The settings of a node that needs no bundle, and the defaults that only it has.

use std::path::{Path, PathBuf};

use kvd_client::node_dir;
use raft_net::ClusterId;

use super::layer::{self, Settings, Value};
use super::{Places, Sources};

/// How a node founds or joins its cluster by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SelfStart {
    pub(crate) trust: Trust,
    /// The name that mounted certificates must have.
    pub(crate) cluster_name: String,
    /// Where the others reach this node.
    pub(crate) address: String,
    pub(crate) service: Option<String>,
    pub(crate) from_backup: Option<PathBuf>,
    /// Further hosts for a certificate from the secret.
    pub(crate) hosts: Vec<String>,
}

/// Why the nodes trust each other. The tests of certificates have a row for each kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// The file with a shared secret.
    Secret(PathBuf),
    /// The directory with certificates of the user's CA.
    Mounted(PathBuf),
    /// The certificates of etcd's flags for peers. They admit no client.
    Hosts(Box<raft_net::PeerTls>),
    /// Peers are not authenticated, as in etcd without TLS. No client is admitted.
    Anybody,
}

fn is_chosen(settings: &Settings) -> bool {
    let is_set = |key: &&str| matches!(&settings[*key].value, Value::Text(it) if !it.is_empty());
    ["cluster.secret_file", "cluster.certs_dir"]
        .iter()
        .any(is_set)
}

/// Whether a path is missing, and flags or the environment can stand in for a file.
fn may_be_missing(sources: &Sources, path: &Path) -> bool {
    // The problems are found again when the configuration is loaded.
    let (mut settings, mut problems) = (layer::defaults(), Vec::new());
    layer::add_environment(&mut settings, &sources.environment, &mut problems);
    layer::add_flags(&mut settings, &sources.flags, &mut problems);
    is_chosen(&settings) && matches!(path.try_exists(), Ok(false))
}

/// Whether a path stands for a node's directory that the start will create.
pub(super) fn is_new_directory(sources: &Sources, path: &Path) -> bool {
    path.extension()
        .is_none_or(|it| it != "toml" && it != "conf")
        && may_be_missing(sources, path)
}

pub(super) fn needs_no_file(sources: &Sources, file: &Path) -> bool {
    file.ends_with(node_dir::CONFIG) && may_be_missing(sources, file)
}

/// Adds what `kvd join` would have written into the file.
pub(super) fn add_defaults(settings: &mut Settings, file: Option<&Path>) {
    if !is_chosen(settings) {
        return;
    }
    let mut set = |key, text| layer::set_default(settings, key, text);
    set("cluster.id", ClusterId::NONE.to_string());
    set("cluster.name", "kvd".to_owned());
    let system = rustix::system::uname();
    let host = system.nodename().to_string_lossy();
    set("node.name", layer::name_of_host(&host));
    let is_in_home =
        |file: &&Path| file.ends_with(node_dir::CONFIG) && **file != Places::system().config;
    if let Some(home) = file.filter(is_in_home).and_then(Path::parent) {
        let Places {
            data, socket, tls, ..
        } = Places::below(home);
        for (key, path) in [
            ("node.data", data),
            ("node.socket", socket),
            ("tls.dir", tls),
        ] {
            set(key, path.display().to_string());
        }
    }
}
