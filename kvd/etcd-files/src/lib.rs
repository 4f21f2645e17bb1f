//! etcd's files: [`Database`] reads the data, [`Log`] tells whether that is all, and [`Export`] writes
//! a snapshot. See `docs/dev/design/032`.

#![forbid(unsafe_code)]

mod bolt;
mod database;
mod export;
mod log;
pub mod permission;
mod rights;
mod schema;
#[cfg(test)]
mod tests;

pub use bolt::read::Source;
pub use database::Database;
pub use export::{Export, key_value};
pub use log::{Founders, Log};

/// Why a file of etcd cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// It cannot be read.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// It is cut, or contradicts itself.
    #[error("the file of etcd is damaged: {0}")]
    Damaged(String),
    /// It has something that kvd cannot hold.
    #[error("{0}")]
    Unsupported(String),
    /// Its data exceeds this many bytes of memory.
    #[error("the data of etcd needs more memory than the {} MiB that the budget leaves for data", .0 >> 20)]
    Memory(u64),
}

type Result<T> = std::result::Result<T, Error>;

impl From<prost::DecodeError> for Error {
    fn from(error: prost::DecodeError) -> Error {
        damaged(error)
    }
}

fn damaged(what: impl ToString) -> Error {
    Error::Damaged(what.to_string())
}

fn require(holds: bool, otherwise: &str) -> Result<()> {
    holds.then_some(()).ok_or_else(|| damaged(otherwise))
}
