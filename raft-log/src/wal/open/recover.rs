//! Finding the live segments of a directory and reading their records. It changes nothing except
//! damaged copies of metadata.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::Tail;
use super::find::Found;
use super::segment_bytes::{READ_BYTES, SegmentBytes};
use super::segment_metadata;
use crate::control::Control;
use crate::dir::{self, Name};
use crate::error::{Corruption, IoContext, IoFault, OpenError};
use crate::format::{Check, ControlSlot, Cut, Fault, Mark, SEGMENT_HEADER_BYTES, SegmentHeader};
use crate::fs::{File, Fs};
use crate::mirrored::Report;
use crate::options::Binding;
use crate::recovery::{Damage, Next, Rules, Source as _, scan};
use crate::segment::{Segment, Spare};
use crate::terms::Terms;
use crate::view::{Listed, Places, View};

/// A live segment whose records were read.
pub(super) struct Live<F: Fs> {
    pub(super) segment: Arc<Segment<F>>,
    pub(super) places: Places,
    /// Number of its entries, including damaged ones.
    pub(super) count: u64,
    pub(super) terms: Terms,
    pub(super) faulty: Vec<Damage>,
    pub(super) end: u64,
    pub(super) last_term: u64,
    pub(super) torn_bytes: u64,
    /// Whether it has an index, and so takes no more records.
    pub(super) is_sealed: bool,
}

impl<F: Fs> Live<F> {
    fn next_index(&self) -> u64 {
        self.segment.base + self.count
    }
}

pub(super) struct Recovered<F: Fs> {
    pub(super) view: View<F>,
    pub(super) watermark: Mark,
    pub(super) commit: u64,
    pub(super) last_term: u64,
    pub(super) highest_number: u64,
    /// Whether the last segment takes no more records.
    pub(super) is_full: bool,
    /// File, offset and number of the bytes after the end, if there are any.
    torn: Option<(PathBuf, u64, u64)>,
    /// Damaged entries whose headers are intact, with their kinds.
    pub(super) kinds: Vec<(u64, u8)>,
}

pub(super) struct Opener<'a, F: Fs> {
    pub(super) fs: &'a F,
    pub(super) dir: &'a Path,
    pub(super) binding: Binding,
    pub(super) slot: ControlSlot,
    /// Damage that was found and repaired.
    pub(super) reports: Vec<Report>,
    pub(super) mode: Mode,
}

/// Why the directory is read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mode {
    /// To use it: the bytes that were read are written again, and so are damaged copies of
    /// metadata.
    Use,
    /// To inspect it, perhaps while its owner runs: nothing is written.
    Look,
    /// Like `Look`, but reads every record, also in segments with an index.
    Verify,
}

