//! `kvctl cert revoke`: lets all nodes refuse a client.
//!
//! The revocation goes into the replicated table. Where that cannot reach, it goes into the file
//! `deny` of each node.

mod check;
mod from_files;
mod target;

use kvd_api::names::check_client_or_serial;
use kvd_api::protocol::Consistency;
use kvd_api::rights::RightsRefusal;
use kvd_client::client::{CertificateFiles, Client, ClusterStatus, NodeReport};
use serde_json::Value;

use self::target::Target;
use super::denials::name_of;
use crate::cli::{Global, RevokeArgs};
use crate::command::Answer;
use crate::command::confirm::{confirm, name_cluster};
use crate::command::nodes::check_answered;
use crate::command::rights::table::introduce_caller;
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::access::{NodeRevocation, Revocation};
use crate::escape::printable;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{View, record, write_stderr};

pub(crate) async fn run(
    args: &RevokeArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let files = session.files();
    check::check_not_own(&args.who, files)?;
    let client = session.client();
    let status = client.cluster_status().await;
    let revoke = async {
        check_answered(&status, session.options.timeout)?;
        let revoker = Revoker {
            args,
            session,
            files,
            target: Target::find(args, &client, &status, session).await?,
            client: &client,
            status: &status,
        };
        revoker.revoke(global).await
    };
    let revoked = revoke.await;
    client.close().await;
    let revoked = revoked?;
    let is_whole = (revoked.incomplete.is_none() || revoked.is_forced)
        && (revoked.is_replicated || revoked.nodes.iter().all(|(_, done)| done.is_ok()));
    if let Some(why) = &revoked.incomplete {
        write_stderr(&match (revoked.is_forced, revoked.is_replicated) {
            (true, _) => format!("warning: {why}\n"),
            (false, true) => format!("error: {why}\nhelp: --force accepts that\n"),
            (false, false) => format!("error: {why}\n"),
        });
    }
    Ok(Answer {
        view: Some(Box::new(revoked)),
        code: if is_whole {
            ExitCode::Done
        } else {
            ExitCode::No
        },
    })
}

/// One run of the command.
struct Revoker<'a> {
    args: &'a RevokeArgs,
    session: &'a Session,
    files: Option<&'a CertificateFiles>,
    target: Target,
    client: &'a Client,
    status: &'a ClusterStatus,
}

impl Revoker<'_> {
    async fn revoke(&self, global: &Global) -> Result<Revoked, Fault> {
        let (who, client, printer) = (&self.args.who, self.client, &self.session.printer);
        if let Some(key) = &self.target.key_entry {
            check::check_not_own(key, self.files)?;
        }
        let mut revoked = Revoked {
            who: who.clone(),
            dry_run: self.args.dry_run,
            seen: check::check_is_client(who, self.target.is_known, client, self.status).await?,
            is_replicated: false,
            incomplete: self.target.gap.clone(),
            is_forced: self.args.force,
            open_ports: self.target.open_ports.clone(),
            copied: Vec::new(),
            nodes: Vec::new(),
        };
        // Each node is reported with the reason for a text that cannot be a client.
        if self.check_spelling().is_ok() {
            let table = client.rights(Consistency::Linearizable).await;
            if let Ok(table) = &table {
                revoked.copied = self.missing_in(table).await;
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
            let obstacle = table.as_ref().err().map(ToString::to_string);
            self.replicate(obstacle, &mut revoked).await?;
            if let Ok(before) = &table {
                introduce_caller(self.session, client, before).await;
            }
        }
        for node in &self.status.nodes {
            let told = self.tell(node, revoked.is_replicated).await;
            revoked.nodes.push((name_of(node), told));
        }
        Ok(revoked)
    }

    /// Users and foreign certificates can have names that `kvctl` would not issue.
    fn check_spelling(&self) -> Result<(), String> {
        if self.target.is_known {
            Ok(())
        } else {
            check_client_or_serial(&self.args.who)
        }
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
            None if !self.args.dry_run => {
                match self.client.change_rights(self.target.changes.clone()).await {
                    Ok(Ok(())) => None,
                    Ok(Err(refusal @ RightsRefusal::LocksOut(_))) => {
                        return Err(Fault::usage(refusal).with_known("nothing was changed"));
                    }
                    Ok(Err(refusal)) => {
                        revoked.copied.clear();
                        revoked.is_forced = false;
                        revoked.incomplete = Some(format!(
                            "only deny files get the revocation: {refusal}; kvctl cert allow NAME frees an entry"
                        ));
                        return Ok(());
                    }
                    Err(error) => Some(error.to_string()),
                }
            }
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
                     again when the cluster has a quorum.\n"
                ));
            }
        }
        Ok(())
    }

    /// Makes sure that one node refuses the client. A node that cannot catch up with the table gets
    /// a line in its file.
    async fn tell(&self, node: &NodeReport, is_replicated: bool) -> Result<(), String> {
        node.status.as_ref().map_err(ToString::to_string)?;
        if self.args.dry_run {
            return self.check_spelling();
        }
        let catch_up = self.client.rights_of_node(node, Consistency::Linearizable);
        if is_replicated && catch_up.await.is_ok() {
            return Ok(());
        }
        for entry in std::iter::once(&self.args.who).chain(&self.target.key_entry) {
            self.client
                .deny(node, entry)
                .await
                .map_err(|why| why.to_string())?;
        }
        Ok(())
    }
}

/// The result on each node.
struct Revoked {
    who: String,
    dry_run: bool,
    /// `None`: no node could tell.
    seen: Option<bool>,
    is_replicated: bool,
    /// Why the client may still get in, although the nodes were told.
    incomplete: Option<String>,
    /// The user has accepted that.
    is_forced: bool,
    /// As in [`Target`].
    open_ports: Vec<(String, String)>,
    /// The entries of the files that go into the table too.
    copied: Vec<String>,
    nodes: Vec<(String, Result<(), String>)>,
}

impl Revoked {
    fn word(&self, node: &str, done: &Result<(), String>) -> String {
        let open = self.open_ports.iter().find(|(name, _)| name == node);
        let but = open
            .map(|(_, address)| format!(", but needs no certificate at {address}"))
            .unwrap_or_default();
        match done {
            Ok(()) if self.dry_run => format!("would refuse it{but}"),
            Ok(()) => format!("refuses it{but}"),
            Err(why) if self.is_replicated => format!("learns it when it catches up: {why}"),
            Err(why) => format!("was not told: {why}"),
        }
    }
}

impl View for Revoked {
    fn human(&self) -> Vec<u8> {
        let line = |(name, done): &(String, _)| format!("{name} {}\n", self.word(name, done));
        let mut text = format!("{}\n", printable(self.who.as_bytes()));
        text.extend(self.nodes.iter().map(line).map(|line| format!("  {line}")));
        if !self.is_replicated && self.nodes.iter().any(|(_, done)| done.is_err()) {
            text.push_str("Run the command again when all nodes can be reached.\n");
        }
        text.into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let line = |(name, done): &(String, _)| {
            record([name.as_bytes(), self.word(name, done).as_bytes()])
        };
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
            incomplete: self.incomplete.clone(),
            nodes: self.nodes.iter().map(one).collect(),
        }
        .to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("nodes")
    }
}
