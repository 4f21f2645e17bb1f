//! Answers newcomers, and gives them a place among the members.
//!
//! A newcomer may believe that it has a member's address, because its own resolver says so. So the
//! leader looks there itself before it removes a member or gives an id away.

use std::collections::{BTreeMap, BTreeSet};

use kvd_api::etcd::EtcdChange;
use kvd_api::members::{MemberEdit, MemberRecord, MemberState, MemberUpdate};
use kvd_api::protocol::{MemberAddress, MemberRequest, Refusal};
use raft_core::NodeId;

use super::plan::{check_reachable, refused};
use super::{Asked, Members, Origin};
use crate::driver::Driver;
use crate::driver::replica::Replica;
use crate::peers::wire::inquiry::{Application, Inquiry, Membership, Reply, Stage};

const REPLACE: &str = "replace the member of this name";

const TIMEOUT_MS: u32 = 5_000;
/// Bytes of denied clients that fit into a reply. The others arrive with the log.
const REVOKED_BYTES_MAX: usize = raft_net::limits::QUESTION_BYTES_MAX / 2;

/// What a node has found out for an application.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Evidence {
    /// For each of [`Driver::addresses_to_check`], whether it leads to the newcomer alone, or why not.
    pub found: BTreeMap<String, Result<(), String>>,
    /// The members of which any start is known.
    pub started: BTreeSet<u64>,
    /// Whether a newcomer gets only the place of a founder or of an added member.
    pub needs_entry: bool,
}

impl Evidence {
    fn check_holds(&self, member: &MemberAddress) -> Result<(), Refusal> {
        let MemberAddress { name, address, .. } = member;
        let why = match self.found.get(address) {
            Some(Ok(())) => return Ok(()),
            Some(Err(why)) => why,
            None => "not asked yet",
        };
        let why = format!(
            "for the leader, the address {address} of {name} does not lead to this node ({why}); \
             if that member is gone for good: kvctl member remove {name}"
        );
        Err(Refusal::MembersRefused { why })
    }
}

impl Driver {
    /// Where this node must look for a newcomer before it answers.
    #[doc(hidden)]
    pub fn addresses_to_check(&self, application: &Application) -> Vec<String> {
        let replica = &self.replica;
        let members = match replica.member_named(&application.member.name) {
            _ if !replica.is_leader() => Vec::new(),
            Ok(old) if application.replaces == Some(old.0) => Vec::from_iter(replica.member(old)),
            Ok(_) => Vec::new(),
            Err(_) => awaiting(replica)
                .into_iter()
                .chain(in_vacancies(&application.member, replica))
                .collect(),
        };
        members.into_iter().map(|it| it.address).collect()
    }

    /// Answers a newcomer. `is_founded` is false while this node runs on a draft.
    #[doc(hidden)]
    pub fn answer_newcomer(
        &mut self,
        inquiry: Inquiry,
        evidence: &Evidence,
        is_founded: bool,
    ) -> Reply {
        let replica = &mut self.replica;
        let cluster = replica.options.cluster;
        let application = inquiry.filter(|it| it.cluster == cluster && !replica.is_halted());
        let refusal = application.and_then(|it| self.members.follow(it, evidence, replica).err());
        Reply {
            cluster_name: replica.options.cluster_name.clone(),
            name: replica.options.name.clone(),
            id: replica.id.0,
            stage: if is_founded {
                Stage::Member(membership(replica, refusal))
            } else {
                Stage::Starting(cluster)
            },
        }
    }
}

