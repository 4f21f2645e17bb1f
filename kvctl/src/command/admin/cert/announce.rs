//! Tells the cluster of new certificates of clients, so that it can list them.

use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use kvd_api::protocol::Consistency;
use kvd_api::rights::{CHANGES_MAX, Issued, RightsChange, RightsTable};
use kvd_client::client::{Client, ClientOptions};
use raft_net::Identity;
use raft_net::pki::CertificateFacts;

use super::denials::is_denied;
use super::list::read_facts;
use crate::cli::Global;
use crate::command::rights::table;
use crate::connect::Session;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{Printer, write_stderr};

/// Certificates are also made while no node runs. Without `--timeout`, a request waits only this
/// long.
const PATIENCE: Duration = Duration::from_secs(2);

/// A certificate and its successor.
pub(super) struct Renewal {
    old: CertificateFacts,
    new: CertificateFacts,
    keeps_key: bool,
}

impl Renewal {
    /// Compares a file with what it held before. `None` if it has not changed.
    pub(super) fn in_file(file: &Path, old: Option<CertificateFacts>) -> Option<Renewal> {
        let (old, new) = (old?, first_in(file)?);
        let keeps_key = old.key_fingerprint == new.key_fingerprint;
        (old.serial != new.serial).then_some(Renewal {
            old,
            new,
            keeps_key,
        })
    }
}

/// The first certificate in a file. The renewal itself reports a file that cannot be read.
pub(super) fn first_in(file: &Path) -> Option<CertificateFacts> {
    read_facts(file).ok()?.into_iter().next()
}

/// The entry for a certificate. Those of nodes and authorities have none.
pub(super) fn entry(facts: &CertificateFacts) -> Option<RightsChange> {
    let is_admin = match facts.identity.as_ref()? {
        Identity::Admin { .. } => true,
        Identity::Client { .. } => false,
        Identity::Node { .. } => return None,
    };
    let end = facts.validity.not_after.duration_since(UNIX_EPOCH).ok()?;
    Some(RightsChange::NoteIssued {
        serial: facts.serial.clone(),
        certificate: Issued {
            name: facts.name.clone(),
            is_admin,
            expires_ms: u64::try_from(end.as_millis()).ok()?,
        },
    })
}

/// Reads the table of the cluster that the certificates belong to. An admin socket may be that of
/// another one.
pub(super) async fn read_table(
    client: &Client,
    certificates: &[CertificateFacts],
) -> Result<RightsTable, Fault> {
    let greeting = client.connect().await?;
    let mut owners = certificates.iter().filter_map(|it| it.identity.as_ref());
    if owners.any(|owner| owner.cluster().0 != greeting.cluster) {
        let name = greeting.cluster_name;
        let what = format!("the certificate does not belong to cluster {name}, which answers");
        return Err(Fault::usage(what));
    }
    table::read(client, Consistency::Linearizable).await
}

/// Tells the cluster, and returns its table. If it cannot, it prints a note: the certificates are
/// valid all the same.
pub(super) async fn if_possible(
    certificates: &[CertificateFacts],
    global: &Global,
    session: impl FnOnce() -> Result<Session, Fault>,
) -> Option<RightsTable> {
    let entries: Vec<RightsChange> = certificates.iter().filter_map(entry).collect();
    if entries.is_empty() {
        return None;
    }
    let told = async {
        let client = impatient_client(&session()?, global);
        let told = tell(&client, certificates, &entries).await;
        client.close().await;
        told
    };
    let told = told.await;
    told.inspect_err(|fault| note_untold(fault, &Printer::new(global)))
        .ok()
}

/// Tells the cluster of renewed certificates and of their predecessors, which stay valid.
pub(super) async fn renewals(
    renewals: &[Renewal],
    global: &Global,
    session: impl FnOnce() -> Result<Session, Fault>,
) {
    let both = renewals
        .iter()
        .flat_map(|it| [it.old.clone(), it.new.clone()]);
    let Some(table) = if_possible(&Vec::from_iter(both), global, session).await else {
        return;
    };
    let is_revived = |it: &&Renewal| it.keeps_key && is_denied(&it.old.serial, &table);
    for Renewal { old, new, .. } in renewals.iter().filter(is_revived) {
        write_stderr(&format!(
            "warning: {} was revoked, and its renewal has the same key but is not revoked.\n  If the key has \
             leaked, run kvctl cert revoke {}, and renew again with --new-key.\n",
            old.serial, new.serial
        ));
    }
}

fn impatient_client(session: &Session, global: &Global) -> Client {
    session.client_with(ClientOptions {
        timeout: if global.has_timeout {
            global.timeout
        } else {
            PATIENCE
        },
        ..session.options.clone()
    })
}

async fn tell(
    client: &Client,
    certificates: &[CertificateFacts],
    entries: &[RightsChange],
) -> Result<RightsTable, Fault> {
    let rights = read_table(client, certificates).await?;
    for entries in entries.chunks(CHANGES_MAX) {
        table::change(client, entries.to_vec()).await?;
    }
    Ok(rights)
}

fn note_untold(fault: &Fault, printer: &Printer) {
    let may = if fault.code == ExitCode::Unknown {
        "may"
    } else {
        "will"
    };
    printer.note(format_args!(
        "note: the certificate is valid, but kvctl cert list {may} not know of it: {}",
        fault.what
    ));
}
