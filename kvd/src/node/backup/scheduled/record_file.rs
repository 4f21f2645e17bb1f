//! Keeps the [`Record`] of the scheduled backups in the data directory. The folder of the backups
//! is no place for it, because that may be what fails.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use kvd_client::durable_file;
use serde::{Deserialize, Serialize};

use super::schedule::Record;
use kvd_core::storage::data_dir::BACKUPS;

#[derive(Serialize, Deserialize)]
#[serde(tag = "version")]
enum Versioned {
    #[serde(rename = "1")]
    First(Record),
}

pub(super) struct RecordFile {
    file: PathBuf,
    /// What the file holds.
    stored: Record,
    is_failing: bool,
}

impl RecordFile {
    /// A record that cannot be read counts as a failure, because it may have held one.
    pub(super) fn open(data: &Path) -> RecordFile {
        let file = data.join(BACKUPS);
        let stored = read(&file).unwrap_or_else(|error| {
            let mut record = Record::default();
            record.failure = Some(format!("{}: {error}", file.display()));
            record
        });
        RecordFile {
            file,
            stored,
            is_failing: false,
        }
    }

    pub(super) fn stored(&self) -> &Record {
        &self.stored
    }

    /// Backups go on if this fails, because a full data disk is when they are needed most.
    pub(super) fn store(&mut self, record: &Record) {
        if *record == self.stored {
            return;
        }
        let text = serde_json::to_vec(&Versioned::First(record.clone()));
        let text = text.expect("a record has only texts and lists");
        let written = durable_file::replace(&self.file, &text, 0o600);
        let was_failing = std::mem::replace(&mut self.is_failing, written.is_err());
        match written {
            Ok(()) => self.stored = record.clone(),
            Err(_) if was_failing => {}
            Err(error) => {
                let file = self.file.display();
                tracing::warn!(%file, %error, "a restart would forget which backups have failed");
            }
        }
    }
}

fn read(file: &Path) -> io::Result<Record> {
    let text = match std::fs::read(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Record::default()),
        read => read?,
    };
    let Versioned::First(record) = serde_json::from_slice(&text)?;
    Ok(record)
}
