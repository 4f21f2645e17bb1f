//! Checks a write before it is queued. A refusal is definite, because nothing was sent.

use kvd_api::auth::{Operation, Principal};
use kvd_api::command::{Command, OpResult, STRICT_VERSION, command_crc};
use kvd_api::lease::LeaseChange;
use kvd_api::limits::{self, CommandLimits};
use kvd_api::protocol::{Refusal, Response};
use kvd_store::store::{Applied, Store};
use raft_core::NodeId;

use super::Writes;
use super::keyed::check_members;
use super::ticket::{Ticket, Traits};
use crate::driver::history::older_members;
use crate::driver::replica::Replica;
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
        let limit = replica.waiting_bytes_max();
        if self.count >= replica.options.waiting_count || self.bytes >= limit {
            let what = match limit < replica.options.waiting_bytes {
                true => "requests waiting in memory".into(),
                false => "requests waiting".into(),
            };
            return Err(Refusal::Overloaded { what, limit });
        }
        if command_crc(&write.command) != write.crc {
            return Err(Refusal::CommandCorrupt);
        }
        // Most writes are puts, which are checked without a copy of key and value.
        let Some(put) = Command::peek_put(&write.command) else {
            return self.check_command(principal, write, replica);
        };
        check_members(write, replica)?;
        limits::check_put(&replica.options.limits, put)?;
        check_size(write, replica)?;
        replica.authorize_early(principal, put.access())?;
        self.check_share(write, replica)?;
        Ok(Traits {
            memory_cost: Store::put_cost(put.key, put.value.len()),
            ..Traits::default()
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
        check_issuer(&command)?;
        check_members(write, replica)?;
        if command.needs_history()
            && let Some(refusal) = replica.without_history()
        {
            return Err(refusal);
        }
        if let Command::Transaction(transaction) | Command::StrictTransaction(transaction) =
            &command
            && let Some(key) = transaction.written_twice()
        {
            let why = format!("the transaction writes {} twice", key.escape_ascii());
            return Err(Refusal::BadRequest { why });
        }
        if is_grant(&command) && replica.store.leases().len() + self.grants >= replica.leases_max {
            return Err(Refusal::Overloaded {
                what: "leases".into(),
                limit: replica.leases_max as u64,
            });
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
        self.check_share(write, replica)?;
        replica.note_compaction(&command);
        Ok(Traits {
            is_grant: is_grant(&command),
            frees_space: replica.frees_space(&command),
            memory_cost: replica.store.memory_cost(&command),
        })
    }

    /// Refuses the waiting writes that an older member could not apply. Only the leader can tell,
    /// and a write may have been queued here before this node became the leader.
    pub(super) fn refuse_newer_commands(&mut self, replica: &mut Replica) {
        if replica.may_write_newest_commands() {
            return;
        }
        let is_newer = |ticket: &Ticket| ticket.write.command[0] >= STRICT_VERSION;
        let may_all_be_new = replica.met_older_than(STRICT_VERSION).is_empty();
        for ticket in self.waiting.take_if(is_newer) {
            let cut = may_all_be_new.then(|| cut_read(&ticket, replica));
            let refusal = cut
                .flatten()
                .unwrap_or_else(|| older_members(&replica.older_than(STRICT_VERSION)));
            self.finish(ticket, Response::Refused(refusal), replica);
        }
    }
}

/// The refusal of a strict transaction whose reads do not fit at this moment. While a member is
/// only absent, this keeps the client from sending the older form, which would truncate the reads
/// and run.
fn cut_read(ticket: &Ticket, replica: &Replica) -> Option<Refusal> {
    let payload = ticket.payload(replica.log_time_ms());
    let Applied::Done { result, .. } = replica.try_strict(&payload)? else {
        return None;
    };
    let is_cut = matches!(result.results[..], [OpResult::AnswerTooLarge { .. }]);
    result.refusal().filter(|_| is_cut)
}

/// The refusal of a write that the leader could not decode. It would call that a bad request.
pub(super) fn older_leader(
    write: &ForwardedWrite,
    leader: NodeId,
    replica: &Replica,
) -> Option<Refusal> {
    let is_newer = write.command[0] >= STRICT_VERSION;
    let is_older = is_newer && !replica.knows_command(leader, STRICT_VERSION);
    is_older.then(|| older_members(&[replica.name_of(leader)]))
}

fn check_size(write: &ForwardedWrite, replica: &Replica) -> Result<(), Refusal> {
    let (bytes, limit) = (write.command.len() as u64, replica.request_bytes_max);
    if bytes > limit {
        let what = "request".into();
        return Err(Refusal::TooLarge { what, bytes, limit });
    }
    Ok(())
}

fn is_grant(command: &Command) -> bool {
    matches!(command, Command::Lease(LeaseChange::Grant { .. }))
}

fn decode(command: &[u8], limits: &CommandLimits) -> Result<Command, Refusal> {
    Command::decode(command).or_else(|error| {
        limits::check_lists(limits, command)?;
        let why = error.to_string();
        Err(Refusal::BadRequest { why })
    })
}

/// Refuses commands that only the cluster itself may issue. It does not send them as requests, so
/// the principal does not matter.
fn check_issuer(command: &Command) -> Result<(), Refusal> {
    let why = match command.access().operation {
        Operation::EditMembers => "the table of members is edited by the cluster itself",
        Operation::AgreeOnState => "only the cluster may propose a state hash",
        Operation::EndLeases => "leases end by themselves",
        Operation::SetClock => "only the cluster may set its clock",
        _ => return Ok(()),
    };
    Err(Refusal::NotAuthorised { why: why.into() })
}
