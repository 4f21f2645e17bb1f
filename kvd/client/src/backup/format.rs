//! The format of backup files.

use std::ops::Range;

use kvd_api::etcd;
use kvd_api::wording::counted;
use serde::{Deserialize, Serialize};

use kvd_store::snapshot::{SnapshotError, SnapshotHeader, SnapshotScan, SnapshotSummary};

/// The first bytes of every backup.
const MAGIC: [u8; 8] = *b"KVDBACK\0";
/// Version of the prelude and the header.
const VERSION: u32 = 1;
/// The prelude: magic, version, length and CRC.
const PRELUDE_BYTES: usize = 20;
/// The largest header.
const HEADER_BYTES_MAX: usize = 4096;
/// The ending of a backup that was taken through etcd's API.
const BLOCK_BYTES: u64 = 512;
const CHECKSUM_BYTES: u64 = 32;

/// What the file contains beside the snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupHeader {
    /// Name of the cluster.
    pub cluster_name: String,
    /// Name of the node that produced the backup.
    pub node: String,
    /// The time on the clock of that node, in milliseconds since 1970.
    pub made_unix_ms: u64,
    /// Version of the program of that node.
    pub program: String,
    /// Number of keys, for showing the progress.
    pub keys: u64,
}

impl BackupHeader {
    /// Encodes the part of the file before the snapshot.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let header = kvd_api::codec::extend(Vec::new(), self);
        let length = u32::try_from(header.len()).expect("names are short");
        let mut bytes = MAGIC.to_vec();
        bytes.extend(VERSION.to_le_bytes());
        bytes.extend(length.to_le_bytes());
        bytes.extend(crc(&bytes, &header).to_le_bytes());
        bytes.extend(header);
        bytes
    }
}

fn crc(prelude: &[u8], header: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(prelude);
    crc.update(header);
    crc.finalize()
}

/// Why a file is not a complete backup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The file does not begin like a backup.
    #[error("not a backup: {}", match packing_of(.found) {
        Some(packing) => format!("it is compressed with {packing}; unpack it into a file first"),
        None => format!("it begins with {:02x?}", .found),
    })]
    NotABackup {
        /// The first bytes of the file.
        found: Vec<u8>,
    },
    /// The backup was produced by a newer program.
    #[error("backup format version {found}, this program knows {known}")]
    NewerVersion {
        /// The version in the file.
        found: u32,
        /// The newest version that this program reads.
        known: u32,
    },
    /// The header is invalid, or does not match its checksum.
    #[error("its header is damaged")]
    Header,
    /// The file ends within the header.
    #[error("{}", match .bytes {
        0 => "the file is empty".to_owned(),
        bytes => format!("truncated after {}", counted(bytes, "byte")),
    })]
    Truncated {
        /// The length of the file.
        bytes: u64,
    },
    /// The snapshot is damaged, truncated or newer.
    #[error("{error} (the state in it begins at byte {begins})")]
    Snapshot {
        /// The start of the snapshot in the file. Offsets in `error` are relative to it.
        begins: u64,
        /// What is wrong with the snapshot.
        error: SnapshotError,
    },
    /// The file is a snapshot of etcd.
    #[error("not a backup; {}", etcd::SNAPSHOT_ADVICE)]
    EtcdSnapshot,
}

/// The program that makes files which begin with these bytes.
fn packing_of(start: &[u8]) -> Option<&'static str> {
    match start {
        [0x1f, 0x8b, ..] => Some("gzip"),
        [0xfd, b'7', b'z', b'X', b'Z', ..] => Some("xz"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Some("zstd"),
        [b'B', b'Z', b'h', ..] => Some("bzip2"),
        [b'P', b'K', 3, 4, ..] => Some("zip"),
        _ => None,
    }
}

impl BackupError {
    /// Whether a newer program can read the backup.
    #[must_use]
    pub fn is_newer(&self) -> bool {
        let newer = |error: &SnapshotError| {
            matches!(
                error,
                SnapshotError::NewerVersion { .. } | SnapshotError::UnknownHash { .. }
            )
        };
        matches!(self, BackupError::NewerVersion { .. })
            || matches!(self, BackupError::Snapshot { error, .. } if newer(error))
    }
}

/// Separates the header from the snapshot.
#[derive(Debug, Default)]
pub struct Front {
    buffer: Vec<u8>,
    header: Option<BackupHeader>,
    /// The bytes that were fed.
    fed: u64,
    /// The length of the snapshot, once bytes have followed it.
    ended: Option<u64>,
}

