//! Turns the entries of a log into lines for `kvctl txn --each`.
//!
//! A log also holds commands that had no effect: repetitions, refusals, conditions that failed. So
//! the entries are applied to a store, and only what changed it becomes a line. Everything else is
//! a comment.

use kvd_api::command::{Command, Compare, Op, Test};
use kvd_api::transaction::{Condition, Step, Transaction};
use kvd_client::text::escape::escape;
use kvd_store::store::{Applied, Store};
use raft_log::StoredEntry;

use super::commands::{decode, has_command, line_of, text_of, transaction_of};

/// What an entry did to the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// The conditions held, and the steps changed something.
    Then,
    /// The steps after `else` changed something.
    Otherwise,
    Nothing,
    /// The state before the entry is not known.
    Unknown,
}

pub(super) struct Script {
    /// `None` if there was no state, or an entry could not be applied.
    store: Option<Store>,
    /// Earlier entries only lead up to the state, and are not printed.
    from: u64,
    /// The last entry that is known to be committed.
    commit: u64,
    /// Writes whose outcome is unknown.
    unknown: u64,
    /// Commands that `kvctl txn` cannot repeat, wholly or in part.
    left_out: u64,
}

impl Script {
    pub(super) fn new(store: Option<Store>, from: u64, commit: u64) -> Script {
        Script {
            store,
            from,
            commit,
            unknown: 0,
            left_out: 0,
        }
    }

    /// The lines of the next entry.
    pub(super) fn take(&mut self, entry: &StoredEntry) -> String {
        let outcome = self.apply(entry);
        if entry.index < self.from {
            return String::new();
        }
        let mut text = String::new();
        if entry.index == self.from.max(self.commit + 1) {
            text.push_str(
                "# this disk does not know whether the entries from here on were committed\n",
            );
        }
        text + &self.lines(entry, outcome)
    }

    /// The line for an entry that cannot be read.
    pub(super) fn take_damaged(&mut self, index: u64) -> String {
        self.store.take_if(|store| store.applied_index() < index);
        format!("# entry {index} is damaged\n")
    }

    /// What a reader of the lines must know.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let unknown = "writes are comments with `outcome unknown`: the state before them is not in \
                       this directory, so they may have had no effect";
        let left_out = "commands are comments with `left out`: they need a lease, the etcd API, a state machine \
                        or a newer program";
        let counts = [(self.unknown, unknown), (self.left_out, left_out)].into_iter();
        let found = counts.filter(|(count, _)| *count > 0);
        found.map(|(count, what)| format!("{count} {what}"))
    }

    fn apply(&mut self, entry: &StoredEntry) -> Outcome {
        let is_next = |store: &&mut Store| store.applied_index() + 1 == entry.index;
        let Some(store) = self.store.as_mut().filter(is_next) else {
            return Outcome::Unknown;
        };
        if !has_command(entry) {
            store.skip(entry.index);
            return Outcome::Nothing;
        }
        let before = store.revision();
        match store.apply(entry.index, &entry.payload) {
            Applied::Refused(refusal) if refusal.must_stop() => {
                self.store = None;
                Outcome::Unknown
            }
            Applied::Refused(_) => Outcome::Nothing,
            Applied::Done { .. } if store.revision() == before => Outcome::Nothing,
            Applied::Done { result, .. } if result.succeeded => Outcome::Then,
            Applied::Done { .. } => Outcome::Otherwise,
        }
    }

    fn lines(&mut self, entry: &StoredEntry, outcome: Outcome) -> String {
        let index = entry.index;
        let Some((envelope, command)) = decode(entry) else {
            if !has_command(entry) || outcome == Outcome::Nothing {
                return String::new();
            }
            self.left_out += 1;
            return format!("# entry {index}, left out: this program does not know its command\n");
        };
        let client = escape(envelope.principal.user().as_bytes());
        let head = format!("# entry {index} by {client}");
        let comment = |remark| format!("{head}, {remark}: {}\n", text_of(&command));
        let Some(written) = transaction_of(&command) else {
            if let Command::Custom(_)
            | Command::Nested(_)
            | Command::Imported { .. }
            | Command::Long { .. } = command
            {
                self.left_out += 1;
                return comment("left out");
            }
            return String::new();
        };
        let (when, steps) = match outcome {
            Outcome::Then => (&written.when[..], &written.then),
            Outcome::Otherwise => (&[][..], &written.otherwise),
            Outcome::Nothing => return comment("no effect"),
            Outcome::Unknown => {
                self.unknown += 1;
                return comment("outcome unknown");
            }
        };
        let repeated = repetition(when, steps);
        let has_lease = |step: &Step| matches!(step, Step::PutLeased { .. });
        let head = if steps.iter().any(has_lease) {
            self.left_out += 1;
            comment("steps with a lease are left out")
        } else if repeated != std::slice::from_ref(&written) {
            comment("written as")
        } else {
            format!("{head}\n")
        };
        let lines = repeated.iter().map(|it| line_of(it) + "\n");
        head + &lines.collect::<String>()
    }
}

