//! Messages about the addresses of members. See [`addresses`](crate::peers::addresses).

use serde::{Deserialize, Serialize};

/// The maximum number of members in one message; further ones are left out.
pub(super) const FOUND_CEILING: usize = 256;

/// An address where a member was reached. It is only a hint: the certificate proves the identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundAt {
    /// Id of the member.
    pub member: u64,
    /// Host and port.
    pub address: String,
    /// The address in the member table, if the member no longer answers there. This is sent to the
    /// member itself. If the member confirms it, it tells all others, and the table is changed.
    pub moved_from: Option<String>,
}
