//! Turns a requested change into edits of the table and a change of the configuration, or refuses
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use kvd_api::cause::no_such_member;
use kvd_api::members::{MemberEdit, MemberRecord, MemberRefusal, MemberState, MemberUpdate};
use kvd_api::names::{check_address, check_name};
use kvd_api::protocol::{MemberAddress, MemberRequest, Quorum, Refusal};
use kvd_store::members::MemberTable;
use raft_core::{ChangeError, Configuration, ConfigurationChange, NodeId, quorum_size};

use super::{Goal, JUST_ELECTED, Members};
use crate::driver::members::voters::Hindrance;
use crate::driver::memory::Budgets;
use crate::driver::replica::Replica;
use crate::driver::versions::check_learner;

/// A change that can be made.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) update: MemberUpdate,
    pub(super) configuration: Vec<raft_core::MemberChange>,
    pub(super) goals: Vec<Goal>,
    pub(super) before: Quorum,
    pub(super) after: Quorum,
}

impl Plan {
    /// Whether the members are already as requested.
    pub(super) fn changes_nothing(&self) -> bool {
        self.update.edits.is_empty() && self.configuration.is_empty()
    }
}

impl Members {
    /// Plans a change, or says why it cannot be made.
    pub(super) fn plan(
        &self,
        changes: &[MemberRequest],
        replica: &Replica,
    ) -> Result<Plan, Refusal> {
        self.check_may_change(replica)?;
        let table = founded_table(replica);
        let mut plan = Plan {
            before: replica.quorum_of(replica.node.configuration()),
            ..Plan::default()
        };
        for change in changes {
            plan_one(&table, change, &mut plan, replica)?;
        }
        vacate_addresses(&table, &mut plan.update.edits);
        let target = table
            .updated(&plan.update)
            .map_err(|refusal| refused(&refusal))?;
        let mut configuration = replica.node.configuration().clone();
        if !plan.configuration.is_empty() {
            let change = ConfigurationChange::new(plan.configuration.iter().copied());
            let planned = replica.node.plan_configuration(&change);
            configuration = planned.map_err(|error| refusal_of(&error, replica))?;
            check_quorum(&configuration, replica)?;
        }
        if plan
            .goals
            .iter()
            .any(|goal| matches!(goal, Goal::Present(_)))
        {
            configuration = target_of(&configuration, &target);
        }
        plan.after = replica.quorum_of(&configuration);
        if replica.store.members().is_empty() && !plan.changes_nothing() {
            plan.update.founding = founding(replica);
        }
        Ok(plan)
    }

    pub(super) fn check_may_change(&self, replica: &Replica) -> Result<(), Refusal> {
        if !replica.is_leader() {
            let leader = replica.leader.and_then(|id| replica.member(id));
            return Err(Refusal::NotLeader { leader });
        }
        if replica.stopping.is_some() {
            return Err(Refusal::Stopping);
        }
        if replica.space.is_full() {
            return Err(Refusal::NoSpace);
        }
        if let Some(why) = self.under_way(replica) {
            return Err(Refusal::MembersBusy { why });
        }
        Ok(())
    }

    /// The reason why the members cannot be changed at this moment.
    pub(super) fn under_way(&self, replica: &Replica) -> Option<String> {
        let status = replica.node.status();
        if let Some(to) = status.transfer {
            return Some(format!(
                "leadership is being handed to {}",
                replica.name_of(to)
            ));
        }
        if !status.own_term_committed {
            return Some(JUST_ELECTED.into());
        }
        if self.job.is_some() || !self.is_settled(replica) {
            return Some("another change is under way".into());
        }
        None
    }
}

pub(super) fn refused(refusal: &MemberRefusal) -> Refusal {
    Refusal::MembersRefused {
        why: refusal.to_string(),
    }
}

fn named(table: &MemberTable, name: &str) -> Result<u64, Refusal> {
    let found = table.named(name).map(|(id, _)| id);
    found.ok_or_else(|| Refusal::MembersRefused {
        why: if was_removed(table, name) {
            format!("{name} was removed")
        } else {
            no_such_member(name)
        },
    })
}

fn was_removed(table: &MemberTable, name: &str) -> bool {
    table.iter().any(|(_, record)| record.name == name)
}

