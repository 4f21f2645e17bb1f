//! The writer of the log.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

pub(crate) use self::snapshot::read_snapshot;
use crate::control::Control;
use crate::error::{IoContext, IoFault, WalError};
use crate::format::NUMBER_MAX;
use crate::format::{Mark, SegmentHeader};
use crate::fs::{File, Fs};
use crate::hard_state::HardState;
use crate::options::{Binding, Options};
use crate::pending::{Buffer, Place, Run};
use crate::reader::Reader;
use crate::record::payload_checksum;
use crate::repair_files::RepairFiles;
use crate::seal::seal_next;
use crate::segment::{Preparer, Spare, TailSegment, activate, allocate, fresh_tail};
use crate::terms::Terms;
use crate::view::{Listed, Places, Shared};
use crate::zeros::{TailZeros, Zeroing};

mod large;
mod open;
mod plain;
mod repair;
mod reserve;
mod shrink;
mod snapshot;

pub use open::{Depth, FaultyEntry, Inspection, Opened, SegmentInfo, Tail, inspect};
pub(crate) use reserve::Headroom;

/// A log on a full disk counts as full when less than this part of a segment is left.
const RESERVED_SHARE: u64 = 8;

/// An entry to be appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryRef<'a> {
    /// Position in the log; must be the next one.
    pub index: u64,
    /// Term of the entry; not lower than that of the entry before.
    pub term: u64,
    /// Kind of the entry, defined by the caller; never 0.
    pub kind: u8,
    /// Payload.
    pub payload: &'a [u8],
    /// Checksum of the payload, as [`payload_checksum`] makes it.
    pub payload_crc: u32,
}

/// A log that is open for writing. It has one owner.
///
/// [`append`](Wal::append) copies entries into a buffer, which the next [`sync`](Wal::sync) makes
/// durable. All other changes are durable on return. After the first write or sync that fails,
/// every call returns [`WalError::Poisoned`], because it is not known what the disk holds.
///
/// ```
/// use raft_log::{Binding, Options, OsFs, Wal};
///
/// # let dir = tempfile::tempdir()?;
/// let binding = Binding { cluster: 1, node: 1 };
/// let options = Options { segment_bytes: 1 << 16, ..Options::default() };
/// let (mut wal, _) = Wal::open_or_create(&OsFs, &dir, binding, options)?;
/// wal.append_payload(b"set x 1")?;
/// wal.sync()?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Wal<F: Fs> {
    fs: F,
    dir: PathBuf,
    binding: Binding,
    options: Options,
    /// See [`Wal::accept_large_entries`].
    accepts_large: bool,
    /// See [`Wal::use_reserve`].
    uses_reserve: bool,
    /// See [`Wal::zero_on_demand`].
    tail_zeros: Option<TailZeros>,
    shared: Arc<Shared<F>>,
    control: Control<F>,
    hard_state: HardState<F>,
    tail: Option<TailSegment<F>>,
    /// Accepted entries that are not written yet, in order.
    pending: Vec<Run<F>>,
    /// Files with copies of damaged entries.
    repairs: RepairFiles<F>,
    /// Terms of all accepted entries.
    terms: Terms,
    last_index: u64,
    last_term: u64,
    /// The highest commit index that the caller noted.
    commit: u64,
    next_segment: u64,
    /// Kept so that most appends allocate no memory.
    idle_buffer: Buffer,
    /// The last field, so that it is dropped after everything else.
    lock: Arc<F::Lock>,
}

