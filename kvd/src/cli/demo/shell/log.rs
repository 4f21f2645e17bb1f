//! Commands that show a node's log, and shorten it.

use std::time::Instant;

use bytes::Bytes;
use kvd_api::command::{Command, KeyRange, Op};
use kvd_api::envelope::CommandEnvelope;
use kvd_api::etcd::EtcdChange;
use kvd_api::history::HistoryChange;
use kvd_api::protocol::Request;
use kvd_api::wording::counted;
use raft_core::{Configuration, EntryKind};
use raft_log::fs::OsFs;
use raft_log::{Depth, StoredEntry, inspect};

use super::{PAUSE, Shell, TIMEOUT};

/// Maximum bytes of entries that are shown.
const SHOWN_BYTES: u64 = 1 << 20;
/// Maximum characters of a key or a value that are shown.
const SHOWN_CHARS: usize = 40;

impl Shell {
    /// Reads the files of the log, so that the log of a stopped node can be shown too.
    pub(super) fn show_log(&self, name: &str, count: u64) -> Result<(), String> {
        let dir = self.cluster.node(name)?.log_dir();
        let found = inspect(&OsFs, &dir, Depth::Headers).map_err(|error| error.to_string())?;
        let reader = found.reader();
        let (first, end) = (reader.first_index(), reader.last_index() + 1);
        say!(
            "{name}: term {}, entries {first}..{}, committed at least up to {}",
            found.term,
            end - 1,
            // The files learn of a commit some time after the node.
            found.commit
        );
        for line in self.log_lines(name, count)? {
            say!("{line}");
        }
        Ok(())
    }

    /// The last entries of a log, in words.
    pub(super) fn log_lines(&self, name: &str, count: u64) -> Result<Vec<String>, String> {
        let dir = self.cluster.node(name)?.log_dir();
        let found = inspect(&OsFs, &dir, Depth::Headers).map_err(|error| error.to_string())?;
        let reader = found.reader();
        let (first, end) = (reader.first_index(), reader.last_index() + 1);
        let mut next = first.max(end.saturating_sub(count));
        let mut lines = Vec::new();
        while next < end {
            let entries = reader.entries(next..end, SHOWN_BYTES);
            let entries = entries.map_err(|error| error.to_string())?;
            for entry in &entries {
                let (index, term) = (entry.index, entry.term);
                lines.push(format!("{index:>6}  term {term}  {}", what(entry)));
            }
            next += entries.len() as u64;
        }
        Ok(lines)
    }

    /// As `kvctl node discard-log`.
    pub(super) fn discard(&self, name: &str) -> Result<(), String> {
        let before = self.status_of(name)?;
        self.ask(name, Request::DiscardLog)?;
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let now = self.status_of(name)?;
            if now.snapshot_index >= before.last_applied {
                say!(
                    "{name} has a snapshot of entry {}; its log begins with {} and not with {}",
                    now.snapshot_index,
                    now.first_index,
                    before.first_index
                );
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(format!("{name} has no snapshot yet"));
            }
            self.pause_for(PAUSE)?;
        }
    }
}

/// Describes an entry.
fn what(entry: &StoredEntry) -> String {
    match EntryKind::try_from(entry.kind) {
        Ok(EntryKind::Noop) => "a new leader".into(),
        Ok(EntryKind::Configuration) => match Configuration::decode(&entry.payload) {
            Ok(configuration) => format!("members: {configuration}"),
            Err(error) => error.to_string(),
        },
        Ok(EntryKind::Command) => command(&entry.payload),
        Err(error) => error.to_string(),
    }
}

