//! Changes a directory through its handle.
//!
//! A volume may be mounted over the directory at any moment, and its path then leads to other files.
//! The handle always leads to those that were checked.

use std::ffi::{CStr, CString};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::{AtFlags, Dir, Mode, OFlags, openat, renameat, unlinkat};
use rustix::io::Errno;

#[derive(Debug)]
pub(crate) struct HeldDir(File);

impl HeldDir {
    pub(crate) fn open(path: &Path) -> io::Result<HeldDir> {
        File::open(path).map(HeldDir)
    }

    /// Whether a path leads to this directory.
    pub(crate) fn is_at(&self, path: &Path) -> io::Result<bool> {
        let held = self.0.metadata()?;
        match fs::metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            found => found.map(|it| (it.dev(), it.ino()) == (held.dev(), held.ino())),
        }
    }

    /// Opens a file, and creates it if it is missing.
    pub(super) fn create(&self, name: &str) -> io::Result<File> {
        let flags = OFlags::CREATE | OFlags::WRONLY | OFlags::CLOEXEC;
        Ok(openat(&self.0, name, flags, Mode::from_raw_mode(0o666))?.into())
    }

    /// Removes a file, or a directory with its content. It may be missing.
    pub(super) fn remove(&self, name: &str) -> io::Result<()> {
        Ok(remove_at(self.0.as_fd(), &CString::new(name)?)?)
    }

    /// Moves something out of a subdirectory into this one.
    pub(super) fn move_up(&self, from: &str, name: &str) -> io::Result<()> {
        let below = Path::new(from).join(name);
        Ok(renameat(&self.0, &below, &self.0, name)?)
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.0.sync_all()
    }
}

fn remove_at(parent: BorrowedFd<'_>, name: &CStr) -> rustix::io::Result<()> {
    match unlinkat(parent, name, AtFlags::empty()) {
        Err(Errno::ISDIR) => {}
        Err(Errno::NOENT) => return Ok(()),
        removed => return removed,
    }
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let dir = openat(parent, name, flags, Mode::empty())?;
    let entries = Dir::read_from(&dir)?.collect::<Result<Vec<_>, _>>()?;
    for name in entries.iter().map(|entry| entry.file_name()) {
        if name != c"." && name != c".." {
            remove_at(dir.as_fd(), name)?;
        }
    }
    unlinkat(parent, name, AtFlags::REMOVEDIR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_directory_at_the_same_path_is_never_changed() {
        let home = tempfile::tempdir().unwrap();
        let (path, hidden) = (home.path().join("data"), home.path().join("hidden"));
        let fill = || {
            fs::create_dir_all(path.join("log/deep")).unwrap();
            fs::create_dir_all(path.join("below")).unwrap();
            for file in ["log/deep/segment", "below/identity"] {
                fs::write(path.join(file), "x").unwrap();
            }
        };
        fill();
        let held = HeldDir::open(&path).unwrap();
        assert!(held.is_at(&path).unwrap());
        fs::rename(&path, &hidden).unwrap();
        assert!(!held.is_at(&path).unwrap());
        fill();
        assert!(!held.is_at(&path).unwrap());

        held.remove("log").unwrap();
        held.remove("absent").unwrap();
        held.move_up("below", "identity").unwrap();
        held.create("mark").unwrap();
        let found = |dir: &Path| ["log", "identity", "mark"].map(|it| dir.join(it).exists());
        assert_eq!(found(&hidden), [false, true, true]);
        assert_eq!(found(&path), [true, false, false]);
    }
}