impl<F: Fs> Wal<F> {
    /// Accepts entries for the next [`sync`](Wal::sync): all of them or, on an error, none.
    ///
    /// Nothing is written yet, but room for all of the entries is allocated, so a full disk is
    /// reported here.
    ///
    /// # Errors
    /// [`WalError::OutOfOrder`], [`WalError::TooLarge`], [`WalError::PayloadChecksum`],
    /// [`WalError::NoKind`] and [`WalError::NoSpace`] change nothing. [`WalError::Io`] comes only
    /// from allocating a segment that was not prepared; the log is poisoned then.
    pub fn append(&mut self, entries: &[EntryRef<'_>]) -> Result<(), WalError> {
        self.check_usable()?;
        self.check_entries(entries)?;
        let mut large = self.reserve_for(entries)?.into_iter();
        for entry in entries {
            let bytes = entry.payload.len() as u64;
            if !self.place().fits(bytes) {
                let spare = if Place::fresh(self.options.segment_bytes).fits(bytes) {
                    self.shared.pool().ready.pop()
                } else {
                    large.next()
                };
                self.begin_fresh_run(spare.expect("as many were reserved as needed"));
            } else if self.pending.is_empty() {
                self.begin_tail_run();
            }
            let run = self.pending.last_mut().expect("a run was begun above");
            run.push(self.binding.cluster, entry);
            self.terms.push(entry.index, entry.term);
            self.last_index = entry.index;
            self.last_term = entry.term;
        }
        Ok(())
    }

    /// Makes all appended entries durable, with one write and one `fdatasync` per segment, which is
    /// nearly always one segment. Then it raises the watermark, lazily.
    ///
    /// ```
    /// # use raft_log::{Binding, Options, OsFs, Wal};
    /// # let (dir, binding) = (tempfile::tempdir()?, Binding { cluster: 1, node: 1 });
    /// # let options = Options { segment_bytes: 1 << 16, ..Options::default() };
    /// # let (mut wal, _) = Wal::open_or_create(&OsFs, &dir, binding, options.clone())?;
    /// let index = wal.append_payload(b"set x 1")?;
    /// assert_eq!(wal.reader().last_index(), 0); // Readers see only what is durable.
    /// wal.sync()?;
    /// assert_eq!(wal.reader().last_index(), index);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`WalError::Io`]: no entry since the last sync may be acknowledged, now or later; the log is
    /// poisoned.
    pub fn sync(&mut self) -> Result<(), WalError> {
        self.check_usable()?;
        if self.pending.is_empty() {
            return Ok(());
        }
        let runs = std::mem::take(&mut self.pending);
        for run in runs {
            self.write_run(run)
                .map_err(|fault| self.shared.fail(fault))?;
        }
        self.raise_watermark();
        self.control
            .write()
            .map_err(|fault| self.shared.fail(fault))
    }

    /// Stores term and vote, durable in both copies on return.
    ///
    /// # Errors
    /// [`WalError::VoteChanged`] changes nothing; after [`WalError::Io`] the log is poisoned.
    pub fn set_hard_state(&mut self, term: u64, vote: Option<u64>) -> Result<(), WalError> {
        self.check_usable()?;
        self.hard_state
            .set(term, vote)
            .map_err(|error| self.shared.fail_unless_full(error))
    }

    /// Notes that the log is committed up to `index`. This is a hint: it is stored with the next
    /// watermark, and never above it.
    pub fn note_commit(&mut self, index: u64) {
        self.commit = self.commit.max(index);
    }

    /// Makes watermark and commit hint durable. Call it some 50 ms after the last append. It
    /// protects what was synced before from a power cut *together with* damage.
    ///
    /// # Errors
    /// After [`WalError::Io`] the log is poisoned.
    pub fn flush_control(&mut self) -> Result<(), WalError> {
        self.check_usable()?;
        self.raise_watermark();
        self.control
            .flush()
            .map_err(|fault| self.shared.fail(fault))
    }

    /// Syncs everything, gives every full segment its index, marks the log as closed and releases
    /// the directory.
    ///
    /// ```
    /// # use raft_log::{Binding, Options, OsFs, Wal};
    /// # let (dir, binding) = (tempfile::tempdir()?, Binding { cluster: 1, node: 1 });
    /// # let options = Options { segment_bytes: 1 << 16, ..Options::default() };
    /// # let (mut wal, _) = Wal::open_or_create(&OsFs, &dir, binding, options.clone())?;
    /// wal.append_payload(b"set x 1")?;
    /// wal.close()?;
    /// let (_, opened) = Wal::open(&OsFs, dir.path(), binding, options)?;
    /// assert_eq!(opened.last_index, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As for [`sync`](Wal::sync).
    pub fn close(mut self) -> Result<(), WalError> {
        self.sync()?;
        while seal_next(&self.shared, self.binding)? {}
        self.flush_control()?;
        self.control.change(|slot| slot.closed = true);
        self.control
            .store()
            .map_err(|fault| self.shared.fail(fault))
    }

    /// A reader of the synced entries.
    ///
    /// ```
    /// # use raft_log::{Binding, Options, OsFs, Wal};
    /// # let (dir, binding) = (tempfile::tempdir()?, Binding { cluster: 1, node: 1 });
    /// # let options = Options { segment_bytes: 1 << 16, ..Options::default() };
    /// # let (mut wal, _) = Wal::open_or_create(&OsFs, &dir, binding, options.clone())?;
    /// let reader = wal.reader();
    /// let other_thread = std::thread::spawn(move || reader.last_index());
    /// assert_eq!(other_thread.join().ok(), Some(0));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn reader(&self) -> Reader<F> {
        Reader {
            shared: Arc::clone(&self.shared),
        }
    }

