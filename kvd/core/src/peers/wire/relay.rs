//! Changes of the members that a follower passes on to the leader.

use kvd_api::auth::Principal;
use kvd_api::protocol::MemberRequest;
use serde::{Deserialize, Serialize};

/// The request of a client of another node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayedChange {
    /// A number that the sender has chosen, and by which it recognises the answer.
    pub request: u64,
    /// The client, as the sender has authenticated it.
    pub principal: Principal,
    /// The change.
    pub change: MemberRequest,
    /// How long the client waits for the answer.
    pub timeout_ms: u32,
}
