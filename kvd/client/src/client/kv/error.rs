//! The error of the everyday calls.

use std::{fmt, io};

use bytes::Bytes;
use raft_net::CredentialError;

use crate::client::ClientError;
use crate::contexts::ContextError;

/// Why a call of [`Kv`](super::Kv) failed.
///
/// `Debug` prints the same sentence as `Display`, so `main` can return the error.
///
/// ```no_run
/// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
/// match kv.increment("orders", 1).await {
///     Ok(number) => println!("order {number}"),
///     Err(error) if error.is_outcome_unknown() => println!("a number may have been used"),
///     Err(error) => return Err(error),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The cluster did not answer, or refused the request.
    #[error("{0:?}")]
    Client(ClientError),
    /// The context cannot be used.
    #[error("{0:?}")]
    Context(ContextError),
    /// The certificate cannot be used.
    #[error(transparent)]
    Credentials(#[from] CredentialError),
    /// A key or its value does not have the form that the call needs. Nothing was written.
    #[error("key {}: {why}", .key.escape_ascii())]
    Data {
        /// The key.
        key: Bytes,
        /// What is wrong.
        why: String,
    },
    /// The prefix to delete is empty. Nothing was deleted.
    #[error("an empty prefix would delete all keys; nothing was deleted")]
    EmptyPrefix,
    /// The name of a lock or an election is empty.
    #[error("the name of a lock or an election needs at least one character")]
    EmptyName,
    /// The options name no node.
    #[error("there is no node to connect to; set `ClientOptions::endpoints`")]
    NoEndpoints,
    /// The client was created outside of a tokio runtime.
    #[error("`Kv` needs a tokio runtime; a program without one can use `blocking::Kv`")]
    NoRuntime,
    /// The system refused the thread or the runtime of a blocking client.
    #[error("the thread of the client cannot be started: {0}")]
    Thread(io::Error),
}

impl Error {
    /// Whether the write may have taken effect, or may still do so. After any other error it has
    /// not.
    #[must_use]
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(self, Error::Client(ClientError::Unknown { .. }))
    }

    pub(super) fn data(key: impl AsRef<[u8]>, why: impl Into<String>) -> Error {
        Error::Data {
            key: super::owned(key),
            why: why.into(),
        }
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

// `#[from]` would make these two the source, and a report would print their text twice.
impl From<ClientError> for Error {
    fn from(error: ClientError) -> Error {
        Error::Client(error)
    }
}

impl From<ContextError> for Error {
    fn from(error: ContextError) -> Error {
        Error::Context(error)
    }
}
