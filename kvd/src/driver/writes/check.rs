//! Checks a write before it is queued. A refusal is definite, because nothing was sent.

use kvd_api::command::{Command, command_crc};
use kvd_api::lease::LeaseChange;
use kvd_api::limits;
use kvd_api::protocol::Refusal;

use super::Writes;
use crate::driver::replica::Replica;
use crate::wire::peer::ForwardedWrite;

impl Writes {
    pub(super) fn check(&self, write: &ForwardedWrite, replica: &Replica) -> Result<(), Refusal> {
        if replica.stopping.is_some() && !replica.is_leader() {
            return Err(Refusal::Stopping);
        }
        if self.tickets.len() >= replica.options.waiting_count
            || self.bytes >= replica.options.waiting_bytes
        {
            return Err(Refusal::Overloaded {
                what: "requests waiting".into(),
                limit: replica.options.waiting_bytes,
            });
        }
        if command_crc(&write.command) != write.crc {
            return Err(Refusal::CommandCorrupt);
        }
        let command = Command::decode(&write.command).map_err(|error| Refusal::BadRequest {
            why: error.to_string(),
        })?;
        check_issuer(&command)?;
        if command.needs_history()
            && let Some(refusal) = replica.without_history()
        {
            return Err(refusal);
        }
        if let Command::Transaction(transaction) = &command
            && let Some(key) = transaction.written_twice()
        {
            let why = format!("the transaction writes {} twice", key.escape_ascii());
            return Err(Refusal::BadRequest { why });
        }
        if matches!(command, Command::Lease(LeaseChange::Grant { .. }))
            && replica.store.leases().len() >= replica.leases_max
        {
            return Err(Refusal::Overloaded {
                what: "leases".into(),
                limit: replica.leases_max as u64,
            });
        }
        limits::check(&replica.options.limits, &command)?;
        let (bytes, limit) = (write.command.len() as u64, replica.request_bytes_max);
        if bytes > limit {
            let what = "request".into();
            return Err(Refusal::TooLarge { what, bytes, limit });
        }
        if let Command::Custom(custom) = &command {
            replica.store.check_machine_command(custom)?;
        }
        Ok(())
    }
}

/// Refuses commands that only the cluster itself may issue.
fn check_issuer(command: &Command) -> Result<(), Refusal> {
    let why = match command {
        Command::Members(_) => "the table of members is edited by the cluster itself",
        Command::StateHash(_) => "what the state is, the cluster finds out by itself",
        Command::Lease(LeaseChange::Expire { .. }) => "leases end by themselves",
        Command::Op(_)
        | Command::Txn(_)
        | Command::CloseSession
        | Command::KeepAlive
        | Command::Custom(_)
        | Command::Transaction(_)
        | Command::Lease(_)
        | Command::History(_) => return Ok(()),
        _ => "this node does not know the command",
    };
    Err(Refusal::NotAuthorised { why: why.into() })
}
