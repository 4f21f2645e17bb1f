//! Decides which requests get a line in the audit trail, and with which words.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "the rows of requests and commands decide about new ones"
)]

use std::fmt;
use std::sync::Arc;

use crate::access::Keys;
use crate::auth::{Operation, Principal, Role};
use crate::command::parts::Part;
use crate::command::{Command, CommandResult, OpResult};
use crate::etcd::EtcdChange;
use crate::protocol::{Outcome, Request, Response};
use crate::rights::RightsTable;

/// The deleted ranges that one line names. Any writer can cause such lines.
const RANGES_MAX: usize = 4;

/// Writes the lines of one connection. It knows the address and the certificate.
pub trait Trail: fmt::Debug + Send + Sync {
    /// Writes that an action has taken effect, or may have.
    fn acted(&self, who: &Principal, action: &str, outcome: Outcome, deletion: Option<Deletion>);

    /// Counts a refusal, and writes it unless there are too many.
    fn refused(&self, who: Option<&Principal>, why: &str);

    /// Writes a login, or why it was refused.
    fn logged_in(&self, user: &str, table: &RightsTable, refusal: Option<&str>) {
        let who = Principal::new(Role::Client, user);
        match refusal {
            None => self.acted(&who, "log in", Outcome::Definite, None),
            // An unknown name may be a password that was typed into the wrong field.
            Some(why) => self.refused(table.users.contains_key(user).then_some(&who), why),
        }
    }
}

/// What a write has deleted.
#[derive(Debug, Clone, Copy)]
pub struct Deletion {
    /// The revision of the write.
    pub revision: u64,
    /// The number of deleted keys.
    pub keys: u64,
}

/// An action that has begun. Its line is written when this is dropped, so a client cannot avoid that
/// by leaving.
#[derive(Debug)]
pub struct Deed {
    trail: Arc<dyn Trail>,
    who: Principal,
    action: String,
    /// It has an effect only if it finds keys.
    is_deletion: bool,
    /// `None`: it had no effect.
    outcome: Option<Outcome>,
    deletion: Option<Deletion>,
}

impl Deed {
    /// Begins the action of a request, if that belongs into the trail.
    pub fn of_request(
        trail: &Arc<dyn Trail>,
        who: &Principal,
        request: &Request,
    ) -> Option<Box<Deed>> {
        match request {
            Request::Write { command, .. } if Command::peek_put(command).is_some() => None,
            Request::Write { command, .. } => {
                Deed::of_command(trail, who, &Command::decode(command).ok()?)
            }
            _ => Some(Deed::new(trail, who, action_of(request)?, false)),
        }
    }

    /// The same for a command.
    pub fn of_command(
        trail: &Arc<dyn Trail>,
        who: &Principal,
        command: &Command,
    ) -> Option<Box<Deed>> {
        let row = command.row();
        let mut words = Vec::new();
        match command {
            _ if row.cluster_only.is_some() => {}
            Command::Imported { .. } => words = deletions(command),
            Command::Etcd(EtcdChange::NoteImport(import)) if !import.is_finished => {}
            Command::Rights(changes) => words.extend(changes.iter().map(ToString::to_string)),
            _ if row.operation != Operation::Write => words.push(format!("{command:?}")),
            _ => words = deletions(command),
        }
        (!words.is_empty()).then(|| {
            Deed::new(
                trail,
                who,
                words.join("; "),
                row.operation == Operation::Write,
            )
        })
    }

    fn new(
        trail: &Arc<dyn Trail>,
        who: &Principal,
        action: String,
        is_deletion: bool,
    ) -> Box<Deed> {
        Box::new(Deed {
            trail: trail.clone(),
            who: who.clone(),
            action,
            is_deletion,
            outcome: Some(Outcome::Unknown),
            deletion: None,
        })
    }

