//! The files of a demo: keys of the cluster, a directory for each node, and the list of these
//! directories.
//!
//! Nodes are made as an operator makes them, from bundles. The directory of a first node is named
//! after it. That of a later one also has its id, because the name of a removed node may be used
//! again.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use kvd_api::protocol::MemberAddress;
use kvd_client::bootstrap::{self, NewCluster, NewNode};
use kvd_client::bundle::{Bundle, JoinTerms};
use kvd_client::{durable_file, node_dir};
use raft_net::pki::Authority;

use super::ports::Ports;
use crate::exit::{ExitCode, Failure};
use crate::offline::join::{Home, join_with};

/// Name of the cluster and of its authority.
const CLUSTER: &str = "demo";

/// Well above the 30 days before the end at which nodes begin to warn.
const CERTIFICATE_DAYS: u32 = 365;

/// File with the names of the nodes' directories, one per line.
const LIST: &str = "nodes";

/// The directory of a demo, and the authority that signs its certificates.
pub(super) struct Files {
    home: PathBuf,
    authority: Authority,
}

impl Files {
    /// Opens the demo in `home`, or makes one with `count` nodes there.
    pub(super) fn open(home: &Path, count: usize, ports: Ports) -> Result<Files, Failure> {
        // Written last: a directory that has it is complete.
        if !home.join("ca.key").exists() {
            refuse_node(home)?;
            std::fs::create_dir_all(home).map_err(|error| Failure::storage(home, &error))?;
            make(home, count, ports)?;
        }
        let cluster = bootstrap::load_admin(home)?.identity().cluster();
        let authority = bootstrap::load_authority(home, cluster).map_err(cannot)?;
        Ok(Files {
            home: home.to_owned(),
            authority,
        })
    }

    /// Makes the directory of a later node. `members` are all members, including this one.
    pub(super) fn join_later(
        &self,
        member: &NewNode,
        members: &[MemberAddress],
    ) -> Result<PathBuf, Failure> {
        let dir = format!("{}-{:016x}", member.name, member.id);
        let dir = self.home.join(dir);
        let members = members.iter().cloned();
        let bundle = member
            .bundle(&self.authority, CLUSTER, members, true, CERTIFICATE_DAYS)
            .map_err(cannot)?;
        join_from_file(&bundle, &dir, Ports::Free)?;
        Ok(dir)
    }

    /// Removes the directory of a node that never became a member.
    pub(super) fn take_back(&self, dir: &Path) -> Result<(), Failure> {
        let failed = |error| Failure::storage(dir, &error);
        std::fs::remove_file(dir.with_extension("kvd")).map_err(failed)?;
        std::fs::remove_dir_all(dir).map_err(failed)
    }

    /// The directories of the nodes.
    pub(super) fn list(&self) -> Result<Vec<PathBuf>, Failure> {
        let file = self.home.join(LIST);
        let text =
            std::fs::read_to_string(&file).map_err(|error| Failure::storage(file, &error))?;
        Ok(text.lines().map(|name| self.home.join(name)).collect())
    }

    /// Stores the directories of the nodes for the next start of this demo.
    pub(super) fn write_list<'a>(
        &self,
        dirs: impl Iterator<Item = &'a Path>,
    ) -> Result<(), Failure> {
        write_list(&self.home, dirs)
    }
}

/// A demo in the directory of a real node would look like that node with an empty store.
fn refuse_node(home: &Path) -> Result<(), Failure> {
    let has_data = node_dir::is_data_dir(home) || node_dir::is_data_dir(&home.join(node_dir::DATA));
    if has_data || home.join(node_dir::CONFIG).is_file() {
        let what = format!("{} belongs to a node", home.display());
        return Err(Failure::new(ExitCode::Usage, what).with_help(
            "kvd run starts that node; --data-dir takes a new or empty directory, or that of an \
             earlier run",
        ));
    }
    Ok(())
}

/// Makes a cluster of `count` nodes, and joins them.
fn make(home: &Path, count: usize, ports: Ports) -> Result<(), Failure> {
    let names: Vec<String> = (1..=count).map(|number| format!("n{number}")).collect();
    let cluster = NewCluster::of(CLUSTER, new_members(&names, ports)?, CERTIFICATE_DAYS);
    let cluster = cluster.map_err(cannot)?;
    for bundle in cluster.bundles().map_err(cannot)? {
        join_from_file(&bundle, &home.join(&bundle.node), ports)?;
    }
    let dirs: Vec<PathBuf> = names.iter().map(|name| home.join(name)).collect();
    write_list(home, dirs.iter().map(PathBuf::as_path))?;
    cluster.write_keys(home).map_err(cannot)
}

/// Writes the bundle beside `dir`, and makes the files of the node in it.
fn join_from_file(bundle: &Bundle, dir: &Path, ports: Ports) -> Result<(), Failure> {
    let mut terms = JoinTerms::default();
    terms.etcd = Some(ports.etcd()?);
    bundle.write_file_with(&dir.with_extension("kvd"), &terms)?;
    join_with(
        bundle,
        &terms,
        Home::Fixed(dir),
        None,
        raft_net::Access::Owner,
    )?;
    Ok(())
}

fn write_list<'a>(home: &Path, dirs: impl Iterator<Item = &'a Path>) -> Result<(), Failure> {
    let mut text = String::new();
    for dir in dirs {
        let name = dir.file_name().expect("every node has a directory");
        text.push_str(&name.to_string_lossy());
        text.push('\n');
    }
    let file = home.join(LIST);
    durable_file::replace(&file, text.as_bytes(), 0o600)
        .map_err(|error| Failure::storage(&file, &error))
}

fn cannot(error: impl std::error::Error + 'static) -> Failure {
    Failure::of(ExitCode::CannotStart, &error)
}

/// Plans nodes with new ids and addresses.
pub(super) fn new_members(names: &[String], ports: Ports) -> Result<Vec<NewNode>, Failure> {
    let addresses = ports.addresses(names.len())?;
    let member = |(name, address): (&String, SocketAddr)| {
        let mut node = NewNode::new(name, &address.to_string()).map_err(cannot)?;
        node.http = Some(ports.http());
        Ok(node)
    };
    names.iter().zip(addresses).map(member).collect()
}
