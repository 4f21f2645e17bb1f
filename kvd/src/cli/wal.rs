//! `kvd wal`: prints a log, and changes nothing.

mod commands;
mod script;

use std::io::{BufWriter, ErrorKind, Write};
use std::ops::RangeInclusive;
use std::path::Path;

use crate::cli::commands::{DumpFormat, WalCommand, WalDir};
use crate::exit::{ExitCode, Failure, OUTPUT_CLOSED};
use kvd_api::limits::StoreLimits;
use kvd_client::node_dir;
use kvd_core::storage::data_dir::{log_dir, snapshot_dir};
use kvd_core::storage::open::RecoverError;
use kvd_core::storage::snapshots::{SnapshotDir, SnapshotOptions};
use kvd_store::store::Store;
use raft_log::fs::ReadOnlyFs;
use raft_log::print::{PrintError, What, print_with};
use raft_log::{Depth, Inspection, ReadError, inspect};

use self::script::Script;

/// The log is read in pieces of this size.
const READ_BYTES: u64 = 1 << 20;

type Log = Inspection<ReadOnlyFs>;

pub(crate) fn run(command: WalCommand) -> Result<(), Failure> {
    let (WalDir { dir }, what, format) = match command {
        WalCommand::Inspect(dir) => (dir, What::Inspect, DumpFormat::Json),
        WalCommand::Verify(dir) => (dir, What::Verify, DumpFormat::Json),
        WalCommand::Dump {
            dir,
            from,
            to,
            output,
        } => (dir, What::Dump { from, to }, output),
    };
    if dir.is_file() {
        let what = format!("{} is a file, not a directory", dir.display());
        return Err(Failure::new(ExitCode::StorageIo, what)
            .with_help("give a node's directory, or its data directory: node.data in kvd.toml"));
    }
    let dir = node_dir::data_dir(&dir)?;
    let (data, log) = match log_dir(&dir) {
        log if log.is_dir() => (dir, log),
        _ => (dir.join(".."), dir),
    };
    let out = &mut BufWriter::new(std::io::stdout().lock());
    if let (What::Dump { from, to }, DumpFormat::Txn) = (what, format) {
        let log = inspect(&ReadOnlyFs, &log, Depth::Headers)?;
        return print_script(&data, &log, from..=to, out);
    }
    print_with(&log, what, out, commands::describe).map_err(failure_of)
}

fn print_script(
    data: &Path,
    log: &Log,
    wanted: RangeInclusive<u64>,
    out: &mut impl Write,
) -> Result<(), Failure> {
    let first = log.floor.0 + 1;
    let from = first.max(*wanted.start());
    if (1..first).contains(wanted.start()) {
        tracing::warn!("the log begins with entry {first}: earlier writes are only in a snapshot");
    }
    let store = state_near(data, log, from)?;
    let begin = store.as_ref().map_or(from, |it| it.applied_index() + 1);
    let mut script = Script::new(store, from, log.commit);
    let indexes = begin.min(from)..=log.last_index.min(*wanted.end());
    let printed = print_entries(log, indexes, &mut script, out);
    for warning in script.warnings() {
        tracing::warn!("{warning}");
    }
    printed.map_err(failure_of)
}

fn print_entries(
    log: &Log,
    indexes: RangeInclusive<u64>,
    script: &mut Script,
    out: &mut impl Write,
) -> Result<(), PrintError> {
    let reader = log.reader();
    let (mut next, end) = (*indexes.start(), *indexes.end() + 1);
    let mut damaged = 0;
    while next < end {
        match reader.entries(next..end, READ_BYTES) {
            Ok(entries) => {
                for entry in &entries {
                    out.write_all(script.take(entry).as_bytes())?;
                }
                next += entries.len() as u64;
            }
            Err(ReadError::Corrupt(_)) => {
                out.write_all(script.take_damaged(next).as_bytes())?;
                damaged += 1;
                next += 1;
            }
            Err(error) => return Err(error.into()),
        }
    }
    out.flush()?;
    match damaged {
        0 => Ok(()),
        entries => Err(PrintError::Damaged { entries, copies: 0 }),
    }
}

/// A state to which the log can be applied: the newest one before the entry `from`, or else the
/// oldest one after it.
fn state_near(data: &Path, log: &Log, from: u64) -> Result<Option<Store>, Failure> {
    let empty = (log.floor.0 == 0).then(|| Store::new(StoreLimits::default()));
    let dir = snapshot_dir(data);
    if !dir.is_dir() {
        return Ok(empty);
    }
    let options = SnapshotOptions {
        cluster: log.binding.cluster,
        members: Vec::new(),
        keep: 1,
        reserve_bytes: 0,
        received_bytes_max: 0,
    };
    let snapshots = SnapshotDir::look(&ReadOnlyFs, &dir, options);
    let load = |indexes: RangeInclusive<u64>| {
        let loaded = snapshots.load_newest_of(|id| {
            let (index, term) = (id.index.0, id.term.0);
            let fits = log.floor == (index, term) || log.reader().term(index) == Some(term);
            fits && indexes.contains(&index)
        });
        let newest = loaded.map_err(|error| Failure::from(&error))?.newest;
        Ok::<_, Failure>(newest.map(|(_, store)| store))
    };
    if let Some(before) = load(0..=from - 1)?.or(empty) {
        return Ok(Some(before));
    }
    for snapshot in snapshots.list().map_err(|error| Failure::from(&error))? {
        if let Some(after) = load(from..=snapshot.id.index.0)? {
            return Ok(Some(after));
        }
    }
    Ok(None)
}

fn failure_of(error: PrintError) -> Failure {
    match error {
        PrintError::Open(error) => error.into(),
        PrintError::Read(error) => RecoverError::Read(error).into(),
        PrintError::Output(error) if error.kind() == ErrorKind::BrokenPipe => {
            std::process::exit(OUTPUT_CLOSED)
        }
        PrintError::Output(error) => {
            Failure::new(ExitCode::StorageIo, format!("output: {error}")).caused_by(&error)
        }
        error => Failure::new(ExitCode::DataDamaged, error),
    }
}
