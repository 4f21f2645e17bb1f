//! Sees to it that a client which leaves the chart loses its access.

use kvd_api::protocol::Consistency;
use serde_json::Value;

use super::access;
use super::guard::{check_dropped, dropped_clients};
use super::kubernetes::CRON_JOBS;
use super::prepare::UNCHANGED;
use crate::cli::{Global, PrepareArgs, RevokeArgs};
use crate::command::admin::cert;
use crate::command::rights::table;
use crate::connect::Session;
use crate::fault::Fault;

/// Revokes the clients that the revision drops. It fails, and revokes nobody, unless each of them
/// is named for that or revoked already.
pub(super) async fn revoke_dropped(
    args: &PrepareArgs,
    sets: &[Value],
    global: &Global,
) -> Result<(), Fault> {
    let Some(name) = &args.clients_job else {
        return Ok(());
    };
    let job = CRON_JOBS.get(name).await?;
    let mut dropped = dropped_clients(job.as_ref(), sets, &args.client)?;
    if dropped.is_empty() {
        return Ok(());
    }
    let unknown = |fault: Fault| {
        let names = dropped.join(" ");
        Fault::no(format!(
            "the clients {names} cannot be revoked: {}",
            fault.what
        ))
        .with_known(UNCHANGED)
        .with_help("keep them in clients until the cluster has a leader")
    };
    let session = access::session(global).await.map_err(unknown)?;
    let revoked = revoked_names(&session).await.map_err(unknown)?;
    dropped.retain(|client| !revoked.contains(client));
    check_dropped(&dropped, &args.revoke).map_err(|fault| fault.with_known(UNCHANGED))?;
    for client in &dropped {
        revoke(client, global, &session).await?;
    }
    Ok(())
}

/// Succeeds only if the replicated table has the revocation: a pod with a new volume has no deny file.
pub(super) async fn revoke(name: &String, global: &Global, session: &Session) -> Result<(), Fault> {
    if revoked_names(session).await?.contains(name) {
        return Ok(());
    }
    let args = RevokeArgs {
        who: name.clone(),
        file: None,
        // An etcd port without TLS is the operator's choice, and must not hold up the revocation.
        force: true,
        dry_run: false,
    };
    cert::revoke::run(&args, global, session).await?;
    if !revoked_names(session).await?.contains(name) {
        return Err(Fault::no(format!(
            "the cluster has not recorded the revocation of {name}"
        )));
    }
    session
        .printer
        .note(format_args!("the client {name} is revoked"));
    Ok(())
}

async fn revoked_names(session: &Session) -> Result<Vec<String>, Fault> {
    let client = session.client();
    let rights = table::read(&client, Consistency::Linearizable).await;
    client.close().await;
    Ok(rights?.denied.into_keys().collect())
}
