//! Prepares new nodes: gives each an id and addresses, and writes its secret bundle.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use kvd_api::members::MemberState;
use kvd_api::names::check_address;
use kvd_api::protocol::{Consistency, MemberAddress, MemberLine, MemberRequest};
use kvd_api::rights::Denials;
use kvd_api::wording::{agreeing, counted};
use kvd_client::bootstrap::{self, Extras};
use kvd_client::bundle::{Bundle, JoinTerms, RevokedTerms};
use kvd_client::client::{Client, ClusterStatus, MemberList};
use raft_net::ClusterId;

use super::hosts;
use crate::cli::{Global, IdentityArgs, NewNodeArgs};
use crate::command::admin::authorities::Authorities;
use crate::command::admin::init;
use crate::command::nodes::{check_answered, chosen, fault_of};
use crate::command::trust::Trust;
use crate::connect::{Session, authority_file};
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Printer;

/// How long to wait for a member that may be lost, such as the one that is replaced.
pub(super) const SILENCE: Duration = Duration::from_secs(2);

/// A node that will join the cluster.
pub(super) struct NewNode {
    pub(super) node: bootstrap::NewNode,
    /// Where it serves the etcd API.
    pub(super) etcd: Option<SocketAddr>,
    /// As [`JoinTerms::limits`].
    pub(super) limits: BTreeMap<String, u64>,
    /// The file for its bundle; `None` if it gets a token, or has a certificate from elsewhere.
    pub(super) bundle: Option<PathBuf>,
    /// An earlier run of the same command has written the bundle.
    pub(super) is_resumed: bool,
}

impl NewNode {
    /// The file for the bundle, if this run is to write it.
    fn new_bundle(&self) -> Option<&PathBuf> {
        self.bundle.as_ref().filter(|_| !self.is_resumed)
    }

    pub(super) fn member(&self) -> MemberAddress {
        self.node.member()
    }

    /// Adds the settings of this node to the terms of all new nodes.
    pub(super) fn terms(&self, mut terms: JoinTerms) -> JoinTerms {
        terms.etcd = self.etcd;
        terms.limits.clone_from(&self.limits);
        terms
    }

    /// The change that adds this node, or lets it replace a member.
    pub(super) fn request(&self, replaces: Option<&String>) -> MemberRequest {
        match replaces {
            None => MemberRequest::Add(self.member()),
            Some(old) => MemberRequest::Replace {
                old: old.clone(),
                new: self.member(),
            },
        }
    }
}

/// Whether a member stays beside the new nodes, because none takes its name or address.
pub(super) fn stays(member: &MemberAddress, new: &[NewNode]) -> bool {
    new.iter()
        .all(|new| new.node.name != member.name && new.node.address != member.address)
}

/// Parses `NODE=ADDR`.
pub(super) fn parse(text: &str) -> Result<(String, String), Fault> {
    let (name, address) = init::node_and_address(text)?;
    let address = bootstrap::with_port(address);
    check_address(&address).map_err(|why| Fault::usage(format!("the address of {name} {why}")))?;
    Ok((name.to_owned(), address))
}

/// Parses `NODE=ADDR`, and checks that the address can be resolved.
pub(super) async fn address_of(text: &str) -> Result<(String, String), Fault> {
    let (name, address) = parse(text)?;
    let wrong = |why: String| Fault::usage(format!("the address of {name} {why}"));
    let resolved = tokio::net::lookup_host(&address).await;
    let found = resolved.map(|mut addresses| addresses.next().is_some());
    match found {
        Ok(true) => Ok((name, address)),
        Ok(false) => Err(wrong(format!(
            "cannot be reached: {address} has no address"
        ))),
        Err(error) => Err(wrong(format!("cannot be reached: {address}: {error}"))),
    }
}