fn plan_join(
    table: &MemberTable,
    new: &MemberAddress,
    replaces: Option<u64>,
    plan: &mut Plan,
) -> Result<(), Refusal> {
    check_name(&new.name).map_err(|why| Refusal::MembersRefused {
        why: format!("the name {} {why}", new.name),
    })?;
    check_reachable(&new.address)?;
    let id = NodeId(new.id);
    plan.goals.push(Goal::Present(id));
    let known = table.get(new.id).is_some_and(|record| {
        let is_same = record.name == new.name && record.address == new.address;
        is_same && record.replaces == replaces && record.state != MemberState::Removed
    });
    if !known {
        plan.update.edits.push(MemberEdit::Join {
            member: new.clone(),
            replaces,
        });
        plan.configuration
            .push(raft_core::MemberChange::AddLearner(id));
    }
    Ok(())
}

fn plan_address(
    table: &MemberTable,
    name: &str,
    address: &str,
    plan: &mut Plan,
) -> Result<(), Refusal> {
    check_reachable(address)?;
    let id = named(table, name)?;
    if table
        .get(id)
        .is_some_and(|record| record.address != address)
    {
        let address = address.to_owned();
        plan.update.edits.push(MemberEdit::Address { id, address });
    }
    Ok(())
}

/// Lets members swap their addresses. The table checks each edit alone, so a member whose address
/// another one takes first gets a placeholder. No placeholder remains, because the edits take
/// effect together.
fn vacate_addresses(table: &MemberTable, edits: &mut Vec<MemberEdit>) {
    let moves = edits.iter().filter_map(|edit| {
        let MemberEdit::Address { id, address } = edit else {
            return None;
        };
        Some((*id, address))
    });
    let moves: BTreeMap<u64, &String> = moves.collect();
    let is_taken_over = |(id, record): &(u64, &MemberRecord)| {
        moves.contains_key(id) && moves.values().any(|address| **address == record.address)
    };
    let vacate = |(id, _)| MemberEdit::Address {
        id,
        address: format!("moving {id}"),
    };
    let vacated: Vec<MemberEdit> = table.present().filter(is_taken_over).map(vacate).collect();
    edits.splice(..0, vacated);
}

