//! Detects data directories that are older copies or new: the rules by which peers refuse them.
//!
//! Each start of a node is an [`Incarnation`], a boot counter and a random id. The counter alone
//! proves nothing, because a restored or new directory reaches any counter after a few starts. So a
//! directory keeps a list of its own [`Starts`], and each member keeps the incarnations of the
//! others that it has met or learned of ([`Known`]). If a directory lacks one of the incarnations
//! that a peer has met, it is an older copy or a new directory. It has forgotten votes and
//! acknowledged entries, and must not take part again.
//!
//! ```text
//!  n1's directory   join(b) -- 1 -- 2 -- 3 -- 4         n2 knows of n1: b, 4
//!                            \
//!  an older copy              2 -- 3' -- 4' -- 5'       lacks 4: refused at every start
//! ```
//!
//! `docs/dev/design/012` has the reasons and the limits. [`admission`](crate::peers::admission)
//! applies the rules to links.

mod line;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use kvd_api::bounded::vec_at_most;

pub use self::line::Line;

/// Starts of its own that a node keeps.
pub(crate) const STARTS_KEPT: usize = 256;

/// Incarnations that are kept of one member. There are more than two only while the member cannot
/// be asked.
const MET_KEPT: usize = 8;

/// Members whose incarnations and held indexes are kept. The data comes from peers and must fit into
/// the identity file.
const MEMBERS_KEPT: usize = 64;

/// No member has this id. A held index under it says that a recovered line has taken a client's
/// write. Every release stores held indexes and passes them on, and a recovery begins without any.
pub(crate) const WRITTEN: u64 = 0;

/// One start of a node. With counter 0 it stands for the creation of the data directory.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Incarnation {
    /// Number of starts of the directory, including this one.
    pub counter: u64,
    /// Drawn at random at this start.
    pub id: u64,
}

impl Incarnation {
    /// Marks a member that was left behind when the cluster was recovered without its majority. No
    /// directory contains this incarnation, so the member is refused everywhere.
    pub const LEFT_BEHIND: Incarnation = Incarnation {
        counter: u64::MAX,
        id: 0,
    };

    /// Stands in the stored refusal of a directory that was started while another one of the same
    /// member ran. Every release can read a refusal in this form.
    pub const SECOND_DIRECTORY: Incarnation = Incarnation {
        counter: u64::MAX,
        id: 1,
    };
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:016x}", self.counter, self.id)
    }
}

/// The starts of one data directory since its creation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Starts {
    /// Drawn when the directory was created.
    birth: u64,
    /// Counter of the newest start that peers may know but that is no longer kept; 0 if there is
    /// none.
    forgotten: u64,
    /// The newest starts, ascending.
    #[serde(deserialize_with = "vec_at_most::<_, _, STARTS_KEPT>")]
    kept: Vec<Start>,
}

/// One start that is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Start {
    incarnation: Incarnation,
    /// Whether a peer may know this start. Other starts are dropped first, and not counted in
    /// `forgotten`. Otherwise a copy that restarts in a loop without reaching a peer would soon
    /// take every incarnation that it lacks for an old one of its own.
    // The golden file of peer messages shows this name.
    is_told: bool,
}

impl Starts {
    /// The starts of a new directory.
    #[must_use]
    pub fn joined(birth: u64) -> Starts {
        Starts {
            birth,
            forgotten: 0,
            kept: Vec::new(),
        }
    }

    /// The starts of a directory of a release that kept only the last one. All earlier starts count
    /// as known.
    #[must_use]
    pub(crate) fn converted(birth: u64, last: Incarnation) -> Starts {
        if last.counter == 0 {
            return Starts::joined(birth);
        }
        Starts {
            birth,
            forgotten: last.counter - 1,
            kept: vec![Start {
                incarnation: last,
                is_told: true,
            }],
        }
    }

