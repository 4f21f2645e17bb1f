//! The changes by which new nodes enter the cluster.
//!
//! No two members share a name or an address. So a member is removed first if its successor needs
//! one of them. That costs no vote, because it is done only to a member that does not run.

use std::time::{Duration, Instant};

use kvd_api::members::MemberState;
use kvd_api::protocol::{MemberAddress, MemberRequest, Quorum, Refusal};
use kvd_client::client::{Client, ClientError, MemberList};

use super::new_node::{NewNode, SILENCE, impatient_status};
use super::remaining::check_remaining;
use crate::cli::Global;
use crate::command::confirm::confirm;
use crate::connect::Session;
use crate::fault::Fault;
use crate::output::Printer;

/// The pause between two looks at the links of a member.
const PAUSE: Duration = Duration::from_millis(200);

/// Changes that the leader has checked.
pub(super) struct Entry {
    /// The member that is removed first.
    lost: Option<String>,
    changes: Vec<MemberRequest>,
    pub(super) before: Quorum,
    pub(super) after: Quorum,
}

impl Entry {
    /// Plans to add the nodes, or to let one replace a member. Nothing is changed yet.
    pub(super) async fn plan(
        new: &[NewNode],
        mut replaces: Option<&String>,
        table: &MemberList,
        client: &Client,
        session: &Session,
    ) -> Result<Entry, Fault> {
        if let (Some(old), [new]) = (replaces, new) {
            if let Some(lost) = in_the_way(old, &new.member(), table) {
                return Entry::in_place_of(lost, new.member(), client, session).await;
            }
            if has_made_way(old, new, table) {
                // The leader refuses a name that no member ever had.
                client.change_members(removal(old), true).await?;
                replaces = None;
            }
        }
        let changes: Vec<_> = new.iter().map(|it| it.request(replaces)).collect();
        let (before, after) = client.change_members(changes.clone(), true).await?;
        Ok(Entry {
            lost: None,
            changes,
            before,
            after,
        })
    }

    async fn in_place_of(
        lost: &MemberAddress,
        new: MemberAddress,
        client: &Client,
        session: &Session,
    ) -> Result<Entry, Fault> {
        let name = &lost.name;
        // The leader checks the address, so that it is not refused after the removal.
        let moved = MemberRequest::Update {
            name: name.clone(),
            address: new.address.clone(),
        };
        client.change_members(vec![moved], true).await?;
        if runs(lost, client, session).await? {
            let why = format!("{name} runs, so no new node can take its name or address");
            return Err(
                Fault::from(ClientError::Refused(Refusal::MembersRefused { why })).with_help(
                    format!("stop {name} first, or choose another name and address"),
                ),
            );
        }
        let (before, mut after) = client.change_members(removal(name), true).await?;
        check_remaining(std::slice::from_ref(name), session).await?;
        after.voters += 1;
        after.quorum = after.voters / 2 + 1;
        Ok(Entry {
            lost: Some(name.clone()),
            changes: vec![MemberRequest::Add(new)],
            before,
            after,
        })
    }

    /// Asks before a member is removed whose disk may be intact.
    pub(super) fn confirm(&self, global: &Global) -> Result<(), Fault> {
        let Some(lost) = &self.lost else {
            return Ok(());
        };
        Printer::new(global).note(format_args!(
            "{lost} is removed first; its data directory can never start again"
        ));
        confirm(&format!("Remove {lost} for good?"), global)
    }

    /// Changes the members, and returns the quorum once the new nodes vote.
    pub(super) async fn carry_out(self, client: &Client) -> Result<Quorum, Fault> {
        if let Some(lost) = &self.lost {
            client.change_members(removal(lost), false).await?;
        }
        match (client.change_members(self.changes, false).await, self.lost) {
            (Err(error), Some(lost)) => Err(Fault::from(error).among_other_writes().with_known(
                format!("{lost} is removed; kvctl member add adds its successor"),
            )),
            (changed, _) => Ok(changed?.1),
        }
    }
}

/// The member `old`, if only its removal frees the name and the address of the new node.
fn in_the_way<'a>(
    old: &str,
    new: &MemberAddress,
    table: &'a MemberList,
) -> Option<&'a MemberAddress> {
    let members = || table.members.iter().map(|it| &it.address);
    let holder = members().find(|it| it.name == new.name);
    let holder = holder.or_else(|| members().find(|it| it.address == new.address))?;
    (holder.name == old && members().all(|it| it.id != new.id)).then_some(holder)
}

/// Whether an earlier run of the same command has removed `old`.
fn has_made_way(old: &str, new: &NewNode, table: &MemberList) -> bool {
    let is_added = table.members.iter().any(|it| it.address.id == new.node.id);
    match table.members.iter().find(|it| it.address.name == old) {
        Some(it) => it.address.id == new.node.id && it.state != MemberState::Voter,
        None => is_added || new.is_resumed || new.node.name == old,
    }
}

/// Whether a member answers kvctl, or keeps a link to the leader or to the node that kvctl asks.
async fn runs(member: &MemberAddress, client: &Client, session: &Session) -> Result<bool, Fault> {
    // A link outlives its peer for a moment.
    let deadline = Instant::now() + 2 * SILENCE;
    let status = impatient_status(session).await?;
    if status
        .nodes
        .iter()
        .any(|it| it.id == Some(member.id) && it.status.is_ok())
    {
        return Ok(true);
    }
    loop {
        let (with, without) = client.change_members(removal(&member.name), true).await?;
        let members = client.member_list().await?.members;
        let is_linked = with.reachable > without.reachable
            || members
                .iter()
                .any(|it| it.address.name == member.name && it.reachable);
        if !is_linked || Instant::now() > deadline {
            return Ok(is_linked);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn removal(name: &str) -> Vec<MemberRequest> {
    let name = name.to_owned();
    vec![MemberRequest::Remove { name }]
}
