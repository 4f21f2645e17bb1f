//! The members of a cluster as every replica knows them: name, address and state of each.
//!
//! Configuration entries in the log have only the ids of the members. The names and addresses are
//! in this replicated table, which only the cluster itself may change, with
//! [`Command::Members`](super::command::Command::Members). The table is empty until the members
//! change for the first time. The first change also records the founding members.
//!
//! ```text
//!   Joining --> Learner --> Voter --> Removed
//! ```
//!
//! The state of a member only moves to the right, and records are never deleted: the id of a
//! removed member cannot be used again, because its disk may hold votes and acknowledgements that
//! the cluster does not count on any more.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::bounded::vec_at_most;
use super::names::{NAME_BYTES_MAX, check_address};

/// The most members in one message.
pub const MEMBERS_CEILING: usize = 256;

/// The most edits in one update.
pub const MEMBER_EDITS_CEILING: usize = 256;

/// Longest name and longest address, in bytes. Other rules for names are checked when a request
/// arrives.
pub const TEXT_BYTES_MAX: usize = 255;

/// Whether only its own machine can reach a member at this address. Names are not looked up, so
/// `localhost` is the only one that counts.
pub fn is_on_loopback(address: &str) -> bool {
    address.parse::<SocketAddr>().map_or_else(
        |_| address.starts_with("localhost:"),
        |address| address.ip().is_loopback(),
    )
}

/// The state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum MemberState {
    /// Its address is known. The leader is about to add it as a learner.
    Joining,
    /// It receives the log, and becomes a voter when it has caught up.
    Learner,
    /// It votes.
    Voter,
    /// It is not a member any more, and can never become one again.
    Removed,
}

impl MemberState {
    /// The name of the state in messages to users.
    pub fn as_str(self) -> &'static str {
        match self {
            MemberState::Joining => "joining",
            MemberState::Learner => "learner",
            MemberState::Voter => "voter",
            MemberState::Removed => "removed",
        }
    }
}

/// A member of the cluster and its last known address.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MemberAddress {
    /// The name of the member.
    pub name: String,
    /// The id of the member.
    pub id: u64,
    /// Host and port. Only a hint: the certificate proves the identity.
    pub address: String,
}

impl MemberAddress {
    /// A new member of which only the address is known, as in etcd's `MemberAdd`. It is named after
    /// the address. `random` is 64 random bits, which become its id.
    ///
    /// ```
    /// use kvd_api::members::MemberAddress;
    ///
    /// let member = MemberAddress::named_after("10.0.0.4:2380", 7).unwrap();
    /// assert_eq!(member.name, "10-0-0-4-2380");
    /// ```
    ///
    /// # Errors
    /// What is wrong with the address, as [`check_address`] says it.
    pub fn named_after(address: &str, random: u64) -> Result<MemberAddress, String> {
        check_address(address)?;
        if address.len() > TEXT_BYTES_MAX {
            return Err(format!("is longer than {TEXT_BYTES_MAX} bytes"));
        }
        Ok(MemberAddress {
            name: name_after(address),
            id: random.max(1),
            address: address.to_owned(),
        })
    }
}

/// The letters and digits of a valid address, with dashes between them. A name that must be cut
/// ends in a checksum, so that long addresses with the same beginning get different names.
fn name_after(address: &str) -> String {
    let words = address.split(|c: char| !c.is_ascii_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    let name = words.join("-").to_ascii_lowercase();
    if name.len() > NAME_BYTES_MAX {
        return with_checksum(&name, address);
    }
    name
}

/// A valid name, cut as far as needed, and a checksum of the text that sets it apart.
#[doc(hidden)]
pub fn with_checksum(name: &str, text: &str) -> String {
    let end = format!("-{:08x}", crc32fast::hash(text.as_bytes()));
    let kept = name.chars().take(NAME_BYTES_MAX - end.len());
    kept.chain(end.chars()).collect()
}

/// The record of one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRecord {
    /// The name of the member.
    pub name: String,
    /// Host and port. Only a hint: the certificate proves the identity.
    pub address: String,
    /// The state of the member.
    pub state: MemberState,
    /// The member that it replaces. Both change in one step: this one becomes a voter, the other
    /// one leaves. After [`MemberEdit::Bind`] it is the id of the newcomer, which is no member.
    pub replaces: Option<u64>,
}

