//! The modes of files with keys.

use std::fs;
use std::path::Path;

use crate::credentials::{CredentialError, file_error};

/// Who may have access to a secret file or directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Access {
    /// Only its owner.
    #[default]
    Owner,
    /// Its owner and its group, as on the volumes of a container.
    Group,
    /// Anybody, as on a share that has no Unix modes.
    Any,
}

impl Access {
    /// Whether these permission bits give nobody else access.
    #[must_use]
    pub fn allows(self, mode: u32) -> bool {
        let closed = match self {
            Access::Owner => 0o077,
            Access::Group => 0o007,
            Access::Any => 0,
        };
        mode & closed == 0
    }

    /// The warning about a secret file to which others have access, if `chmod` could help. It cannot
    /// on the mounted secret of a container, which is read-only or belongs to another user.
    #[must_use]
    pub fn warning(self, file: &Path) -> Option<String> {
        let is_wide = matches!(
            check_permissions(file, self),
            Err(CredentialError::WidePermissions { .. })
        );
        (is_wide && may_change_mode(file))
            .then(|| format!("other users have access to {file:?}; close it with chmod 600"))
    }
}

#[cfg(unix)]
fn may_change_mode(file: &Path) -> bool {
    use std::os::unix::fs::MetadataExt as _;
    let user = rustix::process::geteuid();
    let is_own = |it: fs::Metadata| it.is_file() && (user.is_root() || it.uid() == user.as_raw());
    let is_writable =
        |it: rustix::fs::StatVfs| !it.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY);
    fs::metadata(file).is_ok_and(is_own) && rustix::fs::statvfs(file).is_ok_and(is_writable)
}

#[cfg(not(unix))]
fn may_change_mode(_: &Path) -> bool {
    false
}

#[cfg(unix)]
pub(crate) fn check_permissions(key: &Path, access: Access) -> Result<(), CredentialError> {
    use std::os::unix::fs::PermissionsExt;
    let metadata = fs::metadata(key).map_err(|error| file_error(key, &error))?;
    match metadata.permissions().mode() & 0o7777 {
        mode if !access.allows(mode) => Err(CredentialError::WidePermissions {
            path: key.to_owned(),
            mode,
        }),
        _ => Ok(()),
    }
}

#[cfg(not(unix))]
pub(crate) fn check_permissions(_: &Path, _: Access) -> Result<(), CredentialError> {
    Ok(())
}
