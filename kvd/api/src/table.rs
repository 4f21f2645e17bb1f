//! The table of requests: all that nodes and clients must know about a request before they run it.
//!
//! [`Request::row`] has no default, so a new request does not compile until it has a row.

use crate::access::{Access, Need};
use crate::auth::Operation;
use crate::command::{HISTORY_VERSION, KeyRange};
use crate::control::NodeOrder;
use crate::protocol::{
    BACKUP_PROTOCOL, CERTIFICATE_PROTOCOL, CONTROL_PROTOCOL, Consistency, DENY_PROTOCOL,
    EVENTS_PROTOCOL, FIND_PROTOCOL, HISTORY_LIMITS_PROTOCOL, HISTORY_PROTOCOL, LINE_PROTOCOL,
    NEW_KEY_PROTOCOL, RELAY_PROTOCOL, RIGHTS_PROTOCOL, Request, SCAN_PROTOCOL, SEEN_PROTOCOL,
    SURVEY_PROTOCOL,
};

#[cfg(test)]
mod tests;

/// The protocol of the requests that every node knows.
const FIRST_PROTOCOL: u16 = 1;

/// The properties of one request.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Row<'a> {
    /// The operation and the keys, by which rights are decided. A write also needs the
    /// [access of its command](crate::command::Command::access).
    pub access: Access<'a>,
    /// The first protocol that knows the request.
    pub protocol: u16,
    /// What a node needs to answer.
    pub needs: Needs,
    /// The part of a node that answers.
    pub part: Part,
    /// How metrics count the request, if the driver answers it.
    pub kind: Kind,
    /// The request may have changed something if it was sent and never answered. A client repeats
    /// all other requests freely.
    pub changes_something: bool,
}

/// What a node needs to answer a request. A node in quarantine has no state. A node that holds one
/// of two histories has a state, but takes no part in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Needs {
    /// Every running node answers.
    Nothing,
    /// The node takes part in the cluster.
    Cluster,
    /// The node has a state, which may be stale. No other node can answer for it.
    OwnState,
    /// The node takes part in the cluster and has a state. Another node can answer for it.
    ClusterState,
}

/// The part of a node that answers a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Part {
    /// The driver, which has Raft and the store.
    Driver,
    /// The task that keeps the certificates and the deny list.
    Certificates,
    /// The reader of the event files.
    Events,
    /// The survey, which has the links to the other members.
    Survey,
    /// The program that runs the node.
    Owner,
}

/// How metrics count a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Kind {
    /// A read of keys or of a state machine.
    Read,
    /// A write.
    Write,
    /// Another request that is answered promptly.
    Other,
    /// Not counted: the request waits for changes or reads much, which would distort the durations.
    Long,
}

