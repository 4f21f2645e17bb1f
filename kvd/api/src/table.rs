//! The table of requests: all that nodes and clients must know about a request before they run it.
//!
//! [`Request::row`] has no default, so a new request does not compile until it has a row.

use crate::access::{Access, Need};
use crate::auth::Operation;
use crate::command::KeyRange;
use crate::control::NodeOrder;
use crate::feature::Feature;
use crate::protocol::{Consistency, ReadSource, Request};

#[cfg(test)]
mod tests;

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
    /// The tunnels to other members.
    Tunnels,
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
            Request::OpenSession { .. } => row(Write, Feature::BASE, ClusterState),
            Request::Write { command, .. } => Row::write(command),
            Request::KeepLease { id, .. } => Row {
                access: Access::of(Need::UseLease(*id)),
                ..row(Write, Feature::HISTORY, ClusterState)
            },

            // Reads. Further pages and pieces come from a view of an earlier state.
            Request::Read {
                consistency, query, ..
            } => row(Read, Feature::BASE, state(*consistency))
                .reading(&query.range)
                .counted(Kind::Read),
            Request::ReadAt {
                consistency, query, ..
            } => row(Read, Feature::HISTORY, state(*consistency))
                .reading(&query.range)
                .counted(Kind::Read),
            Request::Scan {
                consistency, query, ..
            } => row(Read, Feature::VIEWS, state(*consistency))
                .reading(&query.range)
                .counted(Kind::Read),
            Request::ScanOn { query } => row(Read, Feature::VIEWS, Nothing)
                .reading(&query.range)
                .counted(Kind::Read),
            Request::ReadWithLeases {
                source,
                consistency,
                query,
                ..
            } => {
                let needs = if *source == ReadSource::NextPage {
                    Nothing
                } else {
                    state(*consistency)
                };
                row(Read, Feature::KEY_LEASES, needs)
                    .reading(&query.range)
                    .counted(Kind::Read)
            }
            Request::Ask { consistency, .. } => row(Read, Feature::BASE, state(*consistency))
                .reading(&KeyRange::All)
                .counted(Kind::Read),
            Request::AwaitMachine { .. } => {
                row(Read, Feature::MACHINE_VERSIONS, ClusterState).reading(&KeyRange::All)
            }
            Request::Watch { query, .. } => row(Read, Feature::HISTORY, ClusterState)
                .reading(&query.range)
                .counted(Kind::Long),
            Request::WatchAuthors { query, .. } => row(Read, Feature::AUTHORS, ClusterState)
                .reading(&query.range)
                .counted(Kind::Long),
            // The answer has only the leases that the caller may see.
            Request::Leases { .. } => row(Read, Feature::HISTORY, ClusterState),
            Request::HistoryLimits { .. } => row(Read, Feature::ETCD, ClusterState),
            Request::Reach { consistency, .. } => row(Status, Feature::UNDO, state(*consistency)),
            // Without a range, the rights are decided for each key of the answer.
            Request::Former { query, .. } => Row {
                access: Access::new(Read, query.range.as_ref()),
                ..row(Read, Feature::UNDO, ClusterState).counted(Kind::Read)
            },
            Request::Latest { .. } => row(Read, Feature::UNDO, ClusterState).counted(Kind::Read),
            Request::Backup { consistency, .. } => row(BackUp, Feature::VIEWS, state(*consistency))
                .reading(&KeyRange::All)
                .counted(Kind::Long),
            Request::BackupOn => row(BackUp, Feature::VIEWS, Nothing)
                .reading(&KeyRange::All)
                .counted(Kind::Long),

            // Reports.
            Request::Hello { .. } | Request::Status | Request::Members | Request::Health => {
                row(Status, Feature::BASE, Nothing)
            }
            Request::MemberTable => row(Status, Feature::BASE, ClusterState),
            Request::Concerns => row(Status, Feature::EVENTS, Nothing),
            Request::Memory => row(Status, Feature::ACCOUNT, Nothing),
            Request::LeaseLimit => row(Status, Feature::LEASE_LIMIT, Nothing),
            Request::HoldsUsers => row(Status, Feature::VERSION_10, Nothing),
            Request::Patience { .. } => row(Status, Feature::PATIENCE, Nothing),
            Request::TcpLinks => row(Status, Feature::CARRIERS, Nothing).by(Part::Survey),
            Request::Settings => row(Status, Feature::SHARED_SETTINGS, Nothing).by(Part::Survey),
            Request::Line => row(Status, Feature::CALLS, Nothing),
            Request::Events { .. } => row(Status, Feature::EVENTS, Nothing).by(Part::Events),
            // The other member decides the rights for each request in the tunnel.
            Request::Tunnel { .. } => row(Status, Feature::TUNNELS, Nothing).by(Part::Tunnels),
            Request::Vitals | Request::Survey => {
                row(Status, Feature::SURVEY, Nothing).by(Part::Survey)
            }

            // Operation of the cluster and of one node.
            Request::DiscardLog | Request::TransferLeader { .. } => {
                row(Operate, Feature::BASE, Cluster)
            }
            Request::ChangeMembers { dry_run: true, .. } => {
                row(Operate, Feature::BASE, ClusterState)
            }
            Request::ChangeMembers { dry_run: false, .. } => {
                row(Operate, Feature::BASE, ClusterState).changing()
            }
            Request::RelayMemberChange { .. } => {
                row(Operate, Feature::RELAY, ClusterState).changing()
            }
            Request::FindMembers { .. } => row(Operate, Feature::LINEAGE, Nothing),
            Request::HasMet { .. } => row(Operate, Feature::SURVEY, Nothing).by(Part::Survey),
            Request::Scrub => row(Operate, Feature::BASE, Nothing).counted(Kind::Long),
            Request::Control(NodeOrder::Drain | NodeOrder::Undrain) => {
                row(Operate, Feature::CONTROL, Nothing).changing()
            }
            Request::Control(NodeOrder::Reload | NodeOrder::LogLevel { .. } | NodeOrder::Stop) => {
                row(Operate, Feature::CONTROL, Nothing)
                    .by(Part::Owner)
                    .changing()
            }

            // Rights.
            Request::Rights { consistency, .. } => {
                row(ManageRights, Feature::RIGHTS, state(*consistency))
            }
            Request::Guard { consistency, .. } => {
                row(ManageRights, Feature::GUARD, state(*consistency))
            }
            Request::Imports { consistency, .. } => {
                row(Operate, Feature::NOTES, state(*consistency))
            }
            Request::Authored {
                consistency, key, ..
            } => row(Read, Feature::GUARD, state(*consistency)).reading(key),
            Request::OwnRights { consistency, .. } => {
                row(Status, Feature::RIGHTS, state(*consistency))
            }

            // Certificates.
            Request::Certificate => Row::certificates(Status, Feature::RENEWAL),
            Request::DenyList => Row::certificates(Operate, Feature::CONTROL),
            Request::HasSeen { .. } => Row::certificates(Operate, Feature::RIGHTS),
            Request::PrepareRenewal { .. } => Row::certificates(Operate, Feature::RIGHTS),
            Request::RenewCertificate { .. } => {
                Row::certificates(Operate, Feature::RENEWAL).changing()
            }
            Request::Deny { .. } => Row::certificates(Operate, Feature::DENY).changing(),
            Request::Allow { .. } => Row::certificates(Operate, Feature::RIGHTS).changing(),
            Request::SeenClients => Row::certificates(Operate, Feature::RIGHTS),
            Request::Callers { .. } => Row::certificates(Operate, Feature::GUARD),
            Request::Trust(_) => Row::certificates(Operate, Feature::CONTROL).changing(),
            Request::TrustOnly { .. } => Row::certificates(Operate, Feature::RIGHTS).changing(),
        }
    }
}

impl<'a> Row<'a> {
    /// A request without keys that changes nothing, and that the driver answers promptly.
    fn new(operation: Operation, feature: Feature, needs: Needs) -> Row<'a> {
        Row {
            access: Access::new(operation, None),
            protocol: feature.client,
            needs,
            part: Part::Driver,
            kind: Kind::Other,
            changes_something: false,
        }
    }

    fn write(command: &'a [u8]) -> Row<'a> {
        // A command begins with its version. From this protocol on, a node refuses a version that
        // it does not know by name.
        let feature = if command.first() >= Some(&Feature::HISTORY.command) {
            Feature::HISTORY
        } else {
            Feature::BASE
        };
        let row = Row::new(Operation::Write, feature, Needs::ClusterState);
        row.counted(Kind::Write).changing()
    }

    fn certificates(operation: Operation, feature: Feature) -> Row<'a> {
        Row::new(operation, feature, Needs::Nothing).by(Part::Certificates)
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
