//! Defines the exit codes of `kvctl`.

use kvd_client::client::ClientError;

/// Exit code of `kvctl`. Scripts rely on the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExitCode {
    /// Done, found, serving.
    Done,
    /// The answer is no: absent, comparison failed, unavailable.
    No,
    /// The command line is wrong.
    Usage,
    /// No node could be reached.
    Unreachable,
    /// No leader or quorum within the timeout; nothing was written.
    NoQuorum,
    /// The outcome is unknown: the write may have taken effect.
    Unknown,
    /// Not authorised.
    NotAuthorised,
    /// Refused: too large, overloaded, no space.
    Refused,
    /// A bug, or this machine failed (a file that cannot be written).
    Internal,
    /// Ctrl-C, as shells show it.
    Cancelled,
    /// The reader of standard output closed it early. Shells show the same code for a program that
    /// SIGPIPE ended.
    ReaderGone,
    /// That of the command which `kvctl lock` or `kvctl shell` has run.
    Command(u8),
}

impl ExitCode {
    pub(crate) fn number(self) -> u8 {
        match self {
            ExitCode::Done => 0,
            ExitCode::No => 1,
            ExitCode::Usage => 2,
            ExitCode::Unreachable => 3,
            ExitCode::NoQuorum => 4,
            ExitCode::Unknown => 5,
            ExitCode::NotAuthorised => 6,
            ExitCode::Refused => 7,
            ExitCode::Internal => 70,
            ExitCode::Cancelled => 130,
            ExitCode::ReaderGone => 141,
            ExitCode::Command(code) => code,
        }
    }
}

impl From<ExitCode> for std::process::ExitCode {
    fn from(code: ExitCode) -> Self {
        code.number().into()
    }
}

impl From<&ClientError> for ExitCode {
    fn from(error: &ClientError) -> Self {
        match error {
            ClientError::Unreachable(_) => ExitCode::Unreachable,
            ClientError::NoQuorum { .. } => ExitCode::NoQuorum,
            ClientError::Unknown { .. } => ExitCode::Unknown,
            ClientError::NotAuthorised { .. } => ExitCode::NotAuthorised,
            ClientError::Refused(_) | ClientError::Interrupted { .. } => ExitCode::Refused,
            _ => ExitCode::Internal,
        }
    }
}

#[cfg(test)]
mod tests {
    use kvd_api::protocol::Refusal;
    use kvd_client::client::Evidence;

    use super::*;

    #[test]
    fn every_error_of_the_client_has_its_documented_exit_code() {
        let evidence = Evidence::default();
        let table = [
            (ClientError::Unreachable(evidence.clone()), 3),
            (
                ClientError::NoQuorum {
                    detail: String::new(),
                    evidence: evidence.clone(),
                },
                4,
            ),
            (
                ClientError::Unknown {
                    why: String::new(),
                    evidence: evidence.clone(),
                },
                5,
            ),
            (
                ClientError::NotAuthorised {
                    why: String::new(),
                    evidence,
                },
                6,
            ),
            (ClientError::Refused(Refusal::NoSpace), 7),
            (ClientError::Closed, 70),
        ];
        for (error, code) in table {
            assert_eq!(ExitCode::from(&error).number(), code, "{error}");
        }
    }

    #[test]
    fn the_other_exit_codes_are_the_documented_numbers() {
        assert_eq!(
            [
                ExitCode::Done.number(),
                ExitCode::No.number(),
                ExitCode::Usage.number(),
                ExitCode::Cancelled.number(),
                ExitCode::ReaderGone.number(),
            ],
            [0, 1, 2, 130, 141]
        );
    }
}
