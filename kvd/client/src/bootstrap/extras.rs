//! What nodes need for clients of other kinds: addresses for the etcd API, and further hosts in
//! their certificates.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use kvd_api::members::is_on_loopback;
use kvd_api::names::{bracketed, check_name};
use kvd_api::protocol::MemberAddress;
use kvd_api::rights::Denials;
use raft_net::pki::host_name;

use super::hosts::other_member_at;
use super::{BootstrapError, NewNode};
use crate::bundle::JoinTerms;

/// The address on which a node serves the etcd API. Its text is `NODE=IP:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdAddress {
    node: String,
    listen: SocketAddr,
}

/// A further host for certificates. Its text is `NODE=HOST`, or `HOST` for every node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FurtherHost {
    node: Option<String>,
    host: String,
}

/// The etcd addresses and further hosts of some nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extras {
    etcd: Vec<EtcdAddress>,
    hosts: Vec<FurtherHost>,
    closes_http: bool,
}

impl FurtherHost {
    fn is_for(&self, node: &str) -> bool {
        self.node.as_ref().is_none_or(|name| name == node)
    }
}

impl Extras {
    /// Collects what the user gave.
    #[must_use]
    pub fn new(etcd: Vec<EtcdAddress>, hosts: Vec<FurtherHost>) -> Extras {
        Extras {
            etcd,
            hosts,
            closes_http: false,
        }
    }

    /// Founds the cluster with plain HTTP closed: without a login, that serves only probes, status and
    /// metrics.
    #[must_use]
    pub fn with_http_closed(self) -> Extras {
        Extras {
            closes_http: true,
            ..self
        }
    }

    /// Whether the cluster is founded with plain HTTP closed.
    #[must_use]
    pub fn closes_http(&self) -> bool {
        self.closes_http
    }

    /// Closes plain HTTP if a founder is beyond loopback. Its machine is a server, whose other users
    /// must not get the keys.
    pub(super) fn for_founders(mut self, nodes: &[NewNode]) -> Extras {
        self.closes_http |= !nodes.iter().all(|node| is_on_loopback(&node.address));
        self
    }

    /// Whether a node serves the etcd API beyond loopback.
    #[must_use]
    pub fn opens_etcd(&self) -> bool {
        self.etcd.iter().any(|it| !it.listen.ip().is_loopback())
    }

    /// The address on which a node serves the etcd API, if it does.
    #[must_use]
    pub fn etcd_of(&self, node: &str) -> Option<SocketAddr> {
        let given = self.etcd.iter().find(|given| given.node == node);
        given.map(|given| given.listen)
    }

    /// The further hosts of a node.
    #[must_use]
    pub fn hosts_of(&self, node: &str) -> Vec<String> {
        let given = self.hosts.iter().filter(|given| given.is_for(node));
        given.map(|given| given.host.clone()).collect()
    }

    /// Adds what concerns a node to the terms of its bundle.
    #[must_use]
    pub fn terms_of(&self, node: &str, mut terms: JoinTerms) -> JoinTerms {
        if self.closes_http {
            terms
                .revoked
                .get_or_insert_default()
                .entries
                .push(Denials::HTTP_CLOSED.to_owned());
        }
        let etcd = self.etcd_of(node);
        JoinTerms { etcd, ..terms }
    }

    /// The URLs for a client of the etcd API. A client uses one scheme for all, so those on
    /// loopback, which have no TLS, are returned only if there are no others.
    #[must_use]
    pub fn etcd_urls(&self, nodes: &[NewNode]) -> Vec<String> {
        let url = |node: &NewNode| {
            let listen = self.etcd_of(&node.name)?;
            Some(match listen.ip() {
                ip if ip.is_loopback() => format!("http://{listen}"),
                ip if ip.is_unspecified() => format!("https://{}:{}", node.host(), listen.port()),
                _ => format!("https://{listen}"),
            })
        };
        let urls = nodes.iter().filter_map(url);
        let (secure, plain): (Vec<_>, _) = urls.partition(|url| url.starts_with("https:"));
        if secure.is_empty() { plain } else { secure }
    }

