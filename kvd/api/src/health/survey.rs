//! What an observer has learned about the members of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::bounded::vec_at_most;
use crate::cause::Phrase;
use crate::protocol::{Concern, MEMBERS_CEILING};
use crate::status::{NodeRole, NodeStatus};

/// What a node reports of itself in addition to its [`NodeStatus`], whose encoding is fixed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Vitals {
    /// How long a sync of its log takes, in milliseconds, while its disk is slow.
    pub slow_sync_ms: Option<u64>,
    /// The node has met another history of the cluster, and takes no part until it is restarted.
    pub is_halted: bool,
    /// A sentence that says for how long writes have waited without a commit, if that is too long.
    pub standstill: Option<String>,
    /// The voters from before the change of members that is under way; otherwise empty.
    #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
    pub outgoing_voters: Vec<String>,
    /// The round-trip time to each member that the node has a link to, in microseconds.
    pub round_trips_us: BTreeMap<String, u64>,
    /// The packets that the node has sent on each of these links.
    pub packets: BTreeMap<String, Packets>,
    /// The authorities of the cluster that the node trusts; at most [`Vitals::AUTHORITIES_MAX`].
    #[serde(deserialize_with = "vec_at_most::<_, _, { Vitals::AUTHORITIES_MAX }>")]
    pub authorities: Vec<TrustedAuthority>,
    /// The same for its `etcd.client_ca`.
    #[serde(deserialize_with = "vec_at_most::<_, _, { Vitals::AUTHORITIES_MAX }>")]
    pub etcd_authorities: Vec<TrustedAuthority>,
}

impl Vitals {
    /// The most authorities of one kind that a node reports.
    pub const AUTHORITIES_MAX: usize = 64;
}

/// A certificate authority. Name and key identify it, also after its certificate was renewed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TrustedAuthority {
    /// Its common name, cut to 128 characters.
    pub name: String,
    /// The SHA-256 of its public key, in hexadecimal digits.
    pub fingerprint: String,
}

impl TrustedAuthority {
    /// The authority with this name and this fingerprint of its key.
    pub fn new(name: &str, fingerprint: String) -> TrustedAuthority {
        let name = name.chars().take(128).collect();
        TrustedAuthority { name, fingerprint }
    }
}

/// The escaped name, and the first 128 bits of the fingerprint.
impl fmt::Display for TrustedAuthority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fingerprint = self.fingerprint.escape_debug().to_string();
        write!(f, "{:?} (key {fingerprint:.32})", self.name)
    }
}

/// The counts of packets that one end of a link has sent since the link was made.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Packets {
    /// All packets.
    pub sent: u64,
    /// The packets that were lost.
    pub lost: u64,
}

/// What the observer has heard from one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Contact {
    /// The member answered.
    Answered {
        /// Its status.
        status: Box<NodeStatus>,
        /// Nodes of older releases report none.
        vitals: Option<Vitals>,
    },
    /// The observer cannot ask the member, but a member that answered has a link to it. It counts
    /// as well unless another member reports a problem.
    Linked,
    /// The observer cannot ask the member, for this reason. The member may be running.
    Unasked(String),
    /// The member does not answer, for this reason.
    Silent(String),
}

impl Contact {
    /// The status of a member that answered.
    pub fn status(&self) -> Option<&NodeStatus> {
        match self {
            Contact::Answered { status, .. } => Some(status),
            Contact::Linked | Contact::Unasked(_) | Contact::Silent(_) => None,
        }
    }

    /// The vitals of a member that answered.
    pub fn vitals(&self) -> Option<&Vitals> {
        match self {
            Contact::Answered { vitals, .. } => vitals.as_ref(),
            Contact::Linked | Contact::Unasked(_) | Contact::Silent(_) => None,
        }
    }

    pub(super) fn may_run(&self) -> bool {
        !matches!(self, Contact::Silent(_))
    }
}

/// The reports of the members at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Survey {
    /// The nodes by name, or by address if the name is not known.
    pub members: BTreeMap<String, Contact>,
    /// The problem that a node sees with a member, by the name of that member.
    pub concerns: BTreeMap<String, String>,
    /// Notes, such as the expiry of a certificate. A note affects the state only if it reports a
    /// full memory or a second cluster.
    #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
    pub notes: Vec<Concern>,
    /// The alarm that nodes of more than one line answer.
    pub two_lines: Option<String>,
}

impl Survey {
    /// The vitals of a member, if it reported them.
    pub fn vitals(&self, name: &str) -> Option<&Vitals> {
        self.members.get(name)?.vitals()
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = &NodeStatus> {
        self.members.values().filter_map(Contact::status)
    }

    /// The notes of voters whose memory is full. A learner that is too small limits nobody.
    pub(super) fn full_memories(&self) -> Vec<Concern> {
        let of_voters = self
            .notes
            .iter()
            .filter(|it| self.voters().contains(&it.member));
        let full = of_voters.filter(|note| Phrase::MemoryFull.matches(&note.text));
        full.cloned().collect()
    }

    /// The notes with this cause.
    pub(super) fn notes_of(&self, cause: Phrase) -> Vec<Concern> {
        let is_meant = |note: &&Concern| cause.matches(&note.text);
        self.notes.iter().filter(is_meant).cloned().collect()
    }

    /// The status with the newest configuration.
    fn newest(&self) -> Option<&NodeStatus> {
        // A leader has a new configuration before its followers have it.
        let age = |it: &&NodeStatus| (it.term, it.commit_index, it.role == NodeRole::Leader);
        self.statuses().max_by_key(age)
    }

    pub(super) fn voters(&self) -> &[String] {
        self.newest().map_or(&[], |status| &status.voters)
    }

    pub(super) fn learners(&self) -> &[String] {
        self.newest().map_or(&[], |status| &status.learners)
    }

    pub(super) fn outgoing_voters(&self) -> &[String] {
        let vitals = self.newest().and_then(|status| self.vitals(&status.name));
        vitals.map_or(&[], |vitals| &vitals.outgoing_voters)
    }

    /// The names of all members of the newest configuration.
    pub(super) fn configured(&self) -> BTreeSet<&str> {
        let all = [self.voters(), self.outgoing_voters(), self.learners()];
        all.into_iter().flatten().map(String::as_str).collect()
    }

    /// The newest term in which a member takes this one for the leader.
    pub(super) fn term_of(&self, leader: &str) -> Option<u64> {
        let follows = |status: &&NodeStatus| status.leader.as_deref() == Some(leader);
        self.statuses().filter(follows).map(|it| it.term).max()
    }

    /// A member that says that it leads, or a linked member that another one follows. A leader that
    /// was deposed and does not know it yet has a lower term than its successor.
    pub(super) fn leader(&self) -> Option<&str> {
        let claims = self.statuses().filter_map(|status| {
            if status.role == NodeRole::Leader {
                return Some((status.term, status.name.as_str()));
            }
            let leader = status.leader.as_deref()?;
            let is_linked = self.members.get(leader) == Some(&Contact::Linked);
            is_linked.then_some((status.term, leader))
        });
        claims.max().map(|(_, name)| name)
    }
}

/// One line for each text, with all members that it concerns: `n1, n2: the certificate ends`.
pub fn grouped(concerns: &[Concern]) -> Vec<String> {
    let mut members: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for Concern { member, text } in concerns {
        members.entry(text).or_default().insert(member);
    }
    let line = |(text, members): (&str, BTreeSet<&str>)| {
        format!("{}: {text}", Vec::from_iter(members).join(", "))
    };
    members.into_iter().map(line).collect()
}
