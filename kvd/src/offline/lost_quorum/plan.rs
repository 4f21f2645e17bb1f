//! Finds the newest of several surviving data directories, and what may be missing in it.
//!
//! Nobody can know what the lost majority acknowledged after the survivors had stopped. But the
//! directories prove this much:
//!
//! - **Nothing** is missing if the lost nodes could not commit anything without a survivor. Then
//!   each acknowledged write is in one of the directories, and the newest one by Raft's rule has
//!   all of them (leader completeness).
//! - Otherwise the moments of [`Freshness`] prove up to which time nothing is missing.
//! - Entries that a survivor knows as committed, and that lie beyond the end of the newest
//!   directory, are certainly missing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use raft_core::{Configuration, EntryId, LogIndex, NodeId};
use raft_net::ClusterId;

use kvd_core::peers::lineage::{Incarnation, Lacks, Line, Lineage};
use kvd_core::storage::freshness::Freshness;

/// The content of one data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// The data directory.
    pub dir: PathBuf,
    /// The cluster.
    pub cluster: ClusterId,
    /// The name of the cluster.
    pub cluster_name: String,
    /// Id of the node.
    pub node: u64,
    /// The name of the node.
    pub name: String,
    /// The last entry in its log.
    pub last: EntryId,
    /// The last entry up to which the state can be rebuilt. It lies before `last` if an entry is
    /// damaged.
    pub usable: EntryId,
    /// The log is committed at least up to this index.
    pub commit: LogIndex,
    /// The last entry of its newest snapshot.
    pub snapshot: Option<EntryId>,
    /// When the log was last written, in milliseconds since 1970.
    pub written_ms: Option<u64>,
    /// When the node last had every acknowledged write, as far as it knows.
    pub freshness: Option<Freshness>,
    /// What its identity says about the starts of all members.
    pub lineage: Lineage,
    /// The names of all members that it knows.
    pub names: BTreeMap<u64, String>,
    /// The configurations that may be in effect at the end of the log: the last committed one, and
    /// those after it.
    pub configurations: Vec<Configuration>,
    /// The faults of the directory.
    pub faults: Vec<Fault>,
}

/// A fault of a directory. The directory can still be used, but does not count towards a majority.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// An entry after the usable ones is damaged.
    Damaged(String),
    /// Another member has refused the node, which has stored that.
    Refused(Lacks),
    /// Another survivor knows something of this node that the directory lacks.
    Older(Lacks),
    /// Its state differed from that of the majority.
    Diverged,
    /// Another directory belongs to a line that was recovered from the line of this one.
    EarlierLine,
}

impl Survivor {
    /// Whether the directory has everything that its node has acknowledged, as far as the survivors
    /// know.
    fn is_sound(&self) -> bool {
        self.faults.is_empty()
    }

    pub(super) fn line(&self) -> Line {
        Line::of(&self.lineage.known)
    }

    /// Whether a member has refused the directory as an older copy or a new one.
    pub(super) fn was_refused_as_older(&self) -> bool {
        let is_refused = self.faults.iter().any(|it| matches!(it, Fault::Refused(_)));
        is_refused && !self.was_left_behind()
    }

    /// Whether the cluster was recovered from another node earlier.
    pub(super) fn was_left_behind(&self) -> bool {
        let left_behind = Lacks::Start(Incarnation::LEFT_BEHIND);
        self.faults.contains(&Fault::Refused(left_behind))
    }

    /// The highest committed index of which this directory knows that a member had it.
    fn known_committed(&self) -> u64 {
        let held = self.lineage.known.held.values().copied();
        let fresh = self.freshness.map(|it| it.newest.index);
        let known = held.chain(fresh).chain([self.commit.0]);
        known.max().unwrap_or(0)
    }

    /// What `other` knows of this node and the directory lacks.
    fn lacks(&self, other: &Survivor) -> Option<Lacks> {
        let known = &other.lineage.known;
        let met = known.met.get(&self.node);
        let missing = met.and_then(|met| self.lineage.starts.missing(met));
        let held = known.held.get(&self.node).copied().unwrap_or(0);
        let last = self.last.index.0;
        missing
            .map(Lacks::incarnation)
            .or((held > last).then_some(Lacks::Entries { held, last }))
    }
}

/// What may be missing in the newest directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// Nothing that was acknowledged is missing.
    pub is_none: bool,
    /// Number of committed entries that are certainly missing.
    pub entries_at_least: u64,
    /// Entries per second that the cluster wrote before.
    pub entries_per_second: Option<u64>,
    /// Nothing that was acknowledged before this time is missing: milliseconds since 1970, by the
    /// clock of the named node.
    pub after: Option<(u64, String)>,
}

