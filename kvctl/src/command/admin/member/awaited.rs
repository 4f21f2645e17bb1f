//! Hands out the bundle of a learner that the cluster has already, and that has never started.
//! etcd's `MemberAdd` leaves such a learner, and so does a bundle that was lost.

use kvd_api::members::MemberState;
use kvd_api::protocol::{MemberLine, Refusal};
use kvd_client::client::{ClientError, MemberList, NodeError};

use super::new_node::{NewNode, impatient_status};
use crate::connect::Session;
use crate::fault::Fault;

/// Gives each node the id of the learner with its name and address, unless that is replaced.
///
/// A learner that has run gets no second bundle: a second data directory would have forgotten what
/// the first one acknowledged.
pub(super) async fn adopt(
    nodes: &mut [NewNode],
    replaces: Option<&String>,
    table: &MemberList,
    session: &Session,
) -> Result<(), Fault> {
    for new in nodes
        .iter_mut()
        .filter(|new| !new.is_resumed && replaces != Some(&new.node.name))
    {
        let is_it = |it: &&MemberLine| {
            let member = &it.address;
            is_learner(it) && member.name == new.node.name && member.address == new.node.address
        };
        if let Some(learner) = table.members.iter().find(is_it) {
            check_never_started(learner, table, session).await?;
            new.node.id = learner.address.id;
        }
    }
    Ok(())
}

/// Adds to a refusal how to get the bundle of a learner that has the address of a node.
pub(super) fn name_learner(nodes: &[NewNode], table: &MemberList, fault: Fault) -> Fault {
    let is_in_the_way = |it: &&MemberLine| {
        let member = &it.address;
        let is_at =
            |new: &NewNode| new.node.address == member.address && new.node.name != member.name;
        is_learner(it) && !it.reachable && nodes.iter().any(is_at)
    };
    match table.members.iter().find(is_in_the_way) {
        Some(MemberLine { address, .. }) => fault.with_help(format!(
            "if it has never started, kvctl member add {}={} writes its bundle",
            address.name, address.address
        )),
        None => fault,
    }
}

pub(super) fn is_learner(member: &MemberLine) -> bool {
    matches!(member.state, MemberState::Joining | MemberState::Learner)
}

/// Asks the members whether they know of a start of the learner. They store each start, and tell
/// each other of it.
pub(super) async fn check_never_started(
    learner: &MemberLine,
    table: &MemberList,
    session: &Session,
) -> Result<(), Fault> {
    let (name, id) = (&learner.address.name, learner.address.id);
    let (client, status) = (session.client(), impatient_status(session).await?);
    let mut has_run = learner.reachable;
    let mut voters_asked = 0;
    for node in status.nodes.iter().filter(|node| node.status.is_ok()) {
        match client.has_met(node, id).await {
            Ok(met) => has_run |= met || node.id == Some(id),
            Err(NodeError::Unreachable(_)) => continue,
            Err(error) => return Err(refusal(name, &format!("may have run: {error}"))),
        }
        let is_voter = |it: &MemberLine| Some(it.address.id) == node.id && !is_learner(it);
        voters_asked += usize::from(table.members.iter().any(is_voter));
    }
    let voters = table.members.iter().filter(|it| !is_learner(it)).count();
    match (has_run, voters_asked * 2 > voters) {
        (true, _) => Err(refusal(name, "has run")),
        (false, true) => Ok(()),
        (false, false) => Err(refusal(name, "may have run: most voters do not answer")),
    }
}

fn refusal(name: &str, why: &str) -> Fault {
    let why = format!("{name} is a member already, and {why}");
    Fault::from(ClientError::Refused(Refusal::MembersRefused { why }))
        .with_known("a member that has run gets no second bundle")
        .with_help(format!(
            "if its data is lost: kvctl member remove {name}, and add it again"
        ))
}
