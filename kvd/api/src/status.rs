//! The status of a node: one element of `nodes` in `kvctl status -o json`.
//!
//! The same structs are sent as postcard, which identifies fields by their position: no field may
//! be skipped, flattened or untagged. Node ids are texts of 16 hexadecimal digits, because many
//! JSON readers cannot represent 64-bit numbers.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::bounded::vec_at_most;
use crate::protocol::MEMBERS_CEILING;
use crate::wording::counted;

/// The role of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NodeRole {
    /// Follows a leader, or waits for one.
    #[default]
    Follower,
    /// Asks the other voters whether it could win an election.
    PreCandidate,
    /// Campaigns in an election.
    Candidate,
    /// Leads the cluster.
    Leader,
    /// Receives the log but does not vote.
    Learner,
    /// Is a former member, and can never become one again.
    Removed,
}

impl NodeRole {
    /// The name of the role in messages to users.
    pub fn as_str(self) -> &'static str {
        match self {
            NodeRole::Follower => "follower",
            NodeRole::PreCandidate => "pre-candidate",
            NodeRole::Candidate => "candidate",
            NodeRole::Leader => "leader",
            NodeRole::Learner => "learner",
            NodeRole::Removed => "removed",
        }
    }
}

/// The condition of a node's storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum StorageState {
    /// No problem is known.
    #[default]
    Ok,
    /// The node is fetching damaged entries from its peers, or rebuilding a state that differs from
    /// that of the majority.
    Repairing,
    /// The disk is full, and writes are refused.
    Full,
    /// A sync failed, and the node stops.
    Failed,
}

impl StorageState {
    /// The name of the condition in messages to users.
    pub fn as_str(self) -> &'static str {
        match self {
            StorageState::Ok => "ok",
            StorageState::Repairing => "repairing",
            StorageState::Full => "full",
            StorageState::Failed => "failed",
        }
    }
}

/// The storage of one node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StorageStatus {
    /// Its condition.
    pub state: StorageState,
    /// The size of the log on disk, in bytes.
    pub log_bytes: u64,
    /// The median duration of a sync, in microseconds.
    pub sync_p50_us: u64,
    /// The 99th percentile of the duration of a sync, in microseconds.
    pub sync_p99_us: u64,
    /// The free space on the file system of the log, in bytes.
    pub disk_free_bytes: u64,
}

/// The progress of the repair of a damaged log.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RepairProgress {
    /// The number of damaged entries that have not been repaired.
    pub damaged: u64,
    /// The index of the first of them.
    pub first: u64,
    /// Names of the other voters that may have the entries: they have not reported that they never
    /// had them. The node waits for them, even if they are down. If the list is empty, no voter
    /// ever had the entries, and a leader or a snapshot decides about them.
    #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
    pub waiting_for: Vec<String>,
}

impl fmt::Display for RepairProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RepairProgress {
            damaged,
            first,
            waiting_for,
        } = self;
        let damaged = counted(damaged, "damaged entry");
        write!(f, "{damaged}, the oldest {first}, ")?;
        if waiting_for.is_empty() {
            f.write_str("waiting for a leader or a snapshot")
        } else {
            write!(f, "waiting for {}", waiting_for.join(", "))
        }
    }
}

/// The rolling hash of everything that the node has applied, and the result of comparing it. Equal
/// replicas have the same hash at the same index.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StateHash {
    /// Index of the last entry that the hash includes.
    pub applied: u64,
    /// The hash: 16 hexadecimal digits.
    pub hash: String,
    /// Index of the last consistency checkpoint at which the state of this node was that of a
    /// majority of the voters; 0 if there was none since the node started.
    pub agreed: u64,
    /// A consistency problem. On a node whose state differs from that of the majority: the peer
    /// from which it is rebuilt. On a leader: no majority has the same state.
    pub alarm: Option<String>,
}

