//! What takes the memory of a node, where its limit comes from, and what helps when it is full.

use std::cmp::Reverse;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::protocol::Refusal;
use crate::wording::rounded_bytes;

/// An idle client of the etcd API with TLS, a watch and a lease, together with its socket.
const CONNECTION_BYTES: u64 = 64 << 10;

/// The memory of one node. The sizes of the parts are estimates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct MemoryStatus {
    /// The budget of this node.
    pub budget_bytes: u64,
    /// What the smallest budget of a member allows for keys, leases and state machines together.
    pub data_limit_bytes: u64,
    /// The keys with their values.
    pub key_bytes: u64,
    /// The leases.
    pub lease_bytes: u64,
    /// The state machines of users.
    pub machine_bytes: u64,
    /// The sessions with their results.
    pub session_bytes: u64,
    /// The past revisions.
    pub history_bytes: u64,
    /// The connections of clients, with their requests and answers.
    pub client_bytes: u64,
    /// The whole process.
    pub used_bytes: u64,
    /// Where the budget comes from.
    pub source: BudgetSource,
}

/// The size of the present keys and values, against `--quota-backend-bytes`.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DataQuota {
    pub used_bytes: u64,
    pub limit_bytes: u64,
}

/// What sets the memory budget of a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum BudgetSource {
    /// The setting `limits.memory_bytes`.
    #[default]
    Setting,
    /// The limit of the node's control group.
    ControlGroup,
    /// The memory of the computer.
    Machine,
}

/// The part of a budget for the data and its history. Single messages take megabytes, so a small
/// budget has less to spare.
pub fn state_share(budget_bytes: u64) -> u64 {
    (budget_bytes / 4 * 3)
        .saturating_sub(32 << 20)
        .max(small_state_share(budget_bytes))
}

/// The least [`state_share`]: one that leaves room for a second copy of the state.
pub fn small_state_share(budget_bytes: u64) -> u64 {
    let buffers = (budget_bytes / 8 * 3).min(budget_bytes / 8 + (256 << 20));
    (budget_bytes - buffers) / 2
}

/// The part of a [`state_share`] up to which writes may add to the data.
pub fn data_limit(share_bytes: u64) -> u64 {
    share_bytes / 8 * 7
}

/// The part of a [`state_share`] that the history has in any case.
#[doc(hidden)]
pub fn least_history_bytes(share_bytes: u64) -> u64 {
    share_bytes / 32
}

/// The memory in use when this many percent of the budget beyond the [`state_share`] are taken.
#[doc(hidden)]
pub fn beyond_the_state(budget_bytes: u64, percent: u64) -> u64 {
    let state = state_share(budget_bytes);
    state + (budget_bytes - state) / 100 * percent
}

/// The memory in use from which clients get no more.
#[doc(hidden)]
pub fn short_bytes(budget_bytes: u64) -> u64 {
    beyond_the_state(budget_bytes, 50)
}

impl DataQuota {
    /// Whether new keys are refused.
    pub fn is_reached(self) -> bool {
        self.used_bytes >= self.limit_bytes
    }
}

impl MemoryStatus {
    /// About how many more connections with a watch and a lease fit.
    pub fn connections_left(&self) -> u64 {
        // Connections leave a 32nd of the budget to requests and answers.
        let limit = short_bytes(self.budget_bytes) - self.budget_bytes / 32;
        // The history makes way for them.
        let least = least_history_bytes(state_share(self.budget_bytes));
        let spare = self.history_bytes.saturating_sub(least);
        (limit + spare).saturating_sub(self.used_bytes) / CONNECTION_BYTES
    }

    /// The size of the data and its limit, for etcd's tools. A quota counts if it is the lower limit.
    #[doc(hidden)]
    pub fn size_and_limit(&self, quota: Option<DataQuota>) -> (u64, u64) {
        match quota {
            Some(quota) if quota.limit_bytes < self.data_limit_bytes => {
                (quota.used_bytes, quota.limit_bytes)
            }
            _ => (self.data_bytes(), self.data_limit_bytes),
        }
    }

