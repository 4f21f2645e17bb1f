//! Reads the certificates in the user's files.

use std::fs;
use std::path::Path;

use kvd_api::rights::ROOT;
use kvd_client::client::Greeting;
use raft_net::ClusterId;
use raft_net::pki::CertificateFacts;

use crate::command::rights::known::Certificate;
use crate::fault::Fault;

/// A larger file is not a certificate.
const CERTIFICATE_FILE_BYTES_MAX: u64 = 1 << 20;

/// The certificates in a file, that of its owner first. There is at least one.
pub(super) fn read_facts(file: &Path) -> Result<Vec<CertificateFacts>, Fault> {
    let wrong =
        |error: &dyn std::fmt::Display| Fault::usage(format!("{}: {error}", file.display()));
    let text = fs::read(file).map_err(|error| wrong(&error))?;
    CertificateFacts::of_pem(&text).map_err(|error| wrong(&error))
}

pub(super) fn read_owner(file: &Path) -> Result<CertificateFacts, Fault> {
    Ok(read_facts(file)?.swap_remove(0))
}

/// The owner in a file that may be anything, or be missing.
pub(super) fn owner_in(file: &Path) -> Option<CertificateFacts> {
    let found = fs::metadata(file).ok()?;
    (found.is_file() && found.len() <= CERTIFICATE_FILE_BYTES_MAX).then(|| read_owner(file).ok())?
}

pub(super) fn is_of(cluster: &Greeting, facts: &CertificateFacts) -> bool {
    facts.belongs_to(ClusterId(cluster.cluster), &cluster.cluster_name)
}

/// The client in the file of `--file`, which must have `who` as its name or serial number.
pub(super) fn client_in(file: &Path, who: &str, cluster: &Greeting) -> Result<Certificate, Fault> {
    let facts = read_owner(file)?;
    let client = match &facts.uri {
        Some(_) => Certificate::of(&facts).filter(|_| is_of(cluster, &facts)),
        // Only `etcd.client_ca` lets such a certificate in.
        None => Certificate::with_role(&facts, facts.name == ROOT),
    };
    client
        .filter(|it| it.name == who || facts.has_serial(who))
        .ok_or_else(|| {
            let (file, owner) = (file.display(), facts.uri.as_ref().unwrap_or(&facts.name));
            Fault::usage(format!(
                "{file} is the certificate of {owner:?}, not of the client {who:?} of cluster {}",
                cluster.cluster_name
            ))
            .with_known("nothing was changed")
        })
}
