//! Reads and changes the cluster's table of rights for one command.

use kvd_api::protocol::Consistency;
use kvd_api::rights::{RightsChange, RightsTable};
use kvd_client::client::{Client, ClientError};
use raft_net::pki::CertificateFacts;

use super::known::{Certificate, Known};
use crate::cli::Global;
use crate::command::Answer;
use crate::command::confirm::{confirm, name_cluster};
use crate::connect::Session;
use crate::document::failure::ErrorKind;
use crate::document::rights::RightsChanged;
use crate::fault::Fault;
use crate::output::{Printer, Sentence};

pub(in crate::command) const AUTH_IS_OFF: &str = "note: auth is disabled, so every client may use \
    all keys; under etcd's flags, and beside a member older than 0.2.0, users and roles count only \
    after kvctl auth enable";

/// The table as it was when the command began, and the way to change it.
pub(super) struct Editor<'a> {
    pub(super) table: RightsTable,
    pub(super) global: &'a Global,
    pub(super) printer: Printer,
    pub(super) client: &'a Client,
}

/// The user and the role that a command names.
#[derive(Clone, Copy)]
pub(super) enum Subject<'a> {
    User(&'a str),
    Role(&'a str),
    Both { user: &'a str, role: &'a str },
}

/// Reads the table, and runs a command with it.
pub(super) async fn with_table(
    global: &Global,
    session: &Session,
    command: impl AsyncFnOnce(&Editor<'_>) -> Result<Answer, Fault>,
) -> Result<Answer, Fault> {
    let client = session.client();
    let run = async {
        let editor = Editor {
            table: read(&client, session.consistency).await?,
            global,
            printer: session.printer,
            client: &client,
        };
        let answer = command(&editor).await?;
        introduce_caller(session, &client, &editor.table).await;
        Ok(answer)
    };
    let answer = run.await;
    client.close().await;
    answer
}

/// Records the caller's certificate if it is from an own CA and the table differs from `before`.
/// `auth admins` can then list the caller after the nodes restart.
pub(in crate::command) async fn introduce_caller(
    session: &Session,
    client: &Client,
    before: &RightsTable,
) {
    let own = session.options.credentials.as_ref();
    let own =
        own.and_then(|it| CertificateFacts::of_chain(&it.issued_chain(), it.authorities()).ok());
    let own =
        own.filter(|it| it.cluster_name().is_some() && !before.issued.contains_key(&it.serial));
    if let Some(own) = own.as_ref().and_then(Certificate::of)
        && read(client, session.consistency)
            .await
            .is_ok_and(|after| after != *before)
        && let Err(fault) = change(client, own.notes(false).collect()).await
    {
        session.printer.note(format_args!(
            "note: kvctl auth admins may not list your certificate: {}",
            fault.what
        ));
    }
}

pub(in crate::command) async fn read(
    client: &Client,
    consistency: Consistency,
) -> Result<RightsTable, Fault> {
    client.rights(consistency).await.map_err(fault)
}

/// All changes take effect, or none.
pub(in crate::command) async fn change(
    client: &Client,
    changes: Vec<RightsChange>,
) -> Result<(), Fault> {
    Ok(client.change_rights(changes).await.map_err(fault)??)
}

/// The error of a request about rights. The usual advice is about keys.
pub(super) fn fault(error: ClientError) -> Fault {
    match error {
        ClientError::Unknown { .. } => Fault::from(error)
            .with_help("kvctl auth status, user show and role show tell what holds"),
        _ => error.into(),
    }
}

impl Editor<'_> {
    pub(super) async fn change(&self, one: RightsChange) -> Result<(), Fault> {
        change(self.client, vec![one]).await
    }

    pub(super) async fn known(&self) -> Known {
        Known::ask(
            &self.table,
            self.client,
            &self.client.cluster_status().await,
        )
        .await
    }

    /// Names the cluster, and asks on a terminal. `action` begins the question: "Remove role app".
    pub(super) async fn confirm(&self, doing: &str, action: &str) -> Result<(), Fault> {
        let cluster = name_cluster(self.client, &self.printer, doing).await?;
        confirm(&format!("{action} in cluster {cluster}?"), self.global)
    }

    /// Says so if a right that was given or taken has no effect yet.
    pub(super) fn note_if_off(&self) {
        if !self.table.counts_roles() {
            self.printer.note(AUTH_IS_OFF);
        }
    }

    pub(super) fn changed(&self, text: String, subject: Subject<'_>) -> Answer {
        Answer::confirmed(self.sentence(text, subject, false), &self.printer)
    }

    /// With a flag for playbooks, turns "exists" or "is missing" into success. The refusal decides,
    /// because another machine may run the same step at the same time.
    pub(super) fn tolerate(
        &self,
        is_wanted: bool,
        subject: Subject<'_>,
        done: Result<Answer, Fault>,
    ) -> Result<Answer, Fault> {
        match done {
            Err(fault)
                if is_wanted
                    && matches!(
                        fault.kind(),
                        ErrorKind::NameTaken { .. }
                            | ErrorKind::NoSuchUser { .. }
                            | ErrorKind::NoSuchRole { .. }
                    ) =>
            {
                Ok(self.changed(format!("{}; nothing was changed", fault.what), subject))
            }
            done => done,
        }
    }

    pub(super) fn would_change(&self, text: String, subject: Subject<'_>) -> Answer {
        Answer::done(self.sentence(text, subject, true))
    }

    fn sentence(
        &self,
        text: String,
        subject: Subject<'_>,
        dry_run: bool,
    ) -> Sentence<RightsChanged> {
        let (user, role) = match subject {
            Subject::User(user) => (Some(user), None),
            Subject::Role(role) => (None, Some(role)),
            Subject::Both { user, role } => (Some(user), Some(role)),
        };
        let facts = RightsChanged {
            ok: true,
            dry_run,
            enabled: self.table.is_enabled,
            user: user.map(str::to_owned),
            role: role.map(str::to_owned),
        };
        Sentence { text, facts }
    }
}
