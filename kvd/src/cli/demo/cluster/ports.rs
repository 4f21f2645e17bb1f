//! The ports of the nodes. A node keeps them over restarts, so that open pages and the settings of
//! programs stay valid.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

use kvd_client::bootstrap::{self, DEFAULT_PORT, HTTP_PORT};

use crate::config::Config;
use crate::exit::{ExitCode, Failure};
use crate::node::Node;

/// Which ports the nodes of a new cluster get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cli::demo) enum Ports {
    /// Any that are free. They are stored with the data.
    Free,
    /// The default ports of kvd, for a single node without data to store them with.
    Default,
}

impl Ports {
    /// Addresses for peers and clients that are free now. Another program could take one before the
    /// node does; then the start says so.
    pub(super) fn addresses(self, count: usize) -> Result<Vec<SocketAddr>, Failure> {
        if self == Ports::Default {
            assert_eq!(count, 1, "there is one default port");
            let address = loopback(DEFAULT_PORT);
            if !is_taken(&UdpSocket::bind(address)) {
                return Ok(vec![address]);
            }
            say!(Warning: "UDP port {DEFAULT_PORT} is taken, so QUIC uses another port this time");
        }
        bootstrap::free_addresses(count).map_err(|error| Failure::start("a free port", &error))
    }

    /// The address of the HTTP endpoint in a node's configuration; see [`start`] for port 0.
    pub(super) fn http(self) -> SocketAddr {
        match self {
            Ports::Free => loopback(0),
            Ports::Default => loopback(HTTP_PORT),
        }
    }
}

/// Starts a node. If its configuration has port 0 for HTTP, that TCP port gets the number of the
/// node's UDP port. HTTP moves if its port is taken. QUIC cannot, because the member table holds
/// its address.
pub(super) fn start(config: &Config) -> Result<Node, Failure> {
    let mut config = config.clone();
    let quic = config.node.listen;
    let mut taken = None;
    if let Some(http) = &mut config.http.listen {
        if http.port() == 0 {
            http.set_port(quic.port());
        }
        if is_taken(&TcpListener::bind(*http)) {
            taken = Some(http.port());
            http.set_port(0);
        }
    }
    let node = Node::start(config).map_err(|failure| explain(failure, quic))?;
    if let Some(port) = taken {
        let name = node.name();
        say!(Warning: "TCP port {port} is taken, so {name} serves HTTP on another port this time");
    }
    Ok(node)
}

/// Says what to do if the start failed because the port for QUIC is taken.
fn explain(failure: Failure, quic: SocketAddr) -> Failure {
    if failure.code != ExitCode::CannotStart || !is_taken(&UdpSocket::bind(quic)) {
        return failure;
    }
    let port = quic.port();
    failure.with_help(format!(
        "UDP port {port} is taken, and this data directory needs it: stop the program that has it \
         (ss -ulpn names it), or use another --data-dir"
    ))
}

/// Other errors are left to the start of the node, which reports them.
fn is_taken<T>(bound: &io::Result<T>) -> bool {
    matches!(bound, Err(error) if error.kind() == ErrorKind::AddrInUse)
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}