impl Request {
    /// The row of this request. It decodes and allocates nothing.
    pub fn row(&self) -> Row<'_> {
        use Needs::{Cluster, ClusterState, Nothing};
        use Operation::{BackUp, ManageRights, Operate, Read, Status, Write};
        let row = Row::new;
        match self {
            // Sessions and writes.
            Request::OpenSession { .. } => row(Write, FIRST_PROTOCOL, ClusterState),
            Request::Write { command, .. } => Row::write(command),
            Request::KeepLease { id, .. } => Row {
                access: Access::of(Need::UseLease(*id)),
                ..row(Write, HISTORY_PROTOCOL, ClusterState)
            },

            // Reads. Further pages and pieces come from a view of an earlier state.
            Request::Read {
                consistency, query, ..
            } => row(Read, FIRST_PROTOCOL, state(*consistency))
                .reading(&query.range)
                .counted(Kind::Read),
            Request::ReadAt {
                consistency, query, ..
            } => row(Read, HISTORY_PROTOCOL, state(*consistency))
                .reading(&query.range)
                .counted(Kind::Read),
            Request::Scan {
                consistency, query, ..
            } => row(Read, SCAN_PROTOCOL, state(*consistency))
                .reading(&query.range)
                .counted(Kind::Read),
            Request::ScanOn { query } => row(Read, SCAN_PROTOCOL, Nothing)
                .reading(&query.range)
                .counted(Kind::Read),
            Request::Ask { consistency, .. } => row(Read, FIRST_PROTOCOL, state(*consistency))
                .reading(&KeyRange::All)
                .counted(Kind::Read),
            Request::Watch { query, .. } => row(Read, HISTORY_PROTOCOL, ClusterState)
                .reading(&query.range)
                .counted(Kind::Long),
            Request::WatchAuthors { query, .. } => row(Read, RIGHTS_PROTOCOL, ClusterState)
                .reading(&query.range)
                .counted(Kind::Long),
            // The answer has only the leases that the caller may see.
            Request::Leases { .. } => row(Read, HISTORY_PROTOCOL, ClusterState),
            Request::HistoryLimits { .. } => row(Read, HISTORY_LIMITS_PROTOCOL, ClusterState),
            Request::Backup { consistency, .. } => {
                row(BackUp, BACKUP_PROTOCOL, state(*consistency))
                    .reading(&KeyRange::All)
                    .counted(Kind::Long)
            }
            Request::BackupOn => row(BackUp, BACKUP_PROTOCOL, Nothing)
                .reading(&KeyRange::All)
                .counted(Kind::Long),

            // Reports.
            Request::Hello { .. } | Request::Status | Request::Members | Request::Health => {
                row(Status, FIRST_PROTOCOL, Nothing)
            }
            Request::MemberTable => row(Status, FIRST_PROTOCOL, ClusterState),
            Request::Concerns => row(Status, SCAN_PROTOCOL, Nothing),
            Request::Line => row(Status, LINE_PROTOCOL, Nothing),
            Request::Events { .. } => row(Status, EVENTS_PROTOCOL, Nothing).by(Part::Events),
            Request::Vitals | Request::Survey => {
                row(Status, SURVEY_PROTOCOL, Nothing).by(Part::Survey)
            }

            // Operation of the cluster and of one node.
            Request::DiscardLog | Request::TransferLeader { .. } => {
                row(Operate, FIRST_PROTOCOL, Cluster)
            }
            Request::ChangeMembers { dry_run: true, .. } => {
                row(Operate, FIRST_PROTOCOL, ClusterState)
            }
            Request::ChangeMembers { dry_run: false, .. } => {
                row(Operate, FIRST_PROTOCOL, ClusterState).changing()
            }
            Request::RelayMemberChange { .. } => {
                row(Operate, RELAY_PROTOCOL, ClusterState).changing()
            }
            Request::FindMembers { .. } => row(Operate, FIND_PROTOCOL, Nothing),
            Request::HasMet { .. } => row(Operate, SEEN_PROTOCOL, Nothing).by(Part::Survey),
            Request::Scrub => row(Operate, FIRST_PROTOCOL, Nothing).counted(Kind::Long),
            Request::Control(NodeOrder::Drain | NodeOrder::Undrain) => {
                row(Operate, CONTROL_PROTOCOL, Nothing).changing()
            }
            Request::Control(NodeOrder::Reload | NodeOrder::LogLevel { .. } | NodeOrder::Stop) => {
                row(Operate, CONTROL_PROTOCOL, Nothing)
                    .by(Part::Owner)
                    .changing()
            }

            // Rights.
            Request::Rights { consistency, .. } => {
                row(ManageRights, RIGHTS_PROTOCOL, state(*consistency))
            }
            Request::OwnRights { consistency, .. } => {
                row(Status, RIGHTS_PROTOCOL, state(*consistency))
            }

            // Certificates.
            Request::Certificate => Row::certificates(Status, CERTIFICATE_PROTOCOL),
            Request::DenyList => Row::certificates(Operate, CONTROL_PROTOCOL),
            Request::HasSeen { .. } => Row::certificates(Operate, SEEN_PROTOCOL),
            Request::PrepareRenewal { .. } => Row::certificates(Operate, NEW_KEY_PROTOCOL),
            Request::RenewCertificate { .. } => {
                Row::certificates(Operate, CERTIFICATE_PROTOCOL).changing()
            }
            Request::Deny { .. } => Row::certificates(Operate, DENY_PROTOCOL).changing(),
            Request::Allow { .. } => Row::certificates(Operate, RIGHTS_PROTOCOL).changing(),
            Request::SeenClients => Row::certificates(Operate, RIGHTS_PROTOCOL),
            Request::Trust(_) => Row::certificates(Operate, CONTROL_PROTOCOL).changing(),
            Request::TrustOnly { .. } => Row::certificates(Operate, RIGHTS_PROTOCOL).changing(),
        }
    }
}

impl<'a> Row<'a> {
    /// A request without keys that changes nothing, and that the driver answers promptly.
    fn new(operation: Operation, protocol: u16, needs: Needs) -> Row<'a> {
        Row {
            access: Access::new(operation, None),
            protocol,
            needs,
            part: Part::Driver,
            kind: Kind::Other,
            changes_something: false,
        }
    }

    fn write(command: &'a [u8]) -> Row<'a> {
        // A command begins with its version.
        let protocol = match command.first() >= Some(&HISTORY_VERSION) {
            true => HISTORY_PROTOCOL,
            false => FIRST_PROTOCOL,
        };
        Row {
            access: Access::new(Operation::Write, None),
            protocol,
            needs: Needs::ClusterState,
            part: Part::Driver,
            kind: Kind::Write,
            changes_something: true,
        }
    }

    fn certificates(operation: Operation, protocol: u16) -> Row<'a> {
        Row::new(operation, protocol, Needs::Nothing).by(Part::Certificates)
    }

    fn reading(self, range: &'a KeyRange) -> Row<'a> {
        let access = Access::new(self.access.operation, Some(range));
        Row { access, ..self }
    }

    fn by(self, part: Part) -> Row<'a> {
        Row { part, ..self }
    }

    fn counted(self, kind: Kind) -> Row<'a> {
        Row { kind, ..self }
    }

    fn changing(self) -> Row<'a> {
        Row {
            changes_something: true,
            ..self
        }
    }
}

fn state(consistency: Consistency) -> Needs {
    match consistency {
        Consistency::Linearizable => Needs::ClusterState,
        Consistency::Local => Needs::OwnState,
    }
}
