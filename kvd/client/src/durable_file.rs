//! Writes small files durably: a file is created once, or replaced as a whole.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use raft_net::pem::{self, PemError};

/// Links that are followed in a row; the limit of Linux.
const LINKS_MAX: usize = 40;

/// Bytes of a file that are searched for private keys. A key with its certificates has a few KiB.
const KEY_FILE_BYTES_MAX: u64 = 1 << 20;

/// Creates a file. When this returns, the file survives a crash of the machine.
///
/// # Errors
/// The file exists, or the system reports an error. An existing file stays as it is; a new one that
/// could not be written completely is removed.
pub fn create(file: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let mut handle = new_file(file, mode)?;
    let written = handle.write_all(content).and_then(|()| handle.sync_all());
    if written.is_err() {
        // The first error is the one to report.
        let _ = fs::remove_file(file);
    }
    written?;
    sync_dir_of(file)
}

/// Replaces a file, or creates it. Readers see the old content or the new one, also after a crash.
///
/// The file keeps its owner and group. If it is a symbolic link, its target is replaced.
///
/// # Errors
/// The error of the system, also if the owner cannot be kept. The old content stays.
pub fn replace(file: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let file = target_of(file)?;
    let mut temporary = file.as_os_str().to_owned();
    temporary.push(".tmp");
    let temporary = PathBuf::from(temporary);
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let mut handle = new_file(&temporary, mode)?;
    let mut write = || {
        keep_owner(&file, &handle)?;
        handle.write_all(content)?;
        // The umask may have removed permissions that other readers need.
        match handle.set_permissions(fs::Permissions::from_mode(mode)) {
            Err(error) if lacks_modes(&error) => {}
            set => set?,
        }
        handle.sync_all()?;
        fs::rename(&temporary, &file)
    };
    write().inspect_err(|_| {
        // The first error is the one to report.
        let _ = fs::remove_file(&temporary);
    })?;
    sync_dir_of(&file)
}

/// Whether the error of a `chmod` by the maker of a file says that its file system has no modes.
#[must_use]
pub fn lacks_modes(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::PermissionDenied | ErrorKind::Unsupported
    )
}

/// As [`replace`], for a file that people may have arranged: it also keeps its mode, and never
/// loses a private key. `new_mode` applies if the file does not exist.
///
/// # Errors
/// As for [`replace`], and if the file holds more private keys than `content`.
pub fn update(file: &Path, content: &[u8], new_mode: u32) -> io::Result<()> {
    check_keys_stay(file, content)?;
    let mode = metadata_of(file)?.map_or(new_mode, |found| found.mode() & 0o777);
    replace(file, content, mode)
}

/// Checks that no private key is lost if `content` takes the place of a file.
///
/// # Errors
/// The file holds more private keys than `content`, or cannot be read.
pub fn check_keys_stay(file: &Path, content: &[u8]) -> io::Result<()> {
    if !metadata_of(file)?.is_some_and(|found| found.is_file()) {
        return Ok(());
    }
    let mut present = Vec::new();
    let mut begin = File::open(file)?.take(KEY_FILE_BYTES_MAX);
    begin.read_to_end(&mut present)?;
    let keys = |bytes| {
        // A damaged key counts too, also in a file that mixes encodings.
        pem::text(bytes)
            .unwrap_or_else(|_| String::from_utf8_lossy(bytes).replace('\0', ""))
            .matches("PRIVATE KEY-----")
            .count()
    };
    // A backup may have keys among its values, but it is not a text.
    let is_binary = present.contains(&0) && pem::text(&present) == Err(PemError::Binary);
    if is_binary || keys(&present) <= keys(content) {
        return Ok(());
    }
    Err(io::Error::other(
        "it holds a private key, which is never overwritten",
    ))
}

