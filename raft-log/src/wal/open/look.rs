//! Inspecting a log directory without using it: nothing is written, no lock is taken.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};

use super::recover::{Mode, Opener};
use super::{FaultyEntry, Tail, check_created, faulty_of};
use crate::control::Control;
use crate::dir::{self, Name};
use crate::error::{IoContext, IoFault, OpenError};
use crate::fs::Fs;
use crate::hard_state::{HardState, StoredVote};
use crate::mirrored::Report;
use crate::options::Binding;
use crate::reader::Reader;
use crate::segment::Pool;
use crate::view::Shared;
use crate::wal::Headroom;

/// How often to read a directory again if its owner changes it meanwhile.
const ATTEMPTS: usize = 5;

/// How much of a log directory to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Headers and indexes, and the records of segments that have no index.
    Headers,
    /// Every record.
    Records,
}

/// The content of a log directory.
#[derive(Debug)]
#[non_exhaustive]
pub struct Inspection<F: Fs> {
    /// The node and cluster that it belongs to.
    pub binding: Binding,
    /// Stored term.
    pub term: u64,
    /// Vote in that term.
    pub vote: Option<u64>,
    /// Generation: incremented whenever the log is opened or cut.
    pub generation: u64,
    /// Commit index, a hint.
    pub commit: u64,
    /// Every entry up to this (index, term) is purged or in a snapshot.
    pub floor: (u64, u64),
    /// (index, term) of the last entry that is synced according to the control file.
    pub watermark: (u64, u64),
    /// Index of the last entry.
    pub last_index: u64,
    /// Its term.
    pub last_term: u64,
    /// Whether the log was closed and nothing was written since.
    pub closed: bool,
    /// How the log ends.
    pub tail: Tail,
    /// Its segments, oldest first.
    pub segments: Vec<SegmentInfo>,
    /// Number of spare segments.
    pub spares: usize,
    /// Repaired entries.
    pub repaired: Vec<u64>,
    /// Damaged entries.
    pub faulty: Vec<FaultyEntry>,
    /// Damaged copies and indexes.
    pub reports: Vec<Report>,
    shared: Arc<Shared<F>>,
}

/// One segment.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SegmentInfo {
    /// Its file.
    pub file: PathBuf,
    /// Its number.
    pub number: u64,
    /// Index of its first entry.
    pub base: u64,
    /// Number of its entries.
    pub count: u64,
    /// Its length in bytes.
    pub bytes: u64,
    /// Offset after its last record.
    pub end: u64,
    /// Whether it takes no more records and has its index.
    pub sealed: bool,
}

impl<F: Fs> Inspection<F> {
    /// A reader of the entries as they were at the inspection.
    #[must_use]
    pub fn reader(&self) -> Reader<F> {
        Reader {
            shared: Arc::clone(&self.shared),
        }
    }
}

/// Inspects a log directory, which may belong to a running process.
///
/// # Errors
/// As for [`Wal::open`](crate::Wal::open), except `Locked`.
pub fn inspect<F: Fs>(fs: &F, dir: &Path, depth: Depth) -> Result<Inspection<F>, OpenError> {
    let mut attempts = 1;
    loop {
        let before = generation_of(fs, dir);
        let result = attempt(fs, dir, depth);
        let result = check_not_recycled(fs, &damaged_files(&result)).and(result);
        // The owner of the directory may have cut the log or purged a file while it was read. It
        // stores the new values first, so a file can also vanish while they stay the same.
        let has_vanished =
            matches!(&result, Err(OpenError::Io(it)) if it.source.kind() == ErrorKind::NotFound);
        let is_stable = !has_vanished && before.ok() == generation_of(fs, dir).ok();
        if is_stable || attempts == ATTEMPTS {
            return result;
        }
        attempts += 1;
    }
}

fn damaged_files<F: Fs>(result: &Result<Inspection<F>, OpenError>) -> BTreeSet<&Path> {
    match result {
        Ok(found) => {
            let entries = found.faulty.iter().map(|entry| &entry.corruption);
            let copies = found.reports.iter().map(|report| match report {
                Report::CopyRewritten(it) | Report::IndexDamaged(it) | Report::CopiesLost(it) => it,
            });
            entries.chain(copies).map(|it| it.file.as_path()).collect()
        }
        Err(OpenError::Corrupt(corruption)) => BTreeSet::from([corruption.file.as_path()]),
        Err(_) => BTreeSet::new(),
    }
}

/// A segment that becomes a spare loses its name before its bytes are erased. So damage counts only
/// in a file that still has its name.
fn check_not_recycled<F: Fs>(fs: &F, damaged: &BTreeSet<&Path>) -> Result<(), OpenError> {
    for file in damaged {
        if !fs.exists(file).during("look for", file)? {
            return Err(IoFault::new(file, "read", ErrorKind::NotFound.into()).into());
        }
    }
    Ok(())
}

/// The values that change before any file of the directory is removed.
fn generation_of<F: Fs>(fs: &F, dir: &Path) -> Result<(u64, (u64, u64)), OpenError> {
    let binding = HardState::look(fs, dir)?.binding;
    let (slot, _) = Control::look(fs, dir, binding)?;
    Ok((slot.generation, slot.floor))
}

fn attempt<F: Fs>(fs: &F, dir: &Path, depth: Depth) -> Result<Inspection<F>, OpenError> {
    check_created(fs, dir)?;
    let StoredVote {
        binding,
        term,
        vote,
        report,
    } = HardState::look(fs, dir)?;
    let (slot, control_report) = Control::look(fs, dir, binding)?;
    // Listed after the slot was read: every file that the slot refers to has its name by now.
    let names = fs.list(dir).during("list", dir)?;
    let mut opener = Opener {
        fs,
        dir,
        binding,
        slot,
        reports: control_report.into_iter().chain(report).collect(),
        mode: match depth {
            Depth::Headers => Mode::Look,
            Depth::Records => Mode::Verify,
        },
    };
    let mut recovered = opener.recover(&names)?;
    opener.look_at_copies(&names, &mut recovered)?;
    let is_spare = |name: &&String| matches!(dir::parse_name(name), Name::Spare(_));
    let tail = recovered.tail_state(slot.closed);
    let faulty = faulty_of(&recovered.view, &recovered.kinds);
    let (view, last_term) = (recovered.view, recovered.last_term);
    let segments = view.segments.iter().map(|listed| SegmentInfo {
        file: listed.segment.path.clone(),
        number: listed.segment.number,
        base: listed.segment.base,
        count: listed.count,
        bytes: listed.segment.bytes,
        end: listed.end,
        sealed: listed.is_sealed,
    });
    Ok(Inspection {
        binding,
        term,
        vote,
        generation: slot.generation,
        commit: recovered.commit,
        floor: view.floor,
        watermark: (slot.watermark.index, slot.watermark.term),
        last_index: view.last_index,
        last_term,
        closed: slot.closed,
        tail,
        segments: segments.collect(),
        spares: names.iter().filter(is_spare).count(),
        repaired: view.repaired.keys().copied().collect(),
        faulty,
        reports: opener.reports,
        shared: Arc::new(Shared {
            cluster: binding.cluster,
            view: Mutex::new(view),
            pool: Mutex::new(Pool::empty()),
            bytes: AtomicU64::new(0),
            headroom: Headroom::default(),
            poisoned: AtomicBool::new(false),
        }),
    })
}
