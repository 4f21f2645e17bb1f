//! Finds free ports for nodes.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::sync::{Mutex, PoisonError};

use rand::RngExt as _;

/// These are below the ports that Linux uses for outgoing connections (from 32768). So no other
/// program gets a node's port by chance while the node is down. Demos use the ports from 20000.
const PORTS: std::ops::Range<u16> = 10_000..20_000;

/// A loopback port that is free for UDP and TCP, and that this function has not returned before.
///
/// # Panics
/// There is no free port.
#[must_use]
pub fn free_port() -> u16 {
    static GIVEN: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
    let mut given = GIVEN.lock().unwrap_or_else(PoisonError::into_inner);
    let mut rng = rand::rng();
    for _ in 0..10_000 {
        let port = rng.random_range(PORTS);
        if !given.contains(&port) && is_free(port) {
            given.insert(port);
            return port;
        }
    }
    panic!("no free port in {PORTS:?}");
}

fn is_free(port: u16) -> bool {
    let at = (Ipv4Addr::LOCALHOST, port);
    UdpSocket::bind(at).is_ok() && TcpListener::bind(at).is_ok()
}
