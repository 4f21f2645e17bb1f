//! The ends of join tokens, as the cluster keeps them in its table of rights.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use kvd_api::protocol::{Consistency, MemberAddress, Refusal};
use kvd_api::rights::{JoinToken, RightsChange};
use kvd_client::client::{Client, ClientError, MemberList};

use super::new_node::NewNode;
use crate::escape::printable;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Printer;

/// How long an expired token is listed.
const LISTED_FOR: Duration = Duration::from_secs(7 * 24 * 3600);

/// The tokens by the ids of their nodes.
pub(super) type Tokens = BTreeMap<u64, JoinToken>;

/// Tells the cluster the time of a token. This comes before the node is added, so that no member
/// ever has a token without an end.
pub(super) async fn set(
    client: &Client,
    member: MemberAddress,
    ttl: Duration,
    printer: &Printer,
) -> Result<(), Fault> {
    match change(client, opening(member, ttl)).await {
        // Before its first write, a leader of 0.1.4 must hear the release of every member.
        Err(ClientError::Refused(why @ Refusal::OlderMembers { .. })) => {
            printer.note(format_args!(
                "warning: only kvd join checks the expiry of this token, because a member may run \
                 an older release ({why})"
            ));
            Ok(())
        }
        changed => changed?,
    }
}

/// The same for a learner that was added with a bundle, and has never started.
pub(super) async fn set_for_learner(
    client: &Client,
    member: &MemberAddress,
    ttl: Duration,
) -> Result<(), Fault> {
    let MemberAddress { name, address, .. } = member;
    match change(client, opening(member.clone(), ttl)).await {
        // Before its first write, a leader of 0.1.4 must hear the release of every member, also of this one.
        Err(ClientError::Refused(why @ Refusal::OlderMembers { .. })) => Err(Fault::new(
            ExitCode::Refused,
            format!("the cluster cannot keep the expiry of this token ({why})"),
        )
        .with_known("nothing was changed")
        .with_help(format!(
            "kvctl member remove {name}, and then kvctl member add {name}={address} --token"
        ))),
        changed => changed?,
    }
}

fn opening(member: MemberAddress, ttl: Duration) -> RightsChange {
    let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
    RightsChange::OpenJoinToken { member, ttl_ms }
}

/// A bundle has no end, also for a node that was given a token before.
pub(super) async fn lift(client: &Client, nodes: &[NewNode]) -> Result<(), Fault> {
    let tokens = tokens(client).await?;
    let ids = nodes.iter().map(|new| new.node.id);
    for member in ids.filter(|id| tokens.contains_key(id)) {
        change(client, RightsChange::CloseJoinToken { member }).await??;
    }
    Ok(())
}

async fn change(client: &Client, change: RightsChange) -> Result<Result<(), Fault>, ClientError> {
    let changed = client.change_rights(vec![change]).await?;
    Ok(changed.map_err(|refusal| {
        Fault::new(ExitCode::Refused, refusal).with_known("nothing was changed")
    }))
}

/// The tokens that the cluster knows. Only administrators may see them.
pub(super) async fn tokens(client: &Client) -> Result<Tokens, Fault> {
    match client.rights(Consistency::Local).await {
        Ok(table) => Ok(table.join_tokens),
        Err(ClientError::NotAuthorised { .. }) => Ok(Tokens::new()),
        Err(error) => Err(error.into()),
    }
}

/// The tokens that have expired lately, unless another member has taken the name of the node.
pub(super) fn expired<'a>(tokens: &'a Tokens, table: &MemberList) -> Vec<&'a JoinToken> {
    let is_listed = |(id, token): &(&u64, &JoinToken)| {
        let mut members = table.members.iter().map(|it| &it.address);
        let is_replaced = members.any(|it| it.name == token.node && it.id != **id);
        let is_recent = end_of(token).elapsed().unwrap_or_default() < LISTED_FOR;
        token.is_expired && is_recent && !is_replaced
    };
    tokens.iter().filter(is_listed).map(|(_, it)| it).collect()
}

/// The end of a token. One that would end after the year 9999 cannot be printed, and ends then.
pub(super) fn end_of(token: &JoinToken) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(token.expires_ms.min(253_402_300_799_000))
}

pub(super) fn explain(token: &JoinToken) -> String {
    let [node, address] = [&token.node, &token.address].map(|it| printable(it.as_bytes()));
    format!(
        "note: {node} was removed: its token expired at {} before it reached the cluster. kvctl \
         member add {node}={address} --token makes a new one",
        humantime::format_rfc3339_seconds(end_of(token))
    )
}
