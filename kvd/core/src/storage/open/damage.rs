//! Decides what a log with damaged entries still proves, and purges damage that a snapshot covers.
//!
//! Damaged entries above the loaded snapshot are fetched from the peers (`docs/dev/design/004`).
//! Those at or below it are not needed, because the snapshot holds their effect.

use raft_core::{Configuration, EntryId, EntryKind, LogIndex, NodeId, Term};
use raft_log::{Corruption, FaultyEntry, Fs, Reader, Wal, WalError};

use super::RecoverError;

/// What the log has at the last entry of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fit {
    /// The same entry, so everything up to it is the same in both.
    Held,
    /// Another entry, or none.
    NotHeld,
    /// An entry that is too damaged to compare, and not known to be committed.
    ///
    /// Then neither the log nor the snapshot may be dropped. n1 has acknowledged 7 and 8@4, lost
    /// the header of 7, and received a snapshot that ends with 7@3. If its own entry 7 is the same
    /// one, 8@4 must stay. If not, a log with 7@3 before 8@4 is one that no leader ever had.
    Undecided,
}

/// Compares the last entry of a snapshot with the log. The term of a damaged entry follows from its
/// neighbours, because terms never fall within a log.
///
/// If the entry at 7 has an unknown term and 9@4 follows, a snapshot that ends with 7@4 has the
/// same entry: the leader of term 4 made both.
pub(super) fn fit<F: Fs>(wal: &Wal<F>, commit: u64, id: EntryId) -> Fit {
    let (index, term) = (id.index.0, id.term.0);
    match wal.term(index) {
        Some(stored) if stored == term => return Fit::Held,
        Some(_) => return Fit::NotHeld,
        None if !is_stored(wal, index) => return Fit::NotHeld,
        None => {}
    }
    let (least, most) = (
        known_term(wal, (0..index).rev()),
        known_term(wal, index + 1..=wal.last_index()),
    );
    // A snapshot holds only committed state, and so does the log up to its commit index.
    if term == most || index <= commit && (least..most).contains(&term) {
        Fit::Held
    } else if (least..most).contains(&term) {
        Fit::Undecided
    } else {
        Fit::NotHeld
    }
}

fn is_stored<F: Fs>(wal: &Wal<F>, index: u64) -> bool {
    (wal.first_index()..=wal.last_index()).contains(&index)
}

/// The first known term of these entries. One is known in both directions: the log knows the terms
/// of the entry before its first one and of its last one.
fn known_term<F: Fs>(wal: &Wal<F>, mut indexes: impl Iterator<Item = u64>) -> u64 {
    indexes
        .find_map(|index| wal.term(index))
        .expect("the terms at both ends of a log are known")
}

/// The entry of the log at `index`, or the next one whose term is known.
pub(super) fn stored_from<F: Fs>(wal: &Wal<F>, index: LogIndex) -> EntryId {
    let known = |index| {
        let term = Term(wal.term(index)?);
        let index = LogIndex(index);
        Some(EntryId { index, term })
    };
    (index.0..=wal.last_index())
        .find_map(known)
        .expect("the term of a log's last entry is known")
}

/// Purges the log up to the snapshot if it is damaged there, so that no peer is needed for entries
/// that the snapshot covers. The snapshot was just loaded, so it is verified and durable.
///
/// Returns the number of damaged entries that it covers.
pub(super) fn purge_covered<F: Fs>(
    wal: &mut Wal<F>,
    faulty: &[FaultyEntry],
    snapshot: EntryId,
) -> Result<usize, WalError> {
    let covered = faulty.partition_point(|faulty| faulty.index <= snapshot.index.0);
    if covered > 0 {
        wal.purge_prefix(snapshot.index.0, snapshot.term.0)?;
    }
    Ok(covered)
}

/// A damaged entry above the snapshot as the core needs it, with the place of the damage.
#[derive(Clone, Debug)]
pub(super) struct Damaged {
    pub(super) entry: raft_core::FaultyEntry,
    pub(super) corruption: Corruption,
}

impl Damaged {
    /// `known` is the damage that was found when the log was opened. Full segments are read for the
    /// first time after that.
    pub(super) fn new<F: Fs>(
        reader: &Reader<F>,
        known: &[FaultyEntry],
        index: LogIndex,
        corruption: Corruption,
    ) -> Result<Damaged, RecoverError> {
        let kind = known
            .iter()
            .find(|faulty| faulty.index == index.0)
            .and_then(|faulty| faulty.kind);
        let entry = raft_core::FaultyEntry {
            index,
            term: reader.term(index.0).map(Term),
            kind: kind.map(EntryKind::try_from).transpose()?,
        };
        Ok(Damaged { entry, corruption })
    }
}

/// Whether any of these configurations has another member than `node`, which could have a copy of a
/// lost entry.
pub(super) fn has_peers<'a>(
    mut configurations: impl Iterator<Item = &'a Configuration>,
    node: u64,
) -> bool {
    configurations.any(|it| it.members().iter().any(|member| *member != NodeId(node)))
}
