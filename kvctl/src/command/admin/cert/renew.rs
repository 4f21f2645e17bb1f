//! `kvctl cert renew`: signs new certificates for the user and for the nodes, and installs them.

pub(super) mod files;
mod report;
mod signer;

use std::path::Path;

use kvd_api::protocol::MemberAddress;
use kvd_client::bootstrap::Extras;
use kvd_client::client::{ClusterStatus, NodeReport};
use kvd_client::durable_file;
use raft_net::pki::{plain_key, replace_key};

use self::report::{Renewed, Report};
pub(super) use self::signer::Signer;
use super::announce::Renewal;
use super::files::owner_in;
use super::{announce, load_authorities, replace};
use crate::cli::{Global, RenewArgs};
use crate::command::Answer;
use crate::command::nodes::{check_answered, chosen};
use crate::connect::{Session, certificate_files};
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Printer;

/// What remains after nodes have got new keys.
const OLD_KEYS: &str = "note: the certificates of a node's old key stay valid until they expire. \
    Whoever has that key can pose as the node, and so read and change all data. To end that, run \
    kvctl cert renew --authority and then kvctl cert retire.";

/// Renews the user's own certificate first: it may have expired, and the connections to the nodes
/// need it.
pub(super) async fn run(
    args: &RenewArgs,
    global: &Global,
    session: impl Fn() -> Result<Session, Fault>,
) -> Result<Answer, Fault> {
    let files = certificate_files(global)?;
    let mut authorities = load_authorities(&files, args.ca_key.as_deref())?;
    let (mut all, own_before) = (Vec::new(), owner_in(&files.cert));
    let (mut renewed_ca, before) = (None, session());
    if args.same_key {
        renewed_ca = Some(authorities.renew_certificate()?);
        all.push(Renewed::authority(&authorities)?);
    }
    all.push(Signer::new(&authorities, args.days).renew_own(&files.cert, &files.key));
    rewrite_key(&files.key)?;
    if let Ok(before) = &before {
        announce::own_successor(before, global).await;
    }
    let session = session()?;
    let client = session.client();
    let cluster_status = client.cluster_status().await;
    let members: Vec<_> = cluster_status.nodes.iter().filter_map(member_of).collect();
    let extras = Extras::new(Vec::new(), args.host.clone());
    let checked = check_answered(&cluster_status, session.options.timeout)
        .and_then(|()| Ok(extras.check_hosts(&members, &members)?));
    checked.map_err(|fault| {
        let done = all.iter().map(Renewed::sentence);
        done.fold(fault, Fault::with_known)
    })?;
    if args.authority && !args.same_key {
        replace::introduce(&mut authorities, &client, &cluster_status, &session.printer).await?;
        let own = Signer::new(&authorities, args.days).renew_own(&files.cert, &files.key);
        announce::own_successor(&session, global).await;
        let own = all.drain(..).fold(own, Renewed::after);
        all = vec![Renewed::authority(&authorities)?, own];
    }
    if !authorities.replaced().is_empty() {
        session.printer.note(replace::next_steps(&authorities));
    }
    let mut signer = Signer::new(&authorities, args.days);
    (signer.renewed_ca, signer.extras) = (renewed_ca, extras);
    signer.replaces_keys = args.new_key;
    let nodes = nodes_to_renew(args, &cluster_status)?;
    for node in &nodes {
        all.push(signer.update_node(&client, node, &members).await);
    }
    client.close().await;
    if args.new_key {
        session.printer.note(OLD_KEYS);
    }
    if nodes.iter().any(|node| node.status.is_err()) {
        session.printer.note(
            "Run the command again when all nodes can be reached. For a node that can never be reached from here: copy its node.pem here, \
             kvctl cert renew --file node.pem, and copy it back; the node loads it by itself.",
        );
    }
    let own = Vec::from_iter(Renewal::in_file(&files.cert, own_before));
    if let Err(fault) = announce::renewals(&own, false, global, Ok(session)).await {
        announce::note_untold(&fault, &Printer::new(global));
    }
    Ok(answer(all, &Printer::new(global)))
}

fn nodes_to_renew<'a>(
    args: &RenewArgs,
    status: &'a ClusterStatus,
) -> Result<Vec<&'a NodeReport>, Fault> {
    if !args.node.is_empty() {
        let named = chosen(status, &args.node)?;
        return Ok(named.into_iter().map(|(_, node)| node).collect());
    }
    // A learner that is away learns of a new authority by itself.
    let catches_up = |node| args.authority && !args.same_key && replace::is_awaited(node, status);
    Ok(status
        .nodes
        .iter()
        .filter(|node| !catches_up(node))
        .collect())
}

fn member_of(node: &NodeReport) -> Option<MemberAddress> {
    Some(MemberAddress {
        name: node.name.clone()?,
        id: node.id?,
        address: node.address.clone(),
    })
}

fn answer(all: Vec<Renewed>, printer: &Printer) -> Answer {
    for note in all.iter().filter_map(Renewed::note) {
        printer.note(note);
    }
    let is_whole = all.iter().all(|it| it.error().is_none());
    Answer {
        view: Some(Box::new(Report(all))),
        code: if is_whole {
            ExitCode::Done
        } else {
            ExitCode::No
        },
    }
}

/// Converts the key file if other tools cannot read its format. The key itself stays the same.
fn rewrite_key(file: &Path) -> Result<(), Fault> {
    let rewrite = || {
        let text = raft_net::pem::read_to_string(file)?;
        match plain_key(&text).and_then(|plain| replace_key(&text, &plain)) {
            Some(text) => durable_file::update(file, text.as_bytes(), 0o600),
            None => Ok(()),
        }
    };
    let failed = |error| Fault::new(ExitCode::Internal, format!("{}: {error}", file.display()));
    rewrite().map_err(failed)
}
