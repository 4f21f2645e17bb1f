//! A small file in the data directory with what a node knows of other members. No safety depends
//! on it, so it is written in the background, and a failure is only logged.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use kvd_api::codec;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use super::data_fs::DataFs;

const VERSION: u8 = 1;

/// Has a `T` for some ids of members.
pub(crate) struct HintFile<T>(watch::Sender<BTreeMap<u64, T>>);

impl<T: Clone + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static> HintFile<T> {
    /// Reads the file, and starts the task that writes it.
    pub(crate) fn open(fs: &DataFs, name: &'static str) -> (HintFile<T>, BTreeMap<u64, T>) {
        let read = match std::fs::read(fs.path().join(name)) {
            Ok(bytes) => codec::decode(VERSION, &bytes).map_err(io::Error::other),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(BTreeMap::new()),
            Err(error) => Err(error),
        };
        let read = read.inspect_err(|error| tracing::warn!(%error, "file {name} not read"));
        let hints = read.unwrap_or_default();
        let (changes, changed) = watch::channel(hints.clone());
        tokio::spawn(keep(fs.clone(), name, changed));
        (HintFile(changes), hints)
    }

    /// Has the hints written if they have changed.
    pub(crate) fn note(&self, hints: &BTreeMap<u64, T>) {
        if *self.0.borrow() != *hints {
            self.0.send_replace(hints.clone());
        }
    }
}

async fn keep(fs: DataFs, name: &'static str, mut changed: watch::Receiver<impl Serialize>) {
    while changed.changed().await.is_ok() {
        let bytes = codec::encode(VERSION, &*changed.borrow_and_update());
        let fs = fs.clone();
        let write = move || {
            let file = fs.checked_path()?.join(name);
            kvd_client::durable_file::replace(&file, &bytes, 0o600)
        };
        let written = tokio::task::spawn_blocking(write).await;
        if let Err(error) = written.expect("writing a file does not panic") {
            tracing::warn!(%error, "file {name} not written");
        }
    }
}
