//! Removing entries: from the end, from the front, or all of them.
//!
//! The order is the same for all three: the new state is synced to the control file first, and only
//! then the files that it concerns change. After a crash in between, the control file makes the
//! remaining records dead, and `open` removes them.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Wal;
use crate::dir;
use crate::error::{IoContext, IoFault, WalError};
use crate::format::NUMBER_MAX;
use crate::format::{Cut, Mark};
use crate::fs::Fs;
use crate::segment::{Segment, Spare, TailSegment, wipe_headers};
use crate::view::{Listed, Places};

/// Number of references to a segment that stays in the list and becomes the tail: the list, and the
/// new tail. Any further reference is that of a reader, or of a thread that writes its index.
const OWN_REFERENCES: usize = 2;

impl<F: Fs> Wal<F> {
    /// Removes the entry at `from` and all after it, durable on return.
    ///
    /// Why the generation is needed: n1 led term 8 over (101, t7) and (102, t7), which it
    /// overwrites with (101, t8). If the leftover (102, t7) still looked like the log's end, n1
    /// would win elections with a last entry that it no longer has.
    ///
    /// # Errors
    /// [`WalError::OutOfRange`] if `from` is purged, and [`WalError::UnknownEnd`] if the log would
    /// end with an entry whose term is not known, change nothing. Neither does
    /// [`WalError::NoSpace`], which is possible only if repaired entries are removed. After
    /// [`WalError::Io`] the log is poisoned.
    pub fn truncate_suffix(&mut self, from: u64) -> Result<(), WalError> {
        self.check_usable()?;
        if from < self.first_index() {
            return Err(self.out_of_range(from, None));
        }
        if from > self.last_index {
            return Ok(());
        }
        // Pending entries are written first: this is rare, and avoids another case to handle.
        self.sync()?;
        let end_term = self.term(from - 1);
        let end_term = end_term.ok_or(WalError::UnknownEnd { index: from - 1 })?;
        let spare = if self.repairs.last() >= from {
            Some(self.take_spare_for_copies(self.bytes_of_copies_before(from))?)
        } else {
            None
        };
        let (dropped, keep) = self.unlist(from).map_err(|fault| self.shared.fail(fault))?;
        self.lower(from, end_term, &keep)
            .map_err(|fault| self.shared.fail(fault))?;
        self.remove_segments(dropped)
            .map_err(|fault| self.shared.fail(fault))?;
        self.tail = Some(keep);
        spare.map_or(Ok(()), |spare| self.move_copies_to(spare))
    }

    fn bytes_of_copies_before(&self, index: u64) -> u64 {
        let view = self.shared.view();
        let copies = view.repaired.range(..index);
        copies.map(|(_, it)| it.bytes.end - it.bytes.start).sum()
    }

    /// Writes the copies of the remaining entries into a new file, and removes the old files. The
    /// copy of a truncated entry could otherwise be taken for a later entry with the same index.
    fn move_copies_to(&mut self, spare: Spare<F>) -> Result<(), WalError> {
        let kept: Vec<_> = self.shared.view().repaired.values().cloned().collect();
        let (cluster, generation) = (self.binding.cluster, self.control.slot().generation);
        let mut spare = Some(spare);
        let (fs, dir, binding) = (&self.fs, &self.dir, self.binding);
        let rewritten = self
            .repairs
            .rewrite(cluster, generation, &kept, |repairs| {
                let spare = spare.take().expect("only one file is begun");
                repairs.begin_file(fs, dir, binding, generation, spare)
            })
            .map_err(|fault| self.shared.fail(fault))?;
        if let Some(unused) = spare {
            self.give_back(unused);
        }
        {
            let mut view = self.shared.view();
            let moved = rewritten.parts.into_iter();
            let places = moved.map(|part| (part.indexes.start, part));
            view.repaired = places.collect();
        }
        self.remove_all_of(rewritten.old)
            .map_err(|fault| self.shared.fail(fault))
    }

