//! `kvctl cert revoke`: lets all nodes refuse a client.
//!
//! The revocation goes into the replicated table. Where that cannot reach, it goes into the file
//! `deny` of each node.

mod check;
mod from_files;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kvd_api::names::{check_client_or_serial, is_same_client};
use kvd_api::protocol::Consistency;
use kvd_api::rights::{RightsChange, RightsRefusal, RightsTable};
use kvd_client::client::{CertificateFiles, Client, ClusterStatus, NodeReport};
use serde_json::Value;

use super::denials::{is_denied, name_of, read_table};
use crate::cli::{Global, RevokeArgs};
use crate::command::Answer;
use crate::command::confirm::{confirm, name_cluster};
use crate::command::nodes::check_answered;
use crate::connect::{Session, certificate_files};
use crate::document::Document as _;
use crate::document::access::{NodeRevocation, Revocation};
use crate::escape::printable;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{View, record, write_stderr};

pub(super) async fn run(
    args: &RevokeArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let files = certificate_files(global)?;
    check::check_not_own(&args.who, &files)?;
    let client = session.client();
    let status = client.cluster_status().await;
    let revoker = Revoker {
        args,
        session,
        files: &files,
        client: &client,
        status: &status,
    };
    let revoked = revoker.revoke(global).await;
    client.close().await;
    let revoked = revoked?;
    let is_whole = revoked.is_replicated || revoked.nodes.iter().all(|(_, done)| done.is_ok());
    Ok(Answer {
        view: Some(Box::new(revoked)),
        code: match is_whole {
            true => ExitCode::Done,
            false => ExitCode::No,
        },
    })
}

/// One run of the command.
struct Revoker<'a> {
    args: &'a RevokeArgs,
    session: &'a Session,
    files: &'a CertificateFiles,
    client: &'a Client,
    status: &'a ClusterStatus,
}

impl Revoker<'_> {
    async fn revoke(&self, global: &Global) -> Result<Revoked, Fault> {
        let (who, client, printer) = (&self.args.who, self.client, &self.session.printer);
        check_answered(self.status, self.session.options.timeout)?;
        let mut revoked = Revoked {
            who: who.clone(),
            dry_run: self.args.dry_run,
            seen: check::check_is_client(who, self.files, client, self.status).await?,
            is_replicated: false,
            copied: Vec::new(),
            nodes: Vec::new(),
        };
        // Each node is reported with the reason for a text that cannot be a client.
        if check_client_or_serial(who).is_ok() {
            let table = read_table(client, self.status).await;
            if let Ok(table) = &table {
                let mut issued = table.issued.iter();
                if table.users.contains_key(who)
                    || issued
                        .any(|(serial, (it, _))| it.name == *who || is_same_client(serial, who))
                {
                    revoked.seen = Some(true);
                }
                revoked.copied = self.missing_in(table).await;
                warn_of_other_certificates(who, table);
            }
            self.warn_of_spelling(revoked.seen);
            if !self.args.dry_run {
                name_cluster(client, printer, &format!("revoking {who}")).await?;
                let all = [std::slice::from_ref(who), &revoked.copied]
                    .concat()
                    .join(", ");
                let question = format!(
                    "{} will be refused by every node. Revoke?",
                    printable(all.as_bytes())
                );
                confirm(&question, global)?;
            }
            let obstacle = table.err().map(|it| it.to_string());
            self.replicate(obstacle, &mut revoked).await?;
        }
        for node in &self.status.nodes {
            let told = self.tell(node, revoked.is_replicated).await;
            revoked.nodes.push((name_of(node), told));
        }
        Ok(revoked)
    }

    fn warn_of_spelling(&self, seen: Option<bool>) {
        if seen == Some(false) {
            self.session.printer.note(format_args!(
                "warning: {} was never seen: no such client has connected since the nodes started. \
                 Check the spelling: kvctl cert inspect FILE shows the name in a certificate.",
                self.args.who
            ));
        }
    }

    /// Writes the table, unless an obstacle is known, and says what is left to do.
    async fn replicate(&self, known: Option<String>, revoked: &mut Revoked) -> Result<(), Fault> {
        let obstacle = match known {
            None if !self.args.dry_run => self.write_table().await?,
            known => known,
        };
        revoked.is_replicated = obstacle.is_none();
        match obstacle {
            None => self.copy(&mut revoked.copied).await,
            Some(why) => {
                revoked.copied.clear();
                // Not a note, which --quiet would hide.
                write_stderr(&format!(
                    "warning: the revocation is not replicated: {why}\n  Only the deny files of the \
                     nodes that answer get it. Other nodes, and backups, lack it.\n  Run the command \
                     again when the cluster has a quorum and all members are upgraded.\n"
                ));
            }
        }
        Ok(())
    }

    /// Returns why the table has not taken the revocation, if it has not.
    async fn write_table(&self) -> Result<Option<String>, Fault> {
        let who = self.args.who.clone();
        let deny = vec![RightsChange::Deny { who }];
        match self.client.change_rights(deny).await {
            Ok(Ok(())) => Ok(None),
            Ok(Err(refusal @ RightsRefusal::LocksOut(_))) => {
                Err(Fault::usage(refusal).with_known("nothing was changed"))
            }
            Ok(Err(refusal)) => Ok(Some(refusal.to_string())),
            Err(error) => Ok(Some(error.to_string())),
        }
    }

    /// Makes sure that one node refuses the client. A node that cannot catch up with the table gets
    /// a line in its file.
    async fn tell(&self, node: &NodeReport, is_replicated: bool) -> Result<(), String> {
        node.status.as_ref().map_err(ToString::to_string)?;
        if self.args.dry_run {
            return check_client_or_serial(&self.args.who);
        }
        let catch_up = self.client.rights_of_node(node, Consistency::Linearizable);
        if is_replicated && catch_up.await.is_ok() {
            return Ok(());
        }
        let denied = self.client.deny(node, &self.args.who).await;
        denied.map_err(|why| why.to_string())
    }
}