    /// Checks that everything is for one of the `new` nodes and fits it. `present` are the members
    /// that the cluster has already.
    ///
    /// # Errors
    /// [`BootstrapError::Extra`].
    pub fn check(&self, new: &[NewNode], present: &[MemberAddress]) -> Result<(), BootstrapError> {
        for (at, given) in self.etcd.iter().enumerate() {
            check_etcd(given, &self.etcd[..at], new).map_err(|why| BootstrapError::Extra {
                given: format!("the etcd address {given}"),
                why,
            })?;
        }
        let nodes: Vec<MemberAddress> = new.iter().map(NewNode::member).collect();
        self.check_hosts(&nodes, &[&nodes, present].concat())
    }

    /// Checks that each further host is for some of the `nodes`, and is not the host of another one
    /// of the `members`.
    ///
    /// # Errors
    /// [`BootstrapError::Extra`].
    pub fn check_hosts(
        &self,
        nodes: &[MemberAddress],
        members: &[MemberAddress],
    ) -> Result<(), BootstrapError> {
        self.hosts.iter().try_for_each(|given| {
            check_host(given, nodes, members).map_err(|why| BootstrapError::Extra {
                given: format!("the host {given}"),
                why,
            })
        })
    }
}

fn check_etcd(given: &EtcdAddress, earlier: &[EtcdAddress], new: &[NewNode]) -> Result<(), String> {
    let find = |name: &str| new.iter().find(|node| node.name == name);
    let node = find(&given.node)
        .ok_or_else(|| no_such_node(&given.node, new.iter().map(|it| &it.name)))?;
    if earlier.iter().any(|other| other.node == given.node) {
        return Err(format!("{} has one already", given.node));
    }
    for neighbour in new.iter().filter(|other| other.host() == node.host()) {
        let etcd = earlier.iter().filter(|other| other.node == neighbour.name);
        let mut taken = etcd.map(|other| other.listen).chain(neighbour.http);
        if taken.any(|other| overlap(other, given.listen)) {
            return Err(format!("{} listens on that port already", neighbour.name));
        }
    }
    Ok(())
}

/// Whether one machine cannot listen on both addresses.
fn overlap(a: SocketAddr, b: SocketAddr) -> bool {
    a.port() == b.port() && (a.ip() == b.ip() || a.ip().is_unspecified() || b.ip().is_unspecified())
}

fn check_host(
    given: &FurtherHost,
    nodes: &[MemberAddress],
    members: &[MemberAddress],
) -> Result<(), String> {
    if let Some(name) = &given.node
        && !nodes.iter().any(|node| node.name == *name)
    {
        return Err(no_such_node(name, nodes.iter().map(|it| &it.name)));
    }
    for node in nodes.iter().filter(|node| given.is_for(&node.name)) {
        if let Some(other) = other_member_at(&given.host, &node.address, members) {
            let (other, node) = (&other.name, &node.name);
            return Err(format!(
                "it is that of {other}, and {node} could pass for {other}"
            ));
        }
    }
    Ok(())
}

fn no_such_node<'a>(name: &str, names: impl Iterator<Item = &'a String>) -> String {
    let names: Vec<&str> = names.map(String::as_str).collect();
    format!("{name} is not among the nodes ({})", names.join(", "))
}

fn node_name(text: &str) -> Result<String, String> {
    check_name(text).map_err(|why| format!("the node's name {why}"))?;
    Ok(text.to_owned())
}

impl FromStr for EtcdAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<EtcdAddress, String> {
        let parts = text.split_once('=');
        let (node, address) = parts.ok_or("expected NODE=IP:PORT, such as n1=0.0.0.0:2379")?;
        let listen = address.parse::<SocketAddr>().ok();
        let listen = listen.filter(|listen| listen.port() != 0).ok_or_else(|| {
            let right = bracketed(address).unwrap_or_else(|| "0.0.0.0:2379".to_owned());
            format!("expected the IP address and the port to listen on, such as {right}")
        })?;
        let node = node_name(node)?;
        Ok(EtcdAddress { node, listen })
    }
}

impl FromStr for FurtherHost {
    type Err = String;

    fn from_str(text: &str) -> Result<FurtherHost, String> {
        let (node, host) = match text.split_once('=') {
            Some((node, host)) => (Some(node_name(node)?), host),
            None => (None, text),
        };
        let host = host_name(host).map_err(|error| error.to_string())?;
        Ok(FurtherHost { node, host })
    }
}

impl fmt::Display for EtcdAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.node, self.listen)
    }
}

impl fmt::Display for FurtherHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.node {
            Some(node) => write!(f, "{node}={}", self.host),
            None => f.write_str(&self.host),
        }
    }
}
