//! Fills the directory of a restored cluster, so that an interrupted restore can be repeated.
//!
//! All files are written into `restore.tmp` below the directory, and then moved up. `ca.key` goes
//! last: a directory that has it is complete, and is never touched again.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use kvd_client::bootstrap::BootstrapError;

const DRAFT: &str = "restore.tmp";
const LAST: &str = "ca.key";

/// Lets `write` make a directory with all files, and moves them into `dir`. After an error nothing
/// is left in `dir`, unless it had files before.
pub(super) fn fill<T>(
    dir: &Path,
    write: impl FnOnce(&Path) -> Result<T, BootstrapError>,
) -> Result<T, BootstrapError> {
    let failed = |source| BootstrapError::Io {
        file: dir.to_owned(),
        source,
    };
    let existed = dir.exists();
    let made = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    let handle = made.and_then(|()| File::open(dir)).map_err(failed)?;
    // Some file systems cannot lock a directory. That only matters if two restores run at once.
    let is_in_use = matches!(handle.try_lock(), Err(TryLockError::WouldBlock));
    let is_empty = || clear(dir).and_then(|()| Ok(names(dir)?.is_empty()));
    if is_in_use || !is_empty().map_err(failed)? {
        let dir = dir.to_owned();
        return Err(BootstrapError::NotEmpty { dir });
    }
    let written = write(&dir.join(DRAFT));
    let moved = written.and_then(|made| move_up(dir, &handle).map(|()| made).map_err(failed));
    // The first error is the one to report.
    if moved.is_err() && clear(dir).is_ok() && !existed {
        let _ = fs::remove_dir(dir);
    }
    moved
}

fn move_up(dir: &Path, handle: &File) -> io::Result<()> {
    let draft = dir.join(DRAFT);
    for name in names(&draft)?.into_iter().filter(|name| name != LAST) {
        fs::rename(draft.join(&name), dir.join(&name))?;
    }
    handle.sync_all()?;
    fs::rename(draft.join(LAST), dir.join(LAST))?;
    fs::remove_dir(draft)?;
    handle.sync_all()
}

/// Removes what an unfinished restore has left.
fn clear(dir: &Path) -> io::Result<()> {
    let draft = dir.join(DRAFT);
    if dir.join(LAST).try_exists()? {
        return Ok(());
    }
    // Only a draft that is complete is moved up.
    if draft.join(LAST).try_exists()? {
        let moved = names(dir)?.into_iter().filter(is_of_restore);
        for name in moved {
            fs::remove_file(dir.join(name))?;
        }
    }
    match fs::remove_dir_all(draft) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn is_of_restore(name: &OsString) -> bool {
    let name = name.to_string_lossy();
    name.ends_with(".kvd") || ["ca.pem", "admin.pem", "admin.key"].contains(&&*name)
}

fn names(dir: &Path) -> io::Result<Vec<OsString>> {
    let entries = fs::read_dir(dir)?;
    entries.map(|entry| Ok(entry?.file_name())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fills a directory that has these files, and returns whether that was allowed, and its names.
    fn fill_beside(files: &[&str]) -> (bool, Vec<OsString>) {
        let home = tempfile::tempdir().unwrap();
        for file in files.iter().map(|file| home.path().join(file)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "old").unwrap();
        }
        let filled = fill(home.path(), |draft| {
            fs::create_dir(draft).unwrap();
            fs::write(draft.join(LAST), "new").unwrap();
            Ok(())
        });
        let mut names = names(home.path()).unwrap();
        names.sort();
        (filled.is_ok(), names)
    }

    #[test]
    fn only_the_files_of_an_unfinished_restore_are_replaced() {
        let moving = ["n1.kvd", "admin.key", "restore.tmp/ca.key"];
        assert_eq!(fill_beside(&moving), (true, vec![LAST.into()]));
        let of_others = ["admin.key", "restore.tmp/n1.kvd"];
        assert_eq!(fill_beside(&of_others), (false, vec!["admin.key".into()]));
        let complete = ["admin.key", "ca.key", "restore.tmp/ca.key"];
        let (is_filled, names) = fill_beside(&complete);
        assert_eq!((is_filled, names.len()), (false, 3));
    }
}