/// The comparison of the surviving directories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The directories in the given order.
    pub survivors: Vec<Survivor>,
    /// Position of the newest one.
    pub newest: usize,
    /// Voters without a sound directory.
    pub lost: BTreeSet<NodeId>,
    /// The names of all members.
    pub names: BTreeMap<u64, String>,
    /// All voters.
    pub voters: BTreeSet<NodeId>,
    /// Whether the nodes of the sound directories are a majority. Then they only need to be
    /// started.
    pub has_quorum: bool,
    /// What may be missing.
    pub loss: Loss,
}

/// Whether `one` is to be preferred. Terms and indexes of different lines say nothing about each
/// other, so the later line comes first. Within a line Raft's rule decides, but a diverged state
/// comes last, because no majority had it, and a refused directory is the last resort before that.
#[must_use]
pub(super) fn is_newer(one: &Survivor, other: &Survivor) -> bool {
    let rank = |it: &Survivor| {
        let agrees = !it.faults.contains(&Fault::Diverged);
        let fitness = (it.line().depth(), agrees, !it.was_refused_as_older());
        (fitness, it.usable.term, it.usable.index)
    };
    rank(one) > rank(other)
}

impl Plan {
    /// Compares directories of one cluster.
    ///
    /// # Panics
    /// If there is no directory.
    #[must_use]
    pub fn of(mut survivors: Vec<Survivor>) -> Plan {
        note_older(&mut survivors);
        let places = 0..survivors.len();
        let newest = places.reduce(|best, next| {
            if is_newer(&survivors[next], &survivors[best]) {
                next
            } else {
                best
            }
        });
        let newest = newest.expect("there is a directory");
        let configurations = &survivors[newest].configurations;
        let voters = configurations.iter().flat_map(Configuration::all_voters);
        let voters: BTreeSet<NodeId> = voters.collect();
        let sound = sound(&survivors);
        let lost: BTreeSet<NodeId> = voters.difference(&sound).copied().collect();
        Plan {
            has_quorum: configurations
                .iter()
                .all(|it| it.is_quorum(|id| sound.contains(&id))),
            loss: loss_of(&survivors, newest, &lost),
            names: survivors.iter().flat_map(|it| it.names.clone()).collect(),
            survivors,
            newest,
            lost,
            voters,
        }
    }

    /// The directory from which the cluster can continue.
    #[must_use]
    pub fn newest(&self) -> &Survivor {
        &self.survivors[self.newest]
    }

    /// The nodes of the sound directories.
    pub(super) fn sound(&self) -> BTreeSet<NodeId> {
        sound(&self.survivors)
    }
}

fn sound(survivors: &[Survivor]) -> BTreeSet<NodeId> {
    let sound = survivors.iter().filter(|it| it.is_sound());
    sound.map(|it| NodeId(it.node)).collect()
}

/// Marks directories that another one proves to be of an earlier line, or older copies.
fn note_older(survivors: &mut [Survivor]) {
    for place in 0..survivors.len() {
        let one = &survivors[place];
        let line = one.line();
        let mut of_line = survivors.iter().filter(|other| other.line() == line);
        let fault = if survivors.iter().any(|other| other.line().follows(&line)) {
            Some(Fault::EarlierLine)
        } else {
            of_line.find_map(|other| one.lacks(other)).map(Fault::Older)
        };
        survivors[place].faults.extend(fault);
    }
}

fn loss_of(survivors: &[Survivor], newest: usize, lost: &BTreeSet<NodeId>) -> Loss {
    let Survivor {
        usable,
        configurations,
        ..
    } = &survivors[newest];
    let line = survivors[newest].line();
    let of_line = || survivors.iter().filter(|it| it.line() == line);
    let known = of_line().map(Survivor::known_committed);
    let entries_at_least = known.max().unwrap_or(0).saturating_sub(usable.index.0);
    // A moment counts if the usable log has everything that was acknowledged by then.
    let fresh = of_line().filter_map(|it| Some((it.freshness?, it)));
    let fresh = fresh.filter(|(fresh, _)| fresh.newest.index <= usable.index.0);
    let last = fresh.max_by_key(|(fresh, _)| fresh.newest.at_ms);
    Loss {
        is_none: entries_at_least == 0
            && !configurations
                .iter()
                .any(|it| it.is_quorum(|id| lost.contains(&id))),
        entries_at_least,
        entries_per_second: last.and_then(|(fresh, _)| fresh.entries_per_second()),
        after: last.map(|(fresh, node)| (fresh.newest.at_ms, node.name.clone())),
    }
}

#[cfg(test)]
pub(super) mod tests;
