//! Changing the members.
//!
//! Two things are replicated: the core's configuration, which holds ids, and the member table in
//! the store, which holds names and addresses. A change passes through both:
//!
//! ```text
//!  add      table: joining --> configuration: learner --> table: learner ... configuration: voter --> table: voter
//!  remove                      configuration: without it --> table: removed
//!  replace  as add; the configuration that makes the new one a voter is also the one that leaves the old one out
//! ```
//!
//! Each leader reconciles the two, also after a change that an earlier leader began. The table
//! follows a committed configuration, and the configuration follows the joining members in the
//! table. So all state is in the log, and no change stays half done when a leader dies.

mod addresses;
pub(super) mod applications;
mod newer;
pub(super) mod peers;
mod plan;
mod reconcile;
mod relays;
mod tokens;
pub(super) mod voters;

use std::collections::{BTreeSet, VecDeque};

use kvd_api::auth::Principal;
use kvd_api::cause::Limit;
use kvd_api::command::Command;
use kvd_api::members::{MemberState, MemberUpdate};
use kvd_api::protocol::{MemberAddress, MemberLine, MemberRequest, Quorum, Refusal, Response};
use kvd_store::store::ApplyRefusal;
use raft_core::{Configuration, ConfigurationChange, EntryId, LogIndex, NodeId, Term};

use self::addresses::Moves;
use self::newer::Newer;
use self::plan::{check_quorum, founded_table, refusal_of};
use self::reconcile::due_edits;
use self::relays::Relays;
use self::tokens::Tokens;
use super::Output;
use super::memory::Budgets;
use super::replica::Replica;
use super::time::{Tick, Uptime};
use super::writes::Origin;

/// The most requests to change members that may wait for the end of a turn.
const ASKED_MAX: usize = 64;

/// Why a new leader does not change members yet.
const JUST_ELECTED: &str = "the leader has just been elected, and has committed nothing yet";

/// Changes in progress. This state may be lost, because the log is enough to complete a change.
#[derive(Debug, Default)]
pub(super) struct Members {
    /// Index of the last change of the table that the caller was given.
    reported: u64,
    /// Requests that wait for the end of the turn, or for the first commit of a new leader. Each
    /// has its deadline.
    asked: VecDeque<(Uptime, Asked)>,
    /// The request that waits for its answer.
    job: Option<Job>,
    /// A change of the table that is not applied yet.
    edit: Option<EntryId>,
    /// The versions of table and configuration that were last found to match.
    reconciled: Option<(u64, LogIndex)>,
    /// The tick of the last check of the learners.
    looked_at_tick: Tick,
    moves: Moves,
    newer: Newer,
    pub(super) relays: Relays,
    pub(super) tokens: Tokens,
    /// Addresses from an administrator that the caller has not taken yet.
    suggested: Vec<(NodeId, String)>,
}

/// A requested change.
#[derive(Debug)]
pub(super) struct Asked {
    pub(super) origin: Origin,
    /// The name of the administrator, for the log.
    pub(super) by: String,
    pub(super) changes: Vec<MemberRequest>,
    pub(super) dry_run: bool,
    pub(super) timeout_ms: u32,
}

/// A client's change.
#[derive(Debug)]
struct Job {
    origin: Origin,
    deadline: Uptime,
    stage: Stage,
    /// The change also edits the table. A refusal of the rest does not undo that edit.
    announces: bool,
    /// The changes to the configuration.
    changes: Vec<raft_core::MemberChange>,
    goals: Vec<Goal>,
    before: Quorum,
    after: Quorum,
}

/// The progress of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The table changes first; this is the entry.
    Table(EntryId),
    /// The configuration is to be proposed.
    Configuration,
    /// Everything is proposed.
    Settling,
}

/// The state that a member must reach before the client is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Goal {
    Present(NodeId),
    Voter(NodeId),
    Gone(NodeId),
}

