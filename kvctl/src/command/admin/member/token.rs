//! `kvctl member add --token`: adds nodes whose bundles are lines of text.
//!
//! The end of a token is in the token, for `kvd join`, and in the cluster, which enforces it.

use std::path::Path;
use std::time::{Duration, SystemTime};

use kvd_api::members::MemberState;
use kvd_api::protocol::MemberLine;
use kvd_client::bundle::{Bundle, BundleError, JoinTerms};
use kvd_client::client::Client;
use serde_json::Value;

use super::entry::Entry;
use super::{Changed, awaited, expiry, likeness, new_node};
use crate::cli::{Global, NewNodeArgs};
use crate::command::Answer;
use crate::command::table::table;
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::members::{OpenToken, TokenCreated, Tokens};
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::memory::Memory;
use crate::output::{Printer, Sentence, View, make_private, record};

/// A node that is added with a token.
pub(super) struct Wanted<'a> {
    /// As `NODE=ADDR`. Only one is accepted: the output is one token.
    pub(super) nodes: &'a [String],
    pub(super) replaces: Option<String>,
    pub(super) ttl: Duration,
    pub(super) new: &'a NewNodeArgs,
}

/// Prints an existing bundle as a token, after the cluster has stored its end.
pub(crate) async fn of_bundle(
    file: &Path,
    ttl: Duration,
    global: &Global,
    memory: &Memory,
) -> Result<Answer, Fault> {
    make_private()?;
    let (bundle, terms) = read_bundle(file)?;
    let printer = Printer::new(global);
    if bundle.later {
        let session = Session::new(global, memory)?;
        let client = session.client();
        let limited = limit(&bundle, ttl, &session, &client).await;
        client.close().await;
        limited?;
    } else {
        // Its cluster may not run yet, and never removes a voter by itself.
        printer.note(format_args!(
            "note: {} is a founding member, so only kvd join checks the expiry of this token; the \
             bundle in it stays valid",
            bundle.node
        ));
    }
    print(&bundle, terms, ttl, &printer)
}

/// Tells the cluster the time in which the node of a bundle must come.
async fn limit(
    bundle: &Bundle,
    ttl: Duration,
    session: &Session,
    client: &Client,
) -> Result<(), Fault> {
    // The node that answers may not have applied the newest change of the members.
    client.newest_revision().await?;
    let table = client.member_list().await?;
    let mut learners = table
        .members
        .iter()
        .filter(|line| awaited::is_learner(line));
    // Ids are random, so this also refuses the bundle of another cluster.
    let Some(learner) = learners.find(|line| line.address.id == bundle.node_id) else {
        let cluster = client.connect().await?.cluster_name;
        let Bundle {
            node, cluster_name, ..
        } = bundle;
        return Err(Fault::no(format!(
            "cluster {cluster} does not wait for the node of this bundle"
        ))
        .with_known("nothing was changed")
        .with_help(format!(
            "the bundle is for {node} of cluster {cluster_name}; if {node} was removed, \
                     kvctl member add {node}=ADDR --token adds it again"
        )));
    };
    // The end of the token would remove a learner that has joined and is only down.
    awaited::check_never_started(learner, &table, session).await?;
    expiry::set_for_learner(client, &learner.address, ttl).await
}

fn read_bundle(file: &Path) -> Result<(Bundle, JoinTerms), Fault> {
    Bundle::read_file_with_terms(file).map_err(|error| {
        if matches!(
            error,
            BundleError::Io { .. } | BundleError::Permissions { .. }
        ) {
            Fault::usage(error)
        } else {
            Fault::usage(format!("{}: {error}", file.display())).with_help(
                "take one of kvctl init or kvctl member add; those of kvd restore are too large",
            )
        }
    })
}

