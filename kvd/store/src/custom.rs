//! Runs commands and queries of the users' state machines, and holds the states of these machines.

use std::borrow::Borrow;
use std::collections::BTreeSet;

use bytes::Bytes;
use kvd_api::command::{CommandResult, Custom, KeyRange, OpResult};
use kvd_api::limits::{CommandLimits, StoreLimits};

use super::data::Data;
use super::hash::Hasher;
use super::key::Key;
use super::map::CowMap;
use super::record::Record;
use super::store::ApplyRefusal;
use super::transaction::{self, Changes};
use crate::data::Records;
use crate::machine::Checks;
use crate::machine::{
    Context, Erased, Items, MachineError, Machines, Outcome, Read, State, View, Write,
};
use crate::mark::Mark;

/// Why a command or a query of a state machine is refused before it runs.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MachineRefusal {
    /// This program does not have the state machine, or only an older version of it.
    #[error("this program does not have version {version} of state machine {machine}")]
    Unknown {
        /// The name of the state machine.
        machine: String,
        /// The version that is needed.
        version: u32,
        /// The version that this program has.
        known: Option<u32>,
    },
    /// The request names version 0.
    #[error("no state machine has version 0")]
    NoVersion,
    /// The bytes are not a command or query of the state machine.
    #[error("{why}")]
    Malformed {
        /// What is wrong with them.
        why: String,
    },
    /// The reply to a query is too large.
    #[error("the reply has {bytes} bytes, limit {limit}")]
    ReplyTooLarge {
        /// Its size.
        bytes: u64,
        /// The limit.
        limit: u64,
    },
}

/// The state of one state machine.
#[derive(Debug, Clone, Default)]
pub(crate) struct MachineState {
    /// The highest version of the commands that it has applied. A program with a lower version may
    /// not understand the state.
    pub(crate) version: u32,
    /// The keys and values of the state machine. Each record has a [`Record::shared_value`], because
    /// the code of a state machine borrows values as [`Bytes`].
    pub(crate) data: Data,
    /// A log index since which the data has not changed. It is no part of the replicated state.
    pub(crate) changed_at: u64,
}

/// The states of all state machines that ever applied a command, by name.
pub(crate) type MachineStates = CowMap<String, MachineState>;

/// The result of a command, and a digest of what it wrote.
pub(super) struct Execution {
    pub(super) result: CommandResult,
    pub(super) digest: u64,
}

/// Runs a command. `revision` is the revision of the store before it.
///
/// # Errors
/// This program cannot run the command and must stop: see [`ApplyRefusal::must_stop`].
pub(super) fn run(
    machines: &Machines,
    states: &mut MachineStates,
    custom: &Custom,
    context: Context,
    revision: u64,
    limits: &StoreLimits,
    checks: Option<Checks>,
) -> Result<Execution, ApplyRefusal> {
    let reached = states.get(&custom.machine[..]).map_or(0, |s| s.version);
    let version = custom.version.max(reached);
    let machine = find_machine(machines, &custom.machine, version).map_err(|known| {
        let machine = custom.machine.clone();
        ApplyRefusal::NoMachine {
            machine,
            version,
            known,
        }
    })?;
    if reached < custom.version {
        raise_version(states, custom);
    }
    let state = states
        .get_mut(&custom.machine[..])
        .expect("a command of version 1 or more makes the state");
    let mut tree = StateWriter {
        changes: Changes::new(&mut state.data, revision, Mark::default()),
        refused: None,
    };
    let outcome = machine.apply(
        &mut State::new(&mut tree, context, checks.as_ref()),
        &custom.command,
    );
    if let Some(why) = checks.and_then(|it| it.refusal.into_inner()) {
        // Otherwise a replay would give this entry another result.
        let why = format!(
            "{why}; change this only where version_of and State::version exceed {}",
            custom.version
        );
        return Ok(tree.finish(OpResult::WriteRefused { why }));
    }
    match outcome {
        Ok(outcome) => {
            let result = tree.result_of(outcome, limits.answer_bytes);
            let execution = tree.finish(result);
            if execution.result.revision > revision {
                state.changed_at = context.index;
            }
            Ok(execution)
        }
        Err(error) => {
            tree.changes.roll_back();
            Err(must_stop(custom, error))
        }
    }
}

