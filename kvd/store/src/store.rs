//! The store: a state machine that applies the payloads of committed log entries.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use kvd_api::access::Access;
use kvd_api::auth::{self, PrincipalRef};
use kvd_api::codec::DecodeError;
use kvd_api::command::table::{Instruction, Reads, SessionRule};
use kvd_api::command::{
    Command, CommandResult, Custom, HashAt, OpResult, RangeQuery, RangeResult, command_crc,
};
use kvd_api::envelope::{CommandEnvelope, SessionRef};
use kvd_api::feature::Feature;
use kvd_api::history::HistoryLimits;
use kvd_api::limits::{self, LimitError, StoreLimits};
use kvd_api::members::MemberRefusal;
use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use self::{memory::DataSizes, relief::Repacking};
pub use super::custom::MachineRefusal;
use super::custom::{self, MachineStates};
use super::data::Data;
use super::etcd::EtcdTable;
use super::hash::{Hasher, content_hash};
use super::history::History;
use super::lease::LeaseTable;
use super::members::MemberTable;
use super::outcome::Outcome;
use super::record::Record;
use super::rights::Rights;
use super::session::{Decision, SessionTable};
use super::transaction::{self, Undo};
use crate::etcd::notes::Notes;
use crate::etcd::roster::Roster;
use crate::machine::{Checks, Context, Machines};
use crate::mark::Authors;

mod follow;
mod leases;
pub(crate) mod memory;
mod put;
#[doc(hidden)]
pub mod rebuild;
mod refusals;
mod relief;
mod size;
#[cfg(test)]
mod tests;

/// Why a committed command had no effect. Every replica refuses it, and it will never take effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ApplyRefusal {
    /// The entry was written by a newer program. This program cannot know its effect, and must stop
    /// before it applies anything else: see [`ApplyRefusal::must_stop`].
    #[error("the entry has format version {found}, this program knows {known}")]
    NewerVersion {
        /// The version in the entry.
        found: u8,
        /// The highest version that this program knows.
        known: u8,
    },
    /// The payload is not a command.
    #[error("malformed command")]
    Malformed,
    /// The command does not match the checksum of the client.
    #[error("the command does not match its checksum: expected {expected:08x}, found {found:08x}")]
    CommandCrc {
        /// The checksum of the client.
        expected: u32,
        /// The checksum of the command.
        found: u32,
    },
    /// The role of the principal does not allow the operation.
    #[error("not authorised")]
    NotAuthorised,
    /// The table of users, roles and denied clients does not allow the command.
    #[error("not authorised: {why}")]
    Forbidden {
        /// The missing right.
        why: String,
    },
    /// The command exceeds a limit.
    #[error(transparent)]
    Limit(LimitError),
    /// The session is unknown, closed, or belongs to another principal.
    #[error("session expired")]
    SessionExpired,
    /// An earlier sequence number is missing.
    #[error("the next sequence of this session is {expected}")]
    SequenceGap {
        /// The next sequence number of the session.
        expected: u64,
    },
    /// The sequence number belongs to another command.
    #[error("sequence {sequence} was used for another command")]
    SequenceReused {
        /// The sequence number.
        sequence: u64,
    },
    /// The client has declared that it does not need the result of this sequence number any more.
    #[error("the client has given up all results below sequence {done_below}")]
    SequenceDone {
        /// The lowest sequence number whose result is kept.
        done_below: u64,
    },
    /// The session has reached the limit for results. The client must raise `done_below`.
    #[error("the session keeps too many results, limit {limit}")]
    SessionFull {
        /// The limit: a number of results, or their size in bytes.
        limit: u64,
    },
    /// The sessions have reached a limit, and all of them were used recently.
    #[error("too many sessions in use, limit {limit}")]
    SessionsFull {
        /// The limit: a number of sessions, or the size of their results in bytes.
        limit: u64,
    },
    /// The update of the members is refused.
    #[error(transparent)]
    Members(#[from] MemberRefusal),
    /// This program does not have the state machine of the command, or only a lower version of it.
    /// It must stop.
    #[error(
        "the entry needs state machine {machine} of version {version}, this program has {}",
        .known.map_or("none".into(), |known| format!("version {known}"))
    )]
    NoMachine {
        /// The name of the state machine.
        machine: String,
        /// The required version.
        version: u32,
        /// The version that this program has.
        known: Option<u32>,
    },
    /// The state machine of this program cannot decode the command, although that of the leader
    /// could. This program must stop.
    #[error("the entry is not a command of state machine {machine}, version {version}: {why}")]
    UnreadableCommand {
        /// The name of the state machine.
        machine: String,
        /// The version of the command.
        version: u32,
        /// The reason.
        why: String,
    },
    /// The state machine panicked. The effect of the command is unknown, so the node must stop.
    #[error("state machine {machine} panicked: {why}")]
    MachinePanicked {
        /// The name of the state machine.
        machine: String,
        /// The message of the panic.
        why: String,
    },
}

