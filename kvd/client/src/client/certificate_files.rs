//! The files of a client's certificate, which may be renewed while the client runs.

use std::path::PathBuf;

use raft_net::{CredentialError, Credentials};

/// The PEM files with which a client connects. See
/// [`Client::with_certificate_files`](super::Client::with_certificate_files).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFiles {
    /// The certificates of the cluster's authorities.
    pub ca: PathBuf,
    /// The certificate of the client.
    pub cert: PathBuf,
    /// Its private key.
    pub key: PathBuf,
}

impl CertificateFiles {
    /// Reads the files.
    ///
    /// # Errors
    /// A file cannot be read, or the three do not belong together.
    pub fn load(&self) -> Result<Credentials, CredentialError> {
        Credentials::load_files(&self.ca, &self.cert, &self.key)
    }

    /// What the files hold, if it can take the place of `present`.
    pub(super) fn renewal_of(&self, present: &Credentials) -> Option<Credentials> {
        // A pipe can be read only once, and a second attempt may wait for ever.
        let paths = [&self.ca, &self.cert, &self.key];
        if !paths.iter().all(|path| path.is_file()) {
            return None;
        }
        let why = match self.load() {
            // The session of a client belongs to the owner of its certificate.
            Ok(read) if read.identity() == present.identity() => return Some(read),
            Ok(_) => "it has another owner".to_owned(),
            // The files are replaced one after the other.
            Err(error) => error.to_string(),
        };
        let file = self.cert.display();
        tracing::warn!("the certificate in {file} is not taken up: {why}");
        None
    }
}
