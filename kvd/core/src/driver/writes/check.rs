//! Checks a write before it is queued. A refusal is definite, because nothing was sent.

use kvd_api::auth::{Principal, Role};
use kvd_api::cause::Limit;
use kvd_api::command::parts::{Part, Parts};
use kvd_api::command::{Command, command_crc};
use kvd_api::envelope::SessionRef;
use kvd_api::feature::Feature;
use kvd_api::limits::{self, CommandLimits, SessionLimits};
use kvd_api::protocol::{Refusal, Response};
use kvd_store::store::Store;

use super::Writes;
use super::keyed::are_in_use;
use super::ticket::{Ticket, Traits};
use crate::driver::history;
use crate::driver::memory::Budgets;
use crate::driver::memory::admission::Cost;
use crate::driver::replica::Replica;
use crate::driver::versions::older_members;
use crate::peers::wire::peer::ForwardedWrite;

impl Writes {
    /// Returns the traits of a write that may be queued.
    pub(super) fn check(
        &self,
        principal: &Principal,
        write: &ForwardedWrite,
        replica: &mut Replica,
    ) -> Result<Traits, Refusal> {
        if replica.stopping.is_some() && !replica.is_leader() {
            return Err(Refusal::Stopping);
        }
        let traits = self.traits_of(principal, write, replica)?;
        let options = &replica.options;
        let budgets = Budgets::of(replica);
        let share = if traits.is_light() {
            budgets.own().waiting_bytes()
        } else {
            budgets.waiting_bytes()
        };
        // Deletes and renewals have room that other writes cannot take.
        let with_extra =
            |limit: u64| limit.saturating_add(if traits.is_light() { limit / 2 } else { 0 });
        if self.count as u64 >= with_extra(options.waiting_count as u64)
            || self.bytes >= with_extra(options.waiting_bytes)
        {
            return Err(Limit::WaitingRequests.overloaded(options.waiting_bytes));
        }
        if self.memory_bytes >= with_extra(share) {
            return Err(Limit::RequestMemory.overloaded(share));
        }
        self.check_sessions(principal, write, replica)?;
        Ok(traits)
    }

    /// Refuses a new session while the smallest budget has no room for one. The last eighth of the
    /// table is not for users who have many.
    fn check_sessions(
        &self,
        principal: &Principal,
        write: &ForwardedWrite,
        replica: &Replica,
    ) -> Result<(), Refusal> {
        let SessionRef::Named(name) = write.session else {
            return Ok(());
        };
        let sessions = replica.store.sessions();
        let limit = Budgets::of(replica).sessions_max();
        // At its own limit, the table makes room by itself.
        let is_full =
            limit < SessionLimits::default().count && sessions.len() + self.new_sessions >= limit;
        let owner = principal.borrowed().without_credential();
        let has_its_share = owner.role == Role::Client
            && !self.has_few_sessions(principal, replica)
            && are_in_use((limit / 8 * 7).saturating_sub(self.new_sessions), replica);
        if (is_full || has_its_share) && replica.is_leader() && !sessions.has_named(name, owner) {
            return Err(Refusal::sessions_full(limit as u64));
        }
        Ok(())
    }

    /// Whether a user has less than a sixteenth of the table. Sessions on their way may all be its own.
    pub(super) fn has_few_sessions(&self, principal: &Principal, replica: &Replica) -> bool {
        let own = replica.store.sessions().count_of(principal.user()) + self.new_sessions;
        principal.role == Role::Client && own < Budgets::of(replica).sessions_max() / 16
    }

    fn traits_of(
        &self,
        principal: &Principal,
        write: &ForwardedWrite,
        replica: &mut Replica,
    ) -> Result<Traits, Refusal> {
        if command_crc(&write.command) != write.crc {
            return Err(Refusal::CommandCorrupt);
        }
        // Most writes are puts, which are checked without a copy of key and value.
        let Some(put) = Command::peek_put(&write.command).filter(|it| !it.want_previous) else {
            return self.check_command(principal, write, replica);
        };
        limits::check_put(&replica.options.limits, put)?;
        check_size(write, replica)?;
        replica.authorize_early(principal, put.access())?;
        self.check_share(principal, write, replica)?;
        Ok(Traits {
            feature: Feature::BASE,
            raises_version: false,
            is_grant: false,
            frees_space: false,
            cost: Cost {
                state: Store::put_cost(put.key, put.value.len()),
                result: 0,
            },
        })
    }