    /// Adds a start.
    pub fn begin(&mut self, id: u64) -> Incarnation {
        let incarnation = Incarnation {
            counter: self.newest().counter.max(self.forgotten) + 1,
            id,
        };
        self.kept.push(Start {
            incarnation,
            is_told: false,
        });
        self.keep(STARTS_KEPT);
        incarnation
    }

    /// Marks the last start as announced to peers; returns false if it was marked before. This must
    /// be durable before peers learn of the start.
    pub fn announce(&mut self) -> bool {
        let last = self.kept.last_mut();
        last.is_some_and(|last| !std::mem::replace(&mut last.is_told, true))
    }

    /// Drops all but `count` starts. At least the last one stays.
    pub fn keep(&mut self, count: usize) {
        while self.kept.len() > count.max(1) {
            let before_last = &self.kept[..self.kept.len() - 1];
            let unannounced = before_last.iter().position(|start| !start.is_told);
            let removed = self.kept.remove(unannounced.unwrap_or(0));
            if removed.is_told {
                self.forgotten = removed.incarnation.counter;
            }
        }
    }

    /// Number of kept starts.
    #[must_use]
    pub fn kept(&self) -> usize {
        self.kept.len()
    }

    /// The creation of the directory.
    #[must_use]
    pub fn birth(&self) -> Incarnation {
        Incarnation {
            counter: 0,
            id: self.birth,
        }
    }

    /// The last start, or the creation of a directory that was never started.
    #[must_use]
    pub fn newest(&self) -> Incarnation {
        let last = self.kept.last().map(|start| start.incarnation);
        last.unwrap_or_else(|| self.birth())
    }

    /// Whether this directory has been through that incarnation. Incarnations older than all kept
    /// starts count as proven. Otherwise a node that restarts in a loop could be locked out by a
    /// peer that was offline.
    #[must_use]
    pub fn contains(&self, incarnation: Incarnation) -> bool {
        if incarnation.counter == 0 {
            return incarnation == self.birth();
        }
        let kept = self
            .kept
            .binary_search_by_key(&incarnation, |start| start.incarnation);
        incarnation.counter <= self.forgotten || kept.is_ok()
    }

    /// The first of these incarnations that this directory has not been through.
    #[must_use]
    pub fn missing(&self, known: &BTreeSet<Incarnation>) -> Option<Incarnation> {
        known.iter().copied().find(|one| !self.contains(*one))
    }
}

/// What a node knows of the other members, or tells its peers about them.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Known {
    /// Known incarnations of each member, met by this node or reported by others.
    pub met: BTreeMap<u64, BTreeSet<Incarnation>>,
    /// Index up to which each member has held the committed log durably.
    pub held: BTreeMap<u64, u64>,
}

impl Known {
    /// Whether there is nothing in it.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.met.is_empty() && self.held.is_empty()
    }

    /// Adds an incarnation of a member; returns whether it is new.
    pub fn meet(&mut self, member: u64, incarnation: Incarnation) -> bool {
        if self.met.len() >= MEMBERS_KEPT && !self.met.contains_key(&member) {
            return false;
        }
        let met = self.met.entry(member).or_default();
        let is_new = met.insert(incarnation);
        while met.len() > MET_KEPT {
            // The creation of the directory stays: it is what exposes a wiped disk.
            let oldest = met.iter().copied().find(|one| one.counter > 0);
            let surplus = oldest.or(met.last().copied());
            surplus.map(|surplus| met.remove(&surplus));
        }
        is_new && met.contains(&incarnation)
    }

    /// Raises the held index of a member; returns whether it was lower.
    pub fn hold(&mut self, member: u64, index: u64) -> bool {
        if self.held.len() >= MEMBERS_KEPT && !self.held.contains_key(&member) {
            return false;
        }
        let held = self.held.entry(member).or_default();
        let is_higher = *held < index;
        *held = index.max(*held);
        is_higher
    }

    /// Members that a forced recovery has left behind, and the identity of each recovery.
    #[must_use]
    pub fn left_behind(&self) -> BTreeSet<u64> {
        let met = self.met.iter();
        let left = met.filter(|(_, met)| met.contains(&Incarnation::LEFT_BEHIND));
        left.map(|(member, _)| *member).collect()
    }

    /// Whether the line began with a recovery, and has taken a client's write since.
    #[doc(hidden)]
    #[must_use]
    pub fn is_written(&self) -> bool {
        self.held.contains_key(&WRITTEN)
    }

    /// The creation of a member's directory, if known.
    #[must_use]
    pub fn birth(&self, member: u64) -> Option<Incarnation> {
        let first = self.met.get(&member)?.first().copied();
        first.filter(|first| first.counter == 0)
    }
}