/// Gives each new node its id, its address, and the listeners that the user has given.
pub(super) async fn plan(
    nodes: &[String],
    args: &NewNodeArgs,
    global: &Global,
    table: &MemberList,
) -> Result<Vec<NewNode>, Fault> {
    let mut given = args
        .http
        .iter()
        .map(|text| init::http_address(text))
        .collect::<Result<BTreeMap<_, _>, _>>()?;
    let extras = args.extras.to_extras();
    let mut planned = Vec::new();
    for text in nodes {
        let (name, address) = parse(text)?;
        // The name of a pod resolves only once it runs.
        if let Err(Fault { what, .. }) = address_of(text).await {
            Printer::new(global).note(format_args!("warning: {what}"));
        }
        let mut node = bootstrap::NewNode::new(&name, &address)?;
        node.http = given.remove(&name);
        planned.push(NewNode {
            node,
            etcd: extras.etcd_of(&name),
            limits: BTreeMap::new(),
            bundle: None,
            is_resumed: false,
        });
    }
    let nodes: Vec<_> = planned.iter().map(|new| new.node.clone()).collect();
    let members: Vec<_> = table.members.iter().map(|it| it.address.clone()).collect();
    extras.check(&nodes, &members)?;
    match given.keys().next() {
        Some(name) => Err(Fault::usage(format!(
            "--http names {name}, which is not a new node"
        ))),
        None => Ok(planned),
    }
}

/// Gives each node the file for its bundle, or the id in its certificate.
pub(super) fn identify(nodes: &mut [NewNode], args: &IdentityArgs) -> Result<(), Fault> {
    let given = args.bundle.len().max(args.id.len());
    if given == 0 {
        for new in nodes {
            new.bundle = Some(format!("{}.kvd", new.node.name).into());
        }
        return Ok(());
    }
    if given != nodes.len() {
        return Err(Fault::usage(format!(
            "{}, but {} or {}",
            counted(nodes.len(), "new node"),
            counted(given, "bundle"),
            agreeing(given, "id", "ids")
        ))
        .with_help("give each new node a --bundle FILE, or the --id of a certificate it has"));
    }
    for (at, new) in nodes.iter_mut().enumerate() {
        new.bundle = args.bundle.get(at).cloned();
        new.node.id = args.id.get(at).copied().unwrap_or(new.node.id);
    }
    Ok(())
}

/// Takes over the bundles that an interrupted run has written for the same nodes. The cluster may
/// know their ids already.
pub(super) fn resume(nodes: &mut [NewNode], cluster: ClusterId, table: &MemberList) {
    for new in nodes {
        // `check_files` reports a file that is no such bundle.
        let Some(Ok(bundle)) = new.bundle.as_deref().map(Bundle::read_file) else {
            continue;
        };
        let member = MemberAddress {
            id: bundle.node_id,
            ..new.member()
        };
        let has_joined =
            |it: &MemberLine| it.address.id == member.id && it.state == MemberState::Voter;
        if bundle.cluster == cluster
            && bundle.later
            && bundle.members.contains(&member)
            && !table.members.iter().any(has_joined)
        {
            new.node.id = bundle.node_id;
            new.is_resumed = true;
        }
    }
}

/// Refuses to write a bundle over another file.
pub(super) fn check_files(nodes: &[NewNode]) -> Result<(), Fault> {
    let taken = nodes.iter().find_map(|new| {
        let file = new
            .new_bundle()
            .filter(|file| file.symlink_metadata().is_ok())?;
        Some((file.display(), new.member()))
    });
    let Some((file, MemberAddress { name, address, .. })) = taken else {
        return Ok(());
    };
    Err(Fault::usage(format!(
        "{file} exists, and is not an unused bundle for {name} at {address} in this cluster"
    ))
    .with_known("nothing was changed")
    .with_help("move the file away, or name another one with --bundle"))
}

/// Adds to a refusal which bundles were taken over, because their ids may be the cause.
pub(super) fn name_resumed(nodes: &[NewNode], fault: Fault) -> Fault {
    let resumed = nodes.iter().filter(|new| new.is_resumed);
    let files = resumed.filter_map(|new| new.bundle.as_ref());
    files.fold(fault, |fault, file| {
        fault.with_known(format!(
            "{} is from an earlier run; move it away to get a new node",
            file.display()
        ))
    })
}

/// Issues certificates and makes the bundles. This happens before the cluster adds the nodes, so
/// that it never has a member without a bundle to start it with.
pub(super) async fn bundles(
    new: &[NewNode],
    args: &NewNodeArgs,
    global: &Global,
    client: &Client,
    table: &MemberList,
    session: &Session,
) -> Result<Vec<Bundle>, Fault> {
    let greeting = client.connect().await?;
    let (cluster, name) = (ClusterId(greeting.cluster), &greeting.cluster_name);
    let own = session.files().map(|files| files.cert.as_path());
    let authorities = Authorities::load(
        cluster,
        &authority_file(global)?,
        args.ca_key.as_deref(),
        own,
    )?;
    let health = impatient(session).await.cluster_health().await;
    let authority = authorities.for_new_nodes(&Trust::of(&health.survey))?;
    let mut hosts = hosts::common(client, &health.status, &session.printer).await?;
    hosts.extend_from_slice(&args.extras.host);
    let extras = Extras::new(args.extras.etcd.clone(), hosts);
    let bundle = |it: &NewNode| {
        let present = table.members.iter().map(|member| member.address.clone());
        let members = present
            .filter(|member| stays(member, new))
            .chain(new.iter().map(NewNode::member));
        Ok(it
            .node
            .bundle_with(authority, name, members, true, args.days, &extras)?)
    };
    new.iter().map(bundle).collect()
}

