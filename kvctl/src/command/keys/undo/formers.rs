//! Reads the former values from the history, and keeps them in a file while an undo needs several writes.

use std::fmt;
use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use bytes::Bytes;
use kvd_api::codec;
use kvd_api::command::{KeyRange, KeyValue, RangeQuery};
use kvd_api::history::Position;
use kvd_api::past::{Former, FormerQuery};
use kvd_api::protocol::{Consistency, Refusal};
use kvd_client::client::{Client, ClientError};
use kvd_client::{contexts, durable_file};
use serde::{Deserialize, Serialize};

use crate::cli::UndoArgs;
use crate::command::keys::conditional::too_old;
use crate::command::keys::past::FROM_BACKUP;
use crate::command::{argument, shown};
use crate::exit::ExitCode;
use crate::fault::{Fault, NOTHING_WRITTEN};
use crate::moment::Moment;
use crate::output::Printer;

/// The first byte of a saved file. [`Formers`] and a CRC-32 of both follow.
const FILE_VERSION: u8 = 1;

/// What some revisions have changed.
#[derive(Serialize, Deserialize)]
pub(super) struct Formers {
    pub(super) first: u64,
    pub(super) last: u64,
    /// The time of `--to`, in milliseconds since 1970.
    pub(super) unix_ms: Option<u64>,
    pub(super) has_hidden_keys: bool,
    /// With `--to`: the number of keys below the prefix after the last revision.
    count: u64,
    /// In ascending order. Each has what it held before the first revision, and whether it was absent after
    /// the last one.
    pub(super) keys: Vec<Former>,
}

impl Formers {
    pub(super) async fn read(
        client: &Client,
        args: &UndoArgs,
        first: u64,
    ) -> Result<Formers, Fault> {
        let prefix = args.prefix.clone().map(argument);
        let range = prefix.clone().map(KeyRange::Prefix);
        let (last, count) = match range.clone().filter(|_| args.to.is_some()) {
            Some(range) => {
                let query = RangeQuery {
                    count_only: true,
                    ..RangeQuery::new(range)
                };
                let present = client.read(query, Consistency::Linearizable).await?.result;
                // A revision of the future must be refused.
                (present.revision.max(first - 1), present.count)
            }
            None => (first, 0),
        };
        let mut formers = Formers {
            first,
            last,
            unix_ms: args.to.and_then(Moment::unix_ms),
            has_hidden_keys: false,
            count,
            keys: Vec::new(),
        };
        let mut next = Some(Position::at(first));
        while let Some(from) = next {
            let range = range.clone();
            let page = client
                .former(FormerQuery {
                    range,
                    first,
                    last,
                    from,
                })
                .await
                .map_err(refused)?;
            formers.keys.extend(page.changes);
            formers.has_hidden_keys |= page.has_hidden_keys;
            next = page.next;
        }
        // The sort is stable, so the first change of each key stays.
        formers.keys.sort_by(|one, other| one.key.cmp(&other.key));
        formers.keys.dedup_by(|later, kept| {
            let is_same = later.key == kept.key;
            if is_same {
                kept.is_deletion = later.is_deletion;
            }
            is_same
        });
        if args.revision.is_none() || !formers.keys.is_empty() {
            return Ok(formers);
        }
        let what = format!("revision {first} has changed no key");
        Err(match prefix {
            Some(prefix) => Fault::no(format!("{what} below {}", shown(&prefix))),
            None if formers.has_hidden_keys => Fault::new(
                ExitCode::NotAuthorised,
                format!("{what} that this client may read"),
            ),
            None => Fault::no(what),
        })
    }

