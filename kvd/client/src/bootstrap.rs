//! Creates clusters and plans new nodes: ids, addresses, certificates and bundles.
//!
//! `kvctl init`, `kvctl member add` and `kvd demo` use it, and so do programs that embed a
//! node:
//!
//! ```no_run
//! use kvd_client::bootstrap::NewCluster;
//!
//! # fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let dir = std::path::Path::new("prod");
//! let nodes = [("n1", "10.0.0.1:7400"), ("n2", "10.0.0.2:7400"), ("n3", "10.0.0.3:7400")];
//! // Writes the keys of the cluster and a secret bundle for each node. On the server of n1, run
//! // `kvd join n1.kvd`.
//! NewCluster::new("prod", nodes)?.write(dir)?;
//! # Ok(())
//! # }
//! ```

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, DirBuilder};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use kvd_api::names::{before_port, check_address, check_name};
use kvd_api::protocol::MemberAddress;
use raft_net::pki::{AUTHORITY_DAYS, Authority, CERTIFICATE_DAYS, PkiError};
use raft_net::{ClusterId, CredentialError, Credentials};

use crate::bundle::{Bundle, BundleError, JoinTerms};
use crate::contexts::Context;
use crate::durable_file;

mod extras;
mod hosts;
mod ports;
#[cfg(test)]
mod tests;

pub use extras::{EtcdAddress, Extras, FurtherHost};
pub use hosts::node_hosts;
pub use ports::free_addresses;

/// The port for peers and clients if an address names none.
pub const DEFAULT_PORT: u16 = 7400;

/// The port of the first HTTP endpoint on a machine.
pub const HTTP_PORT: u16 = 7480;

/// Name in the certificate of the first administrator.
pub const ADMIN: &str = "admin";