    /// A handle that prepares segments in advance.
    #[must_use]
    pub fn preparer(&self) -> Preparer<F> {
        Preparer {
            fs: self.fs.clone(),
            dir: self.dir.clone(),
            binding: self.binding,
            options: self.options.clone(),
            shared: Arc::clone(&self.shared),
            lock: Arc::downgrade(&self.lock),
        }
    }

    /// Index of the first entry; [`last_index`](Wal::last_index) + 1 if the log is empty.
    #[must_use]
    pub fn first_index(&self) -> u64 {
        self.floor().0 + 1
    }

    /// Index of the last accepted entry, synced or not.
    #[must_use]
    pub fn last_index(&self) -> u64 {
        self.last_index
    }

    /// Term of the last accepted entry, or of the floor if there is none.
    #[must_use]
    pub fn last_term(&self) -> u64 {
        self.last_term
    }

    /// (index, term) of the last entry that was purged or replaced by a snapshot; (0, 0) if there
    /// is none.
    #[must_use]
    pub fn floor(&self) -> (u64, u64) {
        self.control.slot().floor
    }

    /// Term of an accepted entry, or of the floor; `None` for a damaged entry whose term is not
    /// known.
    #[must_use]
    pub fn term(&self, index: u64) -> Option<u64> {
        let (floor, floor_term) = self.floor();
        if index == floor {
            return Some(floor_term);
        }
        (index > floor && index <= self.last_index)
            .then(|| self.terms.term(index))
            .flatten()
    }

    /// The terms of all accepted entries, for a caller that looks up many or keeps a copy.
    ///
    /// Entries that were purged may still be included: ask only for indexes from
    /// [`first_index`](Wal::first_index) on.
    #[must_use]
    pub fn terms(&self) -> &Terms {
        &self.terms
    }

    /// Stored term and vote.
    #[must_use]
    pub fn hard_state(&self) -> (u64, Option<u64>) {
        (self.hard_state.term, self.hard_state.vote)
    }

    /// Number of bytes that can be appended without an allocation: the rest of the tail and the
    /// spares.
    #[must_use]
    pub fn prepared_bytes(&self) -> u64 {
        let place = self.place();
        let end = crate::format::records_end(place.segment_bytes, place.count + 1);
        let rest = if place.full {
            0
        } else {
            end.saturating_sub(place.end)
        };
        let spares: u64 = self
            .shared
            .pool()
            .ready
            .iter()
            .map(|spare| spare_room(spare.bytes))
            .sum();
        rest + spares
    }

    /// Whether the disk is full and the log will soon be too: the last attempt to allocate a
    /// segment found no space, and less than an eighth of a segment is
    /// [prepared](Wal::prepared_bytes).
    ///
    /// If the caller accepts no new entries from then on, there is room left for the few that must
    /// be stored even on a full disk.
    #[must_use]
    pub fn runs_out_of_space(&self) -> bool {
        let found_no_space = self.shared.pool().found_no_space;
        found_no_space && self.prepared_bytes() < self.options.segment_bytes / RESERVED_SHARE
    }