impl ApplyRefusal {
    /// Whether the node must stop immediately, without taking a snapshot. Another program will be
    /// able to apply the entry. If this one continued without it, its state would diverge.
    pub fn must_stop(&self) -> bool {
        matches!(
            self,
            ApplyRefusal::NewerVersion { .. }
                | ApplyRefusal::NoMachine { .. }
                | ApplyRefusal::UnreadableCommand { .. }
                | ApplyRefusal::MachinePanicked { .. }
        )
    }
}

impl From<DecodeError> for ApplyRefusal {
    fn from(error: DecodeError) -> ApplyRefusal {
        let DecodeError::NewerVersion { found, known } = error else {
            return ApplyRefusal::Malformed;
        };
        ApplyRefusal::NewerVersion { found, known }
    }
}

/// The outcome of a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Applied {
    /// The command was applied, by this entry or by an earlier one with the same session and
    /// sequence number.
    Done {
        /// The id of the session; 0 without a session.
        session: u64,
        /// The result of the command.
        result: CommandResult,
    },
    /// The command had no effect.
    Refused(ApplyRefusal),
}

/// The payload of an entry with its envelope, which is decoded once for the estimate and the work.
#[doc(hidden)]
#[derive(Debug)]
pub struct Opened<'a> {
    payload: &'a [u8],
    pub(crate) envelope: Result<CommandEnvelope<'a>, DecodeError>,
}

impl<'a> Opened<'a> {
    pub fn new(payload: &'a [u8]) -> Opened<'a> {
        Opened {
            payload,
            envelope: CommandEnvelope::decode(payload),
        }
    }
}

/// The state that command version 9 adds. Snapshots contain it: never change this type, but add a
/// new one.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Version9 {
    /// Since then a client has set the limits of the history, or has compacted it.
    pub(crate) is_history_managed: bool,
}

/// The state that command version 10 adds. Snapshots contain it: once it is released, never change
/// this type, but add a new one.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Version10 {
    /// The table of rights has a copy.
    pub(crate) holds_users: bool,
    /// The members that take scheduled backups; some may have been removed since. `None` if the
    /// cluster expects no such backups.
    pub(crate) backup_members: Option<BTreeSet<u64>>,
}

/// The session and the result of an entry, as in [`Applied`].
type Ran = Result<(u64, Outcome), ApplyRefusal>;