    /// Removes entries at or below `through_index`, as far as whole segments go. The floor is
    /// durable before the first segment is removed; from then on entries at or below it may be
    /// gone.
    ///
    /// # Errors
    /// [`WalError::OutOfRange`] if the index is not synced yet or has another term; after
    /// [`WalError::Io`] the log is poisoned.
    pub fn purge_prefix(&mut self, through_index: u64, through_term: u64) -> Result<(), WalError> {
        self.check_usable()?;
        if through_index <= self.floor().0 {
            return Ok(());
        }
        if !self.may_end_at(through_index, through_term) {
            return Err(self.out_of_range(through_index, Some(through_term)));
        }
        self.raise_watermark();
        self.control
            .change(|slot| slot.floor = (through_index, through_term));
        self.control
            .store()
            .map_err(|fault| self.shared.fail(fault))?;
        let dropped = self.unlist_before(through_index, through_term);
        self.remove_segments(dropped)
            .and_then(|()| {
                let copies = self.repairs.take_through(through_index);
                self.remove_all_of(copies)
            })
            .map_err(|fault| self.shared.fail(fault))
    }

    /// Whether the log is synced up to this entry, and holds it or may have held it.
    pub(super) fn may_end_at(&self, index: u64, term: u64) -> bool {
        let view = self.shared.view();
        let is_unknown = view
            .faulty
            .get(&index)
            .is_some_and(|corruption| corruption.term.is_none());
        is_unknown || view.term(index) == Some(term)
    }

    /// The floor never goes back or changes its term, and its numbers must fit the format.
    pub(super) fn may_become_floor(&self, index: u64, term: u64) -> bool {
        let (floor, floor_term) = self.floor();
        let is_older = index < floor || (index == floor && term != floor_term);
        !is_older && index.max(term) <= NUMBER_MAX
    }

    /// Removes all entries: a snapshot that ends with `index` replaces them, and the next entry is
    /// `index + 1`. The snapshot must be durable before this is called.
    ///
    /// # Errors
    /// [`WalError::OutOfRange`] if `index` is below the floor or at it with another term, or if a
    /// number is 2^63 or more. After [`WalError::Io`] the log is poisoned.
    pub fn reset(&mut self, index: u64, term: u64) -> Result<(), WalError> {
        self.check_usable()?;
        if !self.may_become_floor(index, term) {
            return Err(self.out_of_range(index, Some(term)));
        }
        self.drop_pending();
        // The cut lies before the first segment, so every segment of a lower generation is dead
        // from now on.
        self.commit = index;
        self.control.change(|slot| {
            slot.generation += 1;
            slot.cut = Cut::default();
            slot.floor = (index, term);
            slot.watermark = Mark {
                segment: 0,
                offset: 0,
                index,
                term,
            };
            slot.commit = index;
        });
        self.control
            .store()
            .map_err(|fault| self.shared.fail(fault))?;
        let dropped = {
            let mut view = self.shared.view();
            view.floor = (index, term);
            view.last_index = index;
            view.terms.clear();
            view.forget_damage_from(0);
            view.cuts += 1;
            view.segments.drain(..).rev().collect()
        };
        self.tail = None;
        self.terms.clear();
        self.last_index = index;
        self.last_term = term;
        self.remove_segments(dropped)
            .and_then(|()| {
                let copies = self.repairs.take_through(u64::MAX);
                self.remove_all_of(copies)
            })
            .map_err(|fault| self.shared.fail(fault))
    }

    pub(super) fn out_of_range(&self, index: u64, term: Option<u64>) -> WalError {
        let (first_index, last_index) = (self.first_index(), self.last_index);
        WalError::OutOfRange {
            index,
            term,
            first_index,
            last_index,
        }
    }

    /// Hides `from` and all later entries from readers. Returns the segments to remove, newest
    /// first, and the new tail.
    fn unlist(&mut self, from: u64) -> Result<(Vec<Listed<F>>, TailSegment<F>), IoFault> {
        // Otherwise the reference of the old tail would look like a reader's if the cut lies
        // further back.
        self.tail = None;
        let mut view = self.shared.view();
        let at = view.segment_of(from);
        let listed = &view.segments[at];
        let path = &listed.segment.path;
        let end = listed.offset(from).during("read", path)?;
        let dropped = view.segments.drain(at + 1..).rev().collect();
        view.last_index = from - 1;
        view.terms.truncate(from);
        view.forget_damage_from(from);
        view.cuts += 1;
        let listed = &mut view.segments[at];
        let count = from - listed.segment.base;
        listed.count = count;
        listed.end = end;
        if let Places::Listed(offsets) = &mut listed.places {
            offsets.truncate(count as usize);
        }
        let is_sealed = listed.is_sealed;
        let segment = Arc::clone(&listed.segment);
        // Readers take their reference under this mutex, and from now on they find nothing at or
        // above `from` here. So a reader without a reference will never see these bytes.
        let full = is_sealed || Arc::strong_count(&segment) > OWN_REFERENCES;
        let keep = TailSegment {
            segment,
            end,
            count,
            full,
        };
        Ok((dropped, keep))
    }

