//! Finds free ports for clusters on one machine.
//!
//! A port is unbound until its node starts, and while the node is down. So a process claims a block
//! of ports by binding the first one, and other processes skip that block.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::{LazyLock, Mutex, PoisonError};

/// Below the ephemeral ports (from 32768 on Linux). Any client could get one of those by chance
/// while the node is down.
const FIRST: u16 = 20_000;
const PORTS: u16 = 10_000;
const BLOCK: u16 = 20;
/// A process gives up its older claims, because each takes a file descriptor.
const CLAIMS_MAX: usize = 8;

/// Finds free loopback addresses, which other callers of this function do not get. Another program
/// may take one before the node starts; the start then fails with a message that says so.
///
/// # Errors
/// There is no free port.
pub fn free_addresses(count: usize) -> io::Result<Vec<SocketAddr>> {
    // Each search continues the last one, whose nodes may not listen yet.
    static SEARCH: LazyLock<Mutex<Search>> =
        LazyLock::new(|| Search::from_block(rand::random_range(0..PORTS / BLOCK)).into());

    let mut search = SEARCH.lock().unwrap_or_else(PoisonError::into_inner);
    search.find(count)
}

struct Search {
    /// The next port to try, counted from `FIRST`.
    offset: u16,
    claims: VecDeque<UdpSocket>,
}

impl Search {
    fn from_block(block: u16) -> Search {
        Search {
            offset: block * BLOCK,
            claims: VecDeque::new(),
        }
    }

    fn find(&mut self, count: usize) -> io::Result<Vec<SocketAddr>> {
        let (mut free, mut passed) = (Vec::new(), 0);
        while free.len() < count {
            if passed >= PORTS {
                let why = format!(
                    "too few free UDP ports from {FIRST} to {}",
                    FIRST + PORTS - 1
                );
                return Err(io::Error::new(io::ErrorKind::AddrInUse, why));
            }
            let begins_block = self.offset.is_multiple_of(BLOCK);
            let mut step = 1;
            match UdpSocket::bind((Ipv4Addr::LOCALHOST, FIRST + self.offset)) {
                Ok(claim) if begins_block => {
                    self.claims.push_front(claim);
                    self.claims.truncate(CLAIMS_MAX);
                }
                Ok(socket) => free.push(socket.local_addr()?),
                Err(error) if error.kind() != io::ErrorKind::AddrInUse => return Err(error),
                Err(_) if begins_block => step = BLOCK,
                Err(_) => {}
            }
            self.offset = (self.offset + step) % PORTS;
            passed += step;
        }
        Ok(free)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn free_ports_differ_and_are_neither_ephemeral_nor_in_use() {
        let addresses = (0..500).flat_map(|_| free_addresses(2).unwrap());
        let ports: BTreeSet<u16> = addresses.map(|it| it.port()).collect();
        assert!(ports.last() < Some(&32_768), "{:?}", ports.last());
        assert_eq!(ports.len(), 1000);

        let held = UdpSocket::bind(free_addresses(1).unwrap()[0]).unwrap();
        // More addresses than there are ports to choose from.
        let mut addresses = (0..200).flat_map(|_| free_addresses(100).unwrap());
        assert!(addresses.all(|address| address != held.local_addr().unwrap()));
    }

    #[test]
    fn searches_from_one_place_share_no_port() {
        let mut searches = [Search::from_block(7), Search::from_block(7)];
        let found = searches.iter_mut().flat_map(|it| it.find(30).unwrap());
        assert_eq!(found.collect::<BTreeSet<_>>().len(), 60);
    }
}