impl<F: Fs> Opener<'_, F> {
    pub(super) fn recover(&mut self, names: &[String]) -> Result<Recovered<F>, OpenError> {
        let numbers: Vec<u64> = names
            .iter()
            .filter_map(|name| match dir::parse_name(name) {
                Name::Segment(number) => Some(number),
                Name::Spare(_) | Name::Repair(_) | Name::Temporary | Name::Other => None,
            })
            .collect();
        let mut found = Vec::new();
        for number in &numbers {
            found.extend(self.find_live(*number)?);
        }
        // Whole segments at or below the floor are left from an interrupted purge.
        let needless = found
            .iter()
            .skip(1)
            .take_while(|next| next.header.base <= self.slot.floor.0 + 1)
            .count();
        found.drain(..needless);
        self.check_complete(&found)?;
        let live = self.read_all(found)?;
        let highest_number = numbers
            .last()
            .copied()
            .unwrap_or(0)
            .max(self.slot.watermark.segment);
        let highest_number = highest_number.max(self.slot.cut.segment);
        self.conclude(live, highest_number)
    }

    /// Checks that no entry in (floor, watermark] is missing.
    fn check_complete(&self, found: &[Found<F>]) -> Result<(), OpenError> {
        let (floor, watermark) = (self.slot.floor.0, self.slot.watermark);
        if found.last().map_or(0, |last| last.header.number) < watermark.segment {
            let file = dir::segment_path(self.dir, watermark.segment);
            return Err(OpenError::Missing {
                file,
                index: watermark.index,
            });
        }
        if found
            .first()
            .is_some_and(|first| first.header.base > floor + 1)
        {
            return Err(OpenError::Missing {
                file: self.dir.to_path_buf(),
                index: floor + 1,
            });
        }
        if found.is_empty() && watermark.index > floor {
            return Err(OpenError::Missing {
                file: self.dir.to_path_buf(),
                index: floor + 1,
            });
        }
        for pair in found.windows(2) {
            let (before, header) = (&pair[0].header, &pair[1].header);
            // Entries that were cut off could end exactly where the lost ones did.
            if header.follows != 0 && header.follows != before.number as u32 {
                let number = (header.number >> 32 << 32) | u64::from(header.follows);
                return Err(OpenError::Missing {
                    file: dir::segment_path(self.dir, number),
                    index: header.base - 1,
                });
            }
        }
        Ok(())
    }

    fn read_all(&mut self, found: Vec<Found<F>>) -> Result<Vec<Live<F>>, OpenError> {
        let headers: Vec<SegmentHeader> = found.iter().map(|found| found.header).collect();
        let mut live: Vec<Live<F>> = Vec::with_capacity(found.len());
        for (at, found) in found.into_iter().enumerate() {
            if let Some(before) = live.last() {
                check_follows(before, &found)?;
            }
            let next = headers.get(at + 1).map(Next::of);
            live.push(self.read_one(found, next)?);
        }
        Ok(live)
    }

    fn read_one(&mut self, found: Found<F>, next: Option<Next>) -> Result<Live<F>, OpenError> {
        // Everything in this segment was synced before the next one got its name, so nothing has to
        // be written again.
        if let Some((footer, next)) = found.footer.zip(next) {
            match segment_metadata::read_index(
                &found.file,
                &found.path,
                &found.header,
                &footer,
                next,
            )? {
                Ok(_) if self.mode == Mode::Verify => {}
                Ok(index) => {
                    let Found {
                        header, path, file, ..
                    } = found;
                    return Ok(Live {
                        segment: Arc::new(Segment::new(path, file, &header)?),
                        places: Places::Indexed {
                            lines: u64::from(footer.count),
                        },
                        count: next.base - header.base,
                        terms: index.terms,
                        faulty: Vec::new(),
                        end: index.end,
                        last_term: next.previous_term,
                        torn_bytes: 0,
                        is_sealed: true,
                    });
                }
                Err(corruption) => self.reports.push(Report::IndexDamaged(corruption)),
            }
        }
        self.read_records(found, next)
    }

    fn read_records(&mut self, found: Found<F>, next: Option<Next>) -> Result<Live<F>, OpenError> {
        let Found {
            header,
            path,
            file,
            footer,
        } = found;
        let len = header.segment_bytes as usize;
        let scan_in_pieces = |piece_bytes| {
            let bytes = SegmentBytes::read(&file, len, piece_bytes)?;
            let rules = Rules {
                cluster: self.binding.cluster,
                generation: self.slot.generation,
                cut: self.slot.cut,
                watermark: self.slot.watermark,
                next,
                unreadable: &bytes.unreadable,
            };
            let scan = scan(&rules, &header, &bytes);
            bytes.check().map(|()| (scan, bytes))
        };
        let scanned = match scan_in_pieces(READ_BYTES) {
            // The owner may have written between two reads. A single piece is read only once.
            Err(_) if self.mode != Mode::Use => scan_in_pieces(len),
            scanned => scanned,
        };
        let (scan, bytes) = scanned.during("read", &path)?;
        let scan = scan.map_err(|damage| corruption(&path, &damage))?;
        self.rewrite(&file, &path, header.number, scan.end, &bytes)?;
        Ok(Live {
            segment: Arc::new(Segment::new(path, file, &header)?),
            count: scan.offsets.len() as u64,
            places: Places::Listed(scan.offsets),
            terms: scan.terms,
            faulty: scan.faulty,
            end: scan.end,
            last_term: scan.last_term,
            torn_bytes: scan.torn_bytes,
            is_sealed: footer.is_some(),
        })
    }

    /// Writes every valid record above the last synced watermark again and syncs it.
    ///
    /// The bytes that were read may be in memory only: after a failed sync the cache holds the new
    /// bytes as clean and the disk the old ones, and a sync alone would do nothing.
    fn rewrite(
        &self,
        file: &F::File,
        path: &Path,
        number: u64,
        end: u64,
        bytes: &SegmentBytes<'_, F::File>,
    ) -> Result<(), OpenError> {
        let synced = self.slot.synced_watermark;
        if number < synced.segment || self.mode != Mode::Use {
            return Ok(());
        }
        let mut from = if number == synced.segment {
            synced.offset
        } else {
            SEGMENT_HEADER_BYTES
        };
        if from >= end {
            return Ok(());
        }
        // Unreadable places are not replaced by zeros: they stay as they are.
        let behind = end..end;
        for hole in bytes.unreadable.iter().chain([&behind]) {
            let to = hole.start.min(end);
            while from < to {
                let mut piece = bytes.at(from, 1);
                bytes.check().during("read", path)?;
                piece.truncate((to - from) as usize);
                file.write_at(&piece, from).during("write", path)?;
                from += piece.len() as u64;
            }
            from = from.max(hole.end);
        }
        file.sync_data().during("sync", path)?;
        Ok(())
    }

    fn conclude(&self, live: Vec<Live<F>>, highest_number: u64) -> Result<Recovered<F>, OpenError> {
        let floor = self.slot.floor;
        let (mut last_index, mut last_term) = floor;
        if let Some(last) = live.last() {
            let next = last.next_index();
            if next <= floor.0 {
                // A purge never goes beyond what was synced.
                return Err(OpenError::Missing {
                    file: last.segment.path.clone(),
                    index: next,
                });
            }
            if next > floor.0 + 1 {
                (last_index, last_term) = (next - 1, last.last_term);
            }
        }
        let (segment, offset) = live
            .last()
            .map_or((0, 0), |last| (last.segment.number, last.end));
        let watermark = Mark {
            segment,
            offset,
            index: last_index,
            term: last_term,
        };
        let torn = live.last().filter(|last| last.torn_bytes > 0);
        let torn = torn.map(|last| (last.segment.path.clone(), last.end, last.torn_bytes));
        let is_full = live.last().is_some_and(|last| last.is_sealed);
        let damages = live.iter().flat_map(|live| &live.faulty);
        let kinds = damages.filter_map(|damage| Some((damage.index, damage.kind?)));
        let kinds = kinds.collect();
        let view = view_of(live, floor, last_index);
        self.check_watermark_term(&view)?;
        Ok(Recovered {
            view,
            watermark,
            commit: self.slot.commit.min(last_index).max(floor.0),
            last_term,
            highest_number,
            is_full,
            torn,
            kinds,
        })
    }

    /// Checks that the log holds the entries that floor and watermark name.
    fn check_watermark_term(&self, view: &View<F>) -> Result<(), OpenError> {
        let mark = (self.slot.watermark.index, self.slot.watermark.term);
        for (index, term) in [self.slot.floor, mark] {
            let listed = view.segments.get(view.segment_of(index));
            let holder =
                listed.filter(|listed| (listed.segment.base..listed.next_index()).contains(&index));
            let Some(holder) = holder else { continue };
            // The floor may lie inside of a segment, which then still holds its entry.
            if let Some(found) = view.terms.term(index)
                && found != term
            {
                let path = &holder.segment.path;
                let offset = holder.offset(index).during("read", path)?;
                let block =
                    Corruption::of_block(path, offset, Fault::new(Check::Term, term, found));
                return Err(Corruption {
                    index: Some(index),
                    term: Some(found),
                    ..block
                }
                .into());
            }
        }
        Ok(())
    }

    /// The spares of the right size. Others are added to the leftovers.
    pub(super) fn find_spares(
        &self,
        names: &[String],
        segment_bytes: u64,
        leftovers: &mut Vec<PathBuf>,
    ) -> Result<Vec<(u64, Spare<F>)>, OpenError> {
        let mut spares = Vec::new();
        for name in names {
            let Name::Spare(number) = dir::parse_name(name) else {
                continue;
            };
            let path = dir::spare_path(self.dir, number);
            let file = self.fs.open(&path).during("open", &path)?;
            let bytes = file.len().during("measure", &path)?;
            if bytes == segment_bytes {
                let mut front = [0; 8];
                file.read_exact_at(&mut front, SEGMENT_HEADER_BYTES)
                    .during("read", &path)?;
                let recycled = front != [0; 8];
                let spare = Spare {
                    path,
                    file,
                    bytes,
                    recycled,
                };
                spares.push((number, spare));
            } else {
                leftovers.push(path);
            }
        }
        Ok(spares)
    }

    /// Files that an interrupted purge, truncation, reset or preparation left. The newest segment
    /// comes first: a crash while they are removed must not leave a gap.
    pub(super) fn leftovers(&self, names: &[String], recovered: &Recovered<F>) -> Vec<PathBuf> {
        let is_live = |number: u64| {
            recovered
                .view
                .segments
                .iter()
                .any(|listed| listed.segment.number == number)
        };
        let mut paths: Vec<PathBuf> = names
            .iter()
            .filter(|name| match dir::parse_name(name) {
                Name::Segment(number) => !is_live(number),
                Name::Temporary => true,
                Name::Spare(_) | Name::Repair(_) | Name::Other => false,
            })
            .map(|name| self.dir.join(name))
            .collect();
        paths.reverse();
        paths
    }
}