/// Why a cluster could not be created or a node could not be planned.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BootstrapError {
    /// Invalid name.
    #[error("the name {name} {why}")]
    Name {
        /// The name.
        name: String,
        /// What is wrong with it.
        why: String,
    },
    /// Invalid address.
    #[error("the address of {node} {why}")]
    Address {
        /// The node.
        node: String,
        /// What is wrong with it.
        why: String,
    },
    /// Two nodes share a name or an address.
    #[error("{node} and {twin} share a name or an address")]
    Repeated {
        /// The later one, as `NAME=ADDRESS`.
        node: String,
        /// The earlier one, as `NAME=ADDRESS`.
        twin: String,
    },
    /// Invalid address of an HTTP endpoint.
    #[error("the HTTP address of {node} cannot be used: {why}")]
    Http {
        /// The node.
        node: String,
        /// What is wrong with it.
        why: String,
    },
    /// The address of a node's etcd API, or a further host for its certificate, cannot be used.
    #[error("{given} cannot be used: {why}")]
    Extra {
        /// The address or the host, as the user gave it.
        given: String,
        /// What is wrong with it.
        why: String,
    },
    /// The directory is not empty. Keys of a cluster are never overwritten.
    #[error("{} is not empty", .dir.display())]
    NotEmpty {
        /// The directory.
        dir: PathBuf,
    },
    /// A certificate could not be created.
    #[error(transparent)]
    Certificates(#[from] PkiError),
    /// A new certificate cannot be used.
    #[error(transparent)]
    Credentials(#[from] CredentialError),
    /// A bundle could not be written.
    #[error(transparent)]
    Bundle(#[from] BundleError),
    /// A file could not be read or written.
    #[error("{}: {source}", .file.display())]
    Io {
        /// The file.
        file: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
}

/// A planned node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewNode {
    /// Its name.
    pub name: String,
    /// Its id: 64 random bits that are never used again.
    pub id: u64,
    /// The address at which others reach it: `host:port`.
    pub address: String,
    /// The address on which it listens for peers and clients.
    pub listen: SocketAddr,
    /// The address of its HTTP endpoint, if it has one.
    pub http: Option<SocketAddr>,
}

impl NewNode {
    /// Plans a node with a random id and without an HTTP endpoint. An address without a port gets
    /// [`DEFAULT_PORT`].
    ///
    /// The node will listen on all addresses of its machine, because they may change. If its
    /// address is a loopback address, it will listen there only.
    ///
    /// # Errors
    /// Invalid name or address.
    pub fn new(name: &str, address: &str) -> Result<NewNode, BootstrapError> {
        check_name(name).map_err(|why| BootstrapError::Name {
            name: name.to_owned(),
            why,
        })?;
        let wrong = |why: String| BootstrapError::Address {
            node: name.to_owned(),
            why,
        };
        let address = with_port(address);
        check_address(&address).map_err(wrong)?;
        let (host, port) = split(&address).ok_or_else(|| wrong("is not HOST:PORT".to_owned()))?;
        Ok(NewNode {
            name: name.to_owned(),
            id: rand::random_range(1..=u64::MAX),
            listen: SocketAddr::from((listen_ip(host), port)),
            http: None,
            address,
        })
    }

    /// The node as a member of the cluster.
    #[must_use]
    pub fn member(&self) -> MemberAddress {
        MemberAddress {
            name: self.name.clone(),
            id: self.id,
            address: self.address.clone(),
        }
    }

    /// The host of its address.
    #[must_use]
    pub fn host(&self) -> &str {
        split(&self.address).map_or(&self.address, |(host, _)| host)
    }

    /// Issues a certificate for `days` and returns the secret bundle of the node. The certificate
    /// names the hosts of the node; see [`node_hosts`].
    ///
    /// `members` are all members, including this node. Set `later` if the cluster exists already:
    /// the node then waits to be added, and never starts a cluster by itself.
    ///
    /// # Errors
    /// The certificate cannot be created.
    pub fn bundle(
        &self,
        authority: &Authority,
        cluster_name: &str,
        members: impl IntoIterator<Item = MemberAddress>,
        later: bool,
        days: u32,
    ) -> Result<Bundle, PkiError> {
        let extras = Extras::default();
        self.bundle_with(authority, cluster_name, members, later, days, &extras)
    }

    /// As [`NewNode::bundle`]; the certificate also names the hosts that `extras` has for the node.
    /// Its etcd address travels in the terms of the bundle: see [`Extras::terms_of`].
    ///
    /// # Errors
    /// The certificate cannot be created.
    pub fn bundle_with(
        &self,
        authority: &Authority,
        cluster_name: &str,
        members: impl IntoIterator<Item = MemberAddress>,
        later: bool,
        days: u32,
        extras: &Extras,
    ) -> Result<Bundle, PkiError> {
        let members: Vec<MemberAddress> = members.into_iter().collect();
        let listeners = self.http.into_iter().chain(extras.etcd_of(&self.name));
        let further = listeners.map(|listen| listen.ip().to_string());
        let further = further.chain(extras.hosts_of(&self.name));
        let hosts = node_hosts(&self.address, further, &members);
        let issued = authority.issue_node(&self.name, self.id, days, &hosts)?;
        Ok(Bundle {
            cluster: authority.cluster(),
            cluster_name: cluster_name.to_owned(),
            node: self.name.clone(),
            node_id: self.id,
            listen: self.listen,
            http: self.http,
            members,
            later,
            ca_pem: authority.ca_pem().to_owned(),
            cert_pem: issued.cert_pem,
            key_pem: issued.key_pem,
        })
    }
}

/// A planned cluster: its certificate authority and its first nodes.
#[derive(Debug)]
pub struct NewCluster {
    name: String,
    nodes: Vec<NewNode>,
    extras: Extras,
    days: u32,
    authority: Authority,
}

impl NewCluster {
    /// Plans a cluster of these nodes, each given by its name and address. The cluster gets a
    /// random id and its own certificate authority.
    ///
    /// # Errors
    /// Invalid or repeated name or address.
    pub fn new<'a>(
        name: &str,
        nodes: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<NewCluster, BootstrapError> {
        let nodes = nodes.into_iter();
        let nodes = nodes.map(|(name, address)| NewNode::new(name, address));
        let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        NewCluster::of(name, nodes, CERTIFICATE_DAYS)
    }

    /// Plans a cluster of `count` nodes n1, n2... on free loopback ports of this machine.
    ///
    /// # Errors
    /// There is no free port, or a certificate cannot be created.
    pub fn on_loopback(name: &str, count: usize) -> Result<NewCluster, BootstrapError> {
        let addresses = free_addresses(count).map_err(|source| BootstrapError::Io {
            file: PathBuf::from("a free port"),
            source,
        })?;
        let nodes = addresses.iter().zip(1..);
        let nodes = nodes
            .map(|(address, number)| NewNode::new(&format!("n{number}"), &address.to_string()));
        let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        NewCluster::of(name, nodes, CERTIFICATE_DAYS)
    }

    /// Plans a cluster of these nodes, with certificates for `days`.
    ///
    /// # Errors
    /// As for [`NewCluster::new`].
    pub fn of(name: &str, nodes: Vec<NewNode>, days: u32) -> Result<NewCluster, BootstrapError> {
        check_name(name).map_err(|why| BootstrapError::Name {
            name: name.to_owned(),
            why,
        })?;
        check_distinct(&nodes)?;
        let cluster = ClusterId(rand::random_range(1..=u32::MAX));
        Ok(NewCluster {
            authority: Authority::create(cluster, name, AUTHORITY_DAYS)?,
            name: name.to_owned(),
            extras: Extras::default().for_founders(&nodes),
            nodes,
            days,
        })
    }

    /// Lets an existing CA sign all certificates; see [`Authority::below`].
    ///
    /// # Errors
    /// That CA cannot sign.
    pub fn below(self, chain_pem: &str, key_pem: &str) -> Result<NewCluster, PkiError> {
        let authority = Authority::below(self.cluster(), chain_pem, key_pem)?;
        Ok(NewCluster { authority, ..self })
    }

    /// Gives the nodes addresses for the etcd API, and further hosts for their certificates.
    ///
    /// # Errors
    /// As for [`Extras::check`].
    pub fn with_extras(self, extras: Extras) -> Result<NewCluster, BootstrapError> {
        extras.check(&self.nodes, &[])?;
        let extras = extras.for_founders(&self.nodes);
        Ok(NewCluster { extras, ..self })
    }

    /// What the nodes have beside their names and addresses.
    #[must_use]
    pub fn extras(&self) -> &Extras {
        &self.extras
    }

    /// The id of the cluster.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.authority.cluster()
    }

    /// The first nodes.
    #[must_use]
    pub fn nodes(&self) -> &[NewNode] {
        &self.nodes
    }

    /// The authority that signs certificates of nodes and clients. Do not keep its key on a server.
    #[must_use]
    pub fn authority(&self) -> &Authority {
        &self.authority
    }

    /// Returns a secret bundle for each node, to be used with `kvd join`. Each call issues new
    /// certificates.
    ///
    /// # Errors
    /// A certificate cannot be created.
    pub fn bundles(&self) -> Result<Vec<Bundle>, BootstrapError> {
        let members = || self.nodes.iter().map(NewNode::member);
        let bundle = |node: &NewNode| {
            let (authority, name) = (&self.authority, &self.name);
            node.bundle_with(authority, name, members(), false, self.days, &self.extras)
                .map_err(BootstrapError::from)
        };
        self.nodes.iter().map(bundle).collect()
    }

    /// Writes all keys, certificates and bundles into a new or empty directory, and returns the
    /// bundles.
    ///
    /// | file | content |
    /// |---|---|
    /// | `NODE.kvd` | the bundle of one node |
    /// | `admin.pem`, `admin.key` | certificate and key of an administrator |
    /// | `ca.pem`, `ca.key` | certificate and key of the authority |
    ///
    /// `ca.key` is written last: a directory that has it is complete.
    ///
    /// # Errors
    /// The directory is not empty, or a certificate or file cannot be created.
    pub fn write(&self, dir: &Path) -> Result<Vec<Bundle>, BootstrapError> {
        self.write_with(dir, |bundle, file| {
            let terms = self.extras.terms_of(&bundle.node, JoinTerms::default());
            Ok(bundle.write_file_with(file, &terms)?)
        })
    }

    /// Like [`NewCluster::write`], but `write_bundle` writes the file of each bundle.
    ///
    /// # Errors
    /// As for [`NewCluster::write`], or the error of `write_bundle`.
    pub fn write_with(
        &self,
        dir: &Path,
        write_bundle: impl Fn(&Bundle, &Path) -> Result<(), BootstrapError>,
    ) -> Result<Vec<Bundle>, BootstrapError> {
        self.write_for(ADMIN, dir, write_bundle)
    }

    /// Like [`NewCluster::write_with`], with this name in the administrator's certificate.
    ///
    /// # Errors
    /// As for [`NewCluster::write_with`].
    pub fn write_for(
        &self,
        admin: &str,
        dir: &Path,
        write_bundle: impl Fn(&Bundle, &Path) -> Result<(), BootstrapError>,
    ) -> Result<Vec<Bundle>, BootstrapError> {
        make_dir(dir)?;
        let bundles = self.bundles()?;
        for bundle in &bundles {
            write_bundle(bundle, &bundle_file(dir, &bundle.node))?;
        }
        self.write_keys_for(admin, dir)?;
        Ok(bundles)
    }

    /// Writes what [`NewCluster::write`] writes, without the bundles, into any directory.
    ///
    /// # Errors
    /// One of the files exists already, or cannot be created.
    pub fn write_keys(&self, dir: &Path) -> Result<(), BootstrapError> {
        self.write_keys_for(ADMIN, dir)
    }

    fn write_keys_for(&self, admin: &str, dir: &Path) -> Result<(), BootstrapError> {
        let admin = self.authority.issue_admin(admin, self.days)?;
        write(&dir.join("ca.pem"), self.authority.ca_pem(), 0o644)?;
        write(&dir.join("admin.pem"), &admin.cert_pem, 0o644)?;
        write(&dir.join("admin.key"), &admin.key_pem, 0o600)?;
        let key = [self.authority.key_pem(), self.authority.chain_pem()].concat();
        write(&dir.join("ca.key"), &key, 0o600)
    }
}

/// Plans several nodes, each given by its name and address, and their HTTP endpoints.
///
/// `http` has the addresses of endpoints by the name of the node. The others get a port on
/// loopback: [`HTTP_PORT`] for the first node of a host, and the next one for each further node.
///
/// # Errors
/// Invalid or repeated name or address, or an endpoint without a node.
pub fn plan_nodes<'a>(
    nodes: impl IntoIterator<Item = (&'a str, &'a str)>,
    mut http: BTreeMap<String, SocketAddr>,
) -> Result<Vec<NewNode>, BootstrapError> {
    let mut planned = Vec::new();
    let mut on_host: HashMap<String, u16> = HashMap::new();
    for (name, address) in nodes {
        let mut node = NewNode::new(name, address)?;
        let before = on_host.entry(node.host().to_owned()).or_default();
        let next = SocketAddr::from((Ipv4Addr::LOCALHOST, HTTP_PORT.saturating_add(*before)));
        *before += 1;
        node.http = Some(http.remove(name).unwrap_or(next));
        planned.push(node);
    }
    check_distinct(&planned)?;
    match http.into_keys().next() {
        Some(node) => Err(BootstrapError::Http {
            node,
            why: "there is no such node".to_owned(),
        }),
        None => Ok(planned),
    }
}

