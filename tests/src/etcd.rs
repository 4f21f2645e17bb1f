//! Reaches a cluster through the etcd API. See [`ClusterBuilder::etcd`](crate::ClusterBuilder::etcd).

use std::path::{Path, PathBuf};

use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};

use super::cluster::Cluster;
use super::node::NodeProcess;
use super::wait::PATIENCE;

/// How clients use the listeners of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EtcdAccess {
    /// Without TLS, as administrators.
    Plain,
    /// With TLS and a certificate. The nodes publish `https` URLs.
    Tls,
}

/// The PEM files of a client with TLS.
#[derive(Clone, Debug)]
pub struct EtcdFiles {
    /// The authority of the nodes.
    pub ca: PathBuf,
    /// The client's certificate.
    pub cert: PathBuf,
    /// Its key.
    pub key: PathBuf,
}

impl EtcdAccess {
    pub(super) fn configure(self, node: &NodeProcess) {
        let particular = match self {
            EtcdAccess::Plain => ("etcd", "anonymous_admin", true.into()),
            EtcdAccess::Tls => ("etcd", "advertise", self.url(node).into()),
        };
        node.configure(&[
            ("etcd", "listen", node.etcd().to_string().into()),
            particular,
        ]);
    }

    fn url(self, node: &NodeProcess) -> String {
        match self {
            EtcdAccess::Plain => format!("http://{}", node.etcd()),
            EtcdAccess::Tls => format!("https://{}", node.etcd()),
        }
    }
}

impl Cluster {
    /// The URL of one node's listener.
    ///
    /// # Panics
    /// The cluster has no listeners.
    #[must_use]
    pub fn etcd_url(&self, node: usize) -> String {
        let access = self.etcd.expect("a cluster that was built with etcd()");
        access.url(&self.nodes[node])
    }

    /// The URLs of all listeners, n1 first.
    #[must_use]
    pub fn etcd_urls(&self) -> Vec<String> {
        (0..self.nodes.len())
            .map(|node| self.etcd_url(node))
            .collect()
    }

    /// The files of the cluster's administrator.
    #[must_use]
    pub fn etcd_files(&self) -> EtcdFiles {
        EtcdFiles {
            ca: self.secrets().join("ca.pem"),
            cert: self.secrets().join("admin.pem"),
            key: self.secrets().join("admin.key"),
        }
    }

    /// An administrator's client of one node. See [`etcd_client`].
    #[must_use]
    pub fn etcd_client(&self, node: usize) -> Client {
        let files = (self.etcd == Some(EtcdAccess::Tls)).then(|| self.etcd_files());
        etcd_client(&self.etcd_url(node), files.as_ref())
    }
}

/// A client with a connection of its own, which it makes at its first call and again when it is
/// lost. An `https` URL needs the files, and a server with the certificate of a node.
///
/// # Panics
/// Outside of a tokio runtime, or if the URL or a file is not valid.
#[must_use]
pub fn etcd_client(url: &str, files: Option<&EtcdFiles>) -> Client {
    let mut endpoint = Endpoint::from_shared(url.to_owned()).expect("a URL");
    if let Some(files) = files {
        let tls = ClientTlsConfig::new()
            .domain_name(raft_net::ANY_NODE_NAME)
            .ca_certificate(Certificate::from_pem(read(&files.ca)))
            .identity(Identity::from_pem(read(&files.cert), read(&files.key)));
        endpoint = endpoint.tls_config(tls).expect("valid certificates");
    }
    Client::new(endpoint.connect_timeout(PATIENCE).connect_lazy())
}

fn read(file: &Path) -> Vec<u8> {
    std::fs::read(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}
