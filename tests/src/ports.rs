//! Finds free ports for nodes.
//!
//! A port is unbound until its node starts, and while the node is down. So a process claims blocks
//! of ports until it ends, and other test programs skip them.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{Mutex, PoisonError};

use rand::seq::SliceRandom as _;

/// These are below the ports that Linux uses for outgoing connections (from 32768). So no other
/// program gets a node's port by chance while the node is down. Demos use the ports from 20000.
const PORTS: Range<u16> = 10_000..20_000;
const BLOCK: u16 = 100;

/// The ports that a process has claimed.
struct Pool {
    claims: Vec<UnixDatagram>,
    free: Vec<u16>,
}

impl Pool {
    const EMPTY: Pool = Pool {
        claims: Vec::new(),
        free: Vec::new(),
    };

    fn take(&mut self) -> u16 {
        loop {
            match self.free.pop() {
                Some(port) => return port,
                None => self.claim_block(),
            }
        }
    }

    fn claim_block(&mut self) {
        let mut blocks: Vec<u16> = PORTS.step_by(BLOCK.into()).collect();
        // Nodes of an interrupted run may still dial the ports of that run.
        blocks.shuffle(&mut rand::rng());
        let claimed = blocks
            .into_iter()
            .find_map(|first| Some((first, claim(first)?)));
        let (first, claim) = claimed.expect("a block of ports that no test has claimed");
        self.claims.push(claim);
        let used = used_ports();
        self.free
            .extend((first..first + BLOCK).filter(|port| !used.contains(port)));
    }
}

/// A loopback port that is free for UDP and TCP, and that no other caller gets, in any process.
///
/// # Panics
/// There is no free port.
#[must_use]
pub fn free_port() -> u16 {
    static POOL: Mutex<Pool> = Mutex::new(Pool::EMPTY);
    POOL.lock().unwrap_or_else(PoisonError::into_inner).take()
}

/// Like a port, an abstract socket belongs to one network namespace and ends with its process.
fn claim(first: u16) -> Option<UnixDatagram> {
    let name = SocketAddr::from_abstract_name(format!("kvd-test-ports-{first}"));
    match name.and_then(|name| UnixDatagram::bind_addr(&name)) {
        Ok(socket) => Some(socket),
        Err(error) if error.kind() == ErrorKind::AddrInUse => None,
        Err(error) => panic!("cannot claim the ports from {first}: {error}"),
    }
}

/// Reads the kernel's tables instead of binding each port for a trial. A child that another thread
/// starts meanwhile would hold that socket until its `exec`.
fn used_ports() -> BTreeSet<u16> {
    // A kernel without IPv6 lacks two of them.
    let read = |name| std::fs::read_to_string(format!("/proc/net/{name}")).unwrap_or_default();
    let local_port = |line: &str| {
        let (_address, port) = line.split_whitespace().nth(1)?.split_once(':')?;
        u16::from_str_radix(port, 16).ok()
    };
    let tables = ["tcp", "tcp6", "udp", "udp6"].map(read).concat();
    tables.lines().filter_map(local_port).collect()
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, UdpSocket};

    use super::*;

    #[test]
    fn pools_share_no_port_although_none_is_bound() {
        let mut pools = [Pool::EMPTY; 30];
        let ports: BTreeSet<u16> = pools.iter_mut().map(Pool::take).collect();
        assert_eq!(ports.len(), pools.len());
    }

    #[test]
    fn ports_of_both_protocols_count_as_used() {
        let ports = [free_port(), free_port(), free_port()];
        let _tcp = TcpListener::bind(("127.0.0.1", ports[0])).unwrap();
        let _udp = UdpSocket::bind(("127.0.0.1", ports[1])).unwrap();
        let used = used_ports();
        assert_eq!(ports.map(|it| used.contains(&it)), [true, true, false]);
    }
}
