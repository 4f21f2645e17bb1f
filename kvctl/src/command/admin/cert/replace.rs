//! Replaces the authority of a running cluster: `kvctl cert renew --authority` introduces the new
//! one, and `kvctl cert retire` removes the old one.
//!
//! Each step is complete on all nodes before the next begins, and may be repeated. So any two nodes
//! trust each other wherever a command is interrupted. See `docs/design/016`.

use kvd_api::control::TrustChange;
use kvd_client::client::{CertificateFiles, Client, ClusterStatus, NodeError, NodeReport};
use raft_net::Credentials;
use raft_net::pki::{Authority, CertificateFacts, read_certificate};

use super::load_authorities;
use super::renew::Signer;
use crate::cli::{Global, RetireArgs};
use crate::command::Answer;
use crate::command::admin::authorities::Authorities;
use crate::command::confirm::{confirm, name_cluster};
use crate::command::nodes::{check_answered, chosen, fault_of};
use crate::connect::{Session, certificate_files, credential_fault};
use crate::document::access::AuthoritiesRetired;
use crate::fault::Fault;
use crate::output::Sentence;

type Members<'a> = Vec<(&'a str, &'a NodeReport)>;

/// Lets all nodes trust a new authority beside the old one, unless there are two already.
pub(super) async fn introduce(
    authorities: &mut Authorities,
    client: &Client,
    status: &ClusterStatus,
) -> Result<(), Fault> {
    if !authorities.replaced().is_empty() {
        return Ok(());
    }
    let members = all_members(status)?;
    let new = authorities.successor(&client.connect().await?.cluster_name)?;
    tell_all(&new, true, authorities.newest(), client, &members)
        .await
        .map_err(again)?;
    authorities.adopt(&new)
}

pub(super) fn next_steps(authorities: &Authorities) -> String {
    format!(
        "The old and the new authority are both valid. Give each client {} and a new certificate \
         (kvctl cert renew --file FILE), then run kvctl cert retire.",
        authorities.ca_file.display()
    )
}

pub(super) async fn retire(
    args: &RetireArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let files = certificate_files(global)?;
    let mut authorities = load_authorities(&files, args.ca_key.as_deref())?;
    let old = authorities
        .replaced()
        .iter()
        .map(name_of)
        .collect::<Result<Vec<_>, _>>()?;
    if old.is_empty() {
        return Err(
            Fault::no(format!("{}: no authority was replaced", files.ca.display()))
                .with_help("kvctl cert renew --authority begins a replacement"),
        );
    }
    let client = session.client();
    let status = client.cluster_status().await;
    check_answered(&status, session.options.timeout)?;
    let members = all_members(&status)?;
    if !args.dry_run {
        name_cluster(&client, &session.printer, "retiring the old authority").await?;
        confirm(
            "Clients with the old ca.pem or an old certificate will be shut out. Retire?",
            global,
        )?;
        remove_replaced(&authorities, &files, &client, &members)
            .await
            .map_err(again)?;
        let retired = authorities.forget_replaced()?;
        session.printer.note(format_args!(
            "The old key is in {}. No node trusts it, so you may remove that file.",
            retired.display()
        ));
    }
    client.close().await;
    let nodes: Vec<String> = members.iter().map(|(name, _)| name.to_string()).collect();
    let verb = if args.dry_run { "would be" } else { "are" };
    Ok(Answer::done(Sentence {
        text: format!(
            "certificates of {:?} {verb} refused by {}",
            old.join(", "),
            nodes.join(", ")
        ),
        facts: AuthoritiesRetired {
            ok: true,
            dry_run: args.dry_run,
            retired: old,
            nodes,
        },
    }))
}

async fn remove_replaced(
    authorities: &Authorities,
    files: &CertificateFiles,
    client: &Client,
    members: &Members<'_>,
) -> Result<(), Fault> {
    let new = authorities.newest();
    // A node may have joined with a bundle that was made from an older copy of ca.pem.
    tell_all(new, true, authorities.oldest(), client, members).await?;
    let signer = Signer::of(new);
    signer.renew_file(&files.cert).check()?;
    let own = Credentials::load_files(&files.ca, &files.cert, &files.key);
    client.use_credentials(own.map_err(credential_fault)?);
    for (_, node) in members {
        signer.renew_node(client, node).await.check()?;
    }
    for old in authorities.replaced() {
        tell_all(old, false, new, client, members).await?;
    }
    Ok(())
}

/// The members, if all of them answer: one that missed a step could never connect again.
fn all_members(status: &ClusterStatus) -> Result<Members<'_>, Fault> {
    let members = chosen(status, &[])?;
    for (name, node) in &members {
        if let Err(why) = &node.status {
            return Err(fault_of(name, &NodeError::Unreachable(why.clone()))
                .with_known("the authorities were not changed: that needs every member")
                .with_help(format!(
                    "start {name}, or remove it: kvctl member remove {name}"
                )));
        }
    }
    Ok(members)
}

async fn tell_all(
    authority: &Authority,
    trusted: bool,
    signer: &Authority,
    client: &Client,
    members: &Members<'_>,
) -> Result<(), Fault> {
    let change = TrustChange {
        authority: authority.own_pem(),
        trusted,
        signature: signer.sign_trust(authority, trusted)?.into(),
    };
    for (name, node) in members {
        let changed = client.change_trust(node, change.clone()).await;
        changed.map_err(|error| fault_of(name, &error))?;
    }
    Ok(())
}

fn again(fault: Fault) -> Fault {
    fault.with_help("fix that and run the command again; it continues where it stopped")
}

fn name_of(authority: &Authority) -> Result<String, Fault> {
    Ok(CertificateFacts::of(&read_certificate(authority.ca_pem())?)?.name)
}