/// Checks that no two nodes share a name or an address.
///
/// # Errors
/// [`BootstrapError::Repeated`].
pub fn check_distinct(nodes: &[NewNode]) -> Result<(), BootstrapError> {
    for (at, node) in nodes.iter().enumerate() {
        let mut before = nodes[..at].iter();
        let same = |other: &&NewNode| other.name == node.name || other.address == node.address;
        if let Some(earlier) = before.find(same) {
            return Err(BootstrapError::Repeated {
                node: format!("{}={}", node.name, node.address),
                twin: format!("{}={}", earlier.name, earlier.address),
            });
        }
    }
    Ok(())
}

/// The bundle file of a node in a directory that [`NewCluster::write`] created.
#[must_use]
pub fn bundle_file(dir: &Path, node: &str) -> PathBuf {
    dir.join(format!("{node}.kvd"))
}

/// Loads the administrator's credentials from a directory that [`NewCluster::write`] created.
///
/// # Errors
/// A file is missing or invalid.
pub fn load_admin(dir: &Path) -> Result<Credentials, CredentialError> {
    Credentials::load_files(
        &dir.join("ca.pem"),
        &dir.join("admin.pem"),
        &dir.join("admin.key"),
    )
}

/// The context with which `kvctl` reaches a cluster as its administrator. `dir` is a directory that
/// [`NewCluster::write`] created. Give an absolute path, because `kvctl` is used in any directory.
#[must_use]
pub fn admin_context(dir: &Path, endpoints: Vec<String>) -> Context {
    Context {
        endpoints,
        ca: dir.join("ca.pem"),
        cert: dir.join("admin.pem"),
        key: dir.join("admin.key"),
    }
}

