//! What members report to each other when the HTTP endpoint of one of them shows the whole cluster.

use kvd_api::bounded::vec_at_most;
use kvd_api::protocol::{Concern, MEMBERS_CEILING};
use kvd_api::status::NodeStatus;
use serde::{Deserialize, Serialize};

/// What a member reports of itself, and the problems that it sees with others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// Its status.
    pub status: NodeStatus,
    /// Problems of this member, and of others.
    #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
    pub concerns: Vec<Concern>,
    /// What is worth knowing although the member is well, such as the expiry of a certificate.
    #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
    pub notes: Vec<Concern>,
}
