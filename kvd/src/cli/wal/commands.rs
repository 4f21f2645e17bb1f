//! The commands in a log, in the words of `kvctl txn`.

use kvd_api::command::{Command, Op};
use kvd_api::envelope::CommandEnvelope;
use kvd_api::lease::LeaseChange;
use kvd_api::transaction::{Condition, Step, Transaction};
use kvd_client::text::escape::escape;
use kvd_client::text::transaction::explain;
use raft_core::EntryKind;
use raft_log::StoredEntry;

/// The fields `client` and `command` of an entry that has a command.
pub(super) fn describe(entry: &StoredEntry) -> Vec<(&'static str, String)> {
    let fields = decode(entry).map(|(envelope, command)| {
        let client = envelope.principal.user().to_owned();
        vec![("client", client), ("command", text_of(&command))]
    });
    fields.unwrap_or_default()
}

pub(super) fn has_command(entry: &StoredEntry) -> bool {
    EntryKind::try_from(entry.kind) == Ok(EntryKind::Command)
}

/// `None` if the entry has no command that this program knows.
pub(super) fn decode(entry: &StoredEntry) -> Option<(CommandEnvelope<'_>, Command)> {
    let payload = has_command(entry).then_some(&entry.payload)?;
    let envelope = CommandEnvelope::decode(payload).ok()?;
    Some((envelope, Command::decode(envelope.command).ok()?))
}

/// A command as one line.
pub(super) fn text_of(command: &Command) -> String {
    if let Some(transaction) = transaction_of(command) {
        return line_of(&transaction);
    }
    if let Command::Custom(custom) = command {
        let name = escape(custom.machine.as_bytes());
        return format!("state machine {name}: {}", escape(&custom.command));
    }
    if let Command::Lease(LeaseChange::Grant { ttl_ms, .. }) = command {
        return format!("lease grant {ttl_ms}ms");
    }
    if let Command::Lease(LeaseChange::Revoke { id }) = command {
        return format!("lease revoke {id}");
    }
    if let Command::Rights(changes) = command {
        let changes: Vec<String> = changes.iter().map(ToString::to_string).collect();
        return changes.join(" ; ");
    }
    // No person writes the others: they maintain sessions, leases, members and the history.
    format!("{command:?}")
}

/// A transaction as one line.
pub(super) fn line_of(transaction: &Transaction) -> String {
    explain(transaction).replace('\n', " ; ")
}

/// The transaction that a command stands for, if it is a write of keys.
pub(super) fn transaction_of(command: &Command) -> Option<Transaction> {
    let steps = |ops: &[Op]| ops.iter().cloned().map(Step::Op).collect();
    match command {
        Command::Op(op) => Some(Transaction::step(Step::Op(op.clone()))),
        Command::Txn(txn) => Some(Transaction::new(
            txn.compare.iter().cloned().map(Condition::Key).collect(),
            steps(&txn.then),
            steps(&txn.otherwise),
        )),
        Command::Transaction(transaction) | Command::StrictTransaction(transaction) => {
            Some(transaction.clone())
        }
        _ => None,
    }
}
