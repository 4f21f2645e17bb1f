//! The mistakes that a run can find, and their descriptions.

use std::fmt;

use super::FailureKind;
use super::values::{Difference, cut, shown};
use crate::sim::Us;
use crate::watch::Violation;

/// Keys that a description shows.
const KEYS_MAX: usize = 4;
/// Characters that it shows of the message of a panic.
const MESSAGE_CHARS_MAX: usize = 1_000;

/// Who applies the log after the run.
pub(super) const LATER_REPLAY: &str = "a later replay";

const NOT_DETERMINISTIC: &str = "\
apply may depend only on the state and the command. Look for:
  - a clock (SystemTime, Instant): use state.log_time_ms(), or put the time into the command
  - a HashMap or HashSet that is iterated, stored or answered: use a BTreeMap or BTreeSet
  - data that is kept in self or in a static: keep it in the state
  - random numbers, files or environment variables: put their values into the command";

/// One execution of a command.
#[derive(Clone, Debug)]
pub(super) struct Execution {
    pub(super) index: u64,
    pub(super) at: Us,
    /// A node, or a replay.
    pub(super) who: String,
    pub(super) command: String,
    /// The answer or the rejection, as `Debug` shows it.
    pub(super) result: String,
}

/// A mistake. Each `Execution` is the one that showed it.
#[derive(Debug)]
pub(super) enum Finding {
    /// Two executions of a command have different results or states.
    Differs {
        first: Execution,
        other: Execution,
        results_differ: bool,
        keys: Vec<Difference>,
    },
    /// The result of the execution is the message of the panic.
    Panic(Execution),
    Invariant {
        after: Execution,
        message: String,
        changes: Vec<Difference>,
    },
    /// The store has undone a command, because it exceeded a limit.
    Undone { execution: Execution, why: String },
    /// No client could decode the answer or the rejection.
    Unreadable { execution: Execution, why: String },
    /// A command of the generator cannot be sent.
    BadCommand { command: String, why: String },
    /// No run had a command that was accepted. With one that was rejected, if there is any.
    NothingAccepted(Option<Execution>),
    /// A check of kvd itself has failed.
    Cluster(Violation),
}

impl Finding {
    pub(super) fn kind(&self) -> FailureKind {
        match self {
            Finding::Differs { .. } => FailureKind::NotDeterministic,
            Finding::Panic(_) => FailureKind::Panic,
            Finding::Invariant { .. } => FailureKind::Invariant,
            Finding::Undone { .. } | Finding::BadCommand { .. } => FailureKind::BadCommand,
            Finding::Unreadable { .. } => FailureKind::UnreadableResult,
            Finding::NothingAccepted(_) => FailureKind::NothingAccepted,
            Finding::Cluster(_) => FailureKind::Cluster,
        }
    }

    /// The execution at which the timeline ends.
    pub(super) fn execution(&self) -> Option<&Execution> {
        match self {
            Finding::Differs { other: it, .. }
            | Finding::Panic(it)
            | Finding::Invariant { after: it, .. }
            | Finding::Unreadable { execution: it, .. }
            | Finding::Undone { execution: it, .. } => Some(it),
            Finding::BadCommand { .. } | Finding::NothingAccepted(_) | Finding::Cluster(_) => None,
        }
    }
}

/// Continues a sentence that begins with the name of the machine.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Finding::Differs {
                first,
                other,
                results_differ,
                keys,
            } => write_differs(f, [first, other], *results_differ, keys),
            Finding::Panic(it) => write!(
                f,
                "panicked: {}\n\n{}\n\nA panic in apply stops every node that applies the command. \
                 Return a rejection instead.",
                cut(it.result.clone(), MESSAGE_CHARS_MAX),
                heading(it)
            ),
            Finding::Invariant {
                after,
                message,
                changes,
            } => write_invariant(f, after, message, changes),
            Finding::Undone { execution, why } => write!(
                f,
                "exceeded a limit, and its command was undone: {why}\n\n{}\n\n\
                 Let apply reject such a command.",
                heading(execution)
            ),
            Finding::Unreadable { execution, why } => write!(
                f,
                "gave a result that no client can read: {why}\n\n{} -> {}\n\n\
                 The encoding has no field names. Look for skip_serializing_if, untagged, tag or \
                 flatten.",
                heading(execution),
                execution.result
            ),
            Finding::BadCommand { command, why } => write!(
                f,
                "got a command from the generator that cannot be sent: {why}\n\ncommand: {command}"
            ),
            Finding::NothingAccepted(example) => write_nothing_accepted(f, example.as_ref()),
            Finding::Cluster(violation) => write!(
                f,
                "ran in a cluster that failed a check of kvd. Expected: {violation}\n\n\
                 No command gave different answers or values. Look for a write of an unchanged \
                 value that only some nodes make.\nWithout such a write, report this as a bug of kvd."
            ),
        }
    }
}

