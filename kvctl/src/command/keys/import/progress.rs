//! Remembers how far the import of a file has come, for `--resume`.
//!
//! The record is in the directory `imports` beside the contexts. It is named after the cluster and a
//! checksum of the pairs, so a file that was edited or is read with other options begins anew. It
//! may be behind the cluster: writing the same pairs again in their order gives the same values.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use kvd_api::wording::counted;
use kvd_client::durable_file;

use super::report::FileReport;
use crate::connect::contexts_file;
use crate::fault::Fault;
use crate::output::Printer;

/// The work that is repeated at most after `kvctl` was killed.
const STORE_EVERY: Duration = Duration::from_secs(1);

pub(super) struct Progress {
    /// `None` if nothing can be remembered.
    file: Option<PathBuf>,
    /// The pairs that an earlier import has written.
    pub(super) skipped: u64,
    stored_at: Instant,
    printer: Printer,
}

impl Progress {
    /// Remembers nothing, as for a pipe.
    pub(super) fn none(printer: Printer) -> Progress {
        Progress {
            file: None,
            skipped: 0,
            stored_at: Instant::now(),
            printer,
        }
    }

    pub(super) fn of(cluster: u32, report: &FileReport, printer: Printer) -> Progress {
        let name = format!("{cluster:08x}-{:08x}-{}", report.checksum, report.keys);
        let file = contexts_file()
            .ok()
            .map(|it| it.with_file_name("imports").join(name));
        Progress {
            file,
            ..Progress::none(printer)
        }
    }

    /// Reads how many pairs can be skipped.
    pub(super) fn resume(&mut self) -> Result<(), Fault> {
        let Some(file) = self.file.as_ref().filter(|file| file.exists()) else {
            self.printer
                .note("note: no import of these pairs was interrupted; beginning with the first");
            return Ok(());
        };
        let read = fs::read_to_string(file).and_then(|text| text.parse().map_err(io::Error::other));
        self.skipped =
            read.map_err(|error| Fault::usage(format!("{}: {error}", file.display())))?;
        self.printer.note(format_args!(
            "skipping {} written before",
            counted(self.skipped, "key")
        ));
        Ok(())
    }

    pub(super) fn is_kept(&self) -> bool {
        self.file.is_some()
    }

    pub(super) fn maybe_store(&mut self, written: u64) {
        if self.stored_at.elapsed() >= STORE_EVERY {
            self.store(written);
        }
    }

    /// The import goes on if this fails, for example in a read-only home.
    pub(super) fn store(&mut self, written: u64) {
        let Some(file) = &self.file else { return };
        self.stored_at = Instant::now();
        let text = (self.skipped + written).to_string();
        let made = file.parent().map_or(Ok(()), fs::create_dir_all);
        if let Err(error) = made.and_then(|()| durable_file::replace(file, text.as_bytes(), 0o600))
        {
            self.printer.note(format_args!(
                "note: --resume will not work: {}: {error}",
                file.display()
            ));
            self.file = None;
        }
    }

    /// The import is complete.
    pub(super) fn remove(&self) {
        if let Some(file) = &self.file
            && let Err(error) = fs::remove_file(file)
            && error.kind() != ErrorKind::NotFound
        {
            self.printer
                .note(format_args!("note: {}: {error}", file.display()));
        }
    }
}
