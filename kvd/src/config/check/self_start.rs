//! Reads the settings of a node that needs no bundle.

use std::net::SocketAddr;

use kvd_api::names::check_address;
use raft_net::pki::host_name;

use super::Reader;
use crate::config::{ClusterConfig, NodeConfig, SelfStart, Trust};

impl Reader<'_> {
    pub(super) fn self_start(
        &mut self,
        cluster: &ClusterConfig,
        node: &NodeConfig,
        default: Option<Trust>,
    ) -> Option<Option<SelfStart>> {
        let Some(trust) = self.trust()?.or(default) else {
            for path in ["cluster.service", "cluster.from_backup", "node.advertise"] {
                self.refuse_if_set(path, "needs cluster.secret_file or cluster.certs_dir");
            }
            return Some(None);
        };
        let address = self.own_address(cluster, node);
        let service = self.address_or_none("cluster.service");
        let from_backup = self.path_or_none("cluster.from_backup");
        let hosts = self.parse("tls.hosts", |text| {
            let hosts = text.split(',').map(str::trim).filter(|it| !it.is_empty());
            hosts
                .map(|it| host_name(it).map_err(|error| format!("is wrong: {error}")))
                .collect()
        });
        Some(Some(SelfStart {
            trust,
            cluster_name: cluster.name.clone(),
            address: address?,
            service: service?,
            from_backup: from_backup?,
            hosts: hosts?,
        }))
    }

    fn trust(&mut self) -> Option<Option<Trust>> {
        if let Some(file) = self.path_or_none("cluster.secret_file")? {
            self.refuse_if_set("cluster.certs_dir", "excludes cluster.secret_file");
            return Some(Some(Trust::Secret(file)));
        }
        self.refuse_if_set("tls.hosts", "needs cluster.secret_file");
        Some(self.path_or_none("cluster.certs_dir")?.map(Trust::Mounted))
    }

    fn own_address(&mut self, cluster: &ClusterConfig, node: &NodeConfig) -> Option<String> {
        if cluster.members.is_empty() {
            self.wrong(
                "cluster.members",
                "is empty; list the nodes, such as n1=HOST:7400",
            );
            return None;
        }
        let is_wildcard = |it: &&String| {
            it.parse::<SocketAddr>()
                .is_ok_and(|it| it.ip().is_unspecified())
        };
        if let Some(address) = cluster.members.values().find(is_wildcard) {
            let label = format!("has {address}, which names no host that others can dial");
            self.wrong("cluster.members", label);
        }
        let listed = cluster.members.get(&node.name).cloned();
        let address = self.address_or_none("node.advertise")?.or(listed);
        if address.is_none() {
            let label = format!(
                "does not list {}; list it, or set node.name or node.advertise",
                node.name
            );
            self.wrong("cluster.members", label);
        }
        address
    }

    fn address_or_none(&mut self, path: &str) -> Option<Option<String>> {
        self.parse(path, |text| match text {
            "" => Ok(None),
            _ => check_address(text).map(|()| Some(text.to_owned())),
        })
    }

    fn refuse_if_set(&mut self, path: &str, why: &str) {
        if self.text(path).is_some_and(|text| !text.is_empty()) {
            self.wrong(path, why);
        }
    }
}
