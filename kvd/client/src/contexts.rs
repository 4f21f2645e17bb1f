//! The contexts of a user: how to reach each cluster, and which one is the default. A context has a
//! name, endpoints and the paths of certificate files.
//!
//! The contexts are in the file `$KVCTL_CONFIG`, otherwise in `kvctl/contexts.toml` below
//! `$XDG_CONFIG_HOME` or `~/.config`. The file contains no secrets, only the paths of files that
//! do. `kvctl` adds the members that it learns to a context ([`KnownContext`]).

mod adding;
mod document;
mod exported;
mod known;

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::durable_file;

pub use adding::{add, export, import};
pub use exported::{ExportedContext, ExportedContextError};
pub use known::{KnownContext, KnownContexts};

/// The name of the file.
const FILE: &str = "contexts.toml";

/// All contexts of a user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contexts {
    /// The name of the default context.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default: Option<String>,
    /// The contexts by name.
    #[serde(default)]
    pub contexts: BTreeMap<String, Context>,
}

/// A context: how to reach one cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Context {
    /// `host:port` of nodes, or `unix:/path` of an admin socket.
    pub endpoints: Vec<String>,
    /// Certificates of the CA.
    pub ca: PathBuf,
    /// Certificate of the user.
    pub cert: PathBuf,
    /// Private key of the user.
    pub key: PathBuf,
}

/// Why contexts cannot be read or changed.
///
/// `Debug` prints a sentence too, because a program prints that form when `main` returns the error.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum ContextError {
    /// The file could not be read or written.
    #[error("{}: {source}", .file.display())]
    Io {
        /// The file.
        file: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// The file is not a valid contexts file.
    #[error("{}: {why}", .file.display())]
    Malformed {
        /// The file.
        file: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// Another context has this name.
    #[error("there is a context {name} already")]
    Taken {
        /// The name.
        name: String,
    },
    /// There is no context with this name.
    #[error("there is no context {name}")]
    Unknown {
        /// The name.
        name: String,
    },
    /// The certificate of a context cannot be used.
    #[error(transparent)]
    Credentials(#[from] raft_net::CredentialError),
    /// There is no directory for the file: neither variable nor `$HOME` is set.
    #[error("there is no home directory; set KVCTL_CONFIG to a file")]
    NoPlace,
}

impl fmt::Debug for ContextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")?;
        f.write_str(match self {
            ContextError::Unknown { name } if name == "demo" => "; start `kvd dev`, which adds it",
            ContextError::Unknown { .. } => "; `kvctl context list` shows the contexts",
            _ => "",
        })
    }
}

/// The path of the contexts file; `None` without a home directory.
#[must_use]
pub fn default_file() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    place(
        variable("KVCTL_CONFIG"),
        variable("XDG_CONFIG_HOME"),
        variable("HOME"),
    )
}

fn place(
    own: Option<std::ffi::OsString>,
    config_home: Option<std::ffi::OsString>,
    home: Option<std::ffi::OsString>,
) -> Option<PathBuf> {
    if let Some(own) = own {
        let path = PathBuf::from(own);
        return Some(if path.is_dir() { path.join(FILE) } else { path });
    }
    let base = config_home
        .map(PathBuf::from)
        .or_else(|| Some(PathBuf::from(home?).join(".config")))?;
    Some(base.join("kvctl").join(FILE))
}

/// Reads the contexts. A missing file has none.
///
/// # Errors
/// The file cannot be read or is invalid.
pub fn read(file: &Path) -> Result<Contexts, ContextError> {
    document::read(&read_text(file)?).map_err(malformed(file))
}

/// Reads the contexts with the members that were learned. A missing file has none.
///
/// # Errors
/// As for [`read`].
pub fn read_known(file: &Path) -> Result<KnownContexts, ContextError> {
    document::read(&read_text(file)?).map_err(malformed(file))
}

/// Changes the contexts atomically. Concurrent changes by other processes wait for each other.
/// Comments and unknown keys are kept.
///
/// # Errors
/// The file cannot be read or written or is invalid, or `change` returned an error.
pub fn update<T, E: From<ContextError>>(
    file: &Path,
    change: impl FnOnce(&mut Contexts) -> Result<T, E>,
) -> Result<T, E> {
    let dir = file.parent().unwrap_or(Path::new("."));
    fs::create_dir_all(dir).map_err(io_error(dir))?;
    let _lock = lock(file)?;
    let text = read_text(file)?;
    let before: Contexts = document::read(&text).map_err(malformed(file))?;
    let mut after = before.clone();
    let result = change(&mut after)?;
    if after != before {
        write(
            file,
            &document::edit(&text, &before, &after).map_err(malformed(file))?,
        )?;
    }
    Ok(result)
}

