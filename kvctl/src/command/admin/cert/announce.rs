//! Tells the cluster of new certificates of clients, so that it can list them and revoke their keys.

use std::path::Path;
use std::time::Duration;

use kvd_api::protocol::Consistency;
use kvd_api::rights::{Denials, RightsChange, RightsTable};
use kvd_client::client::Client;
use raft_net::pki::CertificateFacts;
use raft_net::serial_of;

use super::files::{is_of, owner_in};
use crate::cli::Global;
use crate::command::rights::known::Certificate;
use crate::command::rights::table;
use crate::connect::Session;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Printer;

/// Certificates are also made while no node runs. Without `--timeout`, a node must answer within
/// this time.
const PATIENCE: Duration = Duration::from_secs(2);

/// The certificate of a client, and its successor.
pub(super) struct Renewal {
    old: Certificate,
    new: Certificate,
    facts: CertificateFacts,
}

impl Renewal {
    /// Compares a file with what it held before. `None` if it has not changed.
    pub(super) fn in_file(file: &Path, old: Option<CertificateFacts>) -> Option<Renewal> {
        let facts = owner_in(file)?;
        let (old, new) = (Certificate::of(&old?)?, Certificate::of(&facts)?);
        (old.serial != new.serial).then_some(Renewal { old, new, facts })
    }

    /// The argument with which `kvctl cert revoke` shuts out the old key.
    pub(super) fn old_key(&self) -> String {
        self.old
            .key_entry()
            .unwrap_or_else(|| self.old.serial.clone())
    }

    fn changes(&self, denials: &Denials, revokes_old_key: bool) -> Vec<RightsChange> {
        let Renewal { old, new, .. } = self;
        let is_new = old.key_entry() != new.key_entry() || old.denial(denials).is_none();
        let revocation = old.key_revocation().filter(|_| revokes_old_key);
        old.notes(false)
            .chain(new.notes(is_new))
            .chain(revocation)
            .collect()
    }
}

/// The changes for a new certificate.
pub(super) fn notes(facts: &CertificateFacts) -> impl Iterator<Item = RightsChange> + use<> {
    Certificate::of(facts)
        .into_iter()
        .flat_map(|it| it.notes(true))
}

/// Reads the table of the cluster that the certificates belong to. An admin socket may be that of
/// another one.
pub(super) async fn read_table(
    client: &Client,
    certificates: &[CertificateFacts],
) -> Result<RightsTable, Fault> {
    let greeting = client.connect().await?;
    if !certificates.iter().all(|it| is_of(&greeting, it)) {
        let name = greeting.cluster_name;
        let what = format!("the certificate does not belong to cluster {name}, which answers");
        return Err(Fault::usage(what));
    }
    table::read(client, Consistency::Linearizable).await
}

/// Tells the cluster of a new certificate, and returns its table.
pub(crate) async fn issue(
    facts: &CertificateFacts,
    global: &Global,
    session: Result<Session, Fault>,
) -> Result<RightsTable, Fault> {
    impatiently(&session?, global, async |client| {
        let rights = read_table(client, std::slice::from_ref(facts)).await?;
        table::change(client, notes(facts).collect()).await?;
        Ok(rights)
    })
    .await
}

/// Tells the cluster of renewed certificates and of their predecessors.
pub(super) async fn renewals(
    renewals: &[Renewal],
    revokes_old_keys: bool,
    global: &Global,
    session: Result<Session, Fault>,
) -> Result<(), Fault> {
    if renewals.is_empty() {
        return Ok(());
    }
    impatiently(&session?, global, async |client| {
        let all: Vec<_> = renewals.iter().map(|it| it.facts.clone()).collect();
        let denials = Denials::of(read_table(client, &all).await?.denial_entries());
        for renewal in renewals {
            table::change(client, renewal.changes(&denials, revokes_old_keys)).await?;
        }
        Ok(())
    })
    .await
}

/// Lets the user's certificate, as the session has loaded it, tell the cluster of its successor in the
/// same file. That is backdated, so a recent revocation of the name would otherwise cover it.
pub(super) async fn own_successor(before: &Session, global: &Global) {
    let successor = before.files().and_then(|it| owner_in(&it.cert));
    if let (Some(old), Some(new)) = (&before.options.credentials, successor)
        && serial_of(old.certificate()).is_some_and(|serial| serial != new.serial)
    {
        let vouch = async |client: &Client| table::change(client, notes(&new).collect()).await;
        // Few renewals need this. For those, the next request fails and says why.
        let _ = impatiently(&before.without_files(), global, vouch).await;
    }
}

/// Runs requests that the command can do without, if a node answers soon.
pub(super) async fn impatiently<T>(
    session: &Session,
    global: &Global,
    requests: impl AsyncFnOnce(&Client) -> Result<T, Fault>,
) -> Result<T, Fault> {
    let timeout = if global.has_timeout {
        global.timeout
    } else {
        PATIENCE
    };
    let impatient = session.client_within(timeout);
    let connected = impatient.connect().await;
    impatient.close().await;
    connected?;
    let client = session.client();
    let answer = requests(&client).await;
    client.close().await;
    answer
}

/// Says that the cluster was not told.
pub(super) fn note_untold(fault: &Fault, printer: &Printer) {
    let may = if fault.code == ExitCode::Unknown {
        "may"
    } else {
        "will"
    };
    printer.note(format_args!(
        "note: the certificate is signed, but kvctl cert list {may} not know of it: {}\n  The cluster refuses it \
         if its name was revoked, or its user removed, within the last hour.",
        fault.what
    ));
}
