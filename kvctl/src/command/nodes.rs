//! Selects the nodes that a command is for.

use kvd_api::protocol::Refusal;
use kvd_client::client::{
    Client, ClientError, ClusterStatus, Finding, NodeError, NodeReport, Reachability,
};

use crate::document::failure::ErrorKind;
use crate::escape::printable;
use crate::exit::ExitCode;
use crate::fault::Fault;

/// Gives the name `no_such_node` to a leader's refusal of an unknown member.
pub(super) async fn name_unknown(client: &Client, fault: Fault) -> Fault {
    let Some(node) = fault.unknown_member() else {
        return fault;
    };
    // The refusal is the error to report, also if the members cannot be told.
    let Ok(greeting) = client.connect().await else {
        return fault;
    };
    let kind = ErrorKind::NoSuchNode {
        node: node.to_owned(),
        members: greeting.members.iter().map(|it| it.name.clone()).collect(),
    };
    fault.with_kind(kind)
}

/// The members with these names, or all members.
pub(super) fn chosen<'a>(
    cluster_status: &'a ClusterStatus,
    names: &[String],
) -> Result<Vec<(&'a str, &'a NodeReport)>, Fault> {
    let named = |report: &'a NodeReport| Some((report.name.as_deref()?, report));
    let mut members: Vec<_> = cluster_status.nodes.iter().filter_map(named).collect();
    let is_member = |name: &String| members.iter().any(|(member, _)| member == name);
    if let Some(unknown) = names.iter().find(|name| !is_member(name)) {
        let known: Vec<&str> = members.iter().map(|(member, _)| *member).collect();
        return Err(Fault::no_such_node(unknown, &known));
    }
    members.retain(|(member, _)| names.is_empty() || names.iter().any(|name| name == member));
    Ok(members)
}

/// Fails if no node answered within `budget`.
pub(super) fn check_answered(
    cluster_status: &ClusterStatus,
    budget: std::time::Duration,
) -> Result<(), Fault> {
    check_admitted(cluster_status, budget)?;
    match cluster_status.answers().next() {
        Some(_) => Ok(()),
        None => Err(ClientError::Unreachable(cluster_status.evidence(budget)).into()),
    }
}

/// Fails if no node answered within `budget`, and one has rejected the certificate. Unlike an
/// outage, that does not pass.
pub(super) fn check_admitted(
    cluster_status: &ClusterStatus,
    budget: std::time::Duration,
) -> Result<(), Fault> {
    if cluster_status.answers().next().is_some() {
        return Ok(());
    }
    let evidence = cluster_status.evidence(budget);
    let is_rejected = |it: &&Finding| matches!(it.found, Reachability::CertificateRejected(_));
    match evidence
        .findings
        .iter()
        .find(is_rejected)
        .map(ToString::to_string)
    {
        Some(why) => Err(ClientError::NotAuthorised { why, evidence }.into()),
        None => Ok(()),
    }
}

/// The error of a command whose request one node did not carry out.
pub(super) fn fault_of(name: &str, error: &NodeError) -> Fault {
    let code = match error {
        NodeError::Unreachable(_) => ExitCode::Unreachable,
        NodeError::Refused(Refusal::NotAuthorised { .. }) => ExitCode::NotAuthorised,
        _ => ExitCode::Refused,
    };
    let fault = Fault::new(
        code,
        format!("{name}: {}", printable(error.to_string().as_bytes())),
    );
    match error {
        NodeError::Refused(refusal) => fault.with_kind(refusal.into()),
        NodeError::Older => fault.with_kind(ErrorKind::Unsupported),
        _ => fault,
    }
}
