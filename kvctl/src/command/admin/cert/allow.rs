//! `kvctl cert allow`: undoes a revocation, in the replicated table and in the files of the nodes.

use kvd_api::names::is_same_client;
use kvd_api::protocol::Consistency;
use kvd_api::rights::{RightsChange, RightsRefusal, RightsTable};
use kvd_client::client::{Client, ClientError, ClusterStatus, NodeError, NodeReport};
use serde_json::Value;

use super::denials::{NoTable, is_denied, name_of, read_table};
use crate::cli::{AllowArgs, Global};
use crate::command::Answer;
use crate::command::confirm::{confirm, name_cluster};
use crate::command::nodes::check_answered;
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::access::{Allowance, NodeAllowance};
use crate::escape::printable;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{View, record};

pub(super) async fn run(
    args: &AllowArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    if args.who.is_empty() {
        return Err(Fault::usage("the name or serial number is empty"));
    }
    let client = session.client();
    let allowed = allow(args, global, session, &client).await;
    client.close().await;
    let allowed = allowed?;
    let is_whole = allowed.table_error.is_none() && allowed.nodes.iter().all(|it| it.ok);
    for warning in warnings(&allowed, is_whole) {
        session.printer.note(format_args!("warning: {warning}"));
    }
    Ok(Answer {
        view: Some(Box::new(Allowed(allowed))),
        code: match is_whole {
            true => ExitCode::Done,
            false => ExitCode::No,
        },
    })
}

async fn allow(
    args: &AllowArgs,
    global: &Global,
    session: &Session,
    client: &Client,
) -> Result<Allowance, Fault> {
    let status = client.cluster_status().await;
    check_answered(&status, session.options.timeout)?;
    let who = printable(args.who.as_bytes());
    if !args.dry_run {
        name_cluster(client, &session.printer, &format!("allowing {who}")).await?;
        confirm(&format!("{who} will be served again. Allow?"), global)?;
    }
    let mut allowed = Allowance {
        allowed: args.who.clone(),
        dry_run: args.dry_run,
        in_table: false,
        table_error: None,
        still_revoked: Vec::new(),
        nodes: Vec::new(),
    };
    change_table(client, &status, &mut allowed).await?;
    for node in &status.nodes {
        let told = tell(client, node, &allowed).await;
        allowed.nodes.push(NodeAllowance {
            name: name_of(node),
            ok: told.is_ok(),
            in_file: told == Ok(true),
            error: told.err(),
        });
    }
    Ok(allowed)
}

/// Takes the client from the table. Without a quorum, the files can still be changed.
async fn change_table(
    client: &Client,
    status: &ClusterStatus,
    allowed: &mut Allowance,
) -> Result<(), Fault> {
    let table = match read_table(client, status).await {
        Ok(table) => table,
        Err(NoTable::Older(_)) => return Ok(()),
        Err(NoTable::Failed(error @ ClientError::NotAuthorised { .. })) => return Err(error.into()),
        Err(NoTable::Failed(error)) => {
            allowed.table_error = Some(error.to_string());
            return Ok(());
        }
    };
    let who = allowed.allowed.clone();
    allowed.in_table = is_denied(&who, &table);
    allowed.still_revoked = other_entries(&table, &who);
    if allowed.dry_run || !allowed.in_table {
        return Ok(());
    }
    match client
        .change_rights(vec![RightsChange::Allow { who }])
        .await?
    {
        // Another administrator was quicker.
        Ok(()) | Err(RightsRefusal::NotDenied(_)) => Ok(()),
        Err(refusal) => Err(Fault::new(ExitCode::Refused, refusal)),
    }
}

/// The revoked serial numbers of a name, or the revoked name of a serial number.
fn other_entries(table: &RightsTable, who: &str) -> Vec<String> {
    let others = table.issued.iter().filter_map(|(serial, (issued, _))| {
        let name = is_same_client(serial, who).then_some(&issued.name);
        (issued.name == who).then_some(serial).or(name)
    });
    others
        .filter(|other| is_denied(other, table))
        .cloned()
        .collect()
}

/// Lets one node serve the client. Returns whether its file has named it.
async fn tell(client: &Client, node: &NodeReport, allowed: &Allowance) -> Result<bool, String> {
    node.status.as_ref().map_err(ToString::to_string)?;
    let told = async {
        let entries = client.deny_list(node).await?;
        let in_file = entries
            .iter()
            .any(|it| is_same_client(it, &allowed.allowed));
        if in_file && !allowed.dry_run {
            client.allow(node, &allowed.allowed).await?;
        }
        if allowed.in_table {
            let catch_up = client.rights_of_node(node, Consistency::Linearizable);
            catch_up.await?;
        }
        Ok::<bool, NodeError>(in_file)
    };
    told.await.map_err(|why| why.to_string())
}

fn warnings(allowed: &Allowance, is_whole: bool) -> Vec<String> {
    let mut warnings = Vec::new();
    let who = printable(allowed.allowed.as_bytes());
    if is_whole && !allowed.in_table && !allowed.nodes.iter().any(|it| it.in_file) {
        warnings.push(format!(
            "{who} is not revoked; kvctl cert list shows who is"
        ));
    }
    if let Some(why) = &allowed.table_error {
        warnings.push(format!(
            "a replicated revocation of {who} stays: {why}. Run the command again when the cluster \
             has a quorum."
        ));
    }
    let untold = allowed.nodes.iter().filter(|it| !it.ok);
    let untold: Vec<&str> = untold.map(|it| it.name.as_str()).collect();
    if !untold.is_empty() {
        warnings.push(format!(
            "{who} may still be in the deny file on {}, from where the next kvctl cert revoke \
             would copy it. Run the command again, or remove the line there.",
            untold.join(", ")
        ));
    }
    let stays = |other: &String| {
        let other = printable(other.as_bytes());
        format!("{other} stays revoked, and stands for a certificate of the same client")
    };
    warnings.extend(allowed.still_revoked.iter().map(stays));
    warnings
}

struct Allowed(Allowance);

impl Allowed {
    fn word(&self, node: &NodeAllowance) -> String {
        match &node.error {
            Some(why) => format!("was not told: {why}"),
            None if self.0.table_error.is_some() && self.0.dry_run => {
                "would not have it in its deny file".to_owned()
            }
            None if self.0.table_error.is_some() => "does not have it in its deny file".to_owned(),
            None if self.0.dry_run => "would allow it".to_owned(),
            None => "allows it".to_owned(),
        }
    }
}

impl View for Allowed {
    fn human(&self) -> Vec<u8> {
        let line = |node: &NodeAllowance| format!("  {} {}\n", node.name, self.word(node));
        let mut text = format!("{}\n", printable(self.0.allowed.as_bytes()));
        text.extend(self.0.nodes.iter().map(line));
        text.into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let line = |it: &NodeAllowance| record([it.name.as_bytes(), self.word(it).as_bytes()]);
        self.0.nodes.iter().flat_map(line).collect()
    }

    fn json(&self) -> Value {
        self.0.to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("nodes")
    }
}
