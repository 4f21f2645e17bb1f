//! Damages log records (bit rot), and reports to the watchers what a damaged log contained.

use std::path::{Path, PathBuf};

use raft_core::{Entry, LogIndex};
use raft_log::ReadError;
use raft_log::fs::Fs as _;
use rand::RngExt;

use super::World;
use crate::sim::node::{self, CLUSTER, DATA, Process};
use crate::sim::{Place, Us};
use crate::watch::{Log, Violation};

/// Size of a segment's header, before its first record.
const SEGMENT_HEADER_BYTES: usize = 4096;
/// Size of the prefix of each record, which binds it to its position.
const PREFIX_BYTES: usize = 16;

/// Position of a record on the disk.
struct Record {
    file: PathBuf,
    bytes: std::ops::Range<usize>,
    index: u64,
}

impl World {
    /// Stops a process and flips a bit in some records of its log that no other node loses.
    pub(super) fn rot(&mut self, place: Place, records: u64, down_us: Us) -> Result<(), Violation> {
        let machines = self.nodes.len() as u64;
        let is_tampered = self.nodes.iter().any(|node| node.is_tampered);
        if !self.nodes[place].is_live() || !self.is_replicated || is_tampered {
            return Ok(());
        }
        self.has_rotted = true;
        self.kill(place, down_us)?;
        // If the last group is damaged before the watermark behind it is durable, and the power
        // fails, it looks like a torn write. The format cannot distinguish the two.
        let settled = self.nodes[place].settled_index;
        let mut own = self.records(place);
        own.retain(|record| record.index <= settled);
        own.retain(|record| record.index % machines == place as u64);
        for _ in 0..records.min(own.len() as u64) {
            let record = &own[self.rng.random_range(0..own.len())];
            let byte = self.rng.random_range(record.bytes.clone()) as u64;
            let bit = byte * 8 + self.rng.random_range(0..8);
            if self.is_in_front_of_an_own_tail(place, LogIndex(record.index)) {
                continue;
            }
            self.nodes[place].disk.flip_bit(&record.file, bit);
            self.counts.rotted += 1;
            let text = format!("record {} rots", record.index);
            self.timeline.note(self.now, place, &text);
        }
        Ok(())
    }

    /// Whether other logs reach `index`, but none has the entry that follows it here. If the term
    /// of the entry at `index` is lost, this node can neither compare it with theirs nor give it
    /// up. It may then wait for ever if no leader can be elected without it, which is a limit
    /// stated in docs/dev/design/004.
    fn is_in_front_of_an_own_tail(&self, place: Place, index: LogIndex) -> bool {
        let logs = self.watchers.logs();
        let next = LogIndex(index.0 + 1);
        let own = logs.durable(node::id(place));
        let Some(follows) = own.and_then(|log| log.entry(next)) else {
            return false;
        };
        let others = (0..self.nodes.len()).filter(|other| *other != place);
        let others: Vec<&Log> = others
            .filter_map(|other| logs.durable(node::id(other)))
            .collect();
        let reaches = |log: &&Log| log.last() >= index;
        let goes_on = |log: &&Log| log.holds(follows.id());
        others.iter().any(reaches) && !others.iter().any(goes_on)
    }

    /// Whether the log of another machine may still be damaged. Two machines that each lost entries
    /// before others that only they have may wait for each other for ever. This is a limit stated
    /// in docs/dev/design/004, so the simulator avoids it.
    pub(super) fn another_is_damaged(&self, place: Place) -> bool {
        let mut others = (0..self.nodes.len()).filter(|other| *other != place);
        others.any(|other| {
            let status = self.status(other);
            self.nodes[other].in_use && status.is_none_or(|status| status.repair.is_some())
        })
    }

    /// All records in the segments of a node, including truncated ones.
    fn records(&self, place: Place) -> Vec<Record> {
        let disk = &self.nodes[place].disk;
        let dir = kvd_core::storage::data_dir::log_dir(Path::new(DATA));
        let names = disk.list(&dir).unwrap_or_default();
        let segments = names.iter().filter(|name| name.starts_with("segment-"));
        let mut found = Vec::new();
        for file in segments.map(|name| dir.join(name)) {
            let bytes = disk.bytes(&file);
            let mut at = SEGMENT_HEADER_BYTES;
            while let Some(record) = bytes.get(at + PREFIX_BYTES..)
                && let Ok((header, _, used)) = raft_log::record::decode(CLUSTER, record)
            {
                let end = at + PREFIX_BYTES + used;
                found.push(Record {
                    file: file.clone(),
                    bytes: at..end,
                    index: header.index,
                });
                at = end.next_multiple_of(8);
            }
        }
        found
    }

    /// The entries of a log that was just opened. Damaged entries are taken from the watchers'
    /// copy, because the node is still responsible for them.
    pub(super) fn entries_of(&self, place: Place, process: &Process) -> Vec<Entry> {
        let (mut next, last) = (process.reader.first_index(), process.reader.last_index());
        let mut entries = Vec::new();
        while next <= last {
            match process.reader.entries(next..last + 1, u64::MAX) {
                Ok(stored) => {
                    next += stored.len() as u64;
                    let read = kvd_core::storage::open::core_entries(stored);
                    entries.extend(read.expect("written by this program"));
                }
                Err(ReadError::Corrupt(_)) => {
                    entries.push(self.lost_entry(place, LogIndex(next)));
                    next += 1;
                }
                Err(error) => panic!("a log that was just recovered: {error}"),
            }
        }
        entries
    }

    fn lost_entry(&self, place: Place, index: LogIndex) -> Entry {
        let logs = self.watchers.logs();
        let own = logs
            .durable(node::id(place))
            .and_then(|log| log.entry(index));
        let known = own.or_else(|| logs.committed_entry(index));
        known.expect("what rots was there before").clone()
    }
}
