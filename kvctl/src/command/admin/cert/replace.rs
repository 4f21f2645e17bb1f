//! Begins to replace the authority of a running cluster: `kvctl cert renew --authority` introduces
//! the new one. [`retire`](super::retire) removes the old one.
//!
//! Each step is complete on all nodes before the next begins, and may be repeated. So any two nodes
//! trust each other wherever a command is interrupted. See `docs/dev/design/016`.

use std::time::{Duration, SystemTime};

use kvd_api::control::TrustChange;
use kvd_api::rights::RightsChange;
use kvd_client::client::{Client, ClusterStatus, NodeError, NodeReport, Reachability};
use raft_net::pki::{Authority, Validity, read_certificate};

use super::renew::Signer;
use crate::command::admin::authorities::Authorities;
use crate::command::nodes::{chosen, fault_of};
use crate::fault::Fault;
use crate::output::Printer;

pub(super) type Members<'a> = Vec<(&'a str, &'a NodeReport)>;

/// Lets all nodes trust a new authority beside the old one, unless there are two already.
pub(super) async fn introduce(
    authorities: &mut Authorities,
    client: &Client,
    status: &ClusterStatus,
    printer: &Printer,
) -> Result<(), Fault> {
    if !authorities.replaced().is_empty() {
        return Ok(());
    }
    let (awaited, members): (Members<'_>, Members<'_>) = chosen(status, &[])?
        .into_iter()
        .partition(|(_, node)| is_awaited(node, status));
    check_all_answer(&members, status)?;
    let new = authorities.successor(&client.connect().await?.cluster_name)?;
    extend_if_expired(authorities, client, &members, printer).await?;
    let change = trusting(&new, authorities.newest())?;
    if let Err(why) = note(client, vec![RightsChange::NoteTrust(change.clone())]).await {
        // Without the note they would never learn of the new authority.
        check_all_answer(&awaited, status)?;
        printer.note(not_noted(&why));
    }
    tell_all(&change, client, &members).await.map_err(again)?;
    authorities.adopt(&new)
}

/// Beside a new authority, an expired one would admit nobody, not even this user. So the nodes first
/// get a renewed certificate of it. It is stored last, so that an interrupted run is repeated.
async fn extend_if_expired(
    authorities: &mut Authorities,
    client: &Client,
    members: &Members<'_>,
    printer: &Printer,
) -> Result<(), Fault> {
    let old = read_certificate(&authorities.newest().own_pem())?;
    // It must not expire during the command either, by the clock of any node.
    if Validity::of(&old)?.not_after > SystemTime::now() + Duration::from_secs(3_600) {
        return Ok(());
    }
    let renewed = authorities.renewed_pem().map_err(|fault| {
        fault
            .with_known("the clients of an expired CA would lose access beside a new one")
            .with_help("sign the CA again for the same key, and put it into each ca.pem")
    })?;
    let mut signer = Signer::of(authorities.newest());
    signer.renewed_ca = Some(renewed.clone());
    for (_, node) in members {
        signer
            .renew_node(client, node)
            .await
            .report(printer)
            .map_err(again)?;
    }
    authorities.store_certificates(&renewed)
}

pub(super) fn next_steps(authorities: &Authorities) -> String {
    format!(
        "The old and the new CA are both valid. Give each client {} and a new certificate \
         (kvctl cert renew --file FILE), then run kvctl cert retire.",
        authorities.ca_file.display()
    )
}

/// Whether a node is a learner that does not answer, such as one whose bundle is not used yet.
pub(super) fn is_awaited(node: &NodeReport, status: &ClusterStatus) -> bool {
    let is_learner = |name: &String| status.answers().all(|it| it.learners.contains(name));
    node.status.is_err() && node.name.as_ref().is_some_and(is_learner)
}

/// Fails unless all of these members answer: one that missed a step could never connect again.
pub(super) fn check_all_answer(members: &Members<'_>, status: &ClusterStatus) -> Result<(), Fault> {
    for (name, node) in members {
        if let Err(why) = &node.status {
            return Err(fault_of(name, &NodeError::Unreachable(why.clone()))
                .about_one_node()
                .with_known("a change of the CAs needs every member")
                .with_help(way_to_reach(name, why, is_awaited(node, status))));
        }
    }
    Ok(())
}

fn way_to_reach(name: &str, why: &Reachability, is_awaited: bool) -> String {
    let remove = format!("start {name}, or remove it: kvctl member remove {name}");
    match why {
        Reachability::NotTrusted(_) => format!("append the tls/ca.pem of {name} to your ca.pem"),
        _ if is_awaited => format!("{remove}. Its bundle is void once its CA is retired"),
        _ => remove,
    }
}

pub(super) fn trusting(authority: &Authority, signer: &Authority) -> Result<TrustChange, Fault> {
    Ok(TrustChange {
        authority: authority.own_pem(),
        trusted: true,
        signature: signer.sign_trust(authority, true)?.into(),
    })
}

pub(super) async fn tell_all(
    change: &TrustChange,
    client: &Client,
    members: &Members<'_>,
) -> Result<(), Fault> {
    for (name, node) in members {
        let changed = client.change_trust(node, change.clone()).await;
        changed.map_err(|error| fault_of(name, &error))?;
    }
    Ok(())
}

/// Puts changes of trust into the table of rights, where nodes that join later find them.
pub(super) async fn note(client: &Client, changes: Vec<RightsChange>) -> Result<(), String> {
    let noted = client.change_rights(changes).await;
    let noted = noted.map_err(|error| error.to_string())?;
    noted.map_err(|refusal| refusal.to_string())
}

pub(super) fn not_noted(why: &str) -> String {
    format!("warning: a node that joins with an older bundle will not learn of this change: {why}")
}

pub(super) fn again(fault: Fault) -> Fault {
    let help = "fix that and run the command again; it continues where it stopped";
    fault.about_one_node().with_help(help)
}