    /// The keys, leases and state machines: what only users can free.
    pub fn data_bytes(&self) -> u64 {
        self.key_bytes
            .saturating_add(self.lease_bytes)
            .saturating_add(self.machine_bytes)
    }

    /// The parts that take memory, the largest first: "keys 12 MiB, leases 3 MiB".
    pub fn parts(&self) -> String {
        let mut parts = vec![
            ("leases", self.lease_bytes),
            ("state machines", self.machine_bytes),
            ("sessions", self.session_bytes),
            ("history", self.history_bytes),
            ("clients", self.client_bytes),
        ];
        parts.retain(|(_, bytes)| *bytes > 0);
        parts.insert(0, ("keys", self.key_bytes));
        parts.sort_by_key(|(_, bytes)| Reverse(*bytes));
        let phrase = |(name, bytes)| format!("{name} {}", rounded_bytes(bytes));
        parts.into_iter().map(phrase).collect::<Vec<_>>().join(", ")
    }

    /// The text of a [refusal for memory](Refusal::out_of_memory), with the parts and the remedies.
    pub fn explain(&self, refusal: &Refusal) -> String {
        let is_own = *refusal == Refusal::out_of_memory(self.budget_bytes);
        let raise = if is_own {
            self.source.remedy()
        } else {
            "give that member more memory"
        };
        format!(
            "{refusal} ({}); {}, or {raise}",
            self.parts(),
            self.remedy()
        )
    }

    /// How to shrink the largest part of the data.
    pub fn remedy(&self) -> &'static str {
        if self.key_bytes >= self.lease_bytes.max(self.machine_bytes) {
            "delete keys"
        } else if self.lease_bytes >= self.machine_bytes {
            "revoke leases (`kvctl lease revoke --without-keys`)"
        } else {
            "shrink the state machine with its own commands"
        }
    }
}

impl BudgetSource {
    /// How to give the node a larger budget.
    pub fn remedy(self) -> &'static str {
        match self {
            BudgetSource::Setting => "raise limits.memory_bytes",
            BudgetSource::ControlGroup => "raise the memory limit of its control group",
            BudgetSource::Machine => "add memory to its machine",
        }
    }
}

/// The words after "set by".
impl fmt::Display for BudgetSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            BudgetSource::Setting => "limits.memory_bytes",
            BudgetSource::ControlGroup => "its control group",
            BudgetSource::Machine => "the memory of its machine",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Command;
    use crate::{codec, golden};

    #[test]
    fn largest_part_comes_first_and_largest_part_of_the_data_decides_the_remedy() {
        let mut status = MemoryStatus::default();
        assert_eq!(status.parts(), "keys 0 KiB");
        (status.key_bytes, status.history_bytes) = (2_000, 12 << 20);
        assert_eq!(status.remedy(), "delete keys");
        status.lease_bytes = 3 << 20;
        assert_eq!(status.parts(), "history 12 MiB, leases 3 MiB, keys 2 KiB");
        assert!(status.remedy().starts_with("revoke leases"));
        status.machine_bytes = 4 << 20;
        assert!(status.remedy().starts_with("shrink the state machine"));
        assert_eq!(status.data_bytes(), 2_000 + (7 << 20));
    }

    #[test]
    fn connections_fit_into_what_the_node_leaves_of_its_limit() {
        let left = |(used_mib, history_mib): (u64, u64)| {
            let mut status = MemoryStatus::default();
            (status.budget_bytes, status.used_bytes) = (800 << 20, used_mib << 20);
            status.history_bytes = history_mib << 20;
            status.connections_left()
        };
        // The limit is 684 MiB, of which connections leave 25.
        assert_eq!([(649, 0), (700, 0), (649, 27)].map(left), [159, 0, 307]);
    }

    #[test]
    fn command_and_sources_keep_their_bytes() {
        use BudgetSource::{ControlGroup, Machine, Setting};
        let command = Command::EndSessions { keep: 300 };
        let sources = [Setting, ControlGroup, Machine];
        golden::check(
            concat!(env!("CARGO_MANIFEST_DIR"), "/src/golden/memory.txt"),
            &[
                (format!("{command:?}"), command.encode().to_vec()),
                (format!("{sources:?}"), codec::encode(1, &sources)),
            ],
        );
    }
}
