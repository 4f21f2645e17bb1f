//! The table of commands: all that a node must know about a command before it runs it.
//!
//! No `match` here has a default, so a new command does not compile until it has a row and an
//! instruction. Replicas apply the rows, so that of a released command must never change.

use super::parts::{Part, Parts};
use super::{Command, Custom, Op, ScheduleChange, Txn};
use crate::auth::Operation;
use crate::etcd::EtcdChange;
use crate::feature::Feature;
use crate::history::HistoryChange;
use crate::lease::LeaseChange;
use crate::nested::NestedTxn;
use crate::rights::RightsChange;
use crate::transaction::Transaction;

/// The properties of one command.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Row<'a> {
    /// What all members must know before the command is proposed. The command is encoded in the
    /// version of this feature, so that an older program stops instead of skipping it.
    pub feature: Feature,
    /// The operation, by which rights are decided.
    pub operation: Operation,
    /// What the command touches.
    pub parts: Parts<'a>,
    /// Whether it runs in a session.
    pub session: SessionRule,
    /// The refusal for clients, if only the cluster issues the command.
    pub cluster_only: Option<&'static str>,
    /// It is stored even if the disks are full, whatever its parts are.
    pub uses_reserve: bool,
}

/// Whether a command runs in a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionRule {
    /// With or without one.
    Optional,
    /// Only without one.
    Never,
    /// Only in one.
    Required,
    /// Only in one, and without a sequence number.
    Unnumbered,
}

/// A command as the store runs it. Unlike [`Command`] it is exhaustive, so the store does not
/// compile until it handles a new variant.
#[derive(Debug)]
#[expect(missing_docs, reason = "the variants of `Command` have them")]
pub enum Instruction {
    /// The command has its whole effect while its session is resolved, or before.
    Nothing,
    Op(Op),
    Txn(Txn),
    Transaction(Transaction, Reads),
    Nested(NestedTxn),
    Imported {
        txn: NestedTxn,
        spares_others: bool,
    },
    Long {
        txn: NestedTxn,
        compared_keys: u64,
    },
    Custom(Custom),
    Lease(LeaseChange),
    History(HistoryChange),
    Etcd(EtcdChange),
    Rights(Vec<RightsChange>),
    BackupSchedule(ScheduleChange),
    Clock {
        unix_ms: u64,
    },
    EndSessions {
        keep: u64,
    },
    Guard {
        unix_ms: u64,
        closes_http: bool,
    },
    BeginVersion8,
    BeginVersion9,
    BeginVersion10 {
        holds_users: bool,
    },
}

/// What a read does if it does not fit into the answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reads {
    /// It is cut short.
    Lenient,
    /// It undoes the command.
    Strict,
}