/// The replicated state: data, sessions, members and state machines at one position of the log.
///
/// A clone is an immutable view and costs a few reference counts.
#[derive(Debug, Clone)]
pub struct Store {
    pub(super) limits: StoreLimits,
    pub(super) applied: u64,
    pub(super) revision: u64,
    pub(super) log_time_ms: u64,
    pub(super) hash: u64,
    pub(super) data: Data,
    pub(super) sessions: SessionTable,
    pub(super) members: MemberTable,
    pub(super) leases: LeaseTable,
    /// `None` in a cluster that has members of release `ed58980`.
    pub(super) history: Option<History>,
    /// `None` until the first command of etcd's API.
    pub(super) etcd: Option<Arc<EtcdTable>>,
    pub(super) rights: Arc<Rights>,
    /// `None` until the first [`Command::Clock`].
    pub(super) clock_offset_ms: Option<i64>,
    pub(super) authors: Authors,
    pub(super) notes: Option<Arc<Notes>>,
    pub(super) roster: Option<Arc<Roster>>,
    /// The index of the first entry that began version 8 or a later one.
    pub(super) version_8_since: Option<u64>,
    /// `None` until the first [`Command::BeginVersion9`].
    pub(super) version_9: Option<Version9>,
    /// `None` until the first [`Command::BeginVersion10`].
    pub(super) version_10: Option<Version10>,
    /// The size of all keys and values. It follows from the data.
    pub(super) data_bytes: u64,
    /// The last state hash of a majority. It is not part of the state, and snapshots do not contain
    /// it.
    pub(super) agreed: Option<HashAt>,
    pub(super) machines: MachineStates,
    /// The code of the state machines. It belongs to this program and is not part of the state.
    programs: Machines,
    /// Digest of the writes of a state machine in the present entry; 0 if there were none.
    machine_digest: u64,
    /// Shared by all clones. It is the last field, so it outlasts their contents.
    family: Arc<()>,
}

impl Store {
    /// Creates an empty store. All members of a cluster must use the same limits:
    /// [`StoreLimits::default`].
    pub fn new(limits: StoreLimits) -> Store {
        Store {
            limits,
            applied: 0,
            revision: 0,
            log_time_ms: 0,
            hash: 0,
            data: Data::new(),
            sessions: SessionTable::default(),
            members: MemberTable::default(),
            leases: LeaseTable::default(),
            history: None,
            etcd: None,
            rights: Arc::default(),
            clock_offset_ms: None,
            authors: Authors::default(),
            notes: None,
            roster: None,
            version_8_since: None,
            version_9: None,
            version_10: None,
            data_bytes: 0,
            agreed: None,
            machines: MachineStates::new(),
            programs: Machines::default(),
            machine_digest: 0,
            family: Arc::default(),
        }
    }

    /// Replaces the state machines of the store.
    #[must_use]
    pub fn with_machines(mut self, machines: Machines) -> Store {
        self.programs = machines;
        self
    }

    /// The state machines of this program.
    pub fn programs(&self) -> &Machines {
        &self.programs
    }

    /// Applies the payload of the log entry at `index`.
    ///
    /// # Panics
    /// `index` does not follow [`Store::applied_index`].
    pub fn apply(&mut self, index: u64, payload: &Bytes) -> Applied {
        applied(self.apply_entry(index, &Opened::new(payload)))
    }

    /// As [`Store::apply`]. Returns `None` for a success that nobody awaits.
    #[doc(hidden)]
    pub fn apply_opened(
        &mut self,
        index: u64,
        opened: &Opened<'_>,
        is_awaited: bool,
    ) -> Option<Applied> {
        let ran = self.apply_entry(index, opened);
        (is_awaited || ran.is_err()).then(|| applied(ran))
    }

    /// As [`Store::apply`], for a replica that answers nobody. It saves an allocation for a put.
    ///
    /// # Errors
    /// The command had no effect. See [`ApplyRefusal::must_stop`].
    ///
    /// # Panics
    /// `index` does not follow [`Store::applied_index`].
    pub fn apply_unanswered(&mut self, index: u64, payload: &[u8]) -> Result<(), ApplyRefusal> {
        self.apply_entry(index, &Opened::new(payload)).map(drop)
    }

    fn apply_entry(&mut self, index: u64, opened: &Opened<'_>) -> Ran {
        self.advance(index);
        self.machine_digest = 0;
        let mut hasher = Hasher::new(self.hash);
        hasher.word(index);
        let command = opened.envelope.map_or(&[][..], |envelope| envelope.command);
        let content = hasher.bytes_beside(opened.payload, command);
        let ran = self.apply_payload(index, opened, content);
        self.note_outcome(hasher, &ran);
        ran
    }