/// Refuses invalid addresses, and addresses that a node can listen on but no peer could dial.
pub(super) fn check_reachable(address: &str) -> Result<(), Refusal> {
    let refuse = |why: String| Refusal::MembersRefused {
        why: format!("the address {address} {why}"),
    };
    check_address(address).map_err(refuse)?;
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    match host.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() || ip.is_multicast() => {
            Err(refuse("is none that others can reach".into()))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

/// The configuration after all joining members have become voters.
fn target_of(configuration: &Configuration, table: &MemberTable) -> Configuration {
    let mut voters: BTreeSet<NodeId> = configuration.voters.clone();
    for (id, record) in table.present() {
        match record.state {
            // The same request removes it.
            MemberState::Learner if !configuration.contains(NodeId(id)) => {}
            MemberState::Joining | MemberState::Learner => {
                voters.insert(NodeId(id));
                if let Some(old) = record.replaces {
                    voters.remove(&NodeId(old));
                }
            }
            MemberState::Voter | MemberState::Removed => {}
        }
    }
    Configuration::new(voters)
}

/// Refuses a configuration if either half has too few voters that can take a write.
pub(super) fn check_quorum(next: &Configuration, replica: &Replica) -> Result<(), Refusal> {
    for voters in next.voter_sets() {
        let available = replica.available_count(voters);
        let quorum = quorum_size(voters.len());
        if available < quorum {
            let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
            return Err(Refusal::QuorumAtRisk {
                reachable: count(available),
                quorum: count(quorum),
                detail: hindrances(voters, replica),
            });
        }
    }
    Ok(())
}

/// Names each of these voters that cannot take a write, and why.
fn hindrances(voters: &BTreeSet<NodeId>, replica: &Replica) -> String {
    let hindered = voters.iter().filter_map(|id| {
        let hindrance = replica.hindrance(*id)?;
        let name = replica.name_of(*id);
        Some(if hindrance == Hindrance::NoLink {
            format!("no link to {name}")
        } else {
            format!("{name}: {hindrance}")
        })
    });
    hindered.collect::<Vec<_>>().join("; ")
}

/// Translates the core's error into a refusal for users.
pub(super) fn refusal_of(error: &ChangeError, replica: &Replica) -> Refusal {
    let busy = |why: String| Refusal::MembersBusy { why };
    let name = |id: &NodeId| replica.name_of(*id);
    let why = match error {
        ChangeError::NotLeader { leader, .. } => {
            let leader = leader.and_then(|id| replica.member(id));
            return Refusal::NotLeader { leader };
        }
        ChangeError::Transferring { .. }
        | ChangeError::OwnTermUncommitted { .. }
        | ChangeError::InProgress { .. }
        | ChangeError::Joint => return busy(error.to_string()),
        ChangeError::Behind {
            learner,
            matched,
            last,
        } => format!(
            "{} has not caught up: it holds the log up to {} of {}",
            name(learner),
            matched.0,
            last.0
        ),
        ChangeError::SnapshotPending(id) => {
            format!(
                "{} has not caught up: it is being sent a snapshot",
                name(id)
            )
        }
        ChangeError::Repairing(id) => format!("{} repairs its log", name(id)),
        ChangeError::AlreadyMember(id) => format!("{} is a member already", name(id)),
        ChangeError::NotMember(id) => format!("{} is no member", name(id)),
        ChangeError::NotLearner(id) => format!("{} is no learner", name(id)),
        ChangeError::NotVoter(id) => format!("{} is no voter", name(id)),
        ChangeError::NamedTwice(id) => format!("{} is named twice", name(id)),
        ChangeError::Configuration(raft_core::ConfigurationError::NoVoter) => {
            "no voter would be left".into()
        }
        _ => error.to_string(),
    };
    Refusal::MembersRefused { why }
}

/// The table, including the founding members.
pub(super) fn founded_table(replica: &Replica) -> MemberTable {
    let update = MemberUpdate {
        founding: founding(replica),
        edits: Vec::new(),
    };
    let table = replica.store.members();
    // An invalid list of founding members is left out. A change that needs them then fails.
    table.updated(&update).unwrap_or_else(|_| table.clone())
}

fn founding(replica: &Replica) -> Vec<MemberAddress> {
    let configuration = replica.node.configuration();
    let members = replica.options.members.iter();
    members
        .filter(|member| configuration.contains(NodeId(member.id)))
        .cloned()
        .collect()
}

fn plan_remove(
    table: &MemberTable,
    name: &str,
    plan: &mut Plan,
    replica: &Replica,
) -> Result<(), Refusal> {
    let id = match named(table, name) {
        Ok(id) => id,
        Err(_) if was_removed(table, name) => return Ok(()),
        Err(refusal) => return Err(refusal),
    };
    if replica.node.configuration().contains(NodeId(id)) {
        plan.configuration
            .push(raft_core::MemberChange::Remove(NodeId(id)));
    } else {
        plan.update.edits.push(MemberEdit::State {
            id,
            state: MemberState::Removed,
        });
    }
    plan.goals.push(Goal::Gone(NodeId(id)));
    Ok(())
}

fn plan_one(
    table: &MemberTable,
    change: &MemberRequest,
    plan: &mut Plan,
    replica: &Replica,
) -> Result<(), Refusal> {
    match change {
        MemberRequest::Add(new) => plan_join(table, new, None, plan),
        MemberRequest::Replace { old, new } => {
            let replaced = named(table, old)?;
            plan_join(table, new, Some(replaced), plan)
        }
        MemberRequest::Remove { name } => plan_remove(table, name, plan, replica),
        MemberRequest::Promote { name } => {
            let id = NodeId(named(table, name)?);
            // A learner that only lags is waited for.
            if let Err(refusal @ Refusal::MembersRefused { .. }) =
                Budgets::of(replica).check_voter(id)
            {
                return Err(refusal);
            }
            if !replica.node.configuration().voters.contains(&id) {
                check_learner(id, replica)?;
                plan.configuration
                    .push(raft_core::MemberChange::Promote(id));
                plan.goals.push(Goal::Voter(id));
            }
            Ok(())
        }
        MemberRequest::Update { name, address } => plan_address(table, name, address, plan),
        _ => Err(Refusal::Unsupported),
    }
}