/// A client that does not wait long for members that do not answer.
pub(super) async fn impatient(session: &Session) -> Client {
    session.client_within(session.silence(SILENCE).await)
}

/// The status of the cluster, without a long wait for members that do not answer.
pub(super) async fn impatient_status(session: &Session) -> Result<ClusterStatus, Fault> {
    let status = impatient(session).await.cluster_status().await;
    check_answered(&status, session.options.timeout)?;
    Ok(status)
}

/// The terms for new nodes: they refuse every client that a running member refuses.
pub(super) async fn terms(session: &Session, new: &[NewNode]) -> Result<JoinTerms, Fault> {
    let (client, status) = (session.client(), impatient_status(session).await?);
    let mut denied = BTreeSet::new();
    for (name, node) in chosen(&status, &[])?
        .into_iter()
        .filter(|(_, it)| it.status.is_ok())
    {
        let entries = client.deny_list(node).await;
        denied.extend(
            entries.map_err(|error| fault_of(name, &error).with_known("nothing was changed"))?,
        );
    }
    let mut names = new.iter().map(|node| node.member().name);
    if let Some(name) = names.find(|name| denied.contains(name)) {
        return Err(Fault::usage(format!(
            "{name} is in the deny file of a member, which would refuse the node"
        ))
        .with_help(format!(
            "choose another name, or run kvctl cert allow {name}"
        )));
    }
    let mut terms = JoinTerms::default();
    terms.revoked = revoked(&client, &status).await?;
    // The new node's file would outlast a `cert allow` before its first start.
    for entry in terms.revoked.iter().flat_map(|it| &it.entries) {
        denied.remove(Denials::subject(entry));
    }
    terms.denied = denied.into_iter().collect();
    Ok(terms)
}

/// The clients in the table of the node that has applied most.
async fn revoked(client: &Client, status: &ClusterStatus) -> Result<Option<RevokedTerms>, Fault> {
    let answers = status
        .nodes
        .iter()
        .filter_map(|node| Some((node, node.status.as_ref().ok()?)));
    let Some((node, newest)) = answers.max_by_key(|(_, it)| it.last_applied) else {
        return Ok(None);
    };
    let table = client
        .rights_of_node(node, Consistency::Local)
        .await
        .map_err(|error| fault_of(&newest.name, &error).with_known("nothing was changed"))?;
    let mut revoked = RevokedTerms::default();
    revoked.index = newest.last_applied;
    revoked.entries = table.denial_entries().into_iter().collect();
    Ok(Some(revoked).filter(|it| !it.entries.is_empty()))
}

/// Writes all bundles that do not exist yet, or none.
pub(super) fn write_bundles(
    new: &[NewNode],
    bundles: &[Bundle],
    terms: &JoinTerms,
) -> Result<(), Fault> {
    for (at, (node, bundle)) in new.iter().zip(bundles).enumerate() {
        let Some(file) = node.new_bundle() else {
            continue;
        };
        let terms = node.terms(terms.clone());
        if let Err(error) = bundle.write_file_with(file, &terms) {
            return Err(remove_bundles(&new[..at], Fault::from(error)));
        }
    }
    Ok(())
}

/// Removes the bundles of this run after a refused change, because the nodes never became members.
/// If the outcome is unknown, the bundles stay.
pub(super) fn remove_bundles(new: &[NewNode], fault: Fault) -> Fault {
    let bundles = new.iter().filter_map(NewNode::new_bundle);
    let unknown = fault.code == ExitCode::Unknown;
    bundles.fold(fault, |fault, file| {
        let shown = file.display();
        if unknown {
            return fault.with_known(format!(
                "{shown} was written; keep it, it is needed if the change took effect"
            ));
        }
        match fs::remove_file(file) {
            Ok(()) => fault,
            Err(error) => fault.with_known(format!(
                "{shown} is useless and could not be removed: {error}"
            )),
        }
    })
}
