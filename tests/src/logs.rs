//! Keeps the logs of a failed test in `target/failed-tests/TEST`.
//!
//! This runs while the test panics, and a second panic would end all tests. So errors are printed.

use std::path::{Path, PathBuf};
use std::{fs, io, thread};

use tempfile::TempDir;

use crate::{scratch_root, target_dir};

/// The directory of a cluster. It is removed at the end, but a failed test keeps its `*.log`.
#[derive(Debug)]
pub(crate) struct Home(TempDir);

impl Home {
    pub(crate) fn new() -> Home {
        Home(TempDir::with_prefix_in("kvd-", scratch_root()).expect("a directory for a test"))
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        if thread::panicking() {
            keep_logs(self.path());
        }
    }
}

/// Keeps the files `*.log` of a directory.
pub(crate) fn keep_logs(dir: &Path) {
    keep(
        &kept_dir().join(dir.file_name().unwrap_or_default()),
        |kept| {
            for entry in fs::read_dir(dir)? {
                let entry = entry?;
                if entry.path().extension().is_some_and(|it| it == "log") {
                    fs::copy(entry.path(), kept.join(entry.file_name()))?;
                }
            }
            Ok(())
        },
    );
}

/// Keeps a text as `NAME.log`.
pub fn keep_log(name: &str, text: &str) {
    keep(&kept_dir(), |kept| {
        fs::write(kept.join(format!("{name}.log")), text)
    });
}

fn keep(dir: &Path, fill: impl FnOnce(&Path) -> io::Result<()>) {
    match fs::create_dir_all(dir).and_then(|()| fill(dir)) {
        Ok(()) => eprintln!("logs are kept in {}", dir.display()),
        Err(error) => eprintln!("cannot keep logs in {}: {error}", dir.display()),
    }
}

fn kept_dir() -> PathBuf {
    // The artifacts of a workflow cannot have colons in their names.
    let test = thread::current()
        .name()
        .unwrap_or("unnamed")
        .replace("::", ".");
    target_dir().join("failed-tests").join(test)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failure_keeps_files_and_only_logs() {
        for fails in [false, true] {
            let home = Home::new();
            let dir = home.path().to_owned();
            for name in ["n1.log", "secret"] {
                fs::write(dir.join(name), "text").unwrap();
            }
            let ended = std::panic::catch_unwind(move || {
                let _home = home;
                assert!(!fails);
            });
            let kept = kept_dir().join(dir.file_name().unwrap());
            assert_eq!(kept.join("n1.log").exists(), ended.is_err());
            assert!(!dir.exists() && !kept.join("secret").exists());
        }
        fs::remove_dir_all(kept_dir()).unwrap();
    }
}