    /// What has happened to the other keys below the prefix since a first run began: the written keys, and the
    /// number of deleted ones. The history may not have those changes any more.
    pub(super) async fn other_changes_since(
        &self,
        client: &Client,
        args: &UndoArgs,
    ) -> Result<(Vec<Bytes>, u64), Fault> {
        let prefix = args.prefix.clone().map(argument).unwrap_or_default();
        let query = RangeQuery {
            keys_only: true,
            ..RangeQuery::new(KeyRange::Prefix(prefix))
        };
        let mut pages = client.pages(query, Consistency::Linearizable, None);
        let mut written = Vec::new();
        let mut found = self
            .keys
            .iter()
            .filter(|former| !former.is_deletion)
            .count() as u64;
        let is_other = |item: &KeyValue| {
            self.keys
                .binary_search_by(|former| former.key.cmp(&item.key))
                .is_err()
        };
        while let Some(page) = pages.next().await? {
            for item in page.result.items.into_iter().filter(is_other) {
                found += u64::from(item.create_revision <= self.last);
                written.extend((item.mod_revision > self.last).then_some(item.key));
            }
        }
        Ok((written, self.count.saturating_sub(found)))
    }
}

fn refused(error: ClientError) -> Fault {
    match &error {
        ClientError::Refused(Refusal::NoSuchRevision { asked, oldest, .. }) if asked < oldest => {
            let kind = Fault::from(error.clone()).kind().clone();
            Fault::new(
                ExitCode::Refused,
                format!("the changes of revision {asked} are not kept"),
            )
            .with_kind(kind)
            .with_known(format!("the history begins at revision {oldest}"))
            .with_help(FROM_BACKUP)
        }
        ClientError::Refused(refusal) if refusal.is_for_version() => too_old("undo"),
        _ => error.into(),
    }
}

/// The place of the former values, by default in the directory `undo` beside the contexts. There is one for each
/// revision, and one for all targets of a prefix: "2 hours ago" is another revision in a second run.
pub(super) struct SavedFile(Option<PathBuf>);

impl SavedFile {
    pub(super) fn of(cluster: u32, args: &UndoArgs) -> SavedFile {
        let prefix = crc32fast::hash(&args.prefix.clone().map(argument).unwrap_or_default());
        let name = format!("{cluster:08x}-{prefix:08x}-{}", args.revision.unwrap_or(0));
        let beside_contexts = || Some(contexts::default_file()?.with_file_name("undo"));
        SavedFile(
            args.save_in
                .clone()
                .or_else(beside_contexts)
                .map(|dir| dir.join(name)),
        )
    }

    pub(super) fn exists(&self) -> bool {
        self.0.as_ref().is_some_and(|path| path.exists())
    }

    pub(super) fn load(&self) -> Result<Option<Formers>, Fault> {
        let Some(path) = self.0.as_ref().filter(|path| path.exists()) else {
            return Ok(None);
        };
        let read = || {
            let bytes = fs::read(path)?;
            let content = bytes
                .split_last_chunk()
                .filter(|(content, crc)| crc32fast::hash(content).to_le_bytes() == **crc);
            let (content, _) = content.ok_or(io::Error::other("it is damaged"))?;
            codec::decode(FILE_VERSION, content).map_err(io::Error::other)
        };
        read().map(Some).map_err(|error| {
            Fault::usage(format!("an interrupted undo has left {self}, but {error}"))
                .with_known(NOTHING_WRITTEN)
                .with_help("remove the file, so that the former values are read from the history")
        })
    }

    pub(super) fn save(&self, formers: &Formers) -> Result<(), Fault> {
        let save = || {
            let path = self.0.as_ref().ok_or(io::Error::other("HOME is not set"))?;
            let dir = path.parent().expect("it lies in a directory");
            DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
            let mut bytes = codec::encode(FILE_VERSION, formers);
            bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
            durable_file::replace(path, &bytes, 0o600)
        };
        save().map_err(|error| {
            Fault::usage(format!("this undo needs several writes, and cannot save the former values in {self}: {error}"))
                .with_known(NOTHING_WRITTEN)
                .with_help("name a directory that you may write with --save-in DIR")
        })
    }

    pub(super) fn remove(&self, printer: &Printer) {
        if let Some(path) = self.0.as_ref().filter(|path| path.exists())
            && let Err(error) = fs::remove_file(path)
            && error.kind() != ErrorKind::NotFound
        {
            printer.note(format_args!(
                "note: {self} still has the former values: {error}"
            ));
        }
    }
}

impl fmt::Display for SavedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(path) => path.display().fmt(f),
            None => f.write_str("a file"),
        }
    }
}
