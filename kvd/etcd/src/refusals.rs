//! Turns the refusals of kvd into those of etcd.
//!
//! Libraries repeat a read at another node if the code is `Unavailable`, and nothing else. So every
//! refusal that another node may lift has that code.

use kvd_api::command::OpResult;
use kvd_api::protocol::{Refusal, Response};
use kvd_etcd_proto::Error;
use kvd_store::history::NotKept;
use tonic::Status;

pub(crate) fn of_refusal(refusal: Refusal) -> Status {
    let error = match refusal {
        // The cluster has a leader, but no room for a renewal.
        Refusal::NoQuorum { reachable: 0, .. } => return Status::unavailable(own(&refusal)),
        Refusal::NotLeader { .. } | Refusal::NoLeader { .. } | Refusal::NoQuorum { .. } => {
            Error::NoLeader
        }
        Refusal::OutcomeUnknown { .. }
        | Refusal::SessionExpired
        | Refusal::SequenceGap
        | Refusal::SequenceDone => Error::Timeout,
        Refusal::Stopping => Error::Stopped,
        Refusal::Overloaded { .. } => Error::TooManyRequests,
        Refusal::TooLarge { what, .. } if what == "transaction" => Error::TooManyOps,
        Refusal::TooLarge { .. } => Error::RequestTooLarge,
        Refusal::NoSpace => Error::NoSpace,
        Refusal::NotAuthorised { .. } => Error::PermissionDenied,
        Refusal::NoSuchLease { .. } => Error::LeaseNotFound,
        Refusal::MembersBusy { .. } => Error::Unhealthy,
        Refusal::QuorumAtRisk { .. } => Error::NotEnoughStartedMembers,
        // etcd has nothing like these, so they keep their own text.
        Refusal::MembersRefused { .. } => return Status::failed_precondition(own(&refusal)),
        Refusal::BadRequest { .. } => return Status::invalid_argument(own(&refusal)),
        _ => return Status::unavailable(own(&refusal)),
    };
    error.into()
}

/// The status for an answer of the node that is not the expected one.
pub(crate) fn of_response(response: Response) -> Status {
    match response {
        Response::Refused(refusal) => of_refusal(refusal),
        _ => unexpected(),
    }
}

/// The status for the result of a command that was undone.
pub(crate) fn of_result(result: &OpResult) -> Status {
    let error = match result {
        OpResult::NoSuchLease { .. } => Error::LeaseNotFound,
        OpResult::LeaseExists { .. } => Error::LeaseExists,
        OpResult::TooManyLeases { .. } => Error::TooManyRequests,
        OpResult::WrittenTwice { .. } => Error::DuplicateKey,
        OpResult::NoSuchKey => Error::KeyNotFound,
        OpResult::Compacted => Error::Compacted,
        OpResult::FutureRevision => Error::FutureRevision,
        OpResult::TooManyCompared { .. } => Error::TooManyOps,
        OpResult::WriteRefused { why } => return Status::failed_precondition(own(why)),
        _ => return unexpected(),
    };
    error.into()
}

/// The status for a revision that a view was checked to have. A write has taken effect, and the
/// state that it has seen was compacted at once.
pub(crate) fn of_lost_revision(_: NotKept) -> Status {
    Error::Timeout.into()
}

pub(crate) fn unexpected() -> Status {
    Status::internal(own(&"the answer of the node does not fit the request"))
}

fn own(why: &impl std::fmt::Display) -> String {
    format!("kvd: {why}")
}