impl Asked {
    pub(super) fn one(
        origin: Origin,
        by: &Principal,
        change: MemberRequest,
        timeout_ms: u32,
    ) -> Asked {
        Asked {
            origin,
            by: by.user().to_owned(),
            changes: vec![change],
            dry_run: false,
            timeout_ms,
        }
    }
}

impl Members {
    /// Queues a requested change. It is examined after the events of this turn, because only then
    /// does the store hold all committed entries.
    pub(super) fn take_request(&mut self, asked: Asked, replica: &mut Replica) {
        if self.asked.len() < ASKED_MAX {
            let deadline = replica.deadline(asked.timeout_ms);
            self.asked.push_back((deadline, asked));
            return;
        }
        asked
            .origin
            .answer(Response::Refused(too_many_asked()), replica);
    }

    fn take_asked(&mut self, replica: &mut Replica) -> bool {
        if replica.is_leader() && !replica.has_applied_earlier_terms() {
            // A new leader knows the members only when its first entry is applied, which takes a
            // moment. The requests wait for it.
            return false;
        }
        let Some((deadline, asked)) = self.asked.pop_front() else {
            return false;
        };
        self.begin_change(asked, deadline, replica);
        true
    }

    fn begin_change(&mut self, asked: Asked, deadline: Uptime, replica: &mut Replica) {
        let Asked {
            origin,
            by,
            changes,
            dry_run,
            ..
        } = asked;
        let plan = match self.plan(&changes, replica) {
            Ok(plan) => plan,
            Err(refusal) => return origin.answer(Response::Refused(refusal), replica),
        };
        let (before, after) = (plan.before, plan.after);
        if dry_run || plan.changes_nothing() {
            return origin.answer(Response::MembersChanged { before, after }, replica);
        }
        tracing::info!(target: "kvd::driver::members", by, ?changes, "change of members accepted");
        let mut job = Job {
            origin,
            deadline,
            stage: Stage::Configuration,
            announces: !plan.update.edits.is_empty(),
            changes: plan.configuration,
            goals: plan.goals,
            before,
            after,
        };
        if plan.update != MemberUpdate::default() {
            match self.propose_update(plan.update, replica) {
                Ok(entry) => job.stage = Stage::Table(entry),
                Err(refusal) => return origin.answer(Response::Refused(refusal), replica),
            }
        }
        self.job = Some(job);
    }

    /// Proposes a change of the table.
    fn propose_update(
        &mut self,
        update: MemberUpdate,
        replica: &mut Replica,
    ) -> Result<EntryId, Refusal> {
        let proposed = replica.propose_internal(&Command::Members(update));
        let entry = proposed.map_err(|error| Refusal::MembersBusy {
            why: error.to_string(),
        })?;
        self.edit = Some(entry);
        Ok(entry)
    }

    /// Takes the next step of the current change, if this node leads. Returns whether there was
    /// one.
    pub(super) fn advance(&mut self, replica: &mut Replica) -> bool {
        if !replica.is_leader() {
            return self.take_asked(replica);
        }
        if replica.lacks_state() {
            return leave_joint(replica); // Everything else needs the table, which may be wrong.
        }
        self.take_asked(replica)
            || leave_joint(replica)
            || self.advance_job(replica)
            || self.follow_tokens(replica)
            || self.reconcile(replica)
            || self.follow_moves(replica)
    }

    fn advance_job(&mut self, replica: &mut Replica) -> bool {
        let Some(job) = &self.job else {
            return false;
        };
        match job.stage {
            Stage::Table(_) => false,
            Stage::Configuration => {
                let changes = job.changes.clone();
                self.propose_job(&changes, replica)
            }
            Stage::Settling => {
                if self.is_settled(replica)
                    && job.goals.iter().all(|goal| table_says(*goal, replica))
                {
                    self.conclude_job(None, replica);
                }
                false
            }
        }
    }