/// The status of one node, as the node itself reports it.
///
/// `leader`, `voted_for`, `voters`, `learners` and the keys of the two maps are names of nodes, or
/// ids of 16 hexadecimal digits if a name is not known. `Default` stands for a node that could not
/// be reached.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeStatus {
    /// The name of the node.
    pub name: String,
    /// The id of the node: 16 hexadecimal digits.
    pub id: String,
    /// The address on which the node listens: host and port.
    pub address: String,
    /// The node answered. If it did not, the client sets `false`, and all following fields are
    /// empty.
    pub reachable: bool,
    /// The role of the node.
    pub role: NodeRole,
    /// The current term.
    pub term: u64,
    /// The leader, if the node knows it.
    pub leader: Option<String>,
    /// The candidate that the node voted for in this term.
    pub voted_for: Option<String>,
    /// Index of the last committed entry.
    pub commit_index: u64,
    /// Index of the last applied entry.
    pub last_applied: u64,
    /// Index of the first entry in the log.
    pub first_index: u64,
    /// Index of the last entry in the log.
    pub last_index: u64,
    /// Index of the last entry in the newest snapshot; 0 without a snapshot.
    pub snapshot_index: u64,
    /// On a leader: the index of the next entry to send to each other node.
    pub next_index: BTreeMap<String, u64>,
    /// On a leader: the index of the last entry that each other node is known to hold.
    pub match_index: BTreeMap<String, u64>,
    /// The voters of the current configuration.
    #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
    pub voters: Vec<String>,
    /// The learners of the current configuration.
    #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
    pub learners: Vec<String>,
    /// The storage of the node.
    pub storage: StorageStatus,
    /// The state hash of the node.
    pub state_hash: StateHash,
    /// The expiry of its certificate, as RFC 3339 in UTC; empty if unknown.
    pub certificate_expires: String,
    /// Seconds since the node started.
    pub uptime_s: u64,
    /// Version of the program.
    pub version: String,
    /// The progress of a repair, unless no entries are damaged.
    pub repair: Option<RepairProgress>,
    /// The longest turn of its main loop in the last ten seconds, in microseconds. During a turn,
    /// nothing else is applied or answered.
    pub longest_turn_us: u64,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn names_and_shapes_are_those_that_users_were_promised() {
        let status = crate::protocol::tests::status();
        let expected = json!({
            "name": "n1", "id": "00000000c0ffee42", "address": "10.0.0.1:7400", "reachable": true,
            "role": "pre-candidate", "term": 7, "leader": null, "voted_for": "n1",
            "commit_index": 10, "last_applied": 9, "first_index": 2, "last_index": 11, "snapshot_index": 1,
            "next_index": {"n2": 12}, "match_index": {"n2": 11},
            "voters": ["n1", "n2"], "learners": [],
            "storage": {
                "state": "full", "log_bytes": 1, "sync_p50_us": 2, "sync_p99_us": 3, "disk_free_bytes": 4,
            },
            "state_hash": {"applied": 9, "hash": "0123456789abcdef", "agreed": 8, "alarm": "no majority"},
            "certificate_expires": "2027-11-21T00:00:00Z", "uptime_s": 5, "version": "0.1.0",
            "repair": {"damaged": 3, "first": 17, "waiting_for": ["n2", "n3"]},
            "longest_turn_us": 6,
        });
        assert_eq!(serde_json::to_value(&status).unwrap(), expected);
        assert_eq!(
            serde_json::from_value::<NodeStatus>(expected).unwrap(),
            status
        );
    }

    #[test]
    fn the_words_are_the_same_in_text_and_in_json() {
        use NodeRole::{Candidate, Follower, Leader, Learner, PreCandidate, Removed};
        for role in [Follower, PreCandidate, Candidate, Leader, Learner, Removed] {
            assert_eq!(serde_json::to_value(role).unwrap(), role.as_str());
        }
        for state in [
            StorageState::Ok,
            StorageState::Repairing,
            StorageState::Full,
            StorageState::Failed,
        ] {
            assert_eq!(serde_json::to_value(state).unwrap(), state.as_str());
        }
    }
}