/// Stores the members that were learned for a context. Returns false without a change if the file
/// is read-only, or if the context is no longer `before`: the process that changed it has learned
/// as much.
///
/// # Errors
/// The file cannot be read or written, or is invalid.
pub fn store_members(
    file: &Path,
    name: &str,
    before: &KnownContext,
    members: &[String],
) -> Result<bool, ContextError> {
    // A writable directory is enough to replace a file in it. A read-only file is still left alone,
    // because its owner does not want it to change.
    let metadata = fs::metadata(file).map_err(io_error(file))?;
    if metadata.permissions().readonly() {
        return Ok(false);
    }
    let _lock = lock(file)?;
    if read_known(file)?.contexts.get(name) != Some(before) {
        return Ok(false);
    }
    let text = document::edit_members(&read_text(file)?, name, members);
    write(file, &text.map_err(malformed(file))?)?;
    Ok(true)
}

fn read_text(file: &Path) -> Result<String, ContextError> {
    match fs::read_to_string(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        read => read.map_err(io_error(file)),
    }
}

/// Locks the contexts file against changes by other processes, until the lock is dropped.
fn lock(file: &Path) -> Result<File, ContextError> {
    let lock_file = file.with_extension("lock");
    let lock = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .mode(0o600)
        .open(&lock_file)
        .map_err(io_error(&lock_file))?;
    rustix::fs::flock(&lock, rustix::fs::FlockOperation::LockExclusive)
        .map_err(|errno| io_error(&lock_file)(errno.into()))?;
    Ok(lock)
}

fn write(file: &Path, text: &str) -> Result<(), ContextError> {
    durable_file::replace(file, text.as_bytes(), 0o600).map_err(io_error(file))
}

fn malformed(file: &Path) -> impl FnOnce(String) -> ContextError {
    move |why| ContextError::Malformed {
        file: file.to_owned(),
        why,
    }
}

fn io_error(file: &Path) -> impl FnOnce(io::Error) -> ContextError {
    move |source| ContextError::Io {
        file: file.to_owned(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn context() -> Context {
        Context {
            endpoints: vec!["10.0.0.1:7400".to_owned()],
            ca: PathBuf::from("/c/ca.pem"),
            cert: PathBuf::from("/c/admin.pem"),
            key: PathBuf::from("/c/admin.key"),
        }
    }

    #[test]
    fn contexts_are_kept_and_changed_one_by_one() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("deep/contexts.toml");
        assert_eq!(read(&file).unwrap(), Contexts::default());
        for name in ["prod", "demo"] {
            update(&file, |contexts| {
                contexts.default.get_or_insert(name.to_owned());
                contexts.contexts.insert(name.to_owned(), context());
                Ok::<_, ContextError>(())
            })
            .unwrap();
        }
        let contexts = read(&file).unwrap();
        assert_eq!(contexts.default.as_deref(), Some("prod"));
        assert_eq!(contexts.contexts.len(), 2);
        assert_eq!(contexts.contexts["demo"], context());
    }

    #[test]
    fn a_broken_file_is_reported_and_not_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("contexts.toml");
        fs::write(&file, "contexts = 3").unwrap();
        let changed = update(&file, |_| Ok::<_, ContextError>(()));
        assert!(matches!(changed, Err(ContextError::Malformed { .. })));
        assert_eq!(fs::read_to_string(&file).unwrap(), "contexts = 3");
    }

    #[test]
    fn the_own_variable_wins_over_the_configuration_directory_over_the_home() {
        let set = |text: &str| Some(std::ffi::OsString::from(text));
        let file = |text: &str| Some(PathBuf::from(text));
        let own = place(set("/a/b.toml"), set("/x"), set("/h"));
        assert_eq!(own, file("/a/b.toml"));
        assert_eq!(place(set("/"), None, None), file("/contexts.toml"));
        let below_config = place(None, set("/x"), set("/h"));
        assert_eq!(below_config, file("/x/kvctl/contexts.toml"));
        let below_home = place(None, None, set("/h"));
        assert_eq!(below_home, file("/h/.config/kvctl/contexts.toml"));
        assert_eq!(place(None, None, None), None);
    }
}
