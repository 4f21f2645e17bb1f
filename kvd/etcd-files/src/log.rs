//! Scans the log of a member, to tell whether its database has all data. Nothing is replayed.
//!
//! A segment has frames, and then zeros. A frame has eight bytes with its length, a record, and
//! padding to a multiple of eight. One CRC-32C runs through the records of all segments.

pub(crate) mod messages;

use std::collections::BTreeSet;
use std::io::{BufRead, Read as _};

use bytes::Bytes;
use prost::Message as _;
use serde_json::Value;

use self::messages::{
    Entry, Ids, Inquiry, Mark, MemberChange, Record, Request, SnapFile, Snapshot,
};
use crate::{Result, damaged, require};

const RECORD_BYTES_MAX: u64 = 64 << 20;

/// What the files have told so far.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Log {
    /// The index of the last entry or snapshot.
    pub last_index: u64,
    /// The same, without entries that cannot change the data or the members. etcd 3.4 does not note
    /// those in its database.
    pub last_change: u64,
    /// The voters and learners that it names. An addition counts even if etcd has refused it.
    pub members: BTreeSet<u64>,
    /// Whether keys were written through version 2 of the API. The database lacks them.
    pub has_v2_keys: bool,
    /// The member that has written the log. A removed one is not among the [`members`](Log::members).
    pub own_id: u64,
    /// The index of the `.snap` file.
    snapped: u64,
    crc: Option<u32>,
    /// The changes of members with which the log begins.
    founding: Vec<MemberChange>,
    /// The index of the last snapshot mark.
    marked: u64,
}

/// The members that `etcdutl snapshot restore` was given.
#[derive(Debug, Default)]
pub struct Founders {
    /// The name of the one that the directory is for.
    pub own: String,
    /// `NAME=URL`, as in `--initial-cluster`.
    pub entries: Vec<String>,
}

impl Log {
    /// Begins with the content of the newest `member/snap/*.snap`.
    pub fn after_snap(file: &[u8]) -> Result<Log> {
        let file = SnapFile::decode(file)?;
        require(
            crc32c::crc32c(&file.data) == file.crc,
            "it does not match its checksum",
        )?;
        let snapshot = Snapshot::decode(file.data)?;
        let head = snapshot.head.ok_or_else(|| damaged("it is empty"))?;
        let members = head.members.unwrap_or_default();
        let v2: Value = if snapshot.data.is_empty() {
            Value::Null
        } else {
            serde_json::from_slice(&snapshot.data).map_err(damaged)?
        };
        Ok(Log {
            members: members.voters.into_iter().chain(members.learners).collect(),
            has_v2_keys: v2["Root"]["Children"]["1"]["Children"]
                .as_object()
                .is_some_and(|it| !it.is_empty()),
            snapped: head.index,
            last_change: head.index,
            ..Log::default()
        })
    }

    /// Reads the next `*.wal`, in the order of their names.
    pub fn scan(&mut self, segment: &mut dyn BufRead) -> Result<()> {
        let first = frame(segment)?
            .filter(|it| it.kind == Record::CRC)
            .ok_or_else(|| damaged("its first record is missing"))?;
        let mut crc = self.crc.unwrap_or(first.crc);
        require(crc == first.crc, "it does not follow the segment before it")?;
        while let Some(record) = frame(segment)? {
            crc = crc32c::crc32c_append(crc, &record.data);
            require(crc == record.crc, "a record does not match its checksum")?;
            match record.kind {
                Record::ENTRY => self.take_entry(Entry::decode(record.data)?)?,
                Record::SNAPSHOT => {
                    let Mark { index } = Mark::decode(record.data)?;
                    self.marked = index;
                    self.last_index = self.last_index.max(index);
                    self.last_change = self.last_change.max(index);
                }
                Record::IDS => self.own_id = Ids::decode(record.data)?.member,
                Record::VOTE => {}
                _ => return Err(damaged("a record has an unknown type")),
            }
        }
        self.crc = Some(crc);
        require_zeros(segment)
    }

    /// `None` unless a restore has made the directory, and no etcd has had a leader on it.
    pub fn founders(&self) -> Option<Founders> {
        if [self.last_index, self.marked] != [self.founding.len() as u64; 2] {
            return None;
        }
        let mut founders = Founders::default();
        for change in &self.founding {
            let member: Value = serde_json::from_slice(&change.member).ok()?;
            let name = member["name"].as_str()?;
            for url in member["peerURLs"].as_array()? {
                founders.entries.push(format!("{name}={}", url.as_str()?));
            }
            if change.id == self.own_id {
                name.clone_into(&mut founders.own);
            }
        }
        Some(founders)
    }

    fn take_entry(&mut self, Entry { kind, index, data }: Entry) -> Result<()> {
        self.last_index = index;
        if kind == Entry::MEMBER_CHANGE && index == self.founding.len() as u64 + 1 {
            self.founding.push(MemberChange::decode(data.clone())?);
        }
        if index <= self.snapped {
            return Ok(());
        }
        let is_change = match kind {
            Entry::REQUEST if data.is_empty() => false,
            Entry::REQUEST => {
                let request = Request::decode(data.clone())?;
                self.has_v2_keys |= request.writes_v2_key();
                !request.is_v2() && !Inquiry::decode(data)?.only_reads()
            }
            Entry::MEMBER_CHANGE => {
                let change = MemberChange::decode(data)?;
                match change.kind {
                    MemberChange::REMOVE => self.members.remove(&change.id),
                    MemberChange::UPDATE => false,
                    _ => self.members.insert(change.id),
                };
                // The first entry only names the first founder.
                index > 1
            }
            _ => return Err(damaged("an entry has an unknown type")),
        };
        // An entry replaces all earlier ones from its index on.
        self.last_change = if is_change {
            index
        } else {
            self.last_change.min(index - 1)
        };
        Ok(())
    }
}

/// `None` after the last one.
fn frame(segment: &mut dyn BufRead) -> Result<Option<Record>> {
    if segment.fill_buf()?.is_empty() {
        return Ok(None);
    }
    // The eighth byte tells the padding, which follows from the length.
    let length = bytes::Buf::get_uint_le(&mut take(segment, 8)?, 7);
    if length == 0 {
        return Ok(None);
    }
    require(length <= RECORD_BYTES_MAX, "a record is too long")?;
    let padded = take(segment, length.next_multiple_of(8))?;
    Ok(Some(Record::decode(padded.slice(..length as usize))?))
}

fn take(segment: &mut dyn BufRead, length: u64) -> Result<Bytes> {
    let mut bytes = Vec::with_capacity(length.min(64 << 10) as usize);
    segment.take(length).read_to_end(&mut bytes)?;
    require(bytes.len() as u64 == length, "its last record is cut")?;
    Ok(bytes.into())
}

fn require_zeros(segment: &mut dyn BufRead) -> Result<()> {
    static ZEROS: [u8; 4096] = [0; 4096];
    loop {
        let rest = segment.fill_buf()?;
        require(
            rest.chunks(ZEROS.len()).all(|it| ZEROS.starts_with(it)),
            "it has a hole",
        )?;
        match rest.len() {
            0 => return Ok(()),
            bytes => segment.consume(bytes),
        }
    }
}