/// A renewal keeps the key, so one serial number does not shut out whoever has that key.
fn warn_of_other_certificates(who: &str, table: &RightsTable) {
    let issued = || table.issued.iter().map(|(serial, (it, _))| (serial, it));
    let Some((_, own)) = issued().find(|(serial, _)| is_same_client(serial, who)) else {
        return;
    };
    let is_valid = |ends_ms| UNIX_EPOCH + Duration::from_millis(ends_ms) > SystemTime::now();
    let others = issued().filter(|(serial, it)| {
        it.name == own.name
            && is_valid(it.expires_ms)
            && !is_same_client(serial, who)
            && !is_denied(serial, table)
    });
    let others: Vec<&str> = others.map(|(serial, _)| serial.as_str()).collect();
    if !others.is_empty() && !is_denied(&own.name, table) {
        let (name, others) = (
            printable(own.name.as_bytes()),
            printable(others.join(", ").as_bytes()),
        );
        write_stderr(&format!(
            "warning: {name} has other valid certificates, and a renewal keeps the key: {others}\n  \
             If the key has leaked, revoke them too, or revoke the name.\n"
        ));
    }
}

/// The result on each node.
struct Revoked {
    who: String,
    dry_run: bool,
    /// `None`: no node could tell.
    seen: Option<bool>,
    is_replicated: bool,
    /// The entries of the files that go into the table too.
    copied: Vec<String>,
    nodes: Vec<(String, Result<(), String>)>,
}

impl Revoked {
    fn word(&self, done: &Result<(), String>) -> String {
        match done {
            Ok(()) if self.dry_run => "would refuse it".to_owned(),
            Ok(()) => "refuses it".to_owned(),
            Err(why) if self.is_replicated => format!("learns it when it catches up: {why}"),
            Err(why) => format!("was not told: {why}"),
        }
    }
}

impl View for Revoked {
    fn human(&self) -> Vec<u8> {
        let line = |(name, done): &(String, _)| format!("{name} {}\n", self.word(done));
        let mut text = format!("{}\n", printable(self.who.as_bytes()));
        text.extend(self.nodes.iter().map(line).map(|line| format!("  {line}")));
        if !self.is_replicated && self.nodes.iter().any(|(_, done)| done.is_err()) {
            text.push_str("Run the command again when all nodes can be reached.\n");
        }
        text.into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let line =
            |(name, done): &(String, _)| record([name.as_bytes(), self.word(done).as_bytes()]);
        self.nodes.iter().flat_map(line).collect()
    }

    fn json(&self) -> Value {
        let one = |(name, done): &(String, Result<(), String>)| NodeRevocation {
            name: name.clone(),
            ok: done.is_ok(),
            error: done.clone().err(),
        };
        Revocation {
            revoked: self.who.clone(),
            dry_run: self.dry_run,
            seen: self.seen,
            replicated: self.is_replicated,
            copied: self.copied.clone(),
            nodes: self.nodes.iter().map(one).collect(),
        }
        .to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("nodes")
    }
}
