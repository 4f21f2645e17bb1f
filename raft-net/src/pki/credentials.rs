//! Credentials in one call: in memory, or in the files that [`Credentials::load`] reads.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use super::{Authority, CERTIFICATE_DAYS, IssuedCertificate, PkiError};
use crate::credentials::{CREDENTIAL_FILES, Credentials};

impl Authority {
    /// Makes credentials for the node `id`, with the name `nID`, valid for [`CERTIFICATE_DAYS`].
    ///
    /// ```
    /// use raft_net::{ClusterId, pki::Authority};
    ///
    /// let authority = Authority::create(ClusterId(1), "example", 1)?;
    /// assert_eq!(authority.node_credentials(2)?.identity().name(), "n2");
    /// assert_eq!(authority.client_credentials("ann")?.identity().name(), "ann");
    /// # Ok::<(), raft_net::pki::PkiError>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If `id` is 0, or the authority cannot sign.
    pub fn node_credentials(&self, id: u64) -> Result<Credentials, PkiError> {
        let issued = self.issue_node(&format!("n{id}"), id, CERTIFICATE_DAYS, &[])?;
        self.load(&issued).map_err(PkiError::Authority)
    }

    /// Makes credentials for a client, valid for [`CERTIFICATE_DAYS`].
    ///
    /// # Errors
    ///
    /// If the name is not allowed, or the authority cannot sign.
    pub fn client_credentials(&self, name: &str) -> Result<Credentials, PkiError> {
        let issued = self.issue_client(name, CERTIFICATE_DAYS)?;
        self.load(&issued).map_err(PkiError::Authority)
    }

    /// Creates the directory `dir` and writes the credentials of one node or client into it, for
    /// [`Credentials::load`] in another process. On Unix only the owner can read the files.
    ///
    /// ```
    /// use raft_net::{ClusterId, Credentials, pki::Authority};
    ///
    /// # let parent = tempfile::tempdir()?;
    /// # let dir = parent.path().join("n1");
    /// let authority = Authority::create(ClusterId(1), "example", 365)?;
    /// authority.save_credentials(&authority.issue_node("n1", 1, 365, &[])?, &dir)?;
    /// assert_eq!(Credentials::load(&dir)?.identity().node_id(), Some(1));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If a file exists already or cannot be written. The error names it. No file is replaced.
    pub fn save_credentials(&self, issued: &IssuedCertificate, dir: &Path) -> io::Result<()> {
        fs::create_dir_all(dir).map_err(|error| naming(dir, &error))?;
        let texts = [&self.ca_pem, &issued.cert_pem, &issued.key_pem];
        for (name, text) in CREDENTIAL_FILES.into_iter().zip(texts) {
            let path = dir.join(name);
            write_private(&path, text).map_err(|error| naming(&path, &error))?;
        }
        Ok(())
    }
}

fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.write(true).create_new(true).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

fn naming(path: &Path, error: &io::Error) -> io::Error {
    let text = format!("cannot create {}: {error}", path.display());
    io::Error::new(error.kind(), text)
}
