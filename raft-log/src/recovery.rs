//! Reads the records of a segment back, and tells a torn tail from corruption. This code is pure:
//! bytes in.
//!
//! This is the only place where written data may be dropped, and the rule is short. A record that
//! fails its checks is *torn* only if it lies above the watermark and no valid live record after it
//! shows that a sync had returned beyond its start. Otherwise a completed sync covered it, and it
//! is *corrupt*: the log does not end there. Its entry is reported, and the scan continues at the
//! next valid record, so that intact entries stay readable and only the damaged ones have to be
//! repaired.
//!
//! Why the second condition is needed: n1 appends (7, t2), syncs, reports that to its leader,
//! appends (8, t2) and syncs; the power fails before the watermark reaches the disk. Then (7, t2)
//! is damaged. By the watermark alone n1 would find a bad record above it, cut both off and later
//! deny what it had acknowledged. But (8, t2) carries a `synced_to` after (7, t2): n1 has lost (7,
//! t2), and knows it.

use std::ops::Range;

use bytes::Bytes;

use crate::format::{
    self, ALIGN, BadRecord, Check, Cut, Fault, HEAD_BYTES, Mark, Names, PREFIX_BYTES, Prefix,
    SEGMENT_HEADER_BYTES, SegmentHeader, StoredHead,
};
use crate::mirrored::EIO;
use crate::record::RECORD_VERSION;
use crate::terms::Terms;

/// The bytes of a segment, which need not be in memory all at once.
pub(crate) trait Source {
    /// The length of the segment.
    fn end(&self) -> u64;

    /// Bytes from `offset` on: `least` or more, unless the segment ends before.
    fn at(&self, offset: u64, least: usize) -> Bytes;
}

/// What the control file and the other segments tell about the segment to be scanned.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules<'a> {
    pub(crate) cluster: u32,
    pub(crate) generation: u64,
    pub(crate) cut: Cut,
    pub(crate) watermark: Mark,
    /// The next live segment; `None` for the last one. Everything before it was synced before that
    /// segment got its name.
    pub(crate) next: Option<Next>,
    /// Parts of the file that the medium cannot read, ascending. They read as zeros.
    pub(crate) unreadable: &'a [Range<u64>],
}

/// What the header of the next segment tells about this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Next {
    /// Index of its first entry.
    pub(crate) base: u64,
    /// Term of the entry before.
    pub(crate) previous_term: u64,
}

impl Next {
    pub(crate) fn of(header: &SegmentHeader) -> Next {
        Next {
            base: header.base,
            previous_term: header.previous_term,
        }
    }
}

/// The live records of a segment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scan {
    /// Offset of each, never falling; the first has the segment's base index. A damaged entry has
    /// the offset after the intact one before it.
    pub(crate) offsets: Vec<u32>,
    /// Their terms, as far as they are known.
    pub(crate) terms: Terms,
    /// Damaged entries, ascending.
    pub(crate) faulty: Vec<Damage>,
    /// Offset after the last one.
    pub(crate) end: u64,
    /// Term of the last one, or of the entry before the segment.
    pub(crate) last_term: u64,
    /// Number of bytes after `end` that were dropped as torn; 0 if the log ended cleanly.
    pub(crate) torn_bytes: u64,
}

/// A damaged record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Damage {
    pub(crate) offset: u64,
    pub(crate) index: u64,
    pub(crate) term: Option<u64>,
    pub(crate) kind: Option<u8>,
    pub(crate) fault: Fault,
}

/// Why the scan of live records stopped.
enum Stop {
    /// A record that an earlier generation left.
    Dead(BadRecord),
    Bad(BadRecord),
    /// A record of a generation that the control file has not reached, so the control file is too
    /// old.
    Future(Fault),
}

/// Where the scan continues after damaged entries.
struct Gap {
    /// Index of the next intact entry.
    index: u64,
    offset: u64,
    /// Term of the last damaged entry, if it is known from outside of the gap.
    last_term: Option<u64>,
    /// The highest term that any of them can have.
    term_most: u64,
}