fn must_stop(custom: &Custom, error: MachineError) -> ApplyRefusal {
    let machine = custom.machine.clone();
    match error {
        MachineError::Undecodable(error) => ApplyRefusal::UnreadableCommand {
            machine,
            version: custom.version,
            why: error.to_string(),
        },
        MachineError::Panicked(why) => ApplyRefusal::MachinePanicked { machine, why },
    }
}

/// Finds a state machine that knows this version. Otherwise returns the version that this program
/// has, if any.
fn find_machine<'a>(
    machines: &'a Machines,
    name: &str,
    version: u32,
) -> Result<&'a dyn Erased, Option<u32>> {
    let found = machines.find(name);
    let known = found.map(|machine| machine.version());
    found.filter(|_| known >= Some(version)).ok_or(known)
}

/// The same for the request of a client.
fn machine_of<'a>(
    machines: &'a Machines,
    request: &Custom,
    reached: u32,
) -> Result<&'a dyn Erased, MachineRefusal> {
    let version = request.version.max(reached);
    find_machine(machines, &request.machine, version).map_err(|known| MachineRefusal::Unknown {
        machine: request.machine.clone(),
        version,
        known,
    })
}

fn raise_version(states: &mut MachineStates, custom: &Custom) {
    match states.get_mut(&custom.machine[..]) {
        Some(state) => state.version = custom.version,
        None => {
            let state = MachineState {
                version: custom.version,
                ..MachineState::default()
            };
            states.insert(custom.machine.clone(), state);
        }
    }
}

/// Checks, before a command is proposed, whether this program can run it.
///
/// # Errors
/// The refusal is definite: the command has not entered the log.
pub(super) fn check(
    machines: &Machines,
    states: &MachineStates,
    custom: &Custom,
) -> Result<(), MachineRefusal> {
    let reached = states.get(&custom.machine[..]).map_or(0, |s| s.version);
    if custom.version == 0 {
        return Err(MachineRefusal::NoVersion);
    }
    let machine = machine_of(machines, custom, reached)?;
    machine
        .check(&custom.command)
        .map_err(|error| malformed(&custom.machine, "command", &error))
}

/// Queries a state machine.
///
/// # Errors
/// This program does not have the state machine, cannot decode the query, or the reply is too
/// large.
pub(super) fn query(
    machines: &Machines,
    states: &MachineStates,
    asked: &Custom,
    context: Context,
    limits: &StoreLimits,
) -> Result<Bytes, MachineRefusal> {
    let nothing = MachineState::default();
    let state = states.get(&asked.machine[..]).unwrap_or(&nothing);
    let machine = machine_of(machines, asked, state.version)?;
    let reply = machine
        .query(&View::new(&state.data, context), &asked.command)
        .map_err(|error| malformed(&asked.machine, "query", &error))?;
    if reply.len() > limits.answer_bytes {
        return Err(MachineRefusal::ReplyTooLarge {
            bytes: reply.len() as u64,
            limit: limits.answer_bytes as u64,
        });
    }
    Ok(reply.into())
}

fn malformed(machine: &str, what: &str, error: &MachineError) -> MachineRefusal {
    let why = match error {
        MachineError::Undecodable(error) => {
            format!("not a {what} of state machine {machine}: {error}")
        }
        MachineError::Panicked(why) => {
            format!("state machine {machine} panicked at this {what}: {why}")
        }
    };
    MachineRefusal::Malformed { why }
}

fn value_of(record: &Record) -> &Bytes {
    let value = record.shared_value();
    value.expect("the records of state machines are made by Record::sharing")
}

impl Read for Data {
    fn get(&self, key: &[u8]) -> Option<&Bytes> {
        Data::get(self, key).map(value_of)
    }

