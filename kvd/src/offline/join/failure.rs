//! Maps the errors of a join to exit codes.

use super::JoinError;
use crate::exit::{ExitCode, Failure};

impl From<JoinError> for Failure {
    fn from(error: JoinError) -> Self {
        let plain = |code| Failure::new(code, &error);
        match error {
            JoinError::Bundle(error) => error.into(),
            JoinError::Credentials(error) => error.into(),
            JoinError::OtherNode { .. } => plain(ExitCode::Configuration),
            JoinError::Identity(error) => error.into(),
            JoinError::Create(error) => error.into(),
            JoinError::ForeignLog { ref dir } => plain(ExitCode::NoIdentity).in_file(dir),
            JoinError::Open(error) => error.into(),
            JoinError::State(ref error) => Failure {
                what: plain(ExitCode::Clean).what,
                ..error.into()
            },
            JoinError::Config(error) => error.into(),
            JoinError::Io {
                ref file,
                ref source,
            } => Failure::storage(file, source),
        }
    }
}