fn command(payload: &[u8]) -> String {
    let decoded =
        CommandEnvelope::decode(payload).and_then(|envelope| Command::decode(envelope.command));
    match decoded {
        Ok(Command::Op(op)) => step(&op),
        Ok(Command::Txn(txn)) => {
            let steps: Vec<String> = txn.then.iter().map(step).collect();
            let conditions = counted(txn.compare.len(), "condition");
            format!("under {conditions}: {}", steps.join(", "))
        }
        Ok(Command::CloseSession) => "close the session".into(),
        Ok(Command::KeepAlive) => "keep the session".into(),
        Ok(Command::Members(update)) => {
            let changes = counted(update.edits.len(), "change");
            format!("member table: {changes}")
        }
        Ok(Command::StateHash(agreed)) => {
            format!("a majority agrees on the state at {}", agreed.index)
        }
        Ok(Command::Custom(custom)) => format!("a command of {}", custom.machine),
        Ok(Command::Transaction(transaction) | Command::StrictTransaction(transaction)) => {
            format!(
                "a transaction of {}",
                counted(transaction.then.len(), "step")
            )
        }
        Ok(Command::Lease(_)) => "a change of leases".into(),
        Ok(Command::History(HistoryChange::Keep(_))) => "limits of the history".into(),
        Ok(Command::BackupSchedule(_)) => "a change of the members that take backups".into(),
        Ok(Command::History(_)) => "compact the history".into(),
        Ok(Command::Nested(txn) | Command::Imported { txn, .. }) => {
            format!("an etcd transaction of {}", counted(txn.then.len(), "step"))
        }
        Ok(Command::Long { txn, .. }) => {
            format!("a transaction of {}", counted(txn.then.len(), "step"))
        }
        Ok(Command::Etcd(EtcdChange::Publish { url, .. })) => {
            format!("etcd clients may use {}", url.escape_debug())
        }
        Ok(Command::Etcd(EtcdChange::Alarm { .. })) => "a change of etcd's alarms".into(),
        Ok(Command::Etcd(EtcdChange::Compact { .. })) => "compact the history".into(),
        Ok(Command::Etcd(EtcdChange::RaiseRevision { to })) => {
            format!("raise the revision to {to}")
        }
        Ok(Command::Rights(_)) => "a change of the rights".into(),
        Ok(Command::Clock { .. } | Command::Guard { .. }) => "the time of day".into(),
        Ok(Command::EndSessions { .. }) => "end idle sessions".into(),
        Ok(Command::BeginVersion8) => "begin version 8 of commands".into(),
        Ok(Command::BeginVersion9) => "begin version 9 of commands".into(),
        Ok(Command::BeginVersion10 { .. }) => "begin version 10 of commands".into(),
        Ok(other) => format!("{other:?}"),
        Err(error) => error.to_string(),
    }
}

fn step(op: &Op) -> String {
    match op {
        Op::Put { key, value, .. } => format!("set {} {}", shown(key), shown(value)),
        Op::Delete {
            range: KeyRange::Key(key),
            ..
        } => format!("del {}", shown(key)),
        Op::Delete { .. } => "del several keys".into(),
        Op::Range(_) => "get".into(),
        Op::Increment { key, by } => format!("incr {} {by}", shown(key)),
    }
}

/// A key or a value, escaped, and cut if it is long.
pub(super) fn shown(bytes: &Bytes) -> String {
    let text = String::from_utf8_lossy(bytes);
    let mut shown: String = text.escape_debug().take(SHOWN_CHARS).collect();
    if text.escape_debug().nth(SHOWN_CHARS).is_some() {
        shown.push_str("...");
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvd_api::auth::{Principal, Role};
    use kvd_api::command::command_crc;
    use kvd_api::envelope::SessionRef;

    fn entry(kind: EntryKind, payload: Bytes) -> StoredEntry {
        StoredEntry {
            index: 1,
            term: 1,
            kind: kind as u8,
            payload,
            payload_crc: 0,
        }
    }

    #[test]
    fn entries_are_described_with_the_commands_of_the_shell() {
        let put = Op::Put {
            key: "color".into(),
            value: "r\ned".into(),
            want_previous: false,
        };
        let bytes = Command::Op(put).encode();
        let payload = CommandEnvelope {
            principal: Principal::new(Role::Admin, "demo").borrowed(),
            session: SessionRef::None,
            sequence: 0,
            done_below: 0,
            log_time_ms: 0,
            command_crc: command_crc(&bytes),
            command: &bytes,
        }
        .encode();
        assert_eq!(
            what(&entry(EntryKind::Command, payload)),
            "set color r\\ned"
        );
        assert_eq!(what(&entry(EntryKind::Noop, Bytes::new())), "a new leader");
        let voters = [1, 2].map(raft_core::NodeId);
        let payload = Configuration::new(voters).encode().into();
        let described = what(&entry(EntryKind::Configuration, payload));
        assert!(described.starts_with("members: voters ("), "{described}");
        let broken = what(&entry(EntryKind::Command, Bytes::from_static(b"?")));
        assert!(!broken.is_empty());
    }

    #[test]
    fn long_values_are_cut() {
        let long = Bytes::from("x".repeat(100));
        assert_eq!(shown(&long).len(), SHOWN_CHARS + 3);
    }
}