/// The transactions that repeat these steps in another cluster. Reads and leases are dropped, and
/// so are conditions on numbers that only the first cluster knows.
fn repetition(when: &[Condition], steps: &[Step]) -> Vec<Transaction> {
    let is_write = |step: &&Step| matches!(step, Step::Op(op) if !matches!(op, Op::Range(_)));
    let when = when.iter().filter(|it| is_portable(it)).cloned().collect();
    let steps = steps.iter().filter(is_write).cloned().collect();
    let whole = Transaction::new(when, steps, Vec::new());
    // The batches of `kvctl import` may write a key twice, but `kvctl txn` may not.
    if whole.then.is_empty() || whole.written_twice().is_some() {
        whole.then.into_iter().map(Transaction::step).collect()
    } else {
        vec![whole]
    }
}

fn is_portable(condition: &Condition) -> bool {
    let Condition::Key(Compare { test, .. }) = condition else {
        return false;
    };
    match test {
        Test::Absent | Test::Present | Test::Value(..) | Test::Version(..) => true,
        // Revision 0 means that the key is absent.
        Test::CreateRevision(_, revision) | Test::ModRevision(_, revision) => *revision == 0,
    }
}

#[cfg(test)]
mod tests {
    use kvd_api::auth::{PrincipalRef, Role};
    use kvd_api::command::command_crc;
    use kvd_api::envelope::{CommandEnvelope, SessionRef};
    use kvd_api::limits::StoreLimits;
    use raft_core::EntryKind;

    use super::*;

    fn increment(index: u64, sequence: u64) -> StoredEntry {
        let key = "n".into();
        let command = Command::Op(Op::Increment { key, by: 1 }).encode();
        let envelope = CommandEnvelope {
            principal: PrincipalRef {
                role: Role::Client,
                name: "app",
            },
            session: SessionRef::Named(7),
            sequence,
            done_below: 0,
            log_time_ms: 0,
            command_crc: command_crc(&command),
            command: &command,
        };
        StoredEntry {
            index,
            term: 1,
            kind: EntryKind::Command as u8,
            payload: envelope.encode(),
            payload_crc: 0,
        }
    }

    #[test]
    fn repetitions_and_unknown_outcomes_are_comments() {
        let mut script = Script::new(Some(Store::new(StoreLimits::default())), 2, 9);
        let text = [
            script.take(&increment(1, 1)),
            script.take(&increment(2, 1)),
            script.take(&increment(3, 2)),
            script.take_damaged(4),
            script.take(&increment(5, 3)),
        ];
        let expected = "# entry 2 by app, no effect: incr n 1\n\
                        # entry 3 by app\n\
                        incr n 1\n\
                        # entry 4 is damaged\n\
                        # entry 5 by app, outcome unknown: incr n 1\n";
        assert_eq!(text.concat(), expected);
        assert_eq!(script.warnings().count(), 1);
    }
}