impl MemberRecord {
    /// Whether it was added with nothing but [its address](MemberAddress::named_after), and no
    /// newcomer has taken it.
    pub fn awaits_node(&self) -> bool {
        self.state < MemberState::Voter
            && self.replaces.is_none()
            && self.name == name_after(&self.address)
    }
}

/// One change of the table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum MemberEdit {
    /// Adds a node that was never a member.
    Join {
        /// The new member.
        member: MemberAddress,
        /// The member that it replaces.
        replaces: Option<u64>,
    },
    /// Changes the address of a member.
    Address {
        /// The id of the member.
        id: u64,
        /// The new address.
        address: String,
    },
    /// Records the state of a member in the current configuration. A step back has no effect.
    State {
        /// The id of the member.
        id: u64,
        /// The new state.
        state: MemberState,
    },
    /// Gives the id of a member that [waits for its node](MemberRecord::awaits_node) to a newcomer.
    /// That happens once, so the id belongs to one directory.
    Bind {
        /// The id of the member.
        id: u64,
        /// The name of the newcomer, which the member gets.
        name: String,
        /// The id that the newcomer has drawn for its wait. One process has it.
        newcomer: u64,
    },
}

/// An update of the table. Either all edits take effect or none.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MemberUpdate {
    /// The founding members. They are added if the table is empty.
    #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
    pub founding: Vec<MemberAddress>,
    /// The changes.
    #[serde(deserialize_with = "vec_at_most::<_, _, MEMBER_EDITS_CEILING>")]
    pub edits: Vec<MemberEdit>,
}

impl MemberUpdate {
    /// Whether it has an edit that 0.1.2 lacks.
    pub(crate) fn binds(&self) -> bool {
        let binds = |edit: &MemberEdit| matches!(edit, MemberEdit::Bind { .. });
        self.edits.iter().any(binds)
    }
}

/// Why an update of the members is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MemberRefusal {
    /// The id belongs to a removed member. Ids are never used again.
    #[error(
        "node {id:016x} was removed as {name} and can never come back: \
         a new node needs a new bundle"
    )]
    WasRemoved {
        /// The id.
        id: u64,
        /// The former name of the member.
        name: String,
    },
    /// The id belongs to a member.
    #[error("node {id:016x} is a member already, as {name}")]
    IsMember {
        /// The id.
        id: u64,
        /// The name of the member.
        name: String,
    },
    /// Another member has the name.
    #[error("another member is called {name}")]
    NameInUse {
        /// The name.
        name: String,
    },
    /// Another member has the address.
    #[error("{address} is the address of {name}")]
    AddressInUse {
        /// The address.
        address: String,
        /// The name of that member.
        name: String,
    },
    /// No member has the id.
    #[error("no member has the id {id:016x}")]
    Unknown {
        /// The id.
        id: u64,
    },
    /// A name or address is empty or too long, or the id is 0.
    #[error("the id is 0, or a name or address is empty or longer than {TEXT_BYTES_MAX} bytes")]
    Malformed,
    /// The cluster has the highest number of members.
    #[error("the cluster has {MEMBERS_CEILING} members, which is the limit")]
    TooMany,
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::names::check_name;

    #[test]
    fn members_that_are_named_after_their_addresses_have_valid_and_distinct_names() {
        let long = "a".repeat(70);
        let (first, second) = (format!("{long}:1"), format!("{long}:2"));
        let addresses = ["[::1]:2380", "_DB.example.org.:80", "-:1", &first, &second];
        let mut names = BTreeSet::new();
        for address in addresses {
            let member = MemberAddress::named_after(address, 0).unwrap();
            assert_eq!(check_name(&member.name), Ok(()), "{address}");
            assert!(member.id != 0 && names.insert(member.name), "{address}");
        }
        for address in ["host", "http://host:1", &format!("{}:1", long.repeat(4))] {
            MemberAddress::named_after(address, 1).unwrap_err();
        }
    }
}