    /// Total size of all segments and spares in bytes.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.shared.bytes.load(Ordering::Relaxed)
    }

    fn check_usable(&self) -> Result<(), WalError> {
        if self.shared.is_poisoned() {
            Err(WalError::Poisoned)
        } else {
            Ok(())
        }
    }

    fn check_entries(&self, entries: &[EntryRef<'_>]) -> Result<(), WalError> {
        let (mut last_index, mut last_term) = (self.last_index, self.last_term);
        for entry in entries {
            let EntryRef { index, term, .. } = *entry;
            // The format has no room for higher numbers, so the entry could not be read back.
            if index.max(term) > NUMBER_MAX {
                return Err(self.out_of_range(index, Some(term)));
            }
            if index != last_index + 1 || term < last_term || term == 0 {
                return Err(WalError::OutOfOrder {
                    index,
                    term,
                    last_index,
                    last_term,
                });
            }
            self.check_content(entry)?;
            (last_index, last_term) = (index, term);
        }
        Ok(())
    }

    /// Halves the bytes that a busy log sends to the disk, for a slower sync of large groups.
    ///
    /// By default a segment is filled with zeros before its use, so that no sync writes metadata.
    /// After this call new segments are only reserved. Zeros go just ahead of the records, and only
    /// while a sync covers less than 16 KiB on average.
    pub fn zero_on_demand(&mut self) {
        self.shared.pool().zeroing = Zeroing::OnDemand;
        self.tail_zeros.get_or_insert_default();
    }

    /// Checks that do not depend on the place in the log.
    fn check_content(&self, entry: &EntryRef<'_>) -> Result<(), WalError> {
        let (index, bytes) = (entry.index, entry.payload.len() as u64);
        let limit = self.payload_bytes_max();
        if entry.kind == 0 {
            return Err(WalError::NoKind { index });
        }
        if bytes > limit {
            return Err(WalError::TooLarge {
                index,
                bytes,
                limit,
            });
        }
        // The bytes came through memory and perhaps a network. Only a payload that can be read back
        // is written.
        let (expected, found) = (
            entry.payload_crc,
            payload_checksum(self.binding.cluster, entry.payload),
        );
        if found != expected {
            return Err(WalError::PayloadChecksum {
                index,
                expected,
                found,
            });
        }
        Ok(())
    }

    /// The place of the next accepted record.
    fn place(&self) -> Place {
        match (self.pending.last(), &self.tail) {
            (Some(run), _) => run.place(),
            (None, Some(tail)) => tail_place(tail),
            (None, None) => Place::nowhere(),
        }
    }

    /// The sizes of the segments that these entries begin.
    fn segments_needed(&self, entries: &[EntryRef<'_>]) -> Vec<u64> {
        let (mut place, mut fresh) = (self.place(), Vec::new());
        for entry in entries {
            let bytes = entry.payload.len() as u64;
            if !place.fits(bytes) {
                place = Place::fresh(self.segment_bytes_for(bytes));
                fresh.push(place.segment_bytes);
            }
            place.take(bytes);
        }
        fresh
    }

    /// Makes sure that there is room for these entries. Returns the segments for the large ones.
    fn reserve_for(&mut self, entries: &[EntryRef<'_>]) -> Result<Vec<Spare<F>>, WalError> {
        let sizes = self.segments_needed(entries);
        if sizes.is_empty() {
            return Ok(Vec::new());
        }
        let is_large = |bytes: &u64| *bytes > self.options.segment_bytes;
        let (large, usual): (Vec<u64>, Vec<u64>) = sizes.into_iter().partition(is_large);
        let limit = match (large.first(), self.size_limit()) {
            (None, limit) => limit,
            // A large entry may be larger than the limit itself.
            (Some(_), limit) if self.size_bytes() <= limit => u64::MAX,
            (Some(&needed), _) => {
                return Err(WalError::NoSpace {
                    needed,
                    available: 0,
                });
            }
        };
        if large.is_empty() && self.shared.pool().ready.len() >= usual.len() {
            return Ok(Vec::new()); // The usual case needs no look at the disk.
        }
        let options = self.append_options();
        self.reserve_spares(usual.len(), limit, &options)?;
        self.allocate_large(&large, &options)
    }

    /// Makes sure that at least `count` spares are ready, and allocates those that the preparer has
    /// not, as long as the log stays within `limit` bytes.
    fn reserve_spares(&self, count: usize, limit: u64, options: &Options) -> Result<(), WalError> {
        loop {
            let number = {
                let mut pool = self.shared.pool();
                if pool.ready.len() >= count {
                    return Ok(());
                }
                let bytes = pool.bytes(&self.shared, &self.options);
                let needed = self.options.segment_bytes;
                if bytes + needed > limit {
                    let available = limit.saturating_sub(bytes);
                    return Err(WalError::NoSpace { needed, available });
                }
                pool.reserve()
            };
            let zeroing = self.shared.pool().zeroing;
            let spare = allocate(&self.fs, &self.dir, options, number, zeroing);
            self.shared.take_spare(spare)?;
        }
    }

    fn begin_tail_run(&mut self) {
        let tail = self
            .tail
            .as_ref()
            .expect("there is room in the tail, so there is a tail");
        let buffer = std::mem::take(&mut self.idle_buffer);
        let generation = self.control.slot().generation;
        let place = tail_place(tail);
        let segment = &tail.segment;
        let run = Run::at_tail(place, segment.number, segment.nonce, generation, buffer);
        self.pending.push(run);
    }

    fn begin_fresh_run(&mut self, spare: Spare<F>) {
        let header = SegmentHeader {
            number: self.next_segment,
            nonce: self.fs.random_u64(),
            base: self.last_index + 1,
            previous_term: self.last_term,
            generation: self.control.slot().generation,
            segment_bytes: spare.bytes,
            recycled: spare.recycled,
            repairs: false,
            follows: self.newest_segment() as u32,
        };
        self.next_segment += 1;
        let buffer = std::mem::take(&mut self.idle_buffer);
        self.pending.push(Run::at_fresh(spare, header, buffer));
    }

    /// Number of the segment that the next record would go to.
    fn newest_segment(&self) -> u64 {
        match (self.pending.last(), &self.tail) {
            (Some(run), _) => run.segment,
            (None, Some(tail)) => tail.segment.number,
            (None, None) => 0,
        }
    }

    fn write_run(&mut self, mut run: Run<F>) -> Result<(), IoFault> {
        if let Some((spare, header)) = run.fresh.take() {
            self.take_into_use(spare, &header)?;
        }
        let end = run.end();
        let tail = self
            .tail
            .as_mut()
            .expect("a run without a fresh segment goes to the tail");
        assert_eq!(tail.end, run.start, "a run encoded for another place");
        let path = &tail.segment.path;
        tail.segment
            .file
            .write_at(&run.buffer.bytes, run.start)
            .during("write", path)?;
        if let Some(zeros) = &mut self.tail_zeros {
            zeros.follow(tail, end).during("write", path)?;
        }
        tail.segment.file.sync_data().during("sync", path)?;
        tail.end = end;
        tail.count += run.buffer.offsets.len() as u64;
        self.publish(&run, end);
        run.buffer.clear();
        self.idle_buffer = run.buffer;
        Ok(())
    }

    /// Makes a synced run visible to readers.
    fn publish(&self, run: &Run<F>, end: u64) {
        let mut view = self.shared.view();
        view.last_index += run.buffer.offsets.len() as u64;
        view.terms.extend(&run.buffer.terms);
        let listed = view.segments.back_mut().expect("the tail is listed");
        let Places::Listed(offsets) = &mut listed.places else {
            unreachable!("a sealed segment takes no more records")
        };
        offsets.extend_from_slice(&run.buffer.offsets);
        listed.count += run.buffer.offsets.len() as u64;
        listed.end = end;
    }

    /// Begins a new segment. Everything before is synced, so the name of a segment proves that the
    /// previous ones are complete. The control file records the same before that name exists.
    fn take_into_use(&mut self, spare: Spare<F>, header: &SegmentHeader) -> Result<(), IoFault> {
        self.raise_watermark();
        self.control.flush()?;
        let segment = activate(&self.fs, &self.dir, self.binding, spare, header)?;
        let tail = fresh_tail(segment);
        let listed = Listed {
            segment: Arc::clone(&tail.segment),
            places: Places::Listed(Vec::new()),
            count: 0,
            end: tail.end,
            is_sealed: false,
            cannot_be_sealed: false,
        };
        self.shared.view().segments.push_back(listed);
        self.tail = Some(tail);
        Ok(())
    }

    /// Raises the watermark, and the commit hint up to it, in memory.
    fn raise_watermark(&mut self) {
        let Some(tail) = &self.tail else { return };
        let (index, term) = {
            let view = self.shared.view();
            let index = view.last_index;
            (
                index,
                view.term(index)
                    .expect("the last entry or the floor has a term"),
            )
        };
        let watermark = Mark {
            segment: tail.segment.number,
            offset: tail.end,
            index,
            term,
        };
        let commit = self.commit.min(index);
        self.control.change(|slot| {
            slot.watermark = watermark;
            slot.commit = commit;
        });
    }
}

fn tail_place<F: Fs>(tail: &TailSegment<F>) -> Place {
    Place {
        segment_bytes: tail.segment.bytes,
        end: tail.end,
        count: tail.count,
        full: tail.full,
    }
}

/// Room for records in an unused segment, if there are not many small ones.
fn spare_room(segment_bytes: u64) -> u64 {
    crate::format::records_end(segment_bytes, 1).saturating_sub(crate::format::SEGMENT_HEADER_BYTES)
}