    /// What [`Store::apply`] returned for the same request of the same session, if that is still
    /// kept. This answers a repeated request without a log entry.
    pub fn earlier_result(&self, envelope: &CommandEnvelope<'_>) -> Option<Applied> {
        let command = Command::decode(envelope.command).ok()?;
        self.decide(envelope.principal, command.access()).ok()?;
        let content = content_of(&command, content_hash(envelope.command));
        let envelope = without_credential(envelope);
        let (session, result) = self.sessions.kept_result(&envelope, content)?;
        let result = result.clone().into_result();
        Some(Applied::Done { session, result })
    }

    /// Skips an entry without a command: the empty entry of a new leader, or a configuration.
    ///
    /// # Panics
    /// `index` does not follow [`Store::applied_index`].
    pub fn skip(&mut self, index: u64) {
        self.advance(index);
        let mut hasher = Hasher::new(self.hash);
        hasher.word(index);
        self.hash = hasher.finish();
    }

    fn advance(&mut self, index: u64) {
        assert_eq!(
            index,
            self.applied + 1,
            "entries are applied one after the other"
        );
        self.applied = index;
    }

    /// `content` is the hash of the command's bytes.
    fn apply_payload(&mut self, index: u64, opened: &Opened<'_>, content: u64) -> Ran {
        let envelope = self.open_envelope(opened)?;
        match Command::peek_put(envelope.command) {
            Some(put) if !put.want_previous => self.apply_put(index, &envelope, put, content),
            _ => self.apply_command(index, &envelope, content),
        }
    }

