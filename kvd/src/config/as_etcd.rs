//! The settings of a node that is started as etcd, as far as they have no key.

use std::net::SocketAddr;

use kvd_etcd::profile::{Profile, Scope};
use raft_net::PortRules;

use super::{EtcdConfig, Trust};

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct AsEtcd {
    /// Takes the place of `[etcd]`.
    pub(crate) listener: EtcdConfig,
    /// All TCP ports. The first is that of `listener`.
    pub(crate) ports: Vec<EtcdPort>,
    pub(crate) tls: PortRules,
    pub(crate) profile: Profile,
    /// Whether the node starts from the data of an etcd in its directory.
    pub(crate) takes_over: bool,
    /// The trust without a shared secret.
    pub(crate) trust: Trust,
    /// Whether members that the flags do not list may look for this one, even on loopback.
    pub(crate) may_have_grown: bool,
    /// The token that all founders must have. `None` if the node must not found a cluster.
    pub(crate) founding_token: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EtcdPort {
    pub(crate) listen: SocketAddr,
    pub(crate) takes_plain: bool,
    pub(crate) takes_tls: bool,
    pub(crate) scope: Scope,
}

impl EtcdPort {
    /// The one port of `[etcd]`.
    pub(crate) fn of(config: &EtcdConfig) -> EtcdPort {
        EtcdPort {
            listen: config.listen,
            takes_plain: config.allows_plain(),
            takes_tls: true,
            scope: Scope::All,
        }
    }
}

impl AsEtcd {
    /// The ports that serve the API to callers without a certificate.
    pub(crate) fn open_ports(&self) -> impl Iterator<Item = SocketAddr> {
        let is_open = |it: &&EtcdPort| {
            it.scope != Scope::Probes && (it.takes_plain || self.listener.allow_without_cert)
        };
        self.ports.iter().filter(is_open).map(|it| it.listen)
    }
}
