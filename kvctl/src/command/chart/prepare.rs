//! The hook before an install, an upgrade or a rollback.
//!
//! What it makes is in no revision, so no rollback can change it.

use raft_net::pki::SharedSecret;
use serde_json::{Value, json};

use super::guard::{Change, Pods};
use super::kubernetes::{
    CLAIMS, CONFIG_MAPS, PODS, REVISIONS, SECRETS, STATEFUL_SETS, name_of, new_secret,
};
use super::{access, revocation};
use crate::cli::{Global, PrepareArgs};
use crate::command::budget;
use crate::fault::Fault;

/// Helm does not record that the hook of a rollback has failed.
pub(super) const UNCHANGED: &str = "nothing was changed; if helm history shows pending-rollback, \
    end that with a rollback to the revision that runs";

pub(super) async fn run(args: &PrepareArgs, global: &Global) -> Result<(), Fault> {
    let sets = STATEFUL_SETS.list(&args.selector).await?;
    let checked = check(args, &sets, global).await;
    checked.map_err(|fault| fault.with_known(UNCHANGED))?;
    if let Some(claim) = &args.need_claim
        && CLAIMS.get(claim).await?.is_none()
    {
        return Err(
            Fault::no(format!("there is no claim {claim} to restore from"))
                .with_known(UNCHANGED)
                .with_help("correct fromBackup.volume, or unset fromBackup.file"),
        );
    }
    // After all other checks, because no rollback takes a revocation back.
    revocation::revoke_dropped(args, &sets, global).await?;
    // Another secret would shut out all clients of running nodes.
    if args.make_secret && sets.is_empty() && SECRETS.get(&args.secret).await?.is_none() {
        let files = [("secret", &SharedSecret::generate()[..])];
        SECRETS
            .apply(&new_secret(&args.secret, &args.name, "Opaque", &files))
            .await?;
    }
    if let Some(claim) = &args.make_claim
        && CLAIMS.get(name_of(claim)).await?.is_none()
    {
        CLAIMS.apply(claim).await?;
    }
    Ok(())
}

async fn check(args: &PrepareArgs, sets: &[Value], global: &Global) -> Result<(), Fault> {
    let next = Pods::of_args(args)?;
    let same = sets.iter().find(|set| name_of(set) == args.name);
    if let Some(set) = same.or(sets.first()) {
        return check_change(set, next, global).await;
    }
    next.check_claims(CLAIMS.list(&args.selector).await?.iter().map(name_of))?;
    match PODS.list(&args.selector).await?.iter().find_map(former_set) {
        Some(set) => check_change(&set, next, global).await,
        None => Ok(()),
    }
}

/// The stateful set of a pod that runs without it, as during a recovery.
fn former_set(pod: &Value) -> Option<Value> {
    let name = pod["spec"]["subdomain"].as_str()?.strip_suffix("-nodes")?;
    pod["metadata"]["deletionTimestamp"].is_null().then(|| {
        json!({
            "metadata": {"name": name, "namespace": pod["metadata"]["namespace"]},
            "spec": {"replicas": 0, "template": pod},
        })
    })
}

async fn check_change(set: &Value, next: Pods, global: &Global) -> Result<(), Fault> {
    let namespace = set["metadata"]["namespace"].as_str().unwrap_or_default();
    let rolled_out = match set["status"]["currentRevision"].as_str() {
        Some(name) => REVISIONS.get(name).await?,
        None => None,
    };
    let mut live = Pods::of_set(set, rolled_out.as_ref())?;
    // `kubectl scale` takes pods away, but no members.
    let settings = CONFIG_MAPS.get(&next.name).await?.unwrap_or_default();
    if let Some(members) = settings["data"]["KVD_CLUSTER_MEMBERS"].as_str() {
        live.replicas = live.replicas.max(members.split(',').count() as u64);
    }
    let change = Change { live, next };
    change.check_names()?;
    if !change.lowers_replicas() && !change.lowers_memory() {
        return Ok(());
    }
    let unknown = |why: &str| {
        Fault::no(format!(
            "fewer pods or less memory cannot be checked: {why}"
        ))
        .with_help("keep replicas and memory, or skip all checks with --no-hooks")
    };
    let session = access::session(global).await;
    let status = budget::ask(&session.map_err(|fault| unknown(&fault.what))?).await;
    status
        .check_reached(global.timeout)
        .map_err(|fault| unknown(&fault.what))?;
    if change.lowers_replicas() {
        let leader = status
            .leader()
            .ok_or_else(|| unknown("there is no leader"))?;
        change.check_members(&[&leader.voters[..], &leader.learners].concat(), namespace)?;
    }
    if change.lowers_memory() {
        let largest = status.memory.values().map(|it| it.data_bytes()).max();
        change.check_data(largest.ok_or_else(|| unknown("no node reports its memory"))?)?;
    }
    Ok(())
}