impl Members {
    /// Begins the next change for an application, which is repeated until all are done. It is not
    /// queued, because the name may stand for another member later.
    fn follow(
        &mut self,
        application: Application,
        evidence: &Evidence,
        replica: &mut Replica,
    ) -> Result<(), Refusal> {
        let mut new = application.member;
        if replica.lacks_state() {
            return Err(busy("the leader rebuilds its state"));
        }
        if replica.member(NodeId(new.id)).is_some()
            || replica.store.members().bound_to(new.id).is_some()
        {
            return Ok(());
        }
        self.check_may_change(replica)?;
        let mut free = awaiting(replica);
        free.retain(|it| !evidence.started.contains(&it.id));
        let Some(old) = replica.members().into_iter().find(|it| it.name == new.name) else {
            let is_own =
                |it: &&MemberAddress| it.address == new.address || evidence.check_holds(it).is_ok();
            let Some(entry) = free.iter().find(is_own) else {
                if evidence.needs_entry {
                    new = successor(&new, evidence, replica)?;
                }
                return self.change(MemberRequest::Add(new.clone()), &new, replica);
            };
            evidence.check_holds(entry)?;
            return self.bind(entry.id, new, replica);
        };
        if application.replaces != Some(old.id) || replica.reaches(NodeId(old.id)) {
            return Err(busy(&format!("another node is the member {}", old.name)));
        }
        evidence.check_holds(&old)?;
        if evidence.needs_entry {
            new.address.clone_from(&old.address);
        }
        if free.contains(&old) {
            self.bind(old.id, new, replica)
        } else if is_held(old.id, replica) {
            self.replace_held(old.id, new, replica)
        } else {
            let removal = MemberRequest::Remove { name: old.name };
            if evidence.needs_entry {
                // Another leader may have to add the newcomer, and must know why the member has left.
                self.plan(std::slice::from_ref(&removal), replica)?;
                let vacated =
                    replica.propose_internal(&EtcdChange::Vacate { member: old.id }.into());
                vacated.map_err(|error| busy(&error.to_string()))?;
            }
            self.change(removal, &new, replica)
        }
    }

    fn change(
        &mut self,
        change: MemberRequest,
        newcomer: &MemberAddress,
        replica: &mut Replica,
    ) -> Result<(), Refusal> {
        let action = match change {
            MemberRequest::Add(_) => "join",
            _ => REPLACE,
        };
        let changes = vec![change];
        self.plan(&changes, replica)?;
        audit(action, newcomer);
        let asked = Asked {
            origin: Origin::Nobody,
            by: format!("the empty node {}", newcomer.name),
            changes,
            dry_run: false,
            timeout_ms: TIMEOUT_MS,
        };
        self.begin_change(asked, replica.deadline(TIMEOUT_MS), replica);
        Ok(())
    }

    /// Gives the id of a member that awaits its node to a newcomer.
    fn bind(&mut self, id: u64, new: MemberAddress, replica: &mut Replica) -> Result<(), Refusal> {
        if !replica.store.has_begun_version_8() {
            replica.begin_version();
            return Err(busy("the cluster begins a new version"));
        }
        let (name, newcomer) = (new.name.clone(), new.id);
        let mut edits = vec![MemberEdit::Bind { id, name, newcomer }];
        let record = replica.store.members().get(id);
        if let Some(moved) = record.filter(|record| !record.awaits_node()) {
            // Replicas of all releases bind only an entry that is named after its address. Such a name
            // is named after itself, so it stands in for the address within this one update.
            let address = |address: &String| MemberEdit::Address {
                id,
                address: address.clone(),
            };
            edits.insert(0, address(&moved.name));
            edits.push(address(&moved.address));
        }
        self.edit_table(edits, replica)
            .inspect(|()| audit("join", &new))
    }

    /// Replaces a held learner in one entry, which follows that of the new hold. Between a removal
    /// and an addition, nothing would remember the hold.
    fn replace_held(
        &mut self,
        old: u64,
        member: MemberAddress,
        replica: &mut Replica,
    ) -> Result<(), Refusal> {
        check_reachable(&member.address)?;
        let hold = EtcdChange::HoldLearner { member: member.id }.into();
        let (state, replaces) = (MemberState::Removed, None);
        let edits = vec![
            MemberEdit::State { id: old, state },
            MemberEdit::Join {
                member: member.clone(),
                replaces,
            },
        ];
        checked(edits.clone(), replica)?;
        let held = replica.propose_internal(&hold);
        held.map_err(|error| busy(&error.to_string()))?;
        self.edit_table(edits, replica)
            .inspect(|()| audit(REPLACE, &member))
    }

