//! `--if-not-exists` and `--if-exists`: recognises changes of the members that are made already.

use kvd_api::protocol::MemberAddress;
use kvd_client::client::{Client, MemberList};

use super::new_node::parse;
use crate::command::Answer;
use crate::connect::Session;
use crate::document::members::MembersChanged;
use crate::fault::Fault;

/// The members, after a linearizable read: the node may not have applied the newest change.
pub(super) async fn newest_table(client: &Client) -> Result<MemberList, Fault> {
    client.newest_revision().await?;
    Ok(client.member_list().await?)
}

/// The member with this name at this address.
pub(super) fn find<'a>(
    table: &'a MemberList,
    name: &str,
    address: &str,
) -> Option<&'a MemberAddress> {
    let mut members = table.members.iter().map(|it| &it.address);
    members.find(|it| it.name == name && it.address == address)
}

pub(super) fn has_name(table: &MemberList, name: &str) -> bool {
    table.members.iter().any(|it| it.address.name == name)
}

/// Whether all nodes are members, and none is left to be replaced. Under the name that is
/// replaced, any member counts: a silent one may only be restarting.
pub(super) fn have_joined(
    nodes: &[String],
    replaces: Option<&String>,
    table: &MemberList,
) -> Result<bool, Fault> {
    for text in nodes {
        let (name, address) = parse(text)?;
        if replaces == Some(&name) {
            return Ok(has_name(table, &name));
        }
        if find(table, &name, &address).is_none() {
            return Ok(false);
        }
    }
    Ok(replaces.is_none_or(|old| !has_name(table, old)))
}

pub(super) fn answer(why: String, table: &MemberList, dry_run: bool, session: &Session) -> Answer {
    let facts = MembersChanged {
        ok: true,
        dry_run,
        before: table.quorum,
        after: table.quorum,
        bundles: Vec::new(),
    };
    Answer::already(why, facts, &session.printer)
}
