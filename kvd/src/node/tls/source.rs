//! Where the credentials of a node come from, and when they must be loaded again.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use kvd_api::cause::Phrase;
use raft_net::{Access, CREDENTIAL_FILES, CredentialError, Credentials, DenyList};

use crate::config::Config;
use crate::exit::Failure;
use crate::offline::issuer::{Issuer, Placeholders};

#[derive(Clone, Debug)]
pub(crate) struct Source {
    /// Has only the deny list if there is an issuer.
    pub(super) dir: PathBuf,
    pub(super) access: Access,
    pub(super) issuer: Option<Issuer>,
}

/// Distinguishes changed or replaced files from earlier ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// `None`: the file does not exist.
    files: Vec<Option<FileStamp>>,
}

/// The same for one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileStamp {
    device: u64,
    inode: u64,
    bytes: u64,
    /// Seconds and nanoseconds. Changes with content, mode and owner.
    changed: (i64, i64),
}

impl Source {
    pub(crate) fn of(config: &Config) -> Result<Source, Failure> {
        Ok(Source {
            dir: config.tls.dir.clone(),
            access: config.access,
            issuer: Issuer::of_member(config)?,
        })
    }

    pub(crate) fn stamp(&self) -> Stamp {
        let own = CREDENTIAL_FILES.map(|name| self.dir.join(name));
        let files = self.issuer.iter().flat_map(Issuer::files).chain(own);
        Stamp {
            files: files.map(|file| FileStamp::of(&file)).collect(),
        }
    }

    /// Reads the files again while `present` is in use.
    pub(super) fn reload(&self, present: &Credentials) -> Result<Credentials, CredentialError> {
        self.load(Placeholders::Only(present.authorities()))
    }

    /// Reads only the deny file and the revocation lists for peers again, as far as they can be used.
    pub(super) fn reload_withdrawals(&self, mut present: Credentials) -> Credentials {
        // Adds to the entries in use. Only a whole load may let somebody in again.
        match present.clone().with_deny_file(&self.dir.join("deny")) {
            Ok(read) => {
                let both = present
                    .deny_list()
                    .entries()
                    .chain(read.deny_list().entries());
                let both = DenyList::parse(&both.collect::<Vec<_>>().join("\n"));
                present = present.with_deny_list(both);
            }
            Err(error) => tracing::error!(%error, "the deny file in use stays"),
        }
        present
            .clone()
            .with_new_peer_revocations()
            .unwrap_or_else(|error| {
                tracing::error!(%error, "the revocation lists for peers in use stay");
                present
            })
    }

    fn load(&self, taken: Placeholders<'_>) -> Result<Credentials, CredentialError> {
        match &self.issuer {
            Some(issuer) => issuer
                .issue_with(taken)?
                .with_deny_file(&self.dir.join("deny")),
            None => Credentials::load_with(&self.dir, self.access),
        }
    }

    pub(crate) fn load_at_start(&self) -> Result<Credentials, Failure> {
        self.load(Placeholders::Any)
            .map_err(|error| match &self.issuer {
                Some(issuer) => issuer.failure(error),
                None => Failure::from(error.clone()).in_file(self.path_of(file_of(&error))),
            })
    }

    /// What to name in a message about one of the [`CREDENTIAL_FILES`].
    pub(super) fn path_of(&self, name: &str) -> PathBuf {
        self.issuer
            .as_ref()
            .map_or_else(|| self.dir.join(name), |it| it.path().to_owned())
    }
}

impl FileStamp {
    pub(crate) fn of(file: &Path) -> Option<FileStamp> {
        let found = std::fs::metadata(file).ok()?;
        Some(FileStamp {
            device: found.dev(),
            inode: found.ino(),
            bytes: found.size(),
            changed: (found.ctime(), found.ctime_nsec()),
        })
    }
}

/// The file that an error refers to.
pub(super) fn file_of(error: &CredentialError) -> &'static str {
    let has_name = |path: &Path, name: &str| path.file_name().is_some_and(|it| it == name);
    if let CredentialError::Missing { path }
    | CredentialError::Unreadable { path, .. }
    | CredentialError::WidePermissions { path, .. } = error
    {
        let mut names = CREDENTIAL_FILES.into_iter();
        return names
            .find(|name| has_name(path, name))
            .unwrap_or("node.pem");
    }
    match error {
        CredentialError::Malformed { what, .. } if Phrase::MalformedCa.matches(what) => "ca.pem",
        CredentialError::Malformed { what, .. } if Phrase::MalformedKey.matches(what) => "node.key",
        CredentialError::KeyMismatch => "node.key",
        _ => "node.pem",
    }
}