    /// Advances log time to an envelope, and compares the checksum of its command.
    fn open_envelope<'a>(
        &mut self,
        opened: &Opened<'a>,
    ) -> Result<CommandEnvelope<'a>, ApplyRefusal> {
        let envelope = opened.envelope?;
        // Leaders guarantee that log time does not decrease. If one fails to, sessions must not
        // become younger.
        self.log_time_ms = self.log_time_ms.max(envelope.log_time_ms);
        self.sessions
            .expire(self.log_time_ms, &self.limits.sessions);

        let found = command_crc(envelope.command);
        if found != envelope.command_crc {
            return Err(ApplyRefusal::CommandCrc {
                expected: envelope.command_crc,
                found,
            });
        }
        Ok(envelope)
    }

    fn apply_command(&mut self, index: u64, envelope: &CommandEnvelope<'_>, content: u64) -> Ran {
        let command = Command::decode(envelope.command)?;
        limits::check(&self.limits.command, &command).map_err(ApplyRefusal::Limit)?;
        check_sequence(envelope, command.row().session)?;
        // The leader releases results in the name of their owner, who may have lost all rights.
        if !matches!(
            (envelope.session, &command),
            (SessionRef::Id(_), Command::KeepAlive)
        ) {
            self.authorize_entry(envelope.principal, command.access())?;
        }
        if let Command::Members(update) = &command {
            self.members.apply(index, update)?;
            self.trim_roster();
        }
        if let Command::StateHash(agreed) = &command {
            self.agreed = Some(*agreed);
        }

        let who = envelope.principal;
        let Some(id) = self.resolve_session(index, envelope)? else {
            return Ok((0, self.run(who, command)?.into()));
        };
        if command == Command::KeepAlive {
            return Ok((id, self.without_results().into()));
        }
        let content = content_of(&command, content);
        let closes = command == Command::CloseSession;
        self.run_once(id, envelope.sequence, content, |store| {
            if closes {
                store.sessions.close(id);
            }
            store.run(who, command).map(Outcome::from)
        })
    }

    fn authorize_entry(
        &self,
        who: PrincipalRef<'_>,
        access: Access<'_>,
    ) -> Result<(), ApplyRefusal> {
        self.decide(who, access).map_err(|why| {
            if self.rights.table().is_enabled || auth::may(who, access.operation) {
                ApplyRefusal::Forbidden { why }
            } else {
                ApplyRefusal::NotAuthorised
            }
        })
    }

    /// Finds or registers the session of an entry, if it has one.
    fn resolve_session(
        &mut self,
        index: u64,
        envelope: &CommandEnvelope<'_>,
    ) -> Result<Option<u64>, ApplyRefusal> {
        let of_owner = without_credential(envelope);
        self.sessions
            .resolve(index, self.log_time_ms, &of_owner, &self.limits.sessions)
    }

    /// Runs a command in its session, unless it ran before. `content` is the hash of the command.
    fn run_once(
        &mut self,
        id: u64,
        sequence: u64,
        content: u64,
        run: impl FnOnce(&mut Store) -> Result<Outcome, ApplyRefusal>,
    ) -> Ran {
        let now_ms = self.log_time_ms;
        let limits = &self.limits.sessions;
        match self
            .sessions
            .decide(id, now_ms, sequence, content, limits)?
        {
            Decision::Repeated(outcome) => Ok((id, outcome)),
            Decision::Run => {
                let outcome = run(self)?;
                self.sessions.keep(id, content, outcome.clone());
                Ok((id, outcome))
            }
        }
    }

    fn run(
        &mut self,
        who: PrincipalRef<'_>,
        command: Command,
    ) -> Result<CommandResult, ApplyRefusal> {
        self.sign_as(who.without_credential());
        let (result, undo) = match command.into_instruction() {
            Instruction::Nothing => (self.without_results(), Undo::new()),
            Instruction::Op(op) => self.execution(Reads::Lenient).run_op(op),
            Instruction::Txn(txn) => self.execution(Reads::Lenient).run_txn(txn),
            Instruction::Transaction(mut transaction, reads) => {
                self.void_fences(who, &mut transaction.when);
                self.execution(reads).run_transaction(transaction)
            }
            Instruction::Custom(custom) => (self.run_machine(&custom)?, Undo::new()),
            Instruction::Lease(change) => self.change_leases(who, change),
            Instruction::History(change) => (self.change_history(who, &change), Undo::new()),
            Instruction::Imported { txn, spares_others } => {
                self.run_imported(who, &txn, spares_others)
            }
            Instruction::Nested(txn) => self.run_nested(&txn),
            Instruction::Long { txn, compared_keys } => self.run_long(&txn, compared_keys),
            Instruction::Etcd(change) => (self.change_etcd(change), Undo::new()),
            Instruction::Rights(changes) => (self.change_rights(who, changes), Undo::new()),
            Instruction::EndSessions { keep } => {
                let limits = &self.limits.sessions;
                self.sessions.end_oldest(keep, self.log_time_ms, limits);
                (self.without_results(), Undo::new())
            }
            Instruction::Guard {
                unix_ms,
                closes_http,
            } => {
                self.set_clock(unix_ms);
                self.begin_guard(who, closes_http);
                (self.without_results(), Undo::new())
            }
            Instruction::Clock { unix_ms } => {
                self.set_clock(unix_ms);
                (self.without_results(), Undo::new())
            }
            Instruction::BeginVersion8 => {
                self.version_8_since.get_or_insert(self.applied);
                (self.without_results(), Undo::new())
            }
            Instruction::BeginVersion9 => {
                self.version_8_since.get_or_insert(self.applied);
                self.version_9.get_or_insert_default();
                (self.without_results(), Undo::new())
            }
            Instruction::BackupSchedule(change) => {
                (self.change_backup_schedule(change), Undo::new())
            }
            Instruction::BeginVersion10 { holds_users } => {
                self.begin_version_10(holds_users);
                (self.without_results(), Undo::new())
            }
        };
        let is_new = result.revision > self.revision;
        self.revision = result.revision;
        self.follow(undo, is_new);
        Ok(result)
    }

    /// Applies [`Command::BeginVersion10`]. Only the first one counts.
    #[doc(hidden)]
    pub fn begin_version_10(&mut self, holds_users: bool) {
        if self.has_begun_version_10() {
            return;
        }
        self.version_8_since.get_or_insert(self.applied);
        self.version_9.get_or_insert_default();
        self.version_10 = Some(Version10 {
            holds_users,
            backup_members: None,
        });
        if holds_users {
            self.hold_users();
        }
        self.lengthen_default_history();
    }

    fn run_machine(&mut self, custom: &Custom) -> Result<CommandResult, ApplyRefusal> {
        let context = self.context(custom.version);
        let checks = self.machine_checks();
        let ran = custom::run(
            &self.programs,
            &mut self.machines,
            custom,
            context,
            self.revision,
            &self.limits,
            checks,
        )?;
        self.machine_digest = ran.digest;
        Ok(ran.result)
    }

    /// The checks of the version in which this entry was written, so that a replay gives it the
    /// same result.
    fn machine_checks(&self) -> Option<Checks> {
        if self.has_begun_version_8() || self.programs.checks_always {
            return Some(Checks::default());
        }
        self.is_guarded().then(Checks::of_version_7)
    }

    fn context(&self, version: u32) -> Context {
        Context {
            index: self.applied,
            log_time_ms: self.log_time_ms,
            version,
        }
    }

    /// Completes the hash of an entry with its outcome. So the hash also reveals that two replicas
    /// understood the same entry differently.
    fn note_outcome(&mut self, mut hasher: Hasher, ran: &Ran) {
        hasher.word(self.revision);
        hasher.word(self.data.len() as u64);
        hasher.word(self.sessions.len() as u64);
        if !self.members.is_empty() {
            hasher.word(self.members.digest());
        }
        if self.machine_digest != 0 {
            hasher.word(self.machine_digest);
        }
        match ran {
            Err(_) => hasher.word(u64::MAX),
            Ok((session, outcome)) => outcome.with_fields(|revision, succeeded, results| {
                for word in [*session, revision, u64::from(succeeded)] {
                    hasher.word(word);
                }
                note_results(&mut hasher, results);
            }),
        }
        self.hash = hasher.finish();
    }

    /// Answers a query from the present data. The caller has checked the limits of the query.
    pub fn query(&self, query: &RangeQuery) -> RangeResult {
        transaction::query(&self.data, query, self.revision, &self.limits)
    }

    /// Checks, before a command is proposed, whether this program can run it.
    ///
    /// # Errors
    /// The refusal is definite: the program does not have the state machine, or it cannot decode
    /// the command.
    pub fn check_machine_command(&self, command: &Custom) -> Result<(), MachineRefusal> {
        custom::check(&self.programs, &self.machines, command)
    }

    /// Queries a state machine. The encoded query is in `asked.command`.
    ///
    /// # Errors
    /// The program does not have the state machine, cannot decode the query, or the reply is too
    /// large.
    pub fn query_machine(&self, asked: &Custom) -> Result<Bytes, MachineRefusal> {
        let context = self.context(asked.version);
        custom::query(&self.programs, &self.machines, asked, context, &self.limits)
    }

    /// The highest version of the commands that a state machine has applied; 0 before the first.
    pub fn machine_version(&self, name: &str) -> u32 {
        self.machines.get(name).map_or(0, |it| it.version)
    }

    /// A log index since which the data of a state machine has not changed. Replicas may differ.
    pub fn machine_changed_at(&self, name: &str) -> u64 {
        self.machines.get(name).map_or(0, |it| it.changed_at)
    }

    /// The names and versions of the state machines that this program has.
    pub fn machine_programs(&self) -> impl Iterator<Item = (&'static str, u32)> + '_ {
        self.programs.iter()
    }

    /// The state machines that have a state.
    pub fn machine_names(&self) -> impl Iterator<Item = &str> {
        self.machines.iter().map(|(name, _)| name.as_str())
    }

    /// The number of keys of a state machine.
    pub fn machine_key_count(&self, machine: &str) -> usize {
        self.machines
            .get(machine)
            .map_or(0, |state| state.data.len())
    }

    /// Index of the last applied entry.
    pub fn applied_index(&self) -> u64 {
        self.applied
    }

    /// The number of writes that changed something.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The highest log time that was applied. A new leader continues from it.
    pub fn log_time_ms(&self) -> u64 {
        self.log_time_ms
    }

    /// The hash of everything that was applied, with its results. The algorithm is
    /// [`HASH_ALGORITHM`](super::HASH_ALGORITHM). Equal replicas have the same hash at the same
    /// index, and snapshots contain it.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// The last [`Command::StateHash`] that was applied since the store was created or read from a
    /// snapshot.
    pub fn agreed(&self) -> Option<HashAt> {
        self.agreed
    }

    /// Flips a bit in a value, to test the detection of memory errors. Returns false if the key has
    /// no value.
    #[doc(hidden)]
    pub fn rot(&mut self, key: &[u8]) -> bool {
        let Some(record) = self.data.get(key) else {
            return false;
        };
        let mut value = record.value().to_vec();
        let Some(last) = value.last_mut() else {
            return false;
        };
        *last ^= 1;
        self.data
            .insert(&Record::new(key, &value, record.numbers()));
        true
    }

    /// The number of keys.
    pub fn key_count(&self) -> usize {
        self.data.len()
    }

    /// The latest feature that has left a part in this state. All members knew it when its command
    /// was proposed, and snapshots are written in its version.
    #[doc(hidden)]
    pub fn feature(&self) -> Feature {
        let parts = [
            (Feature::VERSION_10, self.has_begun_version_10()),
            (Feature::VERSION_9, self.has_begun_version_9()),
            (Feature::VERSION_8, self.has_begun_version_8()),
            (Feature::ROSTER, self.roster.is_some()),
            (Feature::BCRYPT, self.rights.has_bcrypt),
            (Feature::GUARD, self.is_guarded()),
            (Feature::NOTES, self.notes.is_some()),
            (Feature::AUTHORS, self.clock_offset_ms.is_some()),
            (Feature::RIGHTS, self.rights.changed_at() > 0),
            (Feature::ETCD, self.etcd.is_some()),
            (Feature::HISTORY, self.history.is_some()),
            (Feature::MACHINES, !self.machines.is_empty()),
            (Feature::MEMBERS, !self.members.is_empty()),
        ];
        let used = parts.iter().filter(|(_, is_used)| *is_used);
        let latest = used.max_by_key(|(feature, _)| (feature.peer, feature.snapshot));
        latest.map_or(Feature::BASE, |(feature, _)| *feature)
    }

    /// How many values this store has written since it was loaded. It is no part of the state.
    pub fn put_count(&self) -> u64 {
        self.data.writes
    }

    /// The same for deletions of a key or a range.
    pub fn delete_count(&self) -> u64 {
        self.data.deletions
    }

    /// The same for leases that were revoked, and for those that have expired.
    pub fn ended_lease_counts(&self) -> [u64; 2] {
        [self.leases.revoked_count, self.leases.expired_count]
    }

    /// Whether a [`Command::BeginVersion10`] was applied.
    #[doc(hidden)]
    pub fn has_begun_version_10(&self) -> bool {
        self.version_10.is_some()
    }

    /// Whether version 9 or a later one has begun.
    #[doc(hidden)]
    pub fn has_begun_version_9(&self) -> bool {
        self.version_9.is_some()
    }

    /// Whether version 8 or a later one has begun.
    #[doc(hidden)]
    pub fn has_begun_version_8(&self) -> bool {
        self.version_8_since.is_some()
    }

    /// A clone without the parts that a restored cluster makes anew. Every part of a later snapshot
    /// version than 7 must be left out too: backup jobs with a released `kvctl` would refuse it.
    #[doc(hidden)]
    #[must_use]
    pub fn view_for_backup(&self) -> Store {
        let mut history = self.history.clone();
        let is_chosen = |it: &&mut History| {
            it.limits == HistoryLimits::default() && self.has_administered_history()
        };
        if let Some(history) = history.as_mut().filter(is_chosen) {
            // The backup lacks the mark of that choice, and a restore must not lengthen the history.
            history.limits.max_age_ms -= 1;
        }
        Store {
            history,
            // The marks only divide a log. Without them, 0.1.2 can read the backup.
            version_8_since: None,
            version_9: None,
            version_10: None,
            // A restored cluster has other members.
            roster: None,
            ..self.clone()
        }
    }

    pub(crate) fn is_guarded(&self) -> bool {
        self.rights.table().guard.is_some()
    }

    /// The table of members. It is empty if the members have never changed.
    pub fn members(&self) -> &MemberTable {
        &self.members
    }

    /// The sessions.
    pub fn sessions(&self) -> &SessionTable {
        &self.sessions
    }
}

