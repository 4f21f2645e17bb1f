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

/// The certificates in a file that may be anything, or be missing.
pub(super) fn all_in(file: &Path) -> Vec<CertificateFacts> {
    let fits =
        fs::metadata(file).is_ok_and(|it| it.is_file() && it.len() <= CERTIFICATE_FILE_BYTES_MAX);
    fits.then(|| read_facts(file).ok())
        .flatten()
        .unwrap_or_default()
}

/// The owner in a file that is renewed. The renewal itself reports a file that cannot be read.
pub(super) fn owner_in(file: &Path) -> Option<CertificateFacts> {
    read_owner(file).ok()
}

pub(super) fn is_of(cluster: &Greeting, facts: &CertificateFacts) -> bool {
    facts.belongs_to(ClusterId(cluster.cluster), &cluster.cluster_name)
}

/// The certificates in the file of `--file` that have `who` as their name or serial number. There is
/// at least one.
pub(super) fn clients_in(
    file: &Path,
    who: &str,
    cluster: &Greeting,
) -> Result<Vec<Certificate>, Fault> {
    let all = read_facts(file)?;
    let client = |facts: &CertificateFacts| match &facts.uri {
        Some(_) => Certificate::of(facts).filter(|_| is_of(cluster, facts)),
        None if facts.is_authority && *facts != all[0] => None,
        // Only `etcd.client_ca` lets such a certificate in.
        None => Certificate::with_role(facts, facts.name == ROOT),
    };
    let meant = all.iter().filter(|it| it.name == who || it.has_serial(who));
    let clients: Vec<_> = meant.filter_map(client).collect();
    if clients.is_empty() {
        let (file, cluster) = (file.display(), &cluster.cluster_name);
        let owner = all[0].uri.as_ref().unwrap_or(&all[0].name);
        let what = format!("{file} is for {owner:?}, not for the client {who:?} of {cluster}");
        return Err(Fault::usage(what).with_known("nothing was changed"));
    }
    Ok(clients)
}