impl Front {
    /// Takes the next bytes, and passes those of the snapshot to its reader.
    ///
    /// A backup that was taken through etcd's API goes on with zeros up to a multiple of 512 bytes,
    /// and 32 bytes of SHA-256. These are skipped: the snapshot has checksums of its own.
    ///
    /// # Errors
    /// The bytes up to here are not a valid backup.
    pub fn feed(
        &mut self,
        bytes: &[u8],
        read: impl FnOnce(&[u8]) -> Result<(), SnapshotError>,
    ) -> Result<(), BackupError> {
        let first = self.fed;
        self.fed += bytes.len() as u64;
        let offset = match read(self.push(bytes)?) {
            Err(SnapshotError::TrailingBytes { offset }) => *self.ended.insert(offset),
            read => return read.map_err(|error| self.snapshot_error(error)),
        };
        let zeros = self.filling(offset);
        let mut placed = bytes.iter().zip(first..);
        let is_filled = placed.all(|(byte, at)| *byte == 0 || !zeros.contains(&at));
        if is_filled && self.fed <= zeros.end + CHECKSUM_BYTES {
            Ok(())
        } else {
            Err(self.snapshot_error(SnapshotError::TrailingBytes { offset }))
        }
    }

    /// Where the zeros after a snapshot of this length lie in the file.
    fn filling(&self, snapshot_bytes: u64) -> Range<u64> {
        let end = self.buffer.len() as u64 + snapshot_bytes;
        end..end.next_multiple_of(BLOCK_BYTES)
    }

    /// Takes the next bytes, and returns those that belong to the snapshot.
    ///
    /// # Errors
    /// The file does not begin like a backup.
    pub fn push<'a>(&mut self, mut bytes: &'a [u8]) -> Result<&'a [u8], BackupError> {
        while self.header.is_none() && !bytes.is_empty() {
            let wanted = self.wanted()? - self.buffer.len();
            let (taken, rest) = bytes.split_at(wanted.min(bytes.len()));
            self.buffer.extend_from_slice(taken);
            bytes = rest;
            if self.buffer.len() > PRELUDE_BYTES && self.buffer.len() == self.wanted()? {
                self.header = Some(self.decode()?);
            }
        }
        Ok(bytes)
    }

    /// The header, once it has been read.
    #[must_use]
    pub fn header(&self) -> Option<&BackupHeader> {
        self.header.as_ref()
    }

    /// Returns the header and the start of the snapshot.
    ///
    /// # Errors
    /// The file ends before the snapshot, or has other bytes after it than `feed` allows.
    pub fn finish(self) -> Result<(BackupHeader, u64), BackupError> {
        let is_whole = |offset: &u64| self.fed == self.filling(*offset).end + CHECKSUM_BYTES;
        if let Some(offset) = self.ended.filter(|offset| !is_whole(offset)) {
            return Err(self.snapshot_error(SnapshotError::TrailingBytes { offset }));
        }
        let bytes = self.buffer.len() as u64;
        match self.header {
            Some(header) => Ok((header, bytes)),
            None if self.buffer.starts_with(&MAGIC) || MAGIC.starts_with(&self.buffer) => {
                Err(BackupError::Truncated { bytes })
            }
            None => Err(BackupError::NotABackup { found: self.buffer }),
        }
    }

    /// Converts an error of the snapshot.
    #[must_use]
    pub fn snapshot_error(&self, error: SnapshotError) -> BackupError {
        let begins = self.buffer.len() as u64;
        BackupError::Snapshot { begins, error }
    }

    fn word(&self, at: usize) -> u32 {
        let bytes = self.buffer[at..at + 4].try_into();
        u32::from_le_bytes(bytes.expect("four bytes"))
    }

    /// The number of bytes before the snapshot, as far as it is known.
    fn wanted(&self) -> Result<usize, BackupError> {
        if self.buffer.len() < PRELUDE_BYTES {
            return Ok(PRELUDE_BYTES);
        }
        if etcd::is_snapshot(&self.buffer) {
            return Err(BackupError::EtcdSnapshot);
        }
        if self.buffer[..8] != MAGIC {
            let found = self.buffer[..8].to_vec();
            return Err(BackupError::NotABackup { found });
        }
        // The position of the version never changes, so that every program can report a newer one.
        let found = self.word(8);
        if found > VERSION {
            let known = VERSION;
            return Err(BackupError::NewerVersion { found, known });
        }
        match self.word(12) as usize {
            length @ 1..=HEADER_BYTES_MAX => Ok(PRELUDE_BYTES + length),
            _ => Err(BackupError::Header),
        }
    }

    fn decode(&self) -> Result<BackupHeader, BackupError> {
        let (prelude, header) = self.buffer.split_at(PRELUDE_BYTES);
        if crc(&prelude[..16], header) != self.word(16) {
            return Err(BackupError::Header);
        }
        match postcard::take_from_bytes(header) {
            Ok((header, [])) => Ok(header),
            Ok(_) | Err(_) => Err(BackupError::Header),
        }
    }
}