/// The regular file that a name stands for, behind all symbolic links. It need not exist.
///
/// A link of another user is followed only to a file of that user. Otherwise the service could make
/// root overwrite any file, by a link in its own directory.
pub(crate) fn target_of(file: &Path) -> io::Result<PathBuf> {
    let mut target = file.to_owned();
    for _ in 0..LINKS_MAX {
        let found = match target.symlink_metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(target),
            found => found?,
        };
        if found.is_file() {
            return Ok(target);
        }
        if !found.is_symlink() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let own = rustix::process::geteuid().as_raw();
        let owner = metadata_of(&target)?.map(|behind| behind.uid());
        if ![Some(0), Some(own), owner].contains(&Some(found.uid())) {
            let why = format!("it is a link of user {} to a file of another", found.uid());
            return Err(io::Error::other(why));
        }
        let link = fs::read_link(&target)?;
        target.pop();
        target.push(link);
    }
    Err(rustix::io::Errno::LOOP.into())
}

/// Gives the successor of a file the owner and the group of that file, if it exists.
pub(crate) fn keep_owner(file: &Path, successor: &File) -> io::Result<()> {
    let (Some(old), new) = (metadata_of(file)?, successor.metadata()?) else {
        return Ok(());
    };
    let (user, group) = (old.uid(), old.gid());
    if (user, group) == (new.uid(), new.gid()) {
        return Ok(());
    }
    // `chown USER FILE` leaves a group that the user cannot give. It matters only if it has rights
    // of its own.
    let group_matters = (old.mode() >> 3) & 0o7 != old.mode() & 0o7;
    match fchown(successor, Some(user), Some(group)) {
        Err(error) if user != new.uid() || group_matters => Err(io::Error::other(format!(
            "it belongs to {user}:{group}, which user {} cannot keep ({error}); change its owner \
             with chown",
            new.uid()
        ))),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// `None` if the file does not exist.
fn metadata_of(file: &Path) -> io::Result<Option<Metadata>> {
    match file.metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
    }
}

fn new_file(file: &Path, mode: u32) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(mode).open(file)
}

/// Syncs the directory that holds the name of a file.
pub(crate) fn sync_dir_of(file: &Path) -> io::Result<()> {
    let dir = file.parent().filter(|dir| !dir.as_os_str().is_empty());
    File::open(dir.unwrap_or(Path::new(".")))?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_replaced_as_a_whole_and_has_the_mode_that_was_asked_for() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("node.key");
        fs::write(dir.path().join("node.key.tmp"), "left over").unwrap();
        replace(&file, b"one", 0o600).unwrap();
        replace(&file, b"two", 0o600).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "two");
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn links_stay_and_their_target_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let [first, second, target] = ["a", "b", "c"].map(|name| dir.path().join(name));
        std::os::unix::fs::symlink("b", &first).unwrap();
        std::os::unix::fs::symlink(&target, &second).unwrap();
        for content in ["created", "replaced"] {
            replace(&first, content.as_bytes(), 0o600).unwrap();
            assert_eq!(fs::read_to_string(&target).unwrap(), content);
            assert!(first.is_symlink() && second.is_symlink());
        }
    }

    #[test]
    fn link_to_itself_or_to_a_directory_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        for (name, target) in [("circle", "circle"), ("here", ".")] {
            let link = dir.path().join(name);
            std::os::unix::fs::symlink(target, &link).unwrap();
            replace(&link, b"text", 0o600).unwrap_err();
            assert!(link.is_symlink());
        }
    }

    #[test]
    fn update_keeps_the_mode_and_refuses_to_drop_a_key() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("app.pem");
        let key = "-----BEGIN PRIVATE KEY-----\nAA==\n-----END PRIVATE KEY-----\n";
        update(&file, key.as_bytes(), 0o600).unwrap();
        update(&file, b"a certificate", 0o644).unwrap_err();
        assert_eq!(fs::read_to_string(&file).unwrap(), key);
        update(&file, format!("a certificate\n{key}").as_bytes(), 0o644).unwrap();
        assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
    }

    #[test]
    fn an_existing_file_is_not_created_again() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("ca.key");
        create(&file, b"one", 0o600).unwrap();
        let error = create(&file, b"two", 0o600).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::AlreadyExists);
        assert_eq!(fs::read_to_string(&file).unwrap(), "one");
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}
