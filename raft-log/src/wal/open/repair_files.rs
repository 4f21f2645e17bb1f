//! Opening the files with copies of damaged entries.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use super::recover::{Mode, Opener, Recovered};
use crate::dir::{self, Name};
use crate::error::{IoFault, OpenError, WalError};
use crate::fs::Fs;
use crate::mirrored::Report;
use crate::options::Options;
use crate::repair_files::{Copied, RepairFiles};
use crate::segment::{Spare, allocate};
use crate::view::{Part, View};
use crate::zeros::Zeroing;

/// The newest copy of each entry that has one.
type CopyOf<F> = BTreeMap<u64, Copied<F>>;

impl<F: Fs> Opener<'_, F> {
    /// Reads all copies, and directs readers to those that count. If some do not count, the others
    /// are written into a new file and the old files are removed: otherwise such a copy could later
    /// be taken for that of another entry at its index.
    pub(super) fn overlay_copies(
        &mut self,
        names: &[String],
        recovered: &mut Recovered<F>,
        spares: &mut Vec<(u64, Spare<F>)>,
        options: &Options,
        leftovers: &mut Vec<PathBuf>,
    ) -> Result<RepairFiles<F>, OpenError> {
        let (mut repairs, mut copies) = self.load_copies(names, leftovers)?;
        let view = &mut recovered.view;
        let floor = view.floor.0;
        copies.retain(|index, _| *index > floor); // Purged: no other entry gets their index.
        let all = copies.len();
        copies.retain(|index, copied| counts(view, *index, copied));
        let mut parts: Vec<Part<F>> = copies.values().map(|copied| copied.part.clone()).collect();
        if parts.len() < all {
            let spare = self.spare(spares, options, parts.is_empty())?;
            let (cluster, generation) = (self.binding.cluster, self.slot.generation);
            let (fs, dir, binding) = (self.fs, self.dir, self.binding);
            let begin_file = |repairs: &mut RepairFiles<F>| match spare {
                Some(spare) => repairs.begin_file(fs, dir, binding, generation, spare),
                None => Ok(()),
            };
            let rewritten = repairs.rewrite(cluster, generation, &parts, begin_file)?;
            let old = rewritten.old.iter().map(|segment| segment.path.clone());
            leftovers.extend(old);
            parts = rewritten.parts;
        }
        lead_to(view, &copies, parts);
        Ok(repairs)
    }

    /// Like [`overlay_copies`](Self::overlay_copies), but leaves the files as they are.
    pub(super) fn look_at_copies(
        &mut self,
        names: &[String],
        recovered: &mut Recovered<F>,
    ) -> Result<(), OpenError> {
        let (_, mut copies) = self.load_copies(names, &mut Vec::new())?;
        let view = &mut recovered.view;
        copies.retain(|index, copied| *index > view.floor.0 && counts(view, *index, copied));
        let parts = copies.values().map(|copied| copied.part.clone()).collect();
        lead_to(view, &copies, parts);
        Ok(())
    }

    fn load_copies(
        &mut self,
        names: &[String],
        leftovers: &mut Vec<PathBuf>,
    ) -> Result<(RepairFiles<F>, CopyOf<F>), OpenError> {
        let (mut repairs, mut copies) = (RepairFiles::none(), BTreeMap::new());
        for name in names {
            let Name::Repair(number) = dir::parse_name(name) else {
                continue;
            };
            let path = dir::repair_path(self.dir, number);
            match self.find(path.clone(), number, true) {
                Ok(found) => {
                    let segment = Arc::new(found.into_segment()?);
                    let rewrites = self.mode == Mode::Use;
                    repairs.load(segment, self.binding.cluster, rewrites, &mut copies)?;
                }
                // These entries are damaged again, as before they were repaired.
                Err(OpenError::Corrupt(corruption)) => {
                    self.reports.push(Report::CopiesLost(corruption));
                    leftovers.push(path);
                }
                Err(error) => return Err(error),
            }
        }
        Ok((repairs, copies))
    }

    /// A spare for the copies that stay, if there are any.
    fn spare(
        &self,
        spares: &mut Vec<(u64, Spare<F>)>,
        options: &Options,
        is_needless: bool,
    ) -> Result<Option<Spare<F>>, OpenError> {
        if is_needless {
            return Ok(None);
        }
        if let Some((_, spare)) = spares.pop() {
            return Ok(Some(spare));
        }
        match allocate(self.fs, self.dir, options, 1, Zeroing::Whole) {
            Ok(spare) => Ok(Some(spare)),
            Err(WalError::Io(fault)) => Err(fault.into()),
            Err(error) => {
                let full = std::io::Error::new(std::io::ErrorKind::StorageFull, error.to_string());
                Err(IoFault::new(self.dir, "allocate in", full).into())
            }
        }
    }
}

/// Directs readers to the copies, whose places are in `parts`.
fn lead_to<F: Fs>(view: &mut View<F>, copies: &CopyOf<F>, parts: Vec<Part<F>>) {
    for (part, (index, copied)) in parts.into_iter().zip(copies) {
        if view.faulty.remove(index).is_some() {
            view.terms.set(*index, copied.term);
        }
        view.repaired.insert(*index, part);
    }
}

/// Whether a copy belongs to the entry that the log holds, or lost, at this index. If the term of
/// that entry is not known, the copy counts: copies of entries that were cut off are removed before
/// anything is appended in their place.
fn counts<F: Fs>(view: &View<F>, index: u64, copied: &Copied<F>) -> bool {
    index <= view.last_index && view.term(index).is_none_or(|term| term == copied.term)
}