    fn propose_job(&mut self, changes: &[raft_core::MemberChange], replica: &mut Replica) -> bool {
        let proposed = if changes.is_empty() {
            Ok(())
        } else {
            propose_change(changes, replica)
        };
        match proposed {
            Ok(()) => {
                if let Some(job) = &mut self.job {
                    job.stage = Stage::Settling;
                }
                true
            }
            // The obstacle is temporary, so the request waits until its deadline.
            Err(Refusal::MembersBusy { .. }) => false,
            Err(refusal) => {
                let announced = self.job.as_ref().is_some_and(|job| job.announces);
                let refusal = if announced {
                    Refusal::OutcomeUnknown {
                        why: format!(
                            "the table of members has changed, the rest was refused: {refusal}"
                        ),
                    }
                } else {
                    refusal
                };
                self.conclude_job(Some(refusal), replica);
                false
            }
        }
    }

    /// Answers the request: with the refusal, or else with success.
    fn conclude_job(&mut self, refusal: Option<Refusal>, replica: &mut Replica) {
        let Some(job) = self.job.take() else {
            return;
        };
        let response = match refusal {
            Some(refusal) => Response::Refused(refusal),
            None => Response::MembersChanged {
                before: job.before,
                after: job.after,
            },
        };
        job.origin.answer(response, replica);
    }

    /// An entry was applied. It may be the table edit that a request waits for.
    pub(super) fn note_applied(
        &mut self,
        index: LogIndex,
        term: Term,
        refusal: Option<&ApplyRefusal>,
        replica: &mut Replica,
    ) {
        if self.edit.is_some_and(|edit| edit.index <= index) {
            self.edit = None;
        }
        let Some(job) = &mut self.job else {
            return;
        };
        if job.stage != Stage::Table(EntryId { index, term }) {
            return;
        }
        match refusal {
            None => job.stage = Stage::Configuration,
            Some(refusal) => {
                let refusal = refusal.clone().into();
                self.conclude_job(Some(refusal), replica);
            }
        }
    }

    /// Leadership has moved. If the leader stepped down because of its own change, the change is
    /// complete. Otherwise the next leader may or may not complete it.
    pub(super) fn leadership_changed(&mut self, replica: &mut Replica) {
        self.edit = None;
        self.reconciled = None;
        let Some(job) = &self.job else { return };
        let configuration = replica.node.configuration();
        let done = job.stage == Stage::Settling
            && replica.is_configuration_committed()
            && job.goals.iter().all(|goal| goal.is_met_by(configuration));
        let unknown = Refusal::OutcomeUnknown {
            why:
                "leadership moved while the members changed; `member list` shows what became of it"
                    .into(),
        };
        self.conclude_job(Some(unknown).filter(|_| !done), replica);
    }

    pub(super) fn expire(&mut self, replica: &mut Replica) {
        self.relays.expire(replica);
        let now = replica.uptime();
        let asked = std::mem::take(&mut self.asked).into_iter();
        let (late, open): (VecDeque<_>, VecDeque<_>) =
            asked.partition(|(deadline, _)| *deadline <= now);
        self.asked = open;
        for (_, asked) in late {
            let why = JUST_ELECTED.into();
            asked
                .origin
                .answer(Response::Refused(Refusal::MembersBusy { why }), replica);
        }
        if self.job.as_ref().is_some_and(|job| job.deadline <= now) {
            let why = "no quorum has confirmed the change in time; it may still take effect".into();
            self.conclude_job(Some(Refusal::OutcomeUnknown { why }), replica);
        }
    }

    /// Whether no change of the configuration or the table is in progress. In its own term only the
    /// leader edits the table, so other entries need not be applied: under load some never are.
    fn is_settled(&self, replica: &Replica) -> bool {
        replica.is_configuration_committed()
            && self.edit.is_none()
            && replica.has_applied_earlier_terms()
            && due_edits(replica).is_empty()
    }

