//! `kvctl cert revoke`: lets all nodes refuse a client.

mod check;

use kvd_api::names::check_client_or_serial;
use kvd_client::client::{Client, NodeReport};
use serde_json::Value;

use crate::cli::{Global, RevokeArgs};
use crate::command::Answer;
use crate::command::confirm::{confirm, name_cluster};
use crate::command::nodes::check_answered;
use crate::connect::{Session, certificate_files};
use crate::document::Document as _;
use crate::document::access::{NodeRevocation, Revocation};
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{View, record};

pub(super) async fn run(
    args: &RevokeArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let files = certificate_files(global)?;
    check::check_not_own(&args.who, &files)?;
    let client = session.client();
    let status = client.cluster_status().await;
    let checked = async {
        check_answered(&status, session.options.timeout)?;
        check::check_is_client(&args.who, &files, &client, &status).await
    };
    let seen = match checked.await {
        Ok(seen) => seen,
        Err(fault) => {
            client.close().await;
            return Err(fault);
        }
    };
    if seen == Some(false) && check_client_or_serial(&args.who).is_ok() {
        session.printer.note(format_args!(
            "warning: {} was never seen: no such client has connected since the nodes started. \
             Check the spelling: kvctl cert inspect FILE shows the name in a certificate.",
            args.who
        ));
    }
    let mut nodes = Vec::new();
    if !args.dry_run {
        name_cluster(&client, &session.printer, &format!("revoking {}", args.who)).await?;
        let question = format!("{} will be refused by every node. Revoke?", args.who);
        confirm(&question, global)?;
    }
    for node in &status.nodes {
        let name = node.name.as_ref().unwrap_or(&node.address).clone();
        nodes.push((name, tell(&client, node, args).await));
    }
    client.close().await;
    let is_whole = nodes.iter().all(|(_, done)| done.is_ok());
    let who = args.who.clone();
    let dry_run = args.dry_run;
    let revoked = Revoked {
        who,
        dry_run,
        seen,
        nodes,
    };
    Ok(Answer {
        view: Some(Box::new(revoked)),
        code: match is_whole {
            true => ExitCode::Done,
            false => ExitCode::No,
        },
    })
}

/// Lets one node refuse the client.
async fn tell(client: &Client, node: &NodeReport, args: &RevokeArgs) -> Result<(), String> {
    node.status.as_ref().map_err(ToString::to_string)?;
    if args.dry_run {
        return check_client_or_serial(&args.who);
    }
    let denied = client.deny(node, &args.who).await;
    denied.map_err(|why| why.to_string())
}

/// The result on each node.
struct Revoked {
    who: String,
    dry_run: bool,
    /// `None`: no node could tell.
    seen: Option<bool>,
    nodes: Vec<(String, Result<(), String>)>,
}

impl Revoked {
    fn word(&self, done: &Result<(), String>) -> String {
        match done {
            Ok(()) if self.dry_run => "would refuse it".to_owned(),
            Ok(()) => "refuses it".to_owned(),
            Err(why) => format!("was not told: {why}"),
        }
    }
}

impl View for Revoked {
    fn human(&self) -> Vec<u8> {
        let line = |(name, done): &(String, _)| format!("{name} {}\n", self.word(done));
        let mut text = format!("{}\n", self.who);
        text.extend(self.nodes.iter().map(line).map(|line| format!("  {line}")));
        if self.nodes.iter().any(|(_, done)| done.is_err()) {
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
            nodes: self.nodes.iter().map(one).collect(),
        }
        .to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("nodes")
    }
}
