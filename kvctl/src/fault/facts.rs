//! Gives errors their stable names and their facts, for scripts.

use kvd_api::protocol::Refusal;
use kvd_client::client::{Evidence, Finding};

use crate::document::failure::{Asked, AskedNode, ErrorKind};
use crate::exit::ExitCode;

/// The kind of an error of which only the exit code is known.
impl From<ExitCode> for ErrorKind {
    fn from(code: ExitCode) -> ErrorKind {
        match code {
            ExitCode::No => ErrorKind::No,
            ExitCode::Usage => ErrorKind::Usage,
            ExitCode::Unreachable => ErrorKind::Unreachable,
            ExitCode::NoQuorum => ErrorKind::NoQuorum,
            ExitCode::Unknown => ErrorKind::OutcomeUnknown,
            ExitCode::NotAuthorised => ErrorKind::NotAuthorised,
            ExitCode::Refused => ErrorKind::Refused,
            // Signals have the codes that shells show for them.
            ExitCode::Cancelled | ExitCode::ReaderGone | ExitCode::Command(_) => {
                ErrorKind::Interrupted
            }
            ExitCode::Done | ExitCode::Internal => ErrorKind::Internal,
        }
    }
}

impl From<&Refusal> for ErrorKind {
    fn from(refusal: &Refusal) -> ErrorKind {
        match refusal.clone() {
            Refusal::TooLarge { what, bytes, limit } => ErrorKind::TooLarge {
                what,
                size: bytes,
                limit,
            },
            Refusal::Overloaded { what, limit } => ErrorKind::Overloaded { what, limit },
            Refusal::NoSpace => ErrorKind::NoSpace,
            Refusal::NotAuthorised { .. } => ErrorKind::NotAuthorised,
            Refusal::SequenceReused => ErrorKind::RequestIdReused,
            Refusal::Unsupported | Refusal::OlderMembers { .. } => ErrorKind::Unsupported,
            Refusal::MembersBusy { .. } => ErrorKind::MembersBusy,
            Refusal::QuorumAtRisk {
                reachable, quorum, ..
            } => ErrorKind::QuorumAtRisk { reachable, quorum },
            Refusal::NoSuchLease { id } => ErrorKind::NoSuchLease { id },
            Refusal::NoSuchRevision {
                asked,
                oldest,
                newest,
            } => ErrorKind::NoSuchRevision {
                revision: asked,
                oldest: Some(oldest),
                newest,
            },
            _ => ErrorKind::Refused,
        }
    }
}

impl From<&Evidence> for Asked {
    fn from(evidence: &Evidence) -> Asked {
        let node = |finding: &Finding| AskedNode {
            name: finding.node.clone(),
            address: finding.endpoint.clone(),
            answered: finding.found.is_answer(),
            text: finding.found.to_string(),
        };
        Asked {
            nodes: evidence.findings.iter().map(node).collect(),
            waited_ms: u64::try_from(evidence.waited.as_millis()).unwrap_or(u64::MAX),
            voters: evidence.voters,
            quorum: evidence.quorum(),
            reachable: evidence.answered(),
        }
    }
}
