//! `kvctl cert allow`: takes an entry from the replicated table and from the files of the nodes. The
//! certificates that a name had at its revocation stay revoked.

use std::path::Path;
use std::time::Duration;

use kvd_api::names::is_same_client;
use kvd_api::protocol::Consistency;
use kvd_api::rights::{Denial, Denials, RightsChange, RightsRefusal, RightsTable};
use kvd_client::client::{Client, ClientError, NodeError, NodeReport};
use serde_json::Value;

use super::denials::{is_denied, name_of, newest_table, read_files};
use super::files::clients_in;
use crate::cli::{AllowArgs, Global};
use crate::command::Answer;
use crate::command::confirm::{confirm, name_cluster};
use crate::command::nodes::check_answered;
use crate::command::rights::known::{Certificate, Known};
use crate::command::rights::table::introduce_caller;
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::access::{Allowance, NodeAllowance};
use crate::escape::printable;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{View, record};

const EARLIER_STAY: &str = "note: the certificates that the name had at its revocation stay \
    revoked; its password counts again";
const ALL_STAY: &str = "note: all known certificates of the name stay revoked; its password \
    counts again. kvctl cert issue makes a new one; give one of your own CA with --file";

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
    // The admin socket reaches only its own node, and the table does the rest.
    let are_told = match session.files() {
        Some(_) => allowed.nodes.iter().all(|it| it.ok),
        None => allowed.nodes.iter().any(|it| it.ok),
    };
    let is_whole = allowed.table_error.is_none() && !allowed.still_refused && are_told;
    for warning in warnings(&allowed, is_whole) {
        session.printer.note(format_args!("warning: {warning}"));
    }
    Ok(Answer {
        view: Some(Box::new(Allowed {
            facts: allowed,
            subject: args.file.as_ref().map_or("it", |_| "the name"),
        })),
        code: if is_whole {
            ExitCode::Done
        } else {
            ExitCode::No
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
        still_refused: false,
        nodes: Vec::new(),
    };
    let known = Known::ask(
        &newest_table(client, &status, &session.printer).await,
        client,
        &status,
    )
    .await;
    let certificate = known
        .by_serial(&args.who)
        .filter(|_| known.is_number(&args.who));
    let entries: Vec<_> = [args.who.clone()]
        .into_iter()
        .chain(certificate.and_then(Certificate::key_entry))
        .collect();
    let table = present_table(client, &mut allowed).await?;
    let successor = match &args.file {
        Some(file) => Some(successor_in(file, &args.who, client, &known, table.as_ref()).await?),
        None => None,
    };
    let in_files = read_files(client, &status).await.contains_key(&args.who);
    let is_name = table.iter().any(|it| it.users.contains_key(&args.who))
        || certificate.is_none() && !known.is_number(&args.who);
    if is_name && (in_files || table.iter().any(|it| is_denied(&args.who, it))) {
        check_cut_off(table.as_ref(), &known)?;
        let has_new = successor.is_some()
            || table
                .iter()
                .any(|it| keeps_certificate(&args.who, it, &known));
        session
            .printer
            .note(if has_new { EARLIER_STAY } else { ALL_STAY });
    }
    if let Some(table) = table {
        let mut changes = match certificate {
            Some(certificate) => {
                free_certificate(certificate, &known, &table, &entries, &mut allowed)
            }
            None if in_files && !is_denied(&args.who, &table) => pass_through(&args.who),
            None => Vec::new(),
        };
        let denied = entries.iter().filter(|it| is_denied(it, &table));
        changes.extend(denied.map(|who| RightsChange::Allow { who: who.clone() }));
        changes.extend(successor.iter().flat_map(|it| it.notes(true)));
        allowed.in_table |= is_denied(&args.who, &table) || successor.is_some();
        allowed.still_revoked = other_entries(&table, &args.who);
        if !args.dry_run && !changes.is_empty() {
            change_table(client, changes, successor.is_some()).await?;
            introduce_caller(session, client, &table).await;
        }
    }
    for node in &status.nodes {
        let told = tell(client, node, &entries, &allowed).await;
        allowed.nodes.push(NodeAllowance {
            name: name_of(node),
            ok: told.is_ok(),
            in_file: told == Ok(true),
            error: told.err(),
        });
    }
    Ok(allowed)
}

/// The new certificate of a name.
async fn successor_in(
    file: &Path,
    name: &str,
    client: &Client,
    known: &Known,
    table: Option<&RightsTable>,
) -> Result<Certificate, Fault> {
    let mut all = clients_in(file, name, &client.connect().await?)?;
    let new = all.swap_remove(0);
    let denial = new.denial(&known.denials);
    let own = || known.all().filter(|it| it.name == name);
    let is_refused = own().any(|it| it.serial == new.serial && it.is_refused == Some(true));
    let has_lost_a_key = own().any(|it| it.denial(&known.denials) == Some(Denial::Key));
    let why = match table {
        _ if all.iter().any(|it| it.key != new.key) => "it has several certificates of this name",
        _ if is_refused => "the nodes refuse it for its end, its CA or a revocation list",
        _ if new.name != name => "--file goes with the name, not with the serial number",
        _ if new.ends_within(Duration::ZERO) => "it has expired",
        None => "the cluster has no quorum",
        Some(table) if new.denial(&Denials::of(table.denial_entries())) == Some(Denial::Key) => {
            "it is revoked; have a certificate issued for a new key"
        }
        Some(_) if denial == Some(Denial::EarlierCertificates) && !has_lost_a_key => {
            "no key of this name is revoked, so this may be the leaked one; give the old \
             certificate to kvctl cert revoke --file first"
        }
        Some(table) if denial == Some(Denial::EarlierCertificates) && is_older(&new, table) => {
            "it begins over two hours before the revocation, so it may be the leaked one"
        }
        Some(table) if new.collides(table) => "another certificate has its serial number",
        Some(_) => return Ok(new),
    };
    Err(
        Fault::no(format!("{} cannot be allowed: {why}", file.display()))
            .with_known("nothing was changed"),
    )
}

/// Whether a certificate begins longer before the revocation of its name than CAs backdate.
fn is_older(certificate: &Certificate, table: &RightsTable) -> bool {
    const BACKDATED_S: u32 = 2 * 3_600;
    let signed_s = certificate
        .key
        .map_or(0, |it| it.since_s.saturating_add(BACKDATED_S));
    table
        .guard
        .iter()
        .any(|it| it.cuts_off(&certificate.name, signed_s))
}

/// Without a quorum there is no table, but the files can still be changed.
async fn present_table(
    client: &Client,
    allowed: &mut Allowance,
) -> Result<Option<RightsTable>, Fault> {
    match client.rights(Consistency::Linearizable).await {
        Ok(table) => return Ok(Some(table)),
        Err(error @ ClientError::NotAuthorised { .. }) => return Err(error.into()),
        Err(error) => allowed.table_error = Some(error.to_string()),
    }
    Ok(None)
}

/// Other authorities backdate certificates too, and do not tell the cluster which ones are new.
fn free_certificate(
    certificate: &Certificate,
    known: &Known,
    table: &RightsTable,
    entries: &[String],
    allowed: &mut Allowance,
) -> Vec<RightsChange> {
    let mut after = table.clone();
    after
        .denied
        .retain(|entry, _| !entries.iter().any(|it| is_same_client(entry, it)));
    let denial = certificate.denial(&Denials::of(after.denial_entries()));
    let is_only_one = known
        .all()
        .filter(|it| it.key_entry() == certificate.key_entry())
        .count()
        == 1;
    let is_new = denial == Some(Denial::EarlierCertificates)
        && certificate.issued.is_none()
        && is_only_one
        && certificate.key.is_some()
        && !table.denied.contains_key(&certificate.name)
        && !is_denied(&certificate.serial, table);
    (allowed.in_table, allowed.still_refused) = (
        is_new,
        denial.is_some() && !is_new || certificate.is_refused == Some(true),
    );
    certificate.notes(true).filter(|_| is_new).collect()
}

/// Checks that the cluster can keep the earlier certificates of a name out.
fn check_cut_off(table: Option<&RightsTable>, known: &Known) -> Result<(), Fault> {
    let all_are_new = known.nodes.iter().all(|(_, it)| it.is_ok());
    if table.is_some_and(|it| it.guard.is_some() || all_are_new) {
        return Ok(());
    }
    Err(Fault::no("allowing the name would let its revoked certificates in").with_known("nothing was changed").with_help("use another name, or wait until the cluster has a quorum and all members are upgraded"))
}

/// Whether only its name keeps a known certificate out.
fn keeps_certificate(name: &str, table: &RightsTable, known: &Known) -> bool {
    let denials = Denials::of(table.denial_entries());
    known
        .all()
        .any(|it| it.name == name && it.denial(&denials) == Some(Denial::Name))
}

/// A name that only files refuse passes through the table, which revokes its certificates.
fn pass_through(name: &str) -> Vec<RightsChange> {
    let who = name.to_owned();
    vec![
        RightsChange::Deny { who: who.clone() },
        RightsChange::Allow { who },
    ]
}

async fn change_table(
    client: &Client,
    changes: Vec<RightsChange>,
    is_needed: bool,
) -> Result<(), Fault> {
    match client.change_rights(changes).await? {
        Err(refusal) if is_needed => Err(Fault::new(ExitCode::Refused, refusal)),
        // Another administrator was quicker, or a file has a line that the table does not take.
        Ok(())
        | Err(
            RightsRefusal::NotDenied(_) | RightsRefusal::LocksOut(_) | RightsRefusal::BadName(_),
        ) => Ok(()),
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
async fn tell(
    client: &Client,
    node: &NodeReport,
    entries: &[String],
    allowed: &Allowance,
) -> Result<bool, String> {
    node.status.as_ref().map_err(ToString::to_string)?;
    let told = async {
        let mut lines = client.deny_list(node).await?;
        lines.retain(|line| entries.iter().any(|it| is_same_client(line, it)));
        let in_file = !lines.is_empty();
        for line in lines.iter().filter(|_| !allowed.dry_run) {
            client.allow(node, line).await?;
        }
        if allowed.in_table {
            client
                .rights_of_node(node, Consistency::Linearizable)
                .await?;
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

struct Allowed {
    facts: Allowance,
    /// What the nodes have confirmed. They judge a file only when its owner connects.
    subject: &'static str,
}

impl Allowed {
    fn word(&self, node: &NodeAllowance) -> String {
        match &node.error {
            Some(why) => format!("was not told: {why}"),
            None if self.facts.table_error.is_some() && self.facts.dry_run => {
                "would not have it in its deny file".to_owned()
            }
            None if self.facts.table_error.is_some() => {
                "does not have it in its deny file".to_owned()
            }
            None if self.facts.still_refused => {
                "still refuses it, for its name, its key or its CA".to_owned()
            }
            None if self.facts.dry_run => format!("would allow {}", self.subject),
            None => format!("allows {}", self.subject),
        }
    }
}

impl View for Allowed {
    fn human(&self) -> Vec<u8> {
        let line = |node: &NodeAllowance| format!("  {} {}\n", node.name, self.word(node));
        let mut text = format!("{}\n", printable(self.facts.allowed.as_bytes()));
        text.extend(self.facts.nodes.iter().map(line));
        text.into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let line = |it: &NodeAllowance| record([it.name.as_bytes(), self.word(it).as_bytes()]);
        self.facts.nodes.iter().flat_map(line).collect()
    }

    fn json(&self) -> Value {
        self.facts.to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("nodes")
    }
}