fn check_follows<F: Fs>(before: &Live<F>, found: &Found<F>) -> Result<(), OpenError> {
    let header = &found.header;
    // The scan of the previous segment ended exactly at this base.
    if header.previous_term != before.last_term {
        let fault = Fault::new(Check::Term, before.last_term, header.previous_term);
        let block = Corruption::of_block(&found.path, 0, fault);
        return Err(Corruption {
            index: Some(header.base),
            ..block
        }
        .into());
    }
    Ok(())
}

fn corruption(path: &Path, damage: &Damage) -> OpenError {
    corruption_of(path, damage).into()
}

fn corruption_of(path: &Path, damage: &Damage) -> Corruption {
    let block = Corruption::of_block(path, damage.offset, damage.fault);
    Corruption {
        index: Some(damage.index),
        term: damage.term,
        ..block
    }
}

fn view_of<F: Fs>(live: Vec<Live<F>>, floor: (u64, u64), last_index: u64) -> View<F> {
    let mut view = View {
        floor,
        last_index,
        terms: Terms::default(),
        segments: VecDeque::with_capacity(live.len()),
        faulty: BTreeMap::new(),
        repaired: BTreeMap::new(),
        cuts: 0,
    };
    for live in live {
        view.terms.extend(&live.terms);
        let damages = live.faulty.iter().filter(|damage| damage.index > floor.0);
        let path = &live.segment.path;
        let faulty = damages.map(|damage| (damage.index, corruption_of(path, damage)));
        view.faulty.extend(faulty);
        view.segments.push_back(Listed {
            segment: live.segment,
            places: live.places,
            count: live.count,
            end: live.end,
            is_sealed: live.is_sealed,
            cannot_be_sealed: false,
        });
    }
    view.terms.drop_before(floor.0 + 1);
    view
}

impl<F: Fs> Recovered<F> {
    /// Prepares the control file for the log that was found. The cut at its end makes everything
    /// after it dead, torn or not. Otherwise old records could become valid again after the next
    /// one is written.
    pub(super) fn settle(&self, control: &mut Control<F>) -> Result<(), IoFault> {
        control.settle()?;
        let (watermark, floor, commit) = (self.watermark, self.view.floor, self.commit);
        control.change(|slot| {
            slot.generation += 1;
            slot.cut = Cut {
                segment: watermark.segment,
                offset: watermark.offset,
            };
            slot.watermark = watermark;
            // The records were just written and synced.
            slot.synced_watermark = watermark;
            slot.floor = floor;
            slot.commit = commit;
        });
        Ok(())
    }

    pub(super) fn tail_state(&self, closed: bool) -> Tail {
        match &self.torn {
            Some((segment, offset, bytes)) if !closed => Tail::TornDropped {
                segment: segment.clone(),
                offset: *offset,
                bytes: *bytes,
            },
            Some(_) | None => Tail::Clean,
        }
    }
}