fn applied(ran: Ran) -> Applied {
    match ran {
        Ok((session, outcome)) => Applied::Done {
            session,
            result: outcome.into_result(),
        },
        Err(refusal) => Applied::Refused(refusal),
    }
}

fn without_credential<'a>(envelope: &CommandEnvelope<'a>) -> CommandEnvelope<'a> {
    CommandEnvelope {
        principal: envelope.principal.without_credential(),
        ..*envelope
    }
}

/// The hash by which a session recognises a repeated command. A client may repeat a strict
/// transaction in its older form, or the other way round. `as_sent` is the hash of its bytes.
fn content_of(command: &Command, as_sent: u64) -> u64 {
    match command.lenient() {
        Some(lenient) => content_hash(&lenient.encode()),
        None => as_sent,
    }
}

/// Checks the sequence number, and that the command may have its session or none. Only a command in
/// a session has a number. The highest one is invalid, because no other could follow it.
fn check_sequence(envelope: &CommandEnvelope<'_>, rule: SessionRule) -> Result<(), ApplyRefusal> {
    let has_session = envelope.session != SessionRef::None;
    let is_valid = match rule {
        SessionRule::Optional | SessionRule::Required if has_session => {
            (1..u64::MAX).contains(&envelope.sequence) && envelope.done_below <= envelope.sequence
        }
        SessionRule::Optional | SessionRule::Never => {
            !has_session && envelope.sequence == 0 && envelope.done_below == 0
        }
        SessionRule::Unnumbered => has_session && envelope.sequence == 0,
        SessionRule::Required => false,
    };
    is_valid.then_some(()).ok_or(ApplyRefusal::Malformed)
}