    /// Stores the cut before any byte after it changes.
    fn lower(&mut self, from: u64, end_term: u64, keep: &TailSegment<F>) -> Result<(), IoFault> {
        self.terms.truncate(from);
        self.last_index = from - 1;
        self.last_term = end_term;
        self.commit = self.commit.min(self.last_index);
        let (segment, offset) = (keep.segment.number, keep.end);
        let watermark = Mark {
            segment,
            offset,
            index: self.last_index,
            term: self.last_term,
        };
        let commit = self.commit;
        self.control.change(|slot| {
            slot.generation += 1;
            slot.cut = Cut { segment, offset };
            slot.watermark = watermark;
            slot.commit = slot.commit.min(commit);
        });
        self.control.store()
    }

    /// Raises the floor for readers. Returns the segments that are not needed any more, oldest
    /// first.
    fn unlist_before(&mut self, index: u64, term: u64) -> Vec<Listed<F>> {
        self.terms.drop_before(index + 1);
        let mut view = self.shared.view();
        view.floor = (index, term);
        view.terms.drop_before(index + 1);
        view.forget_damage_through(index);
        let mut dropped = Vec::new();
        while view
            .segments
            .get(1)
            .is_some_and(|next| next.segment.base <= index + 1)
        {
            dropped.extend(view.segments.pop_front());
        }
        dropped
    }

    /// Turns segments that are not needed any more into spares, as far as some are wanted, and
    /// removes the others.
    fn remove_segments(&mut self, dropped: Vec<Listed<F>>) -> Result<(), IoFault> {
        let segments = dropped.into_iter().map(|listed| listed.segment);
        self.remove_all_of(segments.collect())
    }

    pub(super) fn remove_all_of(&mut self, segments: Vec<Arc<Segment<F>>>) -> Result<(), IoFault> {
        if segments.is_empty() {
            return Ok(());
        }
        let mut spares = Vec::new();
        for segment in segments {
            let path = segment.path.clone();
            match self.recyclable(segment, spares.len()) {
                Some((number, segment)) => {
                    let spare_path = dir::spare_path(&self.dir, number);
                    self.fs.rename(&path, &spare_path).during("rename", &path)?;
                    spares.push(Spare {
                        path: spare_path,
                        file: segment.file,
                        bytes: segment.bytes,
                        recycled: true,
                    });
                }
                // Readers keep the file; only its name is removed.
                None => self.fs.remove(&path).during("remove", &path)?,
            }
        }
        self.fs.sync_dir(&self.dir).during("sync", &self.dir)?;
        for spare in &spares {
            // The headers are erased only when the new name is durable: under the old name the file
            // must have them.
            wipe_headers(&spare.file, &spare.path, spare.bytes)?;
        }
        self.shared.pool().ready.extend(spares);
        Ok(())
    }

    /// The segment and its number as a spare, if a spare is wanted and no reader uses this segment.
    /// Otherwise the segment is removed, and its size is no longer counted.
    fn recyclable(&self, segment: Arc<Segment<F>>, taken: usize) -> Option<(u64, Segment<F>)> {
        let bytes = segment.bytes;
        let mut pool = self.shared.pool();
        let ahead = pool.ready.len() + pool.preparing + taken;
        let is_wanted = ahead < self.options.spare_segments && bytes == self.options.segment_bytes;
        let free = Some(segment)
            .filter(|_| is_wanted)
            .and_then(Arc::into_inner);
        if free.is_none() {
            self.shared.bytes.fetch_sub(bytes, Ordering::Relaxed);
        }
        free.map(|segment| (pool.take_number(), segment))
    }

    /// Drops accepted entries that were not written. Spares that were taken for them are available
    /// again.
    fn drop_pending(&mut self) {
        for run in std::mem::take(&mut self.pending) {
            if let Some((spare, _)) = run.fresh {
                self.give_back(spare);
            }
        }
    }
}

/// Removes files by name, in order, and makes that durable.
pub(super) fn remove_all<F: Fs>(
    fs: &F,
    dir: &std::path::Path,
    paths: &[PathBuf],
) -> Result<(), IoFault> {
    for path in paths {
        fs.remove(path).during("remove", path)?;
    }
    fs.sync_dir(dir).during("sync", dir)
}