/// Checks the bytes of a backup and counts its contents, with little memory.
#[derive(Debug, Default)]
pub struct BackupScan {
    front: Front,
    snapshot: SnapshotScan,
    bytes: u64,
}

/// The contents of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupSummary {
    /// The cluster, the node and the time.
    pub header: BackupHeader,
    /// The contents of the snapshot.
    pub snapshot: SnapshotSummary,
    /// The length of the file in bytes.
    pub bytes: u64,
}

impl BackupScan {
    /// Takes the next bytes.
    ///
    /// # Errors
    /// The bytes up to here are not a valid backup.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), BackupError> {
        self.bytes += bytes.len() as u64;
        self.front.feed(bytes, |state| self.snapshot.push(state))
    }

    /// The header of the snapshot, with the id of the cluster, once it has been read.
    #[must_use]
    pub fn snapshot_header(&self) -> Option<&SnapshotHeader> {
        self.snapshot.header()
    }

    /// The number of keys that were read so far, and the total once the header has been read.
    #[must_use]
    pub fn keys(&self) -> (u64, Option<u64>) {
        let all = self.front.header().map(|header| header.keys);
        (self.snapshot.keys(), all)
    }

    /// Returns the contents.
    ///
    /// # Errors
    /// The backup is incomplete.
    pub fn finish(self) -> Result<BackupSummary, BackupError> {
        let (header, begins) = self.front.finish()?;
        let snapshot = self.snapshot.finish();
        Ok(BackupSummary {
            header,
            snapshot: snapshot.map_err(|error| BackupError::Snapshot { begins, error })?,
            bytes: self.bytes,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvd_api::golden;
    use kvd_api::limits::StoreLimits;
    use kvd_store::{SnapshotContext, SnapshotWriter, Store};

    fn header() -> BackupHeader {
        BackupHeader {
            cluster_name: "prod".into(),
            node: "n1".into(),
            made_unix_ms: 1_797_000_000_000,
            program: "0.1.0".into(),
            keys: 0,
        }
    }

    fn backup() -> Vec<u8> {
        let context = SnapshotContext {
            term: 7,
            configuration: "n1".into(),
            configuration_index: 1,
            members: Vec::new(),
            cluster: 0xc0ff_ee42,
            cluster_version: 1,
        };
        let snapshot = SnapshotWriter::new(Store::new(StoreLimits::default()), context);
        header()
            .encode()
            .into_iter()
            .chain(snapshot.flatten())
            .collect()
    }

    fn scan(bytes: &[u8]) -> Result<BackupSummary, BackupError> {
        let mut scan = BackupScan::default();
        scan.push(bytes)?;
        scan.finish()
    }

    #[test]
    fn golden_bytes() {
        golden::check(
            concat!(env!("CARGO_MANIFEST_DIR"), "/src/golden/backup.txt"),
            &[("empty".into(), backup())],
        );
    }

    #[test]
    fn backup_is_read_in_pieces_of_any_size() {
        let bytes = backup();
        let whole = scan(&bytes).unwrap();
        assert_eq!(
            (&whole.header, whole.bytes),
            (&header(), bytes.len() as u64)
        );
        for size in [1, 7, 19, 20, 21, 50] {
            let mut scan = BackupScan::default();
            bytes
                .chunks(size)
                .for_each(|piece| scan.push(piece).unwrap());
            assert_eq!(scan.finish().as_ref(), Ok(&whole), "pieces of {size}");
        }
    }

    #[test]
    fn every_changed_byte_and_every_cut_is_noticed() {
        let bytes = backup();
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert!(scan(&changed).is_err(), "byte {at}");
            assert!(scan(&bytes[..at]).is_err(), "cut at {at}");
        }
        assert!(scan(&[&bytes[..], b"x"].concat()).is_err());
    }

    #[test]
    fn newer_backup_is_named_and_not_called_damaged() {
        let mut newer = backup();
        newer[8] = 2;
        let error = scan(&newer).unwrap_err();
        assert_eq!(error, BackupError::NewerVersion { found: 2, known: 1 });
        assert!(error.is_newer());
        let other = scan(b"color\tred\nsize\tlarge\n").unwrap_err();
        assert!(matches!(other, BackupError::NotABackup { .. }), "{other}");
    }
}
