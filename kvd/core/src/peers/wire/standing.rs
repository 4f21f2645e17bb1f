//! What a node tells any other node of its cluster, also one that is no member of its line.
//!
//! It travels as a question of `raft-net` and as its answer, so it needs no link and proves no
//! start. A running node asks with its own standing; `kvd recover` asks with none.

use bytes::Bytes;
use kvd_api::bounded::vec_at_most;
use kvd_api::protocol::{MEMBERS_CEILING, MemberAddress};
use kvd_api::{DecodeError, codec};
use raft_core::quorum_size;
use serde::{Deserialize, Serialize};

use crate::peers::lineage::{Incarnation, Line};

/// Version of the encoding.
const STANDING_VERSION: u8 = 1;

/// Where a node stands.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    /// Its present start.
    pub start: Incarnation,
    /// Its line; `None` until it belongs to a founded cluster.
    pub line: Option<Line>,
    /// Whether a quorum has just confirmed its leader, or had when it halted.
    pub has_leader: bool,
    /// Whether it has stopped serving because it met another line.
    pub is_halted: bool,
    /// Whether the start of the node that asked is a second directory of its member.
    pub calls_copy: bool,
    /// The index of its last committed entry.
    pub commit: u64,
    /// Its voters; two sets while the members change.
    #[serde(deserialize_with = "vec_at_most::<_, _, 2>")]
    pub voters: Vec<Vec<u64>>,
    /// The members that it knows.
    #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
    pub members: Vec<MemberAddress>,
}

impl Standing {
    /// Whether these nodes are a majority of its voters.
    pub fn is_quorum(&self, is_present: impl Fn(u64) -> bool) -> bool {
        let is_majority = |voters: &Vec<u64>| {
            voters.iter().filter(|id| is_present(**id)).count() >= quorum_size(voters.len())
        };
        !self.voters.is_empty() && self.voters.iter().all(is_majority)
    }

    /// Whether its line was recovered from that of `other`.
    pub fn follows(&self, other: &Standing) -> bool {
        let lines = self.line.as_ref().zip(other.line.as_ref());
        lines.is_some_and(|(own, other)| own.follows(other))
    }

    /// Whether it counts this member as one of its cluster.
    pub fn lists(&self, member: u64) -> bool {
        self.members.iter().any(|it| it.id == member)
    }
}

/// Encodes a question or an answer.
pub fn encode(standing: Option<&Standing>) -> Bytes {
    codec::encode(STANDING_VERSION, &standing).into()
}

/// Decodes a question or an answer.
pub fn decode(bytes: &[u8]) -> Result<Option<Standing>, DecodeError> {
    codec::decode(STANDING_VERSION, bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::lineage::Known;

    #[test]
    fn golden_bytes() {
        let mut known = Known::default();
        known.meet(3, Incarnation::LEFT_BEHIND);
        let standing = Standing {
            start: Incarnation { counter: 2, id: 7 },
            line: Some(Line::of(&known)),
            has_leader: true,
            is_halted: false,
            calls_copy: true,
            commit: 9,
            voters: vec![vec![1, 2]],
            members: vec![MemberAddress {
                name: "n1".to_owned(),
                id: 1,
                address: "a:1".to_owned(),
            }],
        };
        let bytes = encode(Some(&standing));
        assert_eq!(decode(&bytes), Ok(Some(standing)));
        kvd_api::golden::check(
            concat!(env!("CARGO_MANIFEST_DIR"), "/src/golden/standing.txt"),
            &[
                ("of a node".to_owned(), bytes.to_vec()),
                ("of none".to_owned(), encode(None).to_vec()),
            ],
        );
    }
}
