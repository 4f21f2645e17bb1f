//! Keeps the reasons why members were refused in a file, so that `status` shows them after a
//! restart too. A refused node has ended, and cannot say it again.
//!
//! The file only explains. What keeps a directory out is in the identity.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;

use kvd_api::codec;
use tokio::sync::watch;

use crate::node::data_fs::DataFs;
use kvd_core::peers::lineage::Lacks;
use kvd_core::storage::data_dir::REFUSALS;

/// Version of the file.
const VERSION: u8 = 1;

/// What the directory of each refused member lacks.
type Refusals = BTreeMap<u64, Lacks>;

/// The file of a running node.
pub(crate) struct RefusalsFile(watch::Sender<Refusals>);

impl RefusalsFile {
    /// Reads the file, and starts the task that writes it.
    pub(crate) fn open(fs: &DataFs) -> (RefusalsFile, Refusals) {
        let file = fs.path().join(REFUSALS);
        let refusals = read(&file).unwrap_or_else(|error| {
            tracing::warn!(file = %file.display(), %error, "refused members not read");
            Refusals::new()
        });
        let (changes, changed) = watch::channel(refusals.clone());
        tokio::spawn(keep(fs.clone(), changed));
        (RefusalsFile(changes), refusals)
    }

    /// Writes the refusals in the background if they have changed.
    pub(crate) fn note(&self, refusals: &Refusals) {
        if *self.0.borrow() != *refusals {
            self.0.send_replace(refusals.clone());
        }
    }
}

fn read(file: &Path) -> io::Result<Refusals> {
    match std::fs::read(file) {
        Ok(bytes) => codec::decode(VERSION, &bytes).map_err(io::Error::other),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Refusals::new()),
        Err(error) => Err(error),
    }
}

async fn keep(fs: DataFs, mut changed: watch::Receiver<Refusals>) {
    while changed.changed().await.is_ok() {
        let bytes = codec::encode(VERSION, &*changed.borrow_and_update());
        let fs = fs.clone();
        let write = move || {
            let file = fs.checked_path()?.join(REFUSALS);
            kvd_client::durable_file::replace(&file, &bytes, 0o600)
        };
        let written = tokio::task::spawn_blocking(write).await;
        if let Err(error) = written.expect("writing a file does not panic") {
            tracing::warn!(%error, "refused members not saved");
        }
    }
}