pub(super) async fn create(
    args: &Wanted<'_>,
    global: &Global,
    session: &Session,
    client: &Client,
) -> Result<Answer, Fault> {
    make_private()?;
    if args.nodes.len() > 1 {
        return Err(Fault::usage("--token adds one node at a time")
            .with_known("nothing was changed")
            .with_help("run the command once for each node"));
    }
    let table = client.member_list().await?;
    let mut new = new_node::plan(args.nodes, args.new, global, &table).await?;
    awaited::adopt(&mut new, args.replaces.as_ref(), &table, session).await?;
    let name = new[0].node.name.clone();
    // The cluster explains a name or address that is taken better than a bundle does.
    let planned = Entry::plan(&new, args.replaces.as_ref(), &table, client, session).await;
    let entry = planned.map_err(|fault| awaited::name_learner(&new, &table, fault))?;
    if args.new.dry_run {
        return Ok(Answer::done(Changed {
            done: format!("{name} gets a token"),
            dry_run: true,
            before: entry.before,
            after: entry.after,
            bundles: Vec::new(),
        }));
    }
    likeness::inherit(&mut new, &table, global, session).await;
    let bundles = new_node::bundles(&new, args.new, global, client, &table, session).await?;
    let terms = new_node::terms(session, &new).await?;
    let terms = new[0].terms(terms);
    entry.confirm(global)?;
    expiry::set(client, new[0].member(), args.ttl, &session.printer).await?;
    let changed = entry.carry_out(client).await;
    let after = changed.map_err(|fault| {
        if fault.code == ExitCode::Unknown {
            fault.with_help(format!(
                "if kvctl member list shows {name}, remove it; then try again"
            ))
        } else {
            fault
        }
    })?;
    session.printer.note(format_args!(
        "{name} was added; once it has caught up: {after}"
    ));
    print(&bundles[0], terms, args.ttl, &session.printer)
}

/// Only the token goes to standard output.
fn print(
    bundle: &Bundle,
    mut terms: JoinTerms,
    ttl: Duration,
    printer: &Printer,
) -> Result<Answer, Fault> {
    let end = SystemTime::now() + ttl;
    let since_1970 = end
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    terms.expires_s = Some(since_1970.as_secs());
    let token = bundle.to_token(&terms)?;
    let expires = humantime::format_rfc3339_seconds(end).to_string();
    printer.note(format_args!(
        "This token is a secret. On the new machine, before {expires}, run kvd join --token - --start and paste it"
    ));
    let facts = TokenCreated {
        ok: true,
        node: bundle.node.clone(),
        token: token.clone(),
        expires,
    };
    Ok(Answer::done(Sentence { text: token, facts }))
}

/// The members that have never voted and do not answer.
async fn awaited(client: &Client) -> Result<Vec<MemberLine>, Fault> {
    // A linearizable read first: the node may not have applied the newest change of the members.
    client.newest_revision().await?;
    let mut members = client.member_list().await?.members;
    members.retain(|it| {
        matches!(it.state, MemberState::Joining | MemberState::Learner) && !it.reachable
    });
    Ok(members)
}

pub(super) async fn list(client: &Client) -> Result<Answer, Fault> {
    let awaited = awaited(client).await?;
    let (tokens, table) = (expiry::tokens(client).await?, client.member_list().await?);
    let mut rows = Vec::new();
    for MemberLine { address, .. } in awaited {
        let token = tokens.get(&address.id);
        if token.is_none_or(|token| !token.is_expired) {
            let end = token.map(expiry::end_of);
            rows.push(OpenToken::new(address.name, address.address, end));
        }
    }
    for token in expiry::expired(&tokens, &table) {
        let end = Some(expiry::end_of(token));
        rows.push(OpenToken {
            state: "expired",
            ..OpenToken::new(token.node.clone(), token.address.clone(), end)
        });
    }
    Ok(Answer::done(List(rows)))
}

impl OpenToken {
    fn new(node: String, address: String, end: Option<SystemTime>) -> OpenToken {
        let is_over = end.is_some_and(|end| end <= SystemTime::now());
        OpenToken {
            node,
            address,
            state: if is_over { "expired" } else { "waiting" },
            expires: end.map(|end| humantime::format_rfc3339_seconds(end).to_string()),
        }
    }

    fn fields(&self) -> [&str; 4] {
        [
            &self.node,
            &self.address,
            self.state,
            self.expires.as_deref().unwrap_or("-"),
        ]
    }
}

struct List(Vec<OpenToken>);

impl View for List {
    fn human(&self) -> Vec<u8> {
        let rows = self
            .0
            .iter()
            .map(|it| it.fields().map(str::to_owned).to_vec());
        table(
            &["NODE", "ADDRESS", "STATE", "EXPIRES"],
            &rows.collect::<Vec<_>>(),
        )
        .into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        self.0
            .iter()
            .flat_map(|it| record(it.fields().map(str::as_bytes)))
            .collect()
    }

    fn json(&self) -> Value {
        let tokens = self.0.clone();
        Tokens { tokens }.to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("tokens")
    }
}