    /// Ends with the answer of the node.
    pub fn answered(mut self, response: &Response) {
        match response {
            Response::Written { result, .. } => self.ran(result),
            Response::Refused(refusal) => self.failed(refusal.outcome()),
            _ => self.outcome = Some(Outcome::Definite),
        }
    }

    /// Ends with the result of the command.
    pub fn ran(mut self, result: &CommandResult) {
        let deleted = |step: &OpResult| match step {
            OpResult::Ran { deleted, .. } => deleted.iter().sum(),
            OpResult::Deleted { count, .. } => *count,
            _ => 0,
        };
        let (revision, keys) = (result.revision, result.results.iter().map(deleted).sum());
        self.deletion = (keys > 0).then_some(Deletion { revision, keys });
        let has_effect = if self.is_deletion {
            keys > 0
        } else {
            !result.results.iter().any(OpResult::is_undone)
        };
        self.outcome = has_effect.then_some(Outcome::Definite);
    }

    /// Ends with an error that has this outcome.
    pub fn failed(mut self, outcome: Outcome) {
        self.outcome = Some(outcome).filter(|it| *it == Outcome::Unknown);
    }
}

impl Drop for Deed {
    fn drop(&mut self) {
        if let Some(outcome) = self.outcome {
            self.trail
                .acted(&self.who, &self.action, outcome, self.deletion);
        }
    }
}

/// A new request for administrators gets a line, unless it is listed here as one that only reads.
fn action_of(request: &Request) -> Option<String> {
    Some(match request {
        Request::Backup { .. } => "back up all data".to_owned(),
        _ if !matches!(
            request.row().access.operation,
            Operation::Operate | Operation::ManageRights
        ) =>
        {
            return None;
        }
        Request::Rights { .. }
        | Request::Guard { .. }
        | Request::Imports { .. }
        | Request::DenyList
        | Request::HasSeen { .. }
        | Request::HasMet { .. }
        | Request::SeenClients
        | Request::Callers { .. }
        | Request::HistoryLimits { .. }
        | Request::PrepareRenewal { .. }
        | Request::ChangeMembers { dry_run: true, .. } => return None,
        Request::TransferLeader { to: Some(to) } => format!("transfer the leadership to {to:?}"),
        Request::TransferLeader { to: None } => "transfer the leadership".to_owned(),
        Request::ChangeMembers { changes, .. } => format!("change the members: {changes:?}"),
        Request::RelayMemberChange { change, .. } => format!("change the members: {change:?}"),
        Request::RenewCertificate { .. } => "renew the certificate of this node".to_owned(),
        Request::Trust(change) if change.trusted => "trust a CA".to_owned(),
        Request::Trust(_) | Request::TrustOnly { .. } => "retire a CA".to_owned(),
        Request::Deny { who } => format!("add {who:?} to the deny file"),
        Request::Allow { who } => format!("take {who:?} from the deny file"),
        _ => format!("{request:?}"),
    })
}

/// Many ranges are named by the first and the last one, which show where all others lie.
fn deletions(command: &Command) -> Vec<String> {
    let mut ranges = Vec::new();
    let Ok(()) = command.row().parts.walk(|part| {
        if let Part::Delete { keys, .. } = part {
            match keys {
                Keys::Prefix(start) | Keys::From(start) | Keys::Between(start, _) => {
                    ranges.push((start, keys));
                }
                // A push or an undo deletes a whole prefix key by key.
                Keys::Key(key) if matches!(command, Command::Long { .. }) => {
                    ranges.push((key, keys));
                }
                _ => {}
            }
        }
        Ok::<(), std::convert::Infallible>(())
    });
    ranges.sort_by_key(|(start, _)| *start);
    match &ranges[..] {
        [(_, first), more @ .., (_, last)] if ranges.len() > RANGES_MAX => vec![format!(
            "delete {first}, {last} and {} ranges that begin between them",
            more.len()
        )],
        _ => ranges
            .iter()
            .map(|(_, keys)| format!("delete {keys}"))
            .collect(),
    }
}
