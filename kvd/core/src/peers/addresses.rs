//! Remembers where members were reached, in addition to the member table.
//!
//! An address is only a hint, because the certificate proves who answers there. So a node remembers
//! the addresses of verified peers and passes them on; a wrong hint costs one packet.
//! `docs/dev/design/014` has the reasons, and what a hint cannot do.
//!
//! This module is pure: it uses no file, socket or clock.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};

use kvd_api::names::check_address;

/// Addresses that are kept per member, which may have moved more than once while this node was
/// offline.
const KEPT: usize = 4;

/// Members whose addresses are kept.
const MEMBERS_KEPT: usize = 64;

/// The learned addresses of each member, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddressBook(BTreeMap<u64, Vec<String>>);

impl AddressBook {
    /// Adds an address where a member was reached; returns whether it is new or was not the newest.
    pub fn learn(&mut self, member: u64, address: &str) -> bool {
        if self.0.len() >= MEMBERS_KEPT && !self.0.contains_key(&member) {
            return false;
        }
        let known = self.0.entry(member).or_default();
        if known.first().is_some_and(|first| first == address) {
            return false;
        }
        known.retain(|other| other != address);
        known.insert(0, address.to_owned());
        known.truncate(KEPT);
        true
    }

    /// The known addresses of a member.
    #[must_use]
    pub fn of(&self, member: u64) -> &[String] {
        self.0.get(&member).map_or(&[], Vec::as_slice)
    }

    /// All members with known addresses, each with its newest one.
    pub fn newest(&self) -> impl Iterator<Item = (u64, &str)> {
        self.0.iter().filter_map(|(member, known)| {
            let newest = known.first()?;
            Some((*member, newest.as_str()))
        })
    }

    /// Forgets former members.
    pub fn forget(&mut self, removed: &BTreeSet<u64>) {
        self.0.retain(|member, _| !removed.contains(member));
    }

    /// The address book as text: one line per member, with its id and its addresses.
    #[must_use]
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for (member, known) in &self.0 {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{member:016x} {}", known.join(" "));
        }
        text
    }

    /// Reads [`to_text`](AddressBook::to_text). Unreadable parts are skipped: a hint may be lost.
    #[must_use]
    pub fn from_text(text: &str) -> AddressBook {
        let mut book = AddressBook::default();
        for line in text.lines() {
            let mut words = line.split_whitespace();
            let member = words
                .next()
                .and_then(|word| u64::from_str_radix(word, 16).ok());
            let Some(member) = member else { continue };
            let addresses: Vec<&str> = words.filter(|word| check_address(word).is_ok()).collect();
            for address in addresses.into_iter().rev() {
                book.learn(member, address);
            }
        }
        book
    }
}

/// Whether an address that this node has seen means the same machine to a peer at `to`. A loopback
/// address does not, unless the peer is reached over loopback too. A link-local address is valid on
/// one link only.
#[must_use]
pub fn means_the_same(seen: SocketAddr, to: SocketAddr) -> bool {
    let is_link_local = match seen.ip().to_canonical() {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    let is_loopback = |at: SocketAddr| at.ip().to_canonical().is_loopback();
    !is_link_local && (!is_loopback(seen) || is_loopback(to))
}

/// Whether the member table may be changed from `listed` to `seen`. Only an IP address is replaced:
/// a name is resolved at each dial, and stays right if the name service is. An address that is
/// valid only on one machine or link never replaces one that is valid everywhere.
#[must_use]
pub fn may_replace(listed: &str, seen: SocketAddr) -> bool {
    let listed = listed.parse::<SocketAddr>();
    listed.is_ok_and(|listed| listed != seen && means_the_same(seen, listed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_address_comes_first_and_few_are_kept() {
        let mut book = AddressBook::default();
        for port in [1, 2, 3, 4, 5, 3] {
            assert!(book.learn(7, &format!("h:{port}")));
        }
        assert!(!book.learn(7, "h:3"));
        assert_eq!(book.of(7), ["h:3", "h:5", "h:4", "h:2"]);
        assert_eq!(book.newest().collect::<Vec<_>>(), [(7, "h:3")]);
        assert!(book.of(8).is_empty());
        book.forget(&[7].into());
        assert_eq!(book, AddressBook::default());
    }

    #[test]
    fn text_comes_back_and_damaged_lines_are_left_out() {
        let mut book = AddressBook::default();
        for (member, address) in [(7, "[fd00::1]:1"), (7, "a:1"), (u64::MAX, "b:2")] {
            book.learn(member, address);
        }
        let text = book.to_text();
        assert_eq!(
            text,
            "0000000000000007 a:1 [fd00::1]:1\nffffffffffffffff b:2\n"
        );
        assert_eq!(AddressBook::from_text(&text), book);
        let damaged = format!("\0\n\nxyz a:1\n5\n{text}0000000000000007 no:port\n");
        assert_eq!(AddressBook::from_text(&damaged), book);
    }

    #[test]
    fn addresses_of_one_machine_are_valid_only_there() {
        let at = |text: &str| text.parse::<SocketAddr>().unwrap();
        for (seen, to, same) in [
            ("10.0.0.1:1", "10.0.0.2:1", true),
            ("127.0.0.1:1", "10.0.0.2:1", false),
            ("127.0.0.1:1", "127.0.0.1:2", true),
            ("[::1]:1", "[fd00::1]:1", false),
            ("[::ffff:127.0.0.1]:1", "10.0.0.2:1", false),
            ("[fe80::1]:1", "[fe80::2]:1", false),
            ("169.254.0.1:1", "10.0.0.2:1", false),
        ] {
            assert_eq!(means_the_same(at(seen), at(to)), same, "{seen} to {to}");
        }
    }

    #[test]
    fn table_follows_to_another_ip_address_and_never_from_a_name() {
        let seen = "10.0.1.1:7400".parse().unwrap();
        assert!(may_replace("10.0.0.1:7400", seen));
        assert!(may_replace("[fd00::1]:7400", seen));
        assert!(!may_replace("10.0.1.1:7400", seen));
        assert!(!may_replace("db.example.org:7400", seen));
        assert!(!may_replace(
            "10.0.0.1:7400",
            "127.0.0.1:7400".parse().unwrap()
        ));
    }
}