    /// Changes the table. The configuration follows by itself.
    fn edit_table(&mut self, edits: Vec<MemberEdit>, replica: &mut Replica) -> Result<(), Refusal> {
        let update = checked(edits, replica)?;
        tracing::info!(target: "kvd::driver::members", edits = ?update.edits, "an empty node takes the place of a learner");
        self.propose_update(update, replica).map(drop)
    }
}

/// No client has asked for such a change, so nobody else writes its line of the audit trail.
fn audit(action: &str, newcomer: &MemberAddress) {
    let (by, from) = (&newcomer.name, &newcomer.address);
    tracing::info!(target: "kvd::audit", action, by, from, way = "node", "accepted");
}

fn checked(edits: Vec<MemberEdit>, replica: &Replica) -> Result<MemberUpdate, Refusal> {
    let founding = Vec::new();
    let update = MemberUpdate { founding, edits };
    match replica.store.members().updated(&update) {
        Ok(_) => Ok(update),
        Err(refusal) => Err(refused(&refusal)),
    }
}

fn busy(why: &str) -> Refusal {
    let why = why.to_owned();
    Refusal::MembersBusy { why }
}

/// The members that were added by their address alone, and have neither a node nor a token.
fn awaiting(replica: &Replica) -> Vec<MemberAddress> {
    let (table, rights) = (replica.store.members(), replica.store.rights().table());
    let mut members = table.addresses();
    members.retain(|it| {
        // `member update` changes the address after which the entry is named. Its label still has no name.
        let is_unnamed = replica
            .store
            .label(it.id)
            .is_some_and(|label| label.name.is_empty());
        let awaits_node = |record: &MemberRecord| {
            record.awaits_node()
                || is_unnamed && record.state < MemberState::Voter && record.replaces.is_none()
        };
        table.get(it.id).is_some_and(awaits_node) && !rights.join_tokens.contains_key(&it.id)
    });
    members
}

/// The newcomer at each address that waits for a successor.
fn in_vacancies(new: &MemberAddress, replica: &Replica) -> impl Iterator<Item = MemberAddress> {
    replica.store.vacancies().map(|address| MemberAddress {
        address: address.clone(),
        ..new.clone()
    })
}

fn successor(
    new: &MemberAddress,
    evidence: &Evidence,
    replica: &Replica,
) -> Result<MemberAddress, Refusal> {
    in_vacancies(new, replica)
        .find(|it| evidence.check_holds(it).is_ok())
        .ok_or_else(|| Refusal::MembersRefused {
            why: format!(
                "no member named {} has first started at {}, and none waits there; remove any member with that URL, and run etcdctl member add",
                new.name, new.address
            ),
        })
}

fn is_held(id: u64, replica: &Replica) -> bool {
    replica.store.holds_learner(id) && !replica.node.configuration().is_voter(NodeId(id))
}

fn membership(replica: &Replica, refusal: Option<Refusal>) -> Membership {
    let rights = replica.store.rights();
    let mut bytes = 0;
    let denied = rights
        .table()
        .denial_entries()
        .into_iter()
        .take_while(|entry| {
            bytes += entry.len() + 2;
            bytes <= REVOKED_BYTES_MAX
        });
    Membership {
        cluster: replica.options.cluster,
        members: replica.members(),
        running: replica
            .links
            .iter()
            .chain([&replica.id])
            .map(|id| id.0)
            .collect(),
        is_leader: replica.is_leader() && replica.has_applied_earlier_terms(),
        refusal: refusal.map(|it| it.to_string()),
        revoked: (rights.changed_at(), denied.collect()),
    }
}
