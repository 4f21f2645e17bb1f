//! Keeps the listeners of nodes on one host apart.
//!
//! The ports in use are those that the members tell, and those in the bundles beside the CA
//! certificate. On this machine, a port is also tried before it is chosen.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;

use kvd_api::protocol::MemberAddress;
use kvd_client::bootstrap;
use kvd_client::bundle::Bundle;

/// The TCP addresses that are known to be in use, and the number of nodes on each host.
#[derive(Debug, Default)]
pub(super) struct Ports {
    taken: Vec<(String, SocketAddr)>,
    nodes: BTreeMap<String, u16>,
}

impl Ports {
    /// Counts the members, and reads their listeners from the bundles in `dir`.
    pub(super) fn of(members: &[&MemberAddress], dir: &Path) -> Ports {
        let mut ports = Ports::default();
        let bundles = bundles(dir);
        for member in members {
            let host = host_of(member);
            ports.add_node(host);
            let bundle = bundles.iter().find(|bundle| bundle.node_id == member.id);
            ports.take(host, bundle.and_then(|bundle| bundle.http));
        }
        ports
    }

    /// Counts a node, after its ports were chosen.
    pub(super) fn add_node(&mut self, host: &str) {
        *self.nodes.entry(host.to_owned()).or_insert(0) += 1;
    }

    /// Marks addresses as used.
    pub(super) fn take(&mut self, host: &str, listeners: impl IntoIterator<Item = SocketAddr>) {
        let listeners = listeners.into_iter();
        self.taken
            .extend(listeners.map(|listen| (host.to_owned(), listen)));
    }

    /// Takes the wanted address for a node on this host, or one with a higher port.
    pub(super) fn next(&mut self, host: &str, wanted: SocketAddr) -> SocketAddr {
        self.choose(host, wanted, is_here(host))
    }

    fn choose(&mut self, host: &str, wanted: SocketAddr, is_here: bool) -> SocketAddr {
        // Each node of the host may have one of the ports, even if it is down and cannot tell.
        let neighbours = self.nodes.get(host).copied().unwrap_or(0);
        let first = wanted.port().saturating_add(neighbours);
        let at = |port| SocketAddr::new(wanted.ip(), port);
        let is_free = |listen: &SocketAddr| {
            !self.is_taken(host, *listen) && (!is_here || TcpListener::bind(listen).is_ok())
        };
        let listen = (first..=u16::MAX)
            .map(at)
            .find(is_free)
            .unwrap_or(at(first));
        self.take(host, [listen]);
        listen
    }

    fn is_taken(&self, host: &str, listen: SocketAddr) -> bool {
        self.taken.iter().any(|(other_host, other)| {
            let is_same_machine =
                other_host == host || is_loopback(other_host) && is_loopback(host);
            let ips = [listen.ip(), other.ip()];
            is_same_machine
                && listen.port() == other.port()
                && (ips[0] == ips[1] || ips.iter().any(IpAddr::is_unspecified))
        })
    }
}

/// The host in the address of a member.
pub(super) fn host_of(member: &MemberAddress) -> &str {
    bootstrap::split(&member.address).map_or(&member.address, |(host, _)| host)
}

/// The IP address of a host that is not a name.
pub(super) fn ip_of(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || ip_of(host).is_some_and(|ip| ip.is_loopback())
}

/// The bundles in `dir`; files that cannot be read are skipped.
fn bundles(dir: &Path) -> Vec<Bundle> {
    let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let files = files.map(|entry| entry.path());
    let files = files.filter(|file| file.extension().is_some_and(|ending| ending == "kvd"));
    files.flat_map(|file| Bundle::read_file(&file)).collect()
}

/// Whether the host is this machine: only an address of this machine can be bound.
fn is_here(host: &str) -> bool {
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    UdpSocket::bind((bare, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn ports_of_members_are_not_reused_after_another_member_was_removed() {
        let mut ports = Ports::default();
        // The first of three members has been removed.
        ports.nodes.insert("a".to_owned(), 2);
        ports.take("a", [at("127.0.0.1:7481"), at("0.0.0.0:7482")]);
        let wanted = at("127.0.0.1:7480");
        assert_eq!(ports.choose("a", wanted, false).port(), 7483);
        assert_eq!(ports.choose("a", wanted, false).port(), 7484);
        assert_eq!(ports.choose("b", wanted, false).port(), 7480);
    }

    #[test]
    fn loopback_addresses_are_one_machine() {
        let mut ports = Ports::default();
        ports.take("127.0.0.2", [at("127.0.0.2:2379")]);
        let own = at("127.0.0.3:2379");
        assert_eq!(ports.choose("127.0.0.3", own, false), own);
        assert_eq!(
            ports.choose("localhost", at("0.0.0.0:2379"), false).port(),
            2380
        );
    }

    #[test]
    fn a_port_in_use_on_this_machine_is_not_chosen() {
        let held = TcpListener::bind("127.0.0.1:0").unwrap();
        let wanted = held.local_addr().unwrap();
        assert_ne!(Ports::default().next("127.0.0.1", wanted), wanted);
    }
}