/// Adds the parts of each result that distinguish it from others.
fn note_results(hasher: &mut Hasher, results: &[OpResult]) {
    for step in results {
        let (kind, a, b) = match step {
            OpResult::Put { version, previous } => (
                1,
                *version,
                previous.as_ref().map_or(0, |item| item.mod_revision),
            ),
            OpResult::Deleted { count, previous } => (2, *count, previous.len() as u64),
            OpResult::Range(range) => (3, range.count, u64::from(range.more)),
            OpResult::Incremented { value, version } => (4, value.cast_unsigned(), *version),
            OpResult::NotANumber => (5, 0, 0),
            OpResult::Overflow => (6, 0, 0),
            OpResult::AnswerTooLarge { limit_bytes } => (7, *limit_bytes, 0),
            OpResult::Answered { answer } => (8, content_hash(answer), answer.len() as u64),
            OpResult::Rejected { rejection } => {
                (9, content_hash(rejection), rejection.len() as u64)
            }
            OpResult::WriteRefused { why } => (10, content_hash(why.as_bytes()), why.len() as u64),
            OpResult::LeaseGranted { id, ttl_ms } => (11, *id, *ttl_ms),
            OpResult::NoSuchLease { id } => (12, *id, 0),
            OpResult::LeaseExists { id } => (13, *id, 0),
            OpResult::TooManyLeases { limit } => (14, *limit, 0),
            OpResult::WrittenTwice { key } => (15, content_hash(key), key.len() as u64),
            OpResult::NoSuchRevision { oldest, newest } => (16, *oldest, *newest),
            OpResult::Ran {
                branches, deleted, ..
            } => {
                let taken = |bits: u64, holds: &bool| bits.rotate_left(1) ^ u64::from(*holds);
                (17, branches.iter().fold(1, taken), deleted.iter().sum())
            }
            OpResult::NoSuchKey => (18, 0, 0),
            OpResult::Compacted => (19, 0, 0),
            OpResult::FutureRevision => (20, 0, 0),
            OpResult::TooManyCompared { limit } => (21, *limit, 0),
            OpResult::RightsRefused(_) => (22, 0, 0),
            _ => (u64::MAX, 0, 0),
        };
        hasher.word(kind);
        hasher.word(a);
        hasher.word(b);
    }
}
