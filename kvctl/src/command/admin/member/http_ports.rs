//! Chooses the HTTP port of a new node if the user gives none.
//!
//! Nodes of one host cannot share a port, and the cluster does not know the HTTP ports of its
//! members. They are taken from the bundles beside the CA certificate. On this machine, a port is
//! also tried before it is chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;

use kvd_client::bootstrap::{self, HTTP_PORT};
use kvd_client::bundle::Bundle;
use kvd_client::client::MemberList;

/// HTTP ports that are known to be in use, by host.
#[derive(Debug, Default)]
pub(super) struct HttpPorts {
    taken: BTreeSet<(String, u16)>,
    members: BTreeMap<String, u16>,
}

impl HttpPorts {
    /// Reads the ports of the members from the bundles in `dir`.
    pub(super) fn of(table: &MemberList, dir: &Path) -> HttpPorts {
        let mut ports = HttpPorts::default();
        let bundles = bundles(dir);
        for member in &table.members {
            let address = &member.address.address;
            let host = bootstrap::split(address).map_or(&address[..], |(host, _)| host);
            *ports.members.entry(host.to_owned()).or_insert(0) += 1;
            let of_member = |bundle: &&Bundle| bundle.node_id == member.address.id;
            if let Some(listen) = bundles.iter().find(of_member).and_then(|it| it.http) {
                ports.taken.insert((host.to_owned(), listen.port()));
            }
        }
        ports
    }

    /// Chooses a port for another node on this host.
    pub(super) fn next(&mut self, host: &str) -> SocketAddr {
        self.choose(host, is_here(host))
    }

    fn choose(&mut self, host: &str, is_here: bool) -> SocketAddr {
        let members = self.members.entry(host.to_owned()).or_insert(0);
        let first = HTTP_PORT.saturating_add(*members);
        *members += 1;
        let at = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let is_free = |port: &u16| {
            let is_known = self.taken.contains(&(host.to_owned(), *port));
            !is_known && (!is_here || TcpListener::bind(at(*port)).is_ok())
        };
        let port = (first..=u16::MAX).find(is_free).unwrap_or(first);
        self.taken.insert((host.to_owned(), port));
        at(port)
    }

    /// Marks a port as used: the user gave it to a new node.
    pub(super) fn take(&mut self, host: &str, listen: SocketAddr) {
        self.taken.insert((host.to_owned(), listen.port()));
    }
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

    #[test]
    fn ports_of_members_are_not_reused_after_another_member_was_removed() {
        let mut ports = HttpPorts::default();
        // The first of three members has been removed.
        ports.members.insert("a".to_owned(), 2);
        for port in [HTTP_PORT + 1, HTTP_PORT + 2] {
            ports.take("a", SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        }
        assert_eq!(ports.choose("a", false).port(), HTTP_PORT + 3);
        assert_eq!(ports.choose("a", false).port(), HTTP_PORT + 4);
        assert_eq!(ports.choose("b", false).port(), HTTP_PORT);
    }

    #[test]
    fn a_port_in_use_on_this_machine_is_not_chosen() {
        // If this fails, another program uses the port, which serves the test as well.
        let _held = TcpListener::bind((Ipv4Addr::LOCALHOST, HTTP_PORT));
        assert_ne!(HttpPorts::default().next("127.0.0.1").port(), HTTP_PORT);
    }
}
