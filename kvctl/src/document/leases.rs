//! What the commands for leases and elections print.

use kvd_client::text::documents::Text;
use schemars::JsonSchema;
use serde::Serialize;

/// A new lease.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LeaseGranted {
    /// The id of the lease.
    pub(crate) id: u64,
    /// The id as a string, for readers whose numbers are exact only up to 2^53.
    pub(crate) text: String,
}

/// A lease was renewed, with `--once`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LeaseRenewed {
    /// The id of the lease.
    pub(crate) id: u64,
    /// How long it lasts from here on, in milliseconds.
    pub(crate) ttl_ms: u64,
}

/// A lease was revoked.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LeaseRevoked {
    /// The id of the lease.
    pub(crate) id: u64,
    /// How many keys are deleted with it.
    pub(crate) deleted: u64,
    /// Only with `--dry-run`, and then true: nothing was changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub(crate) dry_run: Option<bool>,
}

/// Leases were revoked, with `--without-keys`.
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct LeasesRevoked {
    /// How many leases.
    pub(crate) revoked: u64,
    /// How many keys are deleted, because they were added just before their lease was revoked.
    pub(crate) deleted: u64,
    /// Only with `--dry-run`, and then true: nothing was changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub(crate) dry_run: Option<bool>,
}

/// Leases.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LeaseList {
    /// The leases, by ascending id.
    pub(crate) leases: Vec<Lease>,
}

/// A lease.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Lease {
    /// The id of the lease.
    pub(crate) id: u64,
    /// The id as a string, for readers whose numbers are exact only up to 2^53.
    pub(crate) text: String,
    /// Its time to live, in milliseconds.
    pub(crate) ttl_ms: u64,
    /// The time until it expires unless it is renewed, in milliseconds.
    pub(crate) left_ms: u64,
    /// How many keys belong to it.
    pub(crate) keys: u64,
}

/// This client has won the election.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Elected {
    /// The name of the election.
    pub(crate) leads: String,
    /// The fencing number, which is greater for each later winner.
    pub(crate) fence: u64,
}

/// Who leads, with `--show`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Winner {
    /// The value that the winner announces.
    pub(crate) value: Text,
    /// The fencing number, which is greater for each later winner.
    pub(crate) fence: u64,
}
