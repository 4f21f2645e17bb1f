//! The places of etcd's files in a directory, before and after a takeover.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use kvd_client::durable_file;
use kvd_etcd_files::Founders;

use crate::exit::Failure;
use crate::offline::local::in_file;

const MEMBER: &str = "member";
/// etcd needs a directory here, so a file keeps it from starting with old data or none.
pub(crate) const SNAP: &str = "member/snap";
const BAR_TEXT: &str = "kvd has its data in ../data. This file keeps etcd from starting here.\n\
    If you remove it, etcd starts without that data.\n";
pub(crate) const WAL: &str = "member/wal";
/// Where etcd's files stay.
pub(crate) const KEPT: &str = "member/etcd";
/// Says that a draft must be made from [`KEPT`]. It goes with the data, so old files never replace that.
/// It has the own name and the entries of the [`Founders`] as JSON, or `null`.
const MARK: &str = "data/from-etcd";

/// The directory of `--data-dir`.
#[derive(Clone)]
pub(crate) struct Layout(pub(crate) PathBuf);

impl Layout {
    pub(crate) fn is_barred(&self) -> bool {
        self.0.join(SNAP).is_file()
    }

    /// Whether etcd's files were moved aside for the present draft.
    pub(crate) fn is_half_taken(&self) -> bool {
        self.0.join(MARK).exists() && !self.0.join(SNAP).is_dir()
    }

    /// The founders of a directory that is half taken.
    pub(super) fn founders(&self) -> Result<Option<Founders>, Failure> {
        let file = self.0.join(MARK);
        let read = fs::read(&file).and_then(|text| Ok(serde_json::from_slice::<Option<_>>(&text)?));
        Ok(read
            .map_err(in_file(&file))?
            .map(|(own, entries)| Founders { own, entries }))
    }

    pub(crate) fn has_kept_files(&self) -> bool {
        self.0.join(KEPT).join("snap").exists()
    }

    pub(super) fn database(&self) -> PathBuf {
        self.0
            .join(if self.is_half_taken() { KEPT } else { MEMBER })
            .join("snap/db")
    }

    /// Must come before the node has data.
    pub(crate) fn bar_etcd(&self) -> Result<(), Failure> {
        if self.is_barred() {
            return Ok(());
        }
        create_private(&self.0.join(MEMBER))?;
        let file = self.0.join(SNAP);
        durable_file::create(&file, BAR_TEXT.as_bytes(), 0o644).map_err(in_file(&file))
    }

    /// Bars etcd, and returns the new place of its files. After a crash it can be repeated.
    pub(super) fn move_aside(&self, founders: Option<&Founders>) -> Result<PathBuf, Failure> {
        let [mark, member, kept] = [MARK, MEMBER, KEPT].map(|it| self.0.join(it));
        let text = serde_json::json!(founders.map(|it| (&it.own, &it.entries))).to_string();
        durable_file::replace(&mark, text.as_bytes(), 0o600).map_err(in_file(&mark))?;
        create_private(&kept)?;
        let sync = || {
            [&self.0, &kept, &member]
                .iter()
                .try_for_each(|dir| File::open(dir)?.sync_all())
        };
        sync().map_err(in_file(&member))?;
        move_dir(&member, "snap", &kept).map_err(in_file(&member))?;
        self.bar_etcd()?;
        match move_dir(&member, "wal", &kept) {
            // The log may have a volume of its own.
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {}
            moved => moved.map_err(in_file(&member))?,
        }
        sync().map_err(in_file(&member))?;
        Ok(kept)
    }
}

fn move_dir(from: &Path, name: &str, to: &Path) -> io::Result<()> {
    match from.join(name).is_dir() {
        true => fs::rename(from.join(name), to.join(name)),
        false => Ok(()),
    }
}

pub(crate) fn create_private(dir: &Path) -> Result<(), Failure> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
        .map_err(in_file(dir))
}
