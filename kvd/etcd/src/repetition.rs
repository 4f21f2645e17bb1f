//! Chooses a status by what clients do when they get it. See `docs/dev/design/027`.

use kvd_etcd_proto::Error;
use tonic::{Code, Status};

use crate::refusals::own;
use crate::wire::Encoding;

/// The only text after which the Go client repeats every call.
const GO_ELSEWHERE: &str = "there is no connection available";

/// Whether a client may repeat a call that has one answer.
#[derive(Clone, Copy)]
pub(crate) enum Repetition {
    Harmless,
    /// The call may have written.
    Harmful,
}

impl Repetition {
    /// The status to send for a failure.
    pub(crate) fn status(self, encoding: Encoding, status: Status) -> Status {
        let error = Error::of(&status);
        let is_repeated = matches!(
            status.code(),
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled
        ) || asks_for_login(&status);
        match (self, encoding) {
            (Repetition::Harmful, Encoding::Protobuf) if is_repeated => {
                Status::unknown(Error::Timeout.text())
            }
            (Repetition::Harmful, Encoding::Json) if is_repeated => Error::Timeout.into(),
            (Repetition::Harmless, Encoding::Protobuf) if error == Some(Error::Stopped) => {
                Status::unavailable(GO_ELSEWHERE)
            }
            _ => status,
        }
    }
}

pub(crate) fn asks_for_login(status: &Status) -> bool {
    matches!(
        Error::of(status),
        Some(Error::InvalidAuthToken | Error::UserEmpty)
    )
}

/// The status for passing trouble of a watch or a login. With etcd's own, clients give a watch up.
pub(crate) fn passing(status: Status) -> Status {
    match Error::of(&status) {
        Some(Error::NoLeader | Error::Timeout | Error::TooManyRequests) => {
            Status::unavailable(own(&status.message().trim_start_matches("etcdserver: ")))
        }
        _ => status,
    }
}