fn heading(execution: &Execution) -> String {
    format!("command {}: {}", execution.index, execution.command)
}

fn write_differs(
    f: &mut fmt::Formatter<'_>,
    [first, other]: [&Execution; 2],
    results_differ: bool,
    keys: &[Difference],
) -> fmt::Result {
    writeln!(
        f,
        "is not deterministic: a command had different effects on the same state.\n"
    )?;
    writeln!(f, "{}", heading(first))?;
    let names = [first.who.as_str(), other.who.as_str()];
    if results_differ {
        writeln!(f, "  the result")?;
        write_pair(f, names, [first.result.clone(), other.result.clone()])?;
    }
    write_keys(f, names, keys)?;
    if keys.iter().any(Difference::is_reordered) {
        write!(
            f,
            "\nThe same bytes come in another order. Suspect a hash map first."
        )?;
    } else if other.who == LATER_REPLAY {
        write!(
            f,
            "\nAll nodes agreed. The replay ran later and with a new instance: suspect a clock, or \
             data in self."
        )?;
    }
    write!(f, "\n{NOT_DETERMINISTIC}")
}

fn write_invariant(
    f: &mut fmt::Formatter<'_>,
    after: &Execution,
    message: &str,
    changes: &[Difference],
) -> fmt::Result {
    let message = cut(message.to_owned(), MESSAGE_CHARS_MAX);
    writeln!(f, "broke an invariant: {message}\n")?;
    writeln!(f, "{} -> {}", heading(after), after.result)?;
    write_keys(f, ["before", "after"], changes)?;
    write!(
        f,
        "\nThis is the first command after which the invariant fails. Look for a case that apply \
         forgets\nto reject, or for a key that it forgets to update."
    )
}

fn write_nothing_accepted(f: &mut fmt::Formatter<'_>, example: Option<&Execution>) -> fmt::Result {
    writeln!(
        f,
        "accepted no command, so its state never changed and nothing was tested.\n"
    )?;
    match example {
        Some(it) => write!(
            f,
            "{} -> {}\n\nThe state is empty at first. Let the generator also make the commands \
             that fill it.",
            heading(it),
            it.result
        ),
        None => write!(
            f,
            "No command was committed. Give the simulation a longer duration."
        ),
    }
}

fn write_keys(f: &mut fmt::Formatter<'_>, names: [&str; 2], keys: &[Difference]) -> fmt::Result {
    for difference in keys.iter().take(KEYS_MAX) {
        writeln!(f, "  key {}", shown_key(&difference.key))?;
        write_pair(f, names, difference.shown_values())?;
    }
    if keys.len() > KEYS_MAX {
        writeln!(f, "  ({KEYS_MAX} of {} keys are shown)", keys.len())
    } else {
        Ok(())
    }
}

/// Unlike a value, a key of one byte is usually a letter.
fn shown_key(key: &[u8]) -> String {
    match key {
        [letter] if letter.is_ascii_graphic() => format!("\"{}\"", letter.escape_ascii()),
        _ => shown(key),
    }
}

fn write_pair(f: &mut fmt::Formatter<'_>, names: [&str; 2], texts: [String; 2]) -> fmt::Result {
    let width = names[0].len().max(names[1].len());
    for (name, text) in names.iter().zip(texts) {
        writeln!(f, "    {name:width$}  {text}")?;
    }
    Ok(())
}
