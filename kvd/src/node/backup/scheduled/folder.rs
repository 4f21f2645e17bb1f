//! The folder of the scheduled backups, which other nodes and clusters may share.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;

use kvd_api::protocol::Consistency;
use kvd_client::backup::{BackupScan, save};
use kvd_client::client::Client;
use raft_log::fs::{Fs as _, OsFs};
use tokio::sync::mpsc;

use crate::config::unit::format_bytes;
use crate::node::backup::series::{Backup, Series};

/// The beginning of a backup is read in pieces of this size.
const READ_BYTES: usize = 4096;

pub(super) struct Folder<'a> {
    pub(super) dir: &'a Path,
    pub(super) series: &'a Series,
    /// `log.reserve_bytes`
    pub(super) reserve_bytes: u64,
}

impl Folder<'_> {
    /// Makes the folder, and returns the names in it. Unfinished backups are removed, because they
    /// may be what fills the disk.
    pub(super) fn prepare(&self) -> Result<Vec<String>, String> {
        fs::create_dir_all(self.dir).map_err(|error| self.failure(&error))?;
        let names = self.names()?;
        let is_left_over = |name: &&String| {
            let is_own = |planned| self.series.has_id(planned) || self.own_index(name).is_some();
            self.series.unfinished(name).is_some_and(is_own)
        };
        self.remove(names.iter().filter(is_left_over))?;
        Ok(names)
    }

    /// The backups of the series.
    pub(super) fn backups(&self) -> Result<Vec<Backup>, String> {
        let backup = |name: String| {
            let (made, index) = (self.series.made(&name)?, self.own_index(&name)?);
            Some(Backup { name, made, index })
        };
        Ok(self.names()?.into_iter().filter_map(backup).collect())
    }

    pub(super) fn remove<'n>(&self, names: impl Iterator<Item = &'n String>) -> Result<(), String> {
        for file in names.map(|name| self.dir.join(name)) {
            match fs::remove_file(&file) {
                Ok(()) => tracing::info!(file = %file.display(), "old backup removed"),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(format!("old backup {}: {error}", file.display())),
            }
        }
        Ok(())
    }

    /// Saves a backup, unless it would take from the reserve of the disk. Its size is not known in
    /// advance, so the room is checked after each piece.
    pub(super) async fn save(&self, client: &Client, name: &str) -> Result<(), String> {
        self.check_room()?;
        let file = self.dir.join(name);
        let (refuse, mut refused) = mpsc::unbounded_channel();
        let check = |_| {
            if let Err(why) = self.check_room() {
                refuse.send(why).expect("the receiver outlives the backup");
            }
        };
        let summary = tokio::select! {
            biased;
            Some(why) = refused.recv() => return Err(why),
            saved = save(client, Consistency::Linearizable, &file, false, check) => saved,
        };
        let summary = summary.map_err(|error| error.to_string())?;
        if let Ok(why) = refused.try_recv() {
            // The last piece was too much.
            fs::remove_file(&file).map_err(|error| format!("{}: {error}", file.display()))?;
            return Err(why);
        }
        let (keys, bytes) = (summary.snapshot.keys, summary.bytes);
        tracing::info!(file = %file.display(), keys, bytes, "backup written");
        Ok(())
    }

    fn check_room(&self) -> Result<(), String> {
        let free = OsFs.available_bytes(self.dir);
        if free.map_err(|error| self.failure(&error))? >= self.reserve_bytes {
            return Ok(());
        }
        Err(format!(
            "{}: no space for a backup beside log.reserve_bytes ({})",
            self.dir.display(),
            format_bytes(self.reserve_bytes)
        ))
    }

    fn names(&self) -> Result<Vec<String>, String> {
        let entries = fs::read_dir(self.dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries.map_err(|error| self.failure(&error))?;
        let names = entries.iter().map(fs::DirEntry::file_name);
        Ok(names.filter_map(|name| name.into_string().ok()).collect())
    }

    /// The log index of a backup of this cluster. `None` for every other file, and for one whose
    /// beginning cannot be read: nothing is removed on a guess.
    fn own_index(&self, name: &str) -> Option<u64> {
        let path = self.dir.join(name);
        // Opening a pipe would wait for ever.
        let mut file = path.is_file().then(|| File::open(&path))?.ok()?;
        let mut scan = BackupScan::default();
        let mut piece = [0; READ_BYTES];
        loop {
            let bytes = file.read(&mut piece).ok().filter(|bytes| *bytes > 0)?;
            let pushed = scan.push(&piece[..bytes]);
            if let Some(header) = scan.snapshot_header() {
                return (header.cluster == self.series.cluster.0).then_some(header.index);
            }
            pushed.ok()?;
        }
    }

    fn failure(&self, error: &io::Error) -> String {
        format!("{}: {error}", self.dir.display())
    }
}
