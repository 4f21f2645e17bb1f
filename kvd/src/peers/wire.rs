//! The encoding of messages between nodes, and the client protocol of [`kvd_api`].
//!
//! Pure code: it turns a frame into a value or a typed error. `raft-net` splits streams into
//! frames.

#![warn(clippy::wildcard_enum_match_arm)]

#[cfg(feature = "node")]
pub mod addresses;
#[cfg(feature = "node")]
pub mod lineage;
#[cfg(feature = "node")]
pub mod memory;
#[cfg(feature = "node")]
pub mod peer;
#[cfg(feature = "node")]
pub mod records;
#[cfg(feature = "node")]
pub mod relay;
#[cfg(feature = "node")]
pub mod report;
#[cfg(feature = "node")]
pub(crate) mod standing;

pub use kvd_api::{DecodeError, status};

/// The client protocol: [`kvd_api::protocol`].
pub mod client {
    pub use kvd_api::protocol::*;

    // An alias with `type` would not let programs import the variants of an enum.
    /// The old name of [`MemberRequest`].
    pub use kvd_api::protocol::MemberRequest as MemberChange;
}