#[doc(hidden)]
impl Command {
    /// The row of this command. It allocates nothing.
    pub fn row(&self) -> Row<'_> {
        use Operation::{
            AgreeOnState, BeginVersion, Compact, EditMembers, EndSessions, ManageRights, Operate,
            SetClock, Write,
        };
        let write = |feature, parts| Row::new(feature, Write, parts);
        let keyless = |feature, operation| Row::new(feature, operation, Parts::One(Part::Other));
        match self {
            Command::Op(op) => write(Feature::BASE, Parts::One(op.into())),
            Command::Txn(txn) => write(Feature::BASE, Parts::Txn(txn)),
            Command::Transaction(txn) => write(Feature::HISTORY, Parts::Transaction(txn)),
            Command::StrictTransaction(txn) => {
                write(Feature::STRICT_READS, Parts::Transaction(txn))
            }
            Command::Imported { txn, .. } if txn.is_long() => {
                Row::new(Feature::AS_ETCD, Operate, Parts::Nested(txn))
            }
            Command::Imported { txn, .. } => Row::new(Feature::NOTES, Operate, Parts::Nested(txn)),
            Command::Nested(txn) if txn.is_long() => write(Feature::AS_ETCD, Parts::Nested(txn)),
            Command::Nested(txn) => write(Feature::ETCD, Parts::Nested(txn)),
            Command::Long { txn, .. } => write(Feature::LONG_TRANSACTIONS, Parts::Nested(txn)),
            Command::Custom(custom) => write(Feature::MACHINES, Parts::One(Part::Machine(custom))),
            Command::Lease(change) => Row::of_lease(change),

            Command::CloseSession => keyless(Feature::BASE, Write).session(SessionRule::Required),
            Command::KeepAlive => keyless(Feature::BASE, Write).session(SessionRule::Unnumbered),

            Command::History(HistoryChange::Keep(_) | HistoryChange::Compact { .. }) => {
                keyless(Feature::HISTORY, Operate).using_reserve()
            }
            Command::History(HistoryChange::CompactThrough { .. }) => {
                keyless(Feature::RESERVE, Operate).using_reserve()
            }
            Command::History(HistoryChange::Cut { .. }) => {
                keyless(Feature::CUTS, Operate).using_reserve()
            }
            Command::Etcd(EtcdChange::Compact { .. }) => {
                keyless(Feature::ETCD, Compact).using_reserve()
            }
            Command::Etcd(EtcdChange::HoldLearner { .. } | EtcdChange::NoteImport(_)) => {
                keyless(Feature::NOTES, Operate)
            }
            Command::Etcd(EtcdChange::Label { .. } | EtcdChange::Vacate { .. }) => {
                keyless(Feature::ROSTER, Operate)
            }
            Command::Etcd(EtcdChange::Alarm { .. }) => keyless(Feature::ETCD, Operate),
            Command::Etcd(EtcdChange::Publish { url, .. }) => {
                Row::new(Feature::ETCD, Operate, Parts::One(Part::Url(url)))
            }
            Command::Etcd(EtcdChange::RaiseRevision { .. }) => {
                Row::new(Feature::ETCD, Operate, Parts::One(Part::DropHistory))
            }
            // It frees nothing, but must be able to shut out a client that has filled the disk.
            Command::Rights(changes)
                if changes
                    .iter()
                    .any(|it| matches!(it, RightsChange::RemoveUserOnly { .. })) =>
            {
                keyless(Feature::AS_ETCD, ManageRights).using_reserve()
            }
            Command::Rights(changes) if changes.iter().any(RightsChange::needs_bcrypt) => {
                keyless(Feature::BCRYPT, ManageRights).using_reserve()
            }
            Command::Rights(changes) if changes.iter().any(RightsChange::needs_guard) => {
                keyless(Feature::GUARD, ManageRights).using_reserve()
            }
            Command::Rights(_) => keyless(Feature::RIGHTS, ManageRights).using_reserve(),
            Command::BackupSchedule(_) => keyless(Feature::BACKUP_MEMBERS, Operate),

            Command::Members(update) => {
                let feature = if update.binds() {
                    Feature::BINDING
                } else {
                    Feature::MEMBERS
                };
                keyless(feature, EditMembers)
                    .cluster_only("the table of members is edited by the cluster itself")
            }
            Command::StateHash(_) => keyless(Feature::STATE_HASH, AgreeOnState)
                .cluster_only("only the cluster may propose a state hash"),
            Command::Clock { .. } => keyless(Feature::AUTHORS, SetClock)
                .cluster_only("only the cluster may set its clock"),
            Command::Guard { .. } => {
                keyless(Feature::GUARD, SetClock).cluster_only("only the cluster may set its clock")
            }
            Command::EndSessions { .. } => keyless(Feature::ACCOUNT, EndSessions)
                .cluster_only("only the cluster may end idle sessions"),
            Command::BeginVersion8 => keyless(Feature::VERSION_8, BeginVersion)
                .cluster_only("only the cluster may begin a version"),
            Command::BeginVersion9 => keyless(Feature::VERSION_9, BeginVersion)
                .cluster_only("only the cluster may begin a version"),
            Command::BeginVersion10 { .. } => keyless(Feature::VERSION_10, BeginVersion)
                .cluster_only("only the cluster may begin a version"),
        }
    }

    /// What the store runs for this command.
    pub fn into_instruction(self) -> Instruction {
        match self {
            Command::CloseSession | Command::KeepAlive => Instruction::Nothing,
            Command::Members(_) | Command::StateHash(_) => Instruction::Nothing,
            Command::Op(op) => Instruction::Op(op),
            Command::Txn(txn) => Instruction::Txn(txn),
            Command::Transaction(txn) => Instruction::Transaction(txn, Reads::Lenient),
            Command::StrictTransaction(txn) => Instruction::Transaction(txn, Reads::Strict),
            Command::Imported { txn, spares_others } => {
                Instruction::Imported { txn, spares_others }
            }
            Command::Nested(txn) => Instruction::Nested(txn),
            Command::Long { txn, compared_keys } => Instruction::Long { txn, compared_keys },
            Command::Custom(custom) => Instruction::Custom(custom),
            Command::Lease(change) => Instruction::Lease(change),
            Command::History(change) => Instruction::History(change),
            Command::Etcd(change) => Instruction::Etcd(change),
            Command::Rights(changes) => Instruction::Rights(changes),
            Command::BackupSchedule(change) => Instruction::BackupSchedule(change),
            Command::Clock { unix_ms } => Instruction::Clock { unix_ms },
            Command::Guard {
                unix_ms,
                closes_http,
            } => Instruction::Guard {
                unix_ms,
                closes_http,
            },
            Command::EndSessions { keep } => Instruction::EndSessions { keep },
            Command::BeginVersion8 => Instruction::BeginVersion8,
            Command::BeginVersion9 => Instruction::BeginVersion9,
            Command::BeginVersion10 { holds_users } => Instruction::BeginVersion10 { holds_users },
        }
    }
}

impl<'a> Row<'a> {
    /// A command that clients may send.
    fn new(feature: Feature, operation: Operation, parts: Parts<'a>) -> Row<'a> {
        Row {
            feature,
            operation,
            parts,
            session: SessionRule::Optional,
            cluster_only: None,
            uses_reserve: false,
        }
    }

    fn of_lease(change: &'a LeaseChange) -> Row<'a> {
        let row = |operation, part| Row::new(Feature::HISTORY, operation, Parts::One(part));
        let write = |part| row(Operation::Write, part);
        match change {
            LeaseChange::Grant { ttl_ms, .. } => write(Part::GrantLease { ttl_ms: *ttl_ms }),
            LeaseChange::Revoke { id } => write(Part::RevokeLease(*id)).using_reserve(),
            LeaseChange::Renew { ids } => write(Part::RenewLeases(ids)).session(SessionRule::Never),
            LeaseChange::Expire { ids } => row(Operation::EndLeases, Part::ExpireLeases(ids))
                .cluster_only("leases end by themselves"),
        }
    }

    fn session(self, session: SessionRule) -> Row<'a> {
        Row { session, ..self }
    }

    fn cluster_only(mut self, refusal: &'static str) -> Row<'a> {
        self.cluster_only = Some(refusal);
        self.session(SessionRule::Never)
    }

    fn using_reserve(mut self) -> Row<'a> {
        self.uses_reserve = true;
        self
    }
}
