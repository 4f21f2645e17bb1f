//! A segmented write-ahead log that tells a torn write from corruption.
//!
//! The log holds numbered entries, each with a term, for a consensus protocol such as Raft, and
//! that protocol's term and vote. It knows no network and no state machine, and starts a thread
//! only for a [`PreparerThread`].
//!
//! # Segments
//!
//! ```text
//! segment-0000000000000002                            fixed size, allocated and zeroed before use
//! |0           |4096                                                                        |end
//! | header     | record | record | record | ........ zeros, or old ........ | index | footer  |
//! | nonce,     |                 ^        ^                                 | when  | with a  |
//! | first index|                 |        end, published to readers         | full  | copy of |
//! | generation |                 watermark, stored in `control`:            |       | the     |
//! |            |                 a completed sync covered all before it     |       | header  |
//!
//! A record:
//! | synced_to | bind | generation | length  kind  term  index  checksums | payload ... |
//! | local prefix, binds the       | entry record, sent and stored unchanged             |
//! | record to its place           |                                                     |
//! ```
//!
//! Records are written with `pwrite` and `fdatasync` into blocks that were zeroed before, so that a
//! sync writes no metadata, and are read through a read-only mapping. [`Wal::zero_on_demand`] saves
//! those zeros under load. The directory also holds
//! `control` (watermark, generation, cut and floor in two slots), `hard-state` (term and vote, in
//! two copies), `lock`, `repair-N` if damaged entries were repaired, and `snapshot` after
//! [`Wal::save_snapshot`].
//!
//! # What is durable
//!
//! - Entries: when [`Wal::sync`] returns. [`Wal::append`] alone promises nothing.
//! - Term and vote: when [`Wal::set_hard_state`] returns, in two copies.
//! - A truncation, purge, reset, repair or snapshot: when the call returns.
//! - Everything that [`Wal::open`] reports. It writes again what may have been in memory only.
//!
//! # Torn writes and corruption
//!
//! The log drops bytes only if no completed sync covered them. This is a torn tail, and
//! [`Opened::tail`] reports it. All other damage is corruption. [`Opened::faulty`] lists the
//! damaged entries with file, offset, and the expected and the found value; the rest of the log
//! stays readable. [`Wal::repair`] replaces a damaged entry by a copy from a peer.
//!
//! Segments with an index are not read when the log is opened. Damage in them is reported by the
//! read that meets it, or by [`Reader::scrub`], which reads through the log at the caller's pace.
//!
//! One combination cannot be told from a torn tail: a power cut within 50 ms of the last append
//! (before [`Wal::flush_control`]) *together with* damage of exactly the last group written before
//! it.
//!
//! After the first failed write or sync every call returns [`WalError::Poisoned`]. A full disk, or
//! a directory that has reached [`Options::max_bytes`], is harmless: the call returns
//! [`WalError::NoSpace`] and has changed nothing.
//!
//! # Example
//!
//! ```
//! use raft_log::{Binding, Options, OsFs, Wal};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! let binding = Binding { cluster: 0x00c0_ffee, node: 1 };
//! let options = Options { segment_bytes: 1 << 20, max_bytes: 16 << 20, ..Options::default() };
//!
//! let (mut wal, _) = Wal::open_or_create(&OsFs, &dir, binding, options.clone())?;
//! wal.set_hard_state(1, Some(1))?;
//! let payload = b"set x 1";
//! wal.append_payload(payload)?;
//! wal.sync()?; // from here on entry 1 may be acknowledged
//! wal.close()?;
//!
//! let (wal, opened) = Wal::open_or_create(&OsFs, &dir, binding, options)?;
//! assert_eq!((opened.term, opened.vote, opened.last_index), (1, Some(1), 1));
//! for entry in wal.reader().replay(..) {
//!     assert_eq!(&entry?.payload[..], payload);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Threads
//!
//! [`Wal`] belongs to one thread, which may block in a sync. [`Reader`] can be cloned and used on
//! any thread. A [`Preparer`] on a third thread, or the ready-made [`PreparerThread`], keeps a
//! spare segment ready, so that no append waits for an allocation, and gives full segments their
//! index; [`Wal::prepared_bytes`] returns how much can be appended without a new segment.
//!
//! A [`Group`] shares the log between many threads. Each of them appends and returns when its
//! entries are durable, and threads that append at the same time share one sync.
//!
//! # Unsafe code
//!
//! Only `mmap.rs` contains unsafe code: it copies bytes out of a mapping, and handles the case that
//! this fails. If the medium fails under a mapped page, the kernel sends SIGBUS. A program that has
//! called [`exit_on_unreadable_pages`] then ends with exit code 74 and the name of the file.
//! Recovery reads with `pread`, where the same failure is an error.
#![deny(unsafe_code)]
#![warn(clippy::wildcard_enum_match_arm)]

mod control;
mod crc;
mod dir;
mod error;
mod format;
pub mod fs;
mod group;
mod hard_state;
pub mod mirrored;
mod mmap;
mod options;
mod pending;
mod pieces;
mod preparer_thread;
pub mod print;
mod reader;
pub mod record;
mod recovery;
mod repair_files;
mod replay;
mod scrub;
mod seal;
mod segment;
mod terms;
mod view;
mod wal;
mod zeros;

pub use error::{
    Corruption, CreateError, IoFault, MirroredFileError, OpenError, ReadError, SnapshotError,
    WalError,
};
pub use format::{Check, Snapshot};
pub use fs::{Fs, OsFs};
pub use group::{Group, GroupError, GroupOptions};
pub use mirrored::{MirroredFile, Report};
pub use mmap::exit_on_unreadable_pages;
pub use options::{Binding, Options, OptionsError, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};
pub use preparer_thread::PreparerThread;
pub use reader::{Held, Reader, StoredEntry};
pub use replay::Replay;
pub use scrub::{Scrub, Scrubbed};
pub use segment::Preparer;
pub use terms::Terms;
pub use wal::{Depth, EntryRef, FaultyEntry, Inspection, Opened, SegmentInfo, Tail, Wal, inspect};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
