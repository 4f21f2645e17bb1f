//! Decides for each key whether an undo writes it.

use bytes::Bytes;
use kvd_api::past::{Former, Held, Latest};
use kvd_client::client::{Client, ClientError, Lock};

use crate::command::keys::conditional::Change;
use crate::document::past::Obstacle;

#[derive(Default)]
pub(super) struct Plan {
    /// In the order of their keys.
    pub(super) steps: Vec<Step>,
    pub(super) left: Vec<(Bytes, Obstacle)>,
    /// How many keys are in their former state.
    pub(super) unchanged: u64,
    /// How many other keys below the prefix were deleted after a first run began.
    pub(super) deleted_since: u64,
}

/// The write of one key.
pub(super) struct Step {
    pub(super) change: Change,
    pub(super) former: Former,
    /// The revision of the value that is overwritten or deleted; 0 for an absent key.
    pub(super) revision: u64,
}

impl Plan {
    /// Compares former states with the present ones. `last` is the last revision that is taken back.
    pub(super) async fn make(
        client: &Client,
        formers: &[Former],
        last: u64,
    ) -> Result<Plan, ClientError> {
        let keys: Vec<_> = formers
            .iter()
            .map(|former| (former.key.clone(), lease_of(&former.held)))
            .collect();
        let mut plan = Plan::default();
        for (former, latest) in formers.iter().zip(client.latest(&keys).await?) {
            if former.held == latest.held {
                plan.unchanged += 1;
            } else if let Some(obstacle) = obstacle(former, &latest, last) {
                plan.left.push((former.key.clone(), obstacle));
            } else {
                plan.steps.push(Step {
                    revision: latest.held.as_ref().map_or(0, |_| latest.revision),
                    change: Change {
                        key: former.key.clone(),
                        old: latest.held.map(|held| held.value),
                        new: former.held.clone().map(|held| held.value),
                    },
                    former: former.clone(),
                });
            }
        }
        Ok(plan)
    }
}

pub(super) fn lease_of(held: &Option<Held>) -> u64 {
    held.as_ref().map_or(0, |held| held.lease)
}

fn obstacle(former: &Former, latest: &Latest, last: u64) -> Option<Obstacle> {
    let lease = lease_of(&former.held);
    // A later deletion may have been dropped from the history.
    let has_vanished = latest.held.is_none() && !former.is_deletion;
    if lease_of(&latest.held) != 0 {
        Some(Obstacle::HasLease)
    } else if latest.revision > last || has_vanished {
        Some(Obstacle::ChangedSince)
    } else if Lock::lease_named_by(&former.key) == Some(lease) {
        Some(Obstacle::Lock)
    } else if lease != 0 && !latest.is_lease_usable {
        Some(Obstacle::LeaseGone)
    } else {
        None
    }
}
