//! The result of a command, in a form in which that of a put needs no allocation.

use kvd_api::command::{CommandResult, OpResult};
use serde::{Deserialize, Serialize, Serializer};

/// A [`CommandResult`]. It has the same encoding.
#[derive(Debug, Clone, Deserialize)]
#[serde(from = "CommandResult")]
pub(crate) enum Outcome {
    /// One key was set, and no previous value is returned.
    Put {
        revision: u64,
        version: u64,
    },
    Other(CommandResult),
}

impl Outcome {
    /// Passes the fields of the result to `look`: `revision`, `succeeded` and `results`.
    pub(crate) fn with_fields<T>(&self, look: impl FnOnce(u64, bool, &[OpResult]) -> T) -> T {
        match self {
            Outcome::Put { revision, version } => look(*revision, true, &[put_result(*version)]),
            Outcome::Other(result) => look(result.revision, result.succeeded, &result.results),
        }
    }

    pub(crate) fn into_result(self) -> CommandResult {
        match self {
            Outcome::Put { revision, version } => CommandResult {
                revision,
                succeeded: true,
                results: vec![put_result(version)],
            },
            Outcome::Other(result) => result,
        }
    }
}

fn put_result(version: u64) -> OpResult {
    OpResult::Put {
        version,
        previous: None,
    }
}

impl From<CommandResult> for Outcome {
    fn from(result: CommandResult) -> Outcome {
        let revision = result.revision;
        match result.results[..] {
            [
                OpResult::Put {
                    version,
                    previous: None,
                },
            ] if result.succeeded => Outcome::Put { revision, version },
            _ => Outcome::Other(result),
        }
    }
}

impl Serialize for Outcome {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Postcard encodes a struct as the tuple of its fields.
        self.with_fields(|revision, succeeded, results| {
            (revision, succeeded, results).serialize(serializer)
        })
    }
}