    /// Tells the caller who the members are, if that has changed. The tables that a start passes in
    /// its replay are left out: they list members that were removed long ago.
    pub(super) fn report(&mut self, replica: &mut Replica) {
        let table = replica.store.members();
        let is_replaying = replica.store.applied_index() < replica.committed_at_start.0;
        if table.changed_at() == self.reported || is_replaying {
            return;
        }
        self.reported = table.changed_at();
        let gone = table
            .iter()
            .filter(|(_, record)| record.state == MemberState::Removed);
        let removed: BTreeSet<NodeId> = gone.map(|(id, _)| NodeId(id)).collect();
        replica.links.retain(|peer| !removed.contains(peer));
        let members = replica.members();
        replica.effects.push(Output::Members { members, removed });
    }
}

fn too_many_asked() -> Refusal {
    Limit::WaitingMemberChanges.overloaded(ASKED_MAX as u64)
}

impl Goal {
    fn is_met_by(self, configuration: &Configuration) -> bool {
        match self {
            Goal::Present(id) => configuration.contains(id),
            Goal::Voter(id) => configuration.voters.contains(&id),
            Goal::Gone(id) => !configuration.contains(id),
        }
    }
}

fn table_says(goal: Goal, replica: &Replica) -> bool {
    let state_of = |id: NodeId| replica.store.members().get(id.0).map(|record| record.state);
    match goal {
        Goal::Present(id) => state_of(id)
            .is_some_and(|state| matches!(state, MemberState::Learner | MemberState::Voter)),
        Goal::Voter(id) => state_of(id) == Some(MemberState::Voter),
        Goal::Gone(id) => state_of(id) == Some(MemberState::Removed),
    }
}

fn propose_configuration(
    configuration: &Configuration,
    replica: &mut Replica,
) -> Result<(), Refusal> {
    replica
        .propose_with(
            configuration.encode().into(),
            raft_core::Node::propose_configuration,
        )
        .map(|entry| tracing::info!(target: "kvd::driver::members", %entry, %configuration, "change of members proposed"))
        .map_err(|error| refusal_of(&error, replica))
}

/// Plans, checks and proposes a configuration.
fn propose_change(
    changes: &[raft_core::MemberChange],
    replica: &mut Replica,
) -> Result<(), Refusal> {
    let change = ConfigurationChange::new(changes.iter().copied());
    let planned = replica.node.plan_configuration(&change);
    let planned = planned.map_err(|error| refusal_of(&error, replica))?;
    for change in changes {
        if let raft_core::MemberChange::Promote(learner) = change {
            Budgets::of(replica).check_voter(*learner)?;
            super::versions::check_learner(*learner, replica)?;
        }
    }
    // Learners do not affect the quorum. They are in the table by now, so a refusal would leave
    // them half added.
    if planned.is_joint() || planned.voters != replica.node.configuration().voters {
        check_quorum(&planned, replica)?;
    }
    propose_configuration(&planned, replica)
}

fn leave_joint(replica: &mut Replica) -> bool {
    let Some(left) = replica.node.pending_leave() else {
        return false;
    };
    propose_configuration(&left, replica).is_ok()
}

pub(super) fn member_table(replica: &Replica) -> Response {
    let table = founded_table(replica);
    let line = |member: MemberAddress| {
        let record = table.get(member.id);
        let replaces = record.and_then(|record| record.replaces);
        let replaced = replaces.filter(|old| table.is_present(*old));
        MemberLine {
            state: record.map_or(MemberState::Voter, |record| record.state),
            replaces: replaced.map(|old| replica.name_of(NodeId(old))),
            reachable: replica.reaches(NodeId(member.id)),
            address: member,
        }
    };
    Response::MemberTable {
        members: replica.members().into_iter().map(line).collect(),
        leader: replica.leader.map(|leader| leader.0),
        quorum: replica.quorum_of(replica.node.configuration()),
    }
}