/// Reads all live records of a segment.
///
/// # Errors
/// Damage that cannot be repaired entry by entry: control file and segment contradict each other,
/// or the end of the log cannot be found.
pub(crate) fn scan(
    rules: &Rules<'_>,
    header: &SegmentHeader,
    bytes: &dyn Source,
) -> Result<Scan, Damage> {
    let mut walk = Walk::new(rules, header, bytes);
    loop {
        let bad = match walk.run() {
            None => return Ok(walk.found),
            Some(Stop::Future(fault)) => return Err(walk.damage(&BadRecord::unnamed(fault))),
            Some(Stop::Dead(bad) | Stop::Bad(bad)) => bad,
        };
        match walk.gap() {
            Some(gap) => walk.pass(&gap, &bad)?,
            None => {
                walk.check_end_is_readable()?;
                walk.found.torn_bytes = walk.torn_bytes();
                return Ok(walk.found);
            }
        }
    }
}

struct Walk<'a> {
    rules: &'a Rules<'a>,
    header: &'a SegmentHeader,
    bytes: &'a dyn Source,
    found: Scan,
    /// Generation of the last live record.
    generation: u64,
}

impl<'a> Walk<'a> {
    fn new(rules: &'a Rules<'a>, header: &'a SegmentHeader, bytes: &'a dyn Source) -> Walk<'a> {
        let found = Scan {
            end: SEGMENT_HEADER_BYTES,
            last_term: header.previous_term,
            ..Scan::default()
        };
        Walk {
            rules,
            header,
            bytes,
            found,
            generation: 0,
        }
    }

    fn next_index(&self) -> u64 {
        self.header.base + self.found.offsets.len() as u64
    }

    /// Accepts records as long as they are live. Returns `None` at the beginning of the next
    /// segment.
    fn run(&mut self) -> Option<Stop> {
        loop {
            if self
                .rules
                .next
                .is_some_and(|next| next.base == self.next_index())
            {
                return None;
            }
            let stored = match self.decode(self.found.end) {
                Ok(stored) => stored,
                Err(bad) => return Some(Stop::Bad(bad)),
            };
            if let Err(stop) = self.check_live(&stored) {
                return Some(stop);
            }
            self.accept(&stored);
        }
    }

    fn decode(&self, offset: u64) -> Result<StoredHead, BadRecord> {
        let cluster = self.rules.cluster;
        let mut bytes = self.bytes.at(offset, HEAD_BYTES);
        let head = format::decode_head(cluster, self.header.nonce, offset, &bytes)?;
        if offset + (bytes.len() as u64) < head.end {
            bytes = self.bytes.at(offset, (head.end - offset) as usize);
        }
        head.payload(cluster, &bytes)?;
        Ok(head)
    }

    /// Checks that a valid record is the next live one.
    fn check_live(&self, stored: &StoredHead) -> Result<(), Stop> {
        let generation = stored.prefix.generation;
        if generation > self.rules.generation {
            return Err(Stop::Future(Fault::new(
                Check::Generation,
                self.rules.generation,
                generation,
            )));
        }
        let lowest = self.lowest_live(self.found.end);
        if generation < lowest {
            let fault = Fault::new(Check::Generation, lowest, generation);
            return Err(Stop::Dead(BadRecord::unnamed(fault)));
        }
        let names = Some(Names::of(&stored.header));
        if stored.header.index != self.next_index() {
            let fault = Fault::new(Check::Index, self.next_index(), stored.header.index);
            return Err(Stop::Bad(BadRecord { fault, names }));
        }
        if stored.header.term < self.found.last_term {
            let fault = Fault::new(Check::Term, self.found.last_term, stored.header.term);
            return Err(Stop::Bad(BadRecord { fault, names }));
        }
        Ok(())
    }

    /// The lowest generation that is live at `offset`: after the cut that of the cut, and never
    /// lower than that of the record before.
    fn lowest_live(&self, offset: u64) -> u64 {
        let place = Cut {
            segment: self.header.number,
            offset,
        };
        if place >= self.rules.cut {
            self.rules.generation
        } else {
            self.generation
        }
    }

    fn accept(&mut self, stored: &StoredHead) {
        let offset = u32::try_from(self.found.end).expect("decode checked that the offset fits");
        self.found.offsets.push(offset);
        self.found
            .terms
            .push(stored.header.index, stored.header.term);
        self.found.end = stored.end;
        self.found.last_term = stored.header.term;
        self.generation = stored.prefix.generation;
    }

    /// Applies the rule above: a place without a live record may be the end of the log only if no
    /// completed sync covered it. Otherwise the entries up to the next intact one are damaged.
    fn gap(&self) -> Option<Gap> {
        let is_synced = self.rules.next.is_some() || self.is_below_watermark();
        let (resume, has_proof) = self.look_behind(is_synced);
        if !is_synced && !has_proof {
            return None;
        }
        // Above the watermark records may be torn, so the scan resumes there and decides again.
        let mark = self.rules.watermark;
        let resume =
            resume.filter(|resume| !self.is_below_watermark() || resume.offset < mark.offset);
        match (resume, self.rules.next) {
            (Some(gap), _) => Some(gap),
            (None, Some(next)) => Some(Gap {
                index: next.base,
                offset: self.found.end,
                last_term: Some(next.previous_term),
                term_most: next.previous_term,
            }),
            (None, None) => Some(Gap {
                index: mark.index + 1,
                offset: mark.offset.max(self.found.end),
                last_term: Some(mark.term),
                term_most: mark.term,
            }),
        }
    }

    fn is_below_watermark(&self) -> bool {
        let mark = &self.rules.watermark;
        self.rules.next.is_none()
            && ((mark.segment == self.header.number && self.found.end < mark.offset)
                || self.next_index() <= mark.index)
    }

    /// Finds the first live record after the place where the scan stopped, and whether any live
    /// record shows that a sync had returned beyond that place. With `is_synced` that is known
    /// already.
    fn look_behind(&self, is_synced: bool) -> (Option<Gap>, bool) {
        let start = self.found.end;
        let mut first = None;
        let mut offset = start;
        while let Some(candidate) = self.next_candidate(offset) {
            offset = candidate;
            if let Some(stored) = self.live_record_at(offset) {
                let has_proof = u64::from(stored.prefix.synced_to) > start;
                first.get_or_insert(Gap {
                    index: stored.header.index,
                    offset,
                    last_term: None,
                    term_most: stored.header.term,
                });
                if is_synced || has_proof {
                    return (first, has_proof);
                }
            }
            offset += ALIGN;
        }
        (first, false)
    }

    /// The record at `offset`, if it is valid and can be a later one of this log.
    fn live_record_at(&self, offset: u64) -> Option<StoredHead> {
        let stored = self.decode(offset).ok()?;
        let (index, generation) = (stored.header.index, stored.prefix.generation);
        let is_later =
            index > self.next_index() || (index == self.next_index() && offset > self.found.end);
        let is_ours = self.rules.next.is_none_or(|next| index < next.base);
        let is_live = (self.lowest_live(offset)..=self.rules.generation).contains(&generation);
        (is_later && is_ours && is_live && stored.header.term >= self.found.last_term)
            .then_some(stored)
    }

    /// Records the entries before `gap` as damaged. The header of the first one may still be
    /// intact, and then tells its term.
    fn pass(&mut self, gap: &Gap, bad: &BadRecord) -> Result<(), Damage> {
        let mut first = self.damage(bad);
        if first.term.is_some_and(|term| term > gap.term_most) {
            (first.term, first.kind) = (None, None); // The header belongs to another entry.
        }
        let term_falls = gap.term_most < self.found.last_term;
        // All of them were stored after this place, in this segment.
        let room = self.bytes.end().saturating_sub(first.offset) / format::stored_bytes(0);
        let count = gap.index.saturating_sub(first.index);
        let is_outside = gap.offset > self.bytes.end();
        if count == 0 || count > room || is_outside || term_falls {
            // The control file or the next segment names a place that cannot be reached from these
            // records.
            return Err(first);
        }
        let offset = u32::try_from(self.found.end).expect("a segment is shorter than 4 GiB");
        let unreadable = self.unreadable_in(self.found.end..gap.offset);
        let fault = unreadable.unwrap_or(bad.fault);
        for index in first.index..gap.index {
            let named = (index == first.index).then_some(first);
            let last_term = gap.last_term.filter(|_| index + 1 == gap.index);
            let term = named.and_then(|named| named.term).or(last_term);
            self.found.terms.push_run(index..index + 1, term);
            self.found.last_term = term.unwrap_or(self.found.last_term);
            self.found.offsets.push(offset);
            self.found.faulty.push(Damage {
                index,
                term,
                kind: named.and_then(|named| named.kind),
                fault,
                ..first
            });
        }
        self.found.end = gap.offset;
        Ok(())
    }

    /// The first unreadable place in `range`, as a fault.
    fn unreadable_in(&self, range: Range<u64>) -> Option<Fault> {
        let touches = |part: &&Range<u64>| part.start < range.end && part.end > range.start;
        let part = self.rules.unreadable.iter().find(touches);
        part.map(|_| Fault::new(Check::Unreadable, 0u32, EIO.unsigned_abs()))
    }

    /// Checks that nothing after the end is unreadable. The log ends where there is no later
    /// record, and an unreadable one could be just that.
    fn check_end_is_readable(&self) -> Result<(), Damage> {
        let behind = self.found.end..self.bytes.end();
        match self.unreadable_in(behind) {
            Some(fault) => Err(self.damage(&BadRecord::unnamed(fault))),
            None => Ok(()),
        }
    }

    /// The first place from `offset` on that has the fixed bytes of a header. This skips zeros.
    fn next_candidate(&self, mut offset: u64) -> Option<u64> {
        while offset + HEAD_BYTES as u64 <= self.bytes.end() {
            let bytes = self.bytes.at(offset, HEAD_BYTES);
            for head in bytes.windows(HEAD_BYTES).step_by(ALIGN as usize) {
                if head[PREFIX_BYTES + 5] == RECORD_VERSION && head[PREFIX_BYTES + 4] != 0 {
                    return Some(offset);
                }
                offset += ALIGN;
            }
        }
        None
    }

    /// How many bytes were written after the end, as far as that can be told: a recycled segment is
    /// full of old records.
    fn torn_bytes(&self) -> u64 {
        // The footer belongs to the segment and was there from the beginning.
        let end = format::footer_offset(self.bytes.end());
        let before_footer = |offset, least| {
            let mut bytes = self.bytes.at(offset, least);
            bytes.truncate(end.saturating_sub(offset) as usize);
            bytes
        };
        let generation = before_footer(self.found.end, PREFIX_BYTES)
            .first_chunk::<PREFIX_BYTES>()
            .map_or(0, |prefix| Prefix::decode(prefix).generation);
        let is_leftover = generation != self.rules.generation
            && (self.header.recycled || self.decode(self.found.end).is_ok());
        let mut written_to = self.found.end;
        let mut offset = self.found.end;
        while offset < end && !is_leftover {
            let bytes = before_footer(offset, 1);
            if let Some(last) = bytes.iter().rposition(|byte| *byte != 0) {
                written_to = offset + last as u64 + 1;
            }
            offset += bytes.len() as u64;
        }
        written_to - self.found.end
    }

    fn damage(&self, bad: &BadRecord) -> Damage {
        // The index of this place is known even if the record's own header is damaged.
        let index = self.next_index();
        let is_this = |names: &Names| names.index == index && names.term >= self.found.last_term;
        let names = bad.names.filter(is_this);
        Damage {
            offset: self.found.end,
            index,
            term: names.map(|names| names.term),
            kind: names.map(|names| names.kind),
            fault: bad.fault,
        }
    }
}

#[cfg(test)]
mod tests;
