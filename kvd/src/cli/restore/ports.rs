//! Finds HTTP ports for restored nodes that are to run beside another cluster on this machine.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, UdpSocket};

use kvd_client::bootstrap::NewNode;

/// Gives each such node a free port, if its default one is in use and `is_given` is false for it.
/// Returns the names and new addresses of these nodes.
pub(super) fn avoid_taken(
    nodes: &mut [NewNode],
    is_given: impl Fn(&str) -> bool,
) -> Vec<(String, SocketAddr)> {
    let ports = nodes.iter().filter_map(|node| Some(node.http?.port()));
    let mut planned: Vec<u16> = ports.collect();
    let mut moved = Vec::new();
    for node in nodes.iter_mut().filter(|node| !is_given(&node.name)) {
        let Some(http) = node
            .http
            .filter(|http| can_run_here(node) && is_taken(*http))
        else {
            continue;
        };
        let unplanned = (http.port()..=u16::MAX).filter(|port| !planned.contains(port));
        let mut others = unplanned.map(|port| SocketAddr::new(http.ip(), port));
        if let Some(free) = others.find(|address| !is_taken(*address)) {
            node.http = Some(free);
            planned.push(free.port());
            moved.push((node.name.clone(), free));
        }
    }
    moved
}

/// Whether the node has a free address of this machine. A node whose address is in use replaces
/// the one that runs there, and inherits its HTTP port too.
fn can_run_here(node: &NewNode) -> bool {
    let loopback = node.listen.ip().is_loopback().then_some(node.listen);
    let address = loopback.or_else(|| node.address.parse().ok());
    address.is_some_and(|address| UdpSocket::bind(address).is_ok())
}

fn is_taken(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}