/// What a node stores in its identity file for these rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// Its own starts.
    pub starts: Starts,
    /// What it knows of other members.
    pub known: Known,
    /// Whether the cluster is founded, as far as this node knows. Only then may it vote.
    pub founded: bool,
    /// Why this directory may no longer take part.
    pub refused: Option<Refused>,
}

impl Lineage {
    /// The lineage of a new directory.
    #[must_use]
    pub fn joined(birth: u64) -> Lineage {
        Lineage {
            starts: Starts::joined(birth),
            known: Known::default(),
            founded: false,
            refused: None,
        }
    }

    /// The refusal for which `node` must end. One that it has stored by itself only keeps it halted.
    #[doc(hidden)]
    #[must_use]
    pub fn final_refusal(&self, node: u64) -> Option<Refused> {
        self.refused.filter(|refused| refused.by != node)
    }
}

/// Why a data directory may no longer take part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Refused {
    /// The member that refused it, or the node itself if it has halted for a later line.
    pub by: u64,
    /// What that member knows and the directory lacks.
    pub why: Lacks,
}

/// What a data directory lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Lacks {
    /// The member has met this node with another data directory, so this one was created later.
    Birth(Incarnation),
    /// The member has met a later start of this node, so this directory is an older copy, or
    /// another one was started in its place.
    Start(Incarnation),
    /// This node had acknowledged entries up to `held`, but its log ends earlier.
    Entries {
        /// The acknowledged index.
        held: u64,
        /// The last index of the log in this directory.
        last: u64,
    },
}

impl Lacks {
    /// The reason for a missing incarnation.
    #[must_use]
    pub fn incarnation(missing: Incarnation) -> Lacks {
        match missing.counter {
            0 => Lacks::Birth(missing),
            _ => Lacks::Start(missing),
        }
    }
}

impl fmt::Display for Lacks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lacks::Birth(_) => f.write_str(
                "this data directory is new, but the cluster knows another one of this node",
            ),
            Lacks::Start(Incarnation::LEFT_BEHIND) => f.write_str(
                "its majority was lost, and the cluster was recovered without this node",
            ),
            Lacks::Start(Incarnation::SECOND_DIRECTORY) => f.write_str(
                "this data directory is a copy: the node was running with another one when it \
                 started",
            ),
            Lacks::Start(start) => write!(
                f,
                "this data directory is an older copy: it does not know start {} of the node",
                start.counter
            ),
            Lacks::Entries { held, last } => write!(
                f,
                "this data directory is an older copy: its log ends at {last}, and the node had \
                 acknowledged entry {held}"
            ),
        }
    }
}

/// Members that do not take part, for `status` and `health`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outsiders {
    /// Founding members that must be met before the cluster is founded.
    pub awaited: Vec<u64>,
    /// Members that were refused at their last handshake, because their release is too old.
    pub too_old: BTreeSet<u64>,
    /// Members whose data directory may not take part, and what it lacks.
    pub refused: BTreeMap<u64, Lacks>,
    /// Members of which two data directories were started.
    pub doubled: BTreeSet<u64>,
}

#[cfg(test)]
mod tests;