    fn range(&self, range: &KeyRange) -> Items<'_> {
        let first = self.count_before(range.bounds().0.as_ref().map(|key| &key[..]));
        let places = first..first + Read::count(self, range) as usize;
        let records = BothEnds {
            data: self,
            front: self.iter_at(first),
            places,
        };
        Box::new(records.map(|(key, record)| (key.borrow(), value_of(record))))
    }

    fn count(&self, range: &KeyRange) -> u64 {
        transaction::count(self, range.into(), None)
    }
}

/// The records at some places of the data. A step back searches from the root.
struct BothEnds<'a> {
    data: &'a Data,
    front: Records<'a>,
    places: std::ops::Range<usize>,
}

impl<'a> Iterator for BothEnds<'a> {
    type Item = (&'a Key, &'a Record);

    fn next(&mut self) -> Option<Self::Item> {
        self.places.next().and_then(|_| self.front.next())
    }
}

impl DoubleEndedIterator for BothEnds<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.data.iter_at(self.places.next_back()?).next()
    }
}

/// Read and write access for a command.
struct StateWriter<'a> {
    changes: Changes<'a>,
    /// The error of the first write beyond the ceilings.
    refused: Option<String>,
}

impl Read for StateWriter<'_> {
    fn get(&self, key: &[u8]) -> Option<&Bytes> {
        self.changes.data.get(key).map(value_of)
    }

    fn range(&self, range: &KeyRange) -> Items<'_> {
        self.changes.data.range(range)
    }

    fn count(&self, range: &KeyRange) -> u64 {
        Read::count(self.changes.data, range)
    }
}

impl Write for StateWriter<'_> {
    fn put(&mut self, key: Bytes, value: Bytes) {
        // The ceilings apply here, not the configured limits, because only the ceilings are the
        // same in every program.
        match CommandLimits::CEILING.check_write(&key, &value) {
            Ok(()) => {
                let make = |numbers| Record::sharing(&key, value, numbers);
                self.changes.write_with(&key, 0, make);
            }
            Err(error) => drop(self.refused.get_or_insert_with(|| error.to_string())),
        }
    }

    fn delete(&mut self, key: &[u8]) -> bool {
        self.changes.remove(key)
    }
}

impl StateWriter<'_> {
    /// The result of the command. It is undone if its answer is too large or a write was refused.
    fn result_of(&mut self, outcome: Outcome, answer_bytes: usize) -> OpResult {
        let bytes = match &outcome {
            Outcome::Answered(bytes) | Outcome::Rejected(bytes) => bytes.len(),
        };
        if bytes > answer_bytes {
            let limit_bytes = answer_bytes as u64;
            return OpResult::AnswerTooLarge { limit_bytes };
        }
        match (outcome, self.refused.take()) {
            (Outcome::Rejected(bytes), _) => OpResult::Rejected {
                rejection: bytes.into(),
            },
            (Outcome::Answered(_), Some(why)) => OpResult::WriteRefused { why },
            (Outcome::Answered(bytes), None) => OpResult::Answered {
                answer: bytes.into(),
            },
        }
    }

    fn finish(self, result: OpResult) -> Execution {
        let succeeded = !result.is_undone();
        let before = self.changes.revision - 1;
        let (revision, digest) = if succeeded {
            (self.changes.revision_after(), digest(&self.changes))
        } else {
            self.changes.roll_back();
            (before, 0)
        };
        Execution {
            result: CommandResult {
                revision,
                succeeded,
                results: vec![result],
            },
            digest,
        }
    }
}

/// Hashes the keys that the command touched and their new values, in the order of the keys.
/// Replicas that reach the same state in another order have the same digest. A state machine that
/// is not deterministic gives different digests at once.
fn digest(changes: &Changes<'_>) -> u64 {
    let touched: BTreeSet<&Key> = changes.undo.iter().map(|it| &it.key).collect();
    let mut hasher = Hasher::new(touched.len() as u64);
    for key in touched {
        let key: &[u8] = key.borrow();
        hasher.bytes(key);
        match changes.data.get(key) {
            Some(record) => hasher.bytes(record.value()),
            None => hasher.word(u64::MAX),
        }
    }
    hasher.finish()
}
