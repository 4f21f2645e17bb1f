//! Lets a job in as an administrator: by the shared secret, or else by its mounted certificate.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::join_all;
use kvd_api::control::CHART_ADMIN;
use raft_net::pki::{CERTIFICATE_DAYS, NewKey, SharedSecret, Validity};
use raft_net::{Access, ClusterId, Credentials, Identity};

use crate::cli::Global;
use crate::command::admin::cert::secret;
use crate::connect::Session;
use crate::fault::Fault;
use crate::memory::Memory;

/// The question of an empty node that applies for nothing; see `docs/dev/wire-protocol.md`.
const INQUIRY: Bytes = Bytes::from_static(&[1, 0]);
const PATIENCE: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_secs(1);

pub(super) async fn session(global: &Global) -> Result<Session, Fault> {
    let Some(file) = secret::file(None) else {
        if global.cert.is_none() {
            return Err(Fault::usage(
                "with your own CA, the jobs need the value adminCertificate",
            ));
        }
        return Session::new(global, &Memory::default());
    };
    let admin = Identity::Admin {
        cluster: find_cluster(&file, global).await?,
        name: CHART_ADMIN.to_owned(),
    };
    Session::with_credentials(global, sign(&file, &admin)?)
}

/// The key ends with this process. A short validity would only set off the alert for expiry.
fn sign(file: &Path, owner: &Identity) -> Result<Credentials, Fault> {
    let secret = SharedSecret::load(file, Access::Group, owner.cluster()).map_err(Fault::usage)?;
    let validity = Validity::days(CERTIFICATE_DAYS);
    Ok(secret.credentials(owner, &NewKey::generate()?, validity, &[])?)
}

/// A certificate names the id of its cluster. Only an empty node can ask without knowing that.
async fn find_cluster(file: &Path, global: &Global) -> Result<ClusterId, Fault> {
    let empty_node = Identity::Node {
        cluster: ClusterId::NONE,
        name: CHART_ADMIN.to_owned(),
        id: 1,
    };
    let credentials = sign(file, &empty_node)?.with_newcomers();
    let began = Instant::now();
    loop {
        match ask_nodes(&global.endpoints, &credentials).await {
            Err(_) if began.elapsed() < global.timeout => tokio::time::sleep(PAUSE).await,
            outcome => return outcome,
        }
    }
}

async fn ask_nodes(endpoints: &[String], credentials: &Credentials) -> Result<ClusterId, Fault> {
    let silent = |why| Fault::no(format!("no node with data answers: {why}"));
    let mut addresses = Vec::new();
    for endpoint in endpoints {
        let found = tokio::net::lookup_host(endpoint).await;
        let found = found.map_err(|error| silent(format!("{endpoint}: {error}")))?;
        addresses.extend(found.map(|address| address.to_string()));
    }
    let questions = addresses
        .iter()
        .map(|address| raft_net::ask(address, credentials, INQUIRY, PATIENCE));
    let answers = join_all(questions).await;
    let mut clusters: BTreeSet<_> = answers.iter().flatten().map(|it| it.cluster).collect();
    clusters.remove(&ClusterId::NONE);
    if clusters.len() > 1 {
        return Err(Fault::no("the pods belong to several clusters"));
    }
    clusters.pop_first().ok_or_else(|| {
        let error = answers.into_iter().find_map(Result::err);
        silent(error.map_or("all are empty".to_owned(), |it| it.to_string()))
    })
}