    /// The checks for any kind of command.
    fn check_command(
        &self,
        principal: &Principal,
        write: &ForwardedWrite,
        replica: &mut Replica,
    ) -> Result<Traits, Refusal> {
        let command = decode(&write.command, &replica.options.limits)?;
        let row = command.row();
        // The cluster does not send its own commands as requests, so the principal does not matter.
        if let Some(why) = row.cluster_only {
            return Err(Refusal::NotAuthorised { why: why.into() });
        }
        if command.needs_history()
            && let Some(refusal) = history::without_history(replica)
        {
            return Err(refusal);
        }
        if let Parts::Transaction(transaction) = row.parts
            && let Some(key) = transaction.written_twice()
        {
            let why = format!("the transaction writes {} twice", key.escape_ascii());
            return Err(Refusal::BadRequest { why });
        }
        let is_grant = matches!(row.parts, Parts::One(Part::GrantLease { .. }));
        if is_grant && replica.store.leases().len() + self.grants >= replica.leases_max {
            return Err(Limit::Leases.overloaded(replica.leases_max as u64));
        }
        limits::check(&replica.options.limits, &command)?;
        check_size(write, replica)?;
        replica.authorize_early(principal, command.access())?;
        if let Command::Custom(custom) = &command {
            // The next refusal would tell which state machines there are.
            replica
                .store
                .authorize(principal.borrowed(), command.access())?;
            replica.store.check_machine_command(custom)?;
        }
        self.check_share(principal, write, replica)?;
        history::note_compaction(&command, replica);
        // A loop that deletes absent keys would use up the reserve. The keys are looked up only
        // when that matters, and when the store has all keys of earlier leaders.
        let looks_up = !replica.node.quorum_has_room() && replica.has_applied_earlier_terms();
        Ok(Traits {
            feature: row.feature,
            raises_version: matches!(&command, Command::Custom(it) if it.version > replica.store.machine_version(&it.machine)),
            is_grant,
            frees_space: replica.store.frees_space(&command, looks_up),
            cost: Cost {
                state: replica.store.memory_cost_max(&command),
                result: replica.store.result_bytes(&command),
            },
        })
    }

    /// Refuses the waiting commands of state machines that a member may lack. Returns false while a
    /// new leader cannot tell: its log may have a command of that version.
    pub(super) fn refuse_unknown_machines(&mut self, replica: &mut Replica) -> bool {
        if !self.waiting.may_raise_version {
            return true;
        }
        if !replica.has_applied_earlier_terms() {
            return false;
        }
        for ticket in self.waiting.take_if(|it| it.traits.raises_version) {
            let checked = match Command::decode(&ticket.write.command) {
                Ok(Command::Custom(it)) => replica.check_machine(&it.machine, it.version),
                _ => unreachable!("it was decoded when it was queued"),
            };
            match checked {
                Ok(()) => self.waiting.push(ticket),
                Err(refusal) => self.finish(ticket, Response::Refused(refusal), replica),
            }
        }
        true
    }

    /// Refuses the waiting writes that an older member could not apply. Only the leader can tell,
    /// and a write may have been queued here before this node became the leader.
    pub(super) fn refuse_unknown_commands(&mut self, replica: &mut Replica) {
        let latest = self.waiting.latest_feature;
        if latest.is_none_or(|it| replica.cluster_knows(it)) {
            return;
        }
        let is_unknown = |ticket: &Ticket| !replica.cluster_knows(ticket.traits.feature);
        for ticket in self.waiting.take_if(is_unknown) {
            let feature = ticket.traits.feature;
            let refusal = older_members(replica.members_without(feature), replica);
            self.finish(ticket, Response::Refused(refusal), replica);
        }
    }
}

fn check_size(write: &ForwardedWrite, replica: &Replica) -> Result<(), Refusal> {
    let bytes = write.command.len() as u64;
    let limit = replica.request_bytes_max;
    if bytes > limit {
        return Err(Limit::Request.too_large(bytes, limit));
    }
    Ok(())
}

fn decode(command: &[u8], limits: &CommandLimits) -> Result<Command, Refusal> {
    Command::decode(command).or_else(|error| {
        limits::check_lists(limits, command)?;
        let why = error.to_string();
        Err(Refusal::BadRequest { why })
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvd_api::auth::Role;
    use kvd_api::envelope::{CommandEnvelope, SessionRef};
    use raft_core::NodeId;

    use super::*;
    use crate::driver::replica::NotProposed;
    use crate::driver::writes::Origin;

    const CLOCK: Command = Command::Clock { unix_ms: 1 };

    #[test]
    fn parts_of_one_version_do_not_admit_a_write_of_the_next() {
        let mut next = Feature::ALL;
        next.command += 1;
        next.peer += 1;
        let mut replica = Replica::among(2);
        let principal = Arc::new(Principal::new(Role::Internal, "n1"));
        let command = CLOCK.encode();
        let envelope = CommandEnvelope {
            principal: principal.borrowed(),
            session: SessionRef::None,
            sequence: 0,
            done_below: 0,
            log_time_ms: 0,
            command_crc: command_crc(&command),
            command: &command,
        };
        replica.store.apply(1, &envelope.encode());
        assert!(replica.cluster_knows(Feature::AUTHORS));

        for (announced, stays) in [(Feature::ALL, false), (next, true)] {
            replica.versions.note(NodeId(2), announced.peer.into());
            let mut writes = Writes::default();
            let origin = Origin::Peer {
                node: NodeId(2),
                request: 1,
            };
            writes.open_session(origin, principal.clone(), 1, &mut replica);
            let mut ticket = writes.waiting.in_order().pop_front().unwrap();
            ticket.traits.feature = next;
            writes.waiting.push(ticket);
            writes.refuse_unknown_commands(&mut replica);
            assert_eq!(writes.has_waiting(), stays);
        }
    }

    #[test]
    fn own_commands_of_the_leader_wait_for_all_members_too() {
        let mut replica = Replica::among(2);
        for (announced, waits) in [(Feature::VERSION_9, true), (Feature::VERSION_10, false)] {
            replica.versions.note(NodeId(2), announced.peer.into());
            let proposed = replica.propose_internal(&Command::BeginVersion10 { holds_users: true });
            assert_eq!(matches!(proposed, Err(NotProposed::OlderMembers)), waits);
        }
    }
}
