//! Replaces a certificate in its file, and with it the private key in another file.
//!
//! Two files cannot change in one step. So the new key is first added to the key file, then the
//! certificate is replaced, and then the old key is removed. [`raft_net::Credentials`] takes the key
//! that belongs to the certificate, so the files can be loaded after each step, and after a crash.
//! Both names may stand for one file.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use raft_net::pki::{
    NewKey, add_key, is_key_of, read_certificate, remove_key, replace_certificate,
};

use crate::durable_file;

/// A file that could not be read or written.
#[derive(Debug, thiserror::Error)]
#[error("{}: {source}", .file.display())]
#[non_exhaustive]
pub struct FileError {
    /// The file.
    pub file: PathBuf,
    /// What went wrong.
    pub source: io::Error,
}

/// Puts a certificate in the place of the owner's in a file. Everything else stays, as PEM in UTF-8.
///
/// # Errors
/// The file cannot be read or written. It stays as it is.
pub fn store_certificate(file: &Path, certificate: &str) -> Result<(), FileError> {
    let present = match fs::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read.map_err(in_file(file))?,
    };
    let present = raft_net::pem::text(&present).map_err(io::Error::other);
    let replaced = replace_certificate(&present.map_err(in_file(file))?, certificate);
    let text = replaced.as_deref().unwrap_or(certificate);
    durable_file::update(file, text.as_bytes(), 0o644).map_err(in_file(file))
}

/// Replaces the certificate in `cert_file` by one for a new key, and its key in `key_file` by that.
///
/// # Errors
/// A file cannot be read or written, or `key_file` lacks the key of the present certificate. The
/// files can be loaded as before.
pub fn store_with_key(
    cert_file: &Path,
    key_file: &Path,
    certificate: &str,
    key: &NewKey,
) -> Result<(), FileError> {
    let present = read_certificate(&read(cert_file)?).map_err(io::Error::other);
    let present = present.map_err(in_file(cert_file))?;
    let keys = read(key_file)?;
    if !is_key_of(&keys, &present) {
        let why = format!("it is not the key of {}", cert_file.display());
        return Err(in_file(key_file)(io::Error::other(why)));
    }
    write_keys(key_file, &add_key(&keys, key.pem()))?;
    if let Err(error) = store_certificate(cert_file, certificate) {
        // Other programs read only the first key. The certificate may be in place although its
        // sync has failed. The first error is the one to report.
        if read(cert_file).is_ok_and(|text| !text.contains(certificate.trim_end())) {
            let _ = write_keys(key_file, &keys);
        }
        return Err(error);
    }
    let without_old = remove_key(&read(key_file)?, |key| is_key_of(key, &present));
    write_keys(key_file, &without_old)
}

/// A pipe is refused: it can be read only once.
fn read(file: &Path) -> Result<String, FileError> {
    let target = durable_file::target_of(file);
    target
        .and_then(raft_net::pem::read_to_string)
        .map_err(in_file(file))
}

fn write_keys(file: &Path, text: &str) -> Result<(), FileError> {
    let mode = file.metadata().map_err(in_file(file))?.mode() & 0o777;
    durable_file::replace(file, text.as_bytes(), mode).map_err(in_file(file))
}

fn in_file(file: &Path) -> impl Fn(io::Error) -> FileError {
    move |source| FileError {
        file: file.to_owned(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use raft_net::pki::{Authority, Changes, Validity};
    use raft_net::{ClusterId, Credentials};

    use super::*;

    /// The files of a client, and a certificate for its next key.
    struct Renewal {
        _dir: tempfile::TempDir,
        files: [PathBuf; 3],
        key: NewKey,
        certificate: String,
    }

    impl Renewal {
        fn new() -> Renewal {
            let dir = tempfile::tempdir().unwrap();
            let authority = Authority::create(ClusterId(1), "test", 9).unwrap();
            let old = authority.issue_client("app", 1).unwrap();
            let files = ["ca.pem", "app.pem", "app.key"].map(|name| dir.path().join(name));
            for (file, text) in files
                .iter()
                .zip([authority.ca_pem(), &old.cert_pem, &old.key_pem])
            {
                durable_file::create(file, text.as_bytes(), 0o600).unwrap();
            }
            let key = NewKey::generate().unwrap();
            let mut changes = Changes::default();
            changes.key = Some(key.public().to_vec());
            let present = read_certificate(&old.cert_pem).unwrap();
            let certificate = authority.renew_with(&present, Validity::days(2), &changes);
            Renewal {
                _dir: dir,
                files,
                key,
                certificate: certificate.unwrap(),
            }
        }

        fn store(&self) -> Result<(), FileError> {
            store_with_key(&self.files[1], &self.files[2], &self.certificate, &self.key)
        }

        fn assert_loads(&self) {
            Credentials::load_files(&self.files[0], &self.files[1], &self.files[2]).unwrap();
        }
    }

    #[test]
    fn files_can_be_loaded_after_each_step() {
        let renewal = Renewal::new();
        let [_, cert_file, key_file] = &renewal.files;
        write_keys(
            key_file,
            &add_key(&read(key_file).unwrap(), renewal.key.pem()),
        )
        .unwrap();
        renewal.assert_loads();
        store_certificate(cert_file, &renewal.certificate).unwrap();
        renewal.assert_loads();
    }

    #[test]
    fn old_key_goes_only_when_the_new_certificate_is_stored() {
        let renewal = Renewal::new();
        let [_, cert_file, key_file] = &renewal.files;
        let old_key = read(key_file).unwrap();
        let obstacle = cert_file.with_extension("pem.tmp");
        fs::create_dir(&obstacle).unwrap();
        assert_eq!(renewal.store().unwrap_err().file, *cert_file);
        assert_eq!(read(key_file).unwrap(), old_key);

        fs::remove_dir(&obstacle).unwrap();
        renewal.store().unwrap();
        assert_eq!(read(key_file).unwrap(), renewal.key.pem());
        renewal.assert_loads();
    }
}