/// Loads the certificate authority from a directory that [`NewCluster::write`] created. `cluster`
/// is the id of the cluster, which is part of each certificate and greeting.
///
/// # Errors
/// A file is missing or invalid.
pub fn load_authority(dir: &Path, cluster: ClusterId) -> Result<Authority, BootstrapError> {
    let read = |name: &str| {
        let file = dir.join(name);
        raft_net::pem::read_to_string(&file).map_err(|source| io_error(&file, source))
    };
    Ok(Authority::from_pem(
        cluster,
        &read("ca.pem")?,
        &read("ca.key")?,
    )?)
}

/// Adds [`DEFAULT_PORT`] to an address without a port. `fd00::5:7400` is returned unchanged because
/// it is ambiguous: 7400 may be the port or the last group. [`check_address`] rejects it.
#[must_use]
pub fn with_port(address: &str) -> String {
    if before_port(address).is_some() {
        return address.to_owned();
    }
    if address.parse::<Ipv6Addr>().is_ok() {
        return format!("[{address}]:{DEFAULT_PORT}");
    }
    let has_port = address
        .rfind(':')
        .is_some_and(|colon| !address[colon..].contains(']'));
    if has_port {
        address.to_owned()
    } else {
        format!("{address}:{DEFAULT_PORT}")
    }
}

