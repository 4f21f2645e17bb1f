//! Translates the refusals of the store to those that clients get.

use kvd_api::cause::Limit;
use kvd_api::protocol::Refusal;

use super::{ApplyRefusal, MachineRefusal};

impl From<ApplyRefusal> for Refusal {
    fn from(refusal: ApplyRefusal) -> Refusal {
        match refusal {
            ApplyRefusal::NewerVersion { .. } => Refusal::Unsupported,
            ApplyRefusal::Malformed
            | ApplyRefusal::UnreadableCommand { .. }
            | ApplyRefusal::MachinePanicked { .. } => Refusal::BadRequest {
                why: refusal.to_string(),
            },
            ApplyRefusal::NoMachine {
                machine,
                version,
                known,
            } => Refusal::NoMachine {
                machine,
                version,
                known,
            },
            ApplyRefusal::CommandCrc { .. } => Refusal::CommandCorrupt,
            ApplyRefusal::NotAuthorised => Refusal::NotAuthorised {
                why: "this principal may not write".into(),
            },
            ApplyRefusal::Forbidden { why } => Refusal::NotAuthorised { why },
            ApplyRefusal::Limit(error) => error.into(),
            ApplyRefusal::SessionExpired => Refusal::SessionExpired,
            ApplyRefusal::SequenceGap { .. } => Refusal::SequenceGap,
            ApplyRefusal::SequenceReused { .. } => Refusal::SequenceReused,
            ApplyRefusal::SequenceDone { .. } => Refusal::SequenceDone,
            ApplyRefusal::SessionFull { limit } => Limit::SessionResults.overloaded(limit),
            ApplyRefusal::SessionsFull { limit } => Refusal::sessions_full(limit),
            ApplyRefusal::Members(refusal) => Refusal::MembersRefused {
                why: refusal.to_string(),
            },
        }
    }
}

impl From<MachineRefusal> for Refusal {
    fn from(refusal: MachineRefusal) -> Refusal {
        match refusal {
            MachineRefusal::Unknown {
                machine,
                version,
                known,
            } => Refusal::NoMachine {
                machine,
                version,
                known,
            },
            MachineRefusal::NoVersion | MachineRefusal::Malformed { .. } => Refusal::BadRequest {
                why: refusal.to_string(),
            },
            MachineRefusal::ReplyTooLarge { bytes, limit } => Limit::Reply.too_large(bytes, limit),
        }
    }
}