/// Splits an address into host and port.
#[must_use]
pub fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host, port.parse().ok()?))
}

/// All addresses of the machine, because they may change; a loopback address only itself.
fn listen_ip(host: &str) -> IpAddr {
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    match bare.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => ip,
        Ok(IpAddr::V6(_)) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        Ok(IpAddr::V4(_)) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        Err(_) if bare == "localhost" => IpAddr::V4(Ipv4Addr::LOCALHOST),
        Err(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    }
}

/// Creates the directory. An existing one must be empty: keys of a cluster are never overwritten.
fn make_dir(dir: &Path) -> Result<(), BootstrapError> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
        .map_err(|source| io_error(dir, source))?;
    let mut files = fs::read_dir(dir).map_err(|source| io_error(dir, source))?;
    match files.next() {
        Some(_) => Err(BootstrapError::NotEmpty {
            dir: dir.to_owned(),
        }),
        None => Ok(()),
    }
}

fn write(file: &Path, text: &str, mode: u32) -> Result<(), BootstrapError> {
    durable_file::create(file, text.as_bytes(), mode).map_err(|source| io_error(file, source))
}

fn io_error(file: &Path, source: io::Error) -> BootstrapError {
    BootstrapError::Io {
        file: file.to_owned(),
        source,
    }
}
