//! Tells what takes the memory of a member, and what helps when it is full.

use std::cmp::Reverse;
use std::fmt;
use std::time::Duration;

use kvd_api::wording::rounded_bytes;

use super::state::status::Status;
use crate::connect::Session;
use crate::document::cluster::MemberMemory;
use crate::fault::Fault;

/// A silent member must not hold up a command that has another purpose.
const PATIENCE: Duration = Duration::from_secs(2);

/// Asks the members that answer soon.
pub(super) async fn ask(session: &Session) -> Status {
    let silence = session.silence(PATIENCE).await;
    let client = session.client_within(silence.min(session.options.timeout));
    let status = Status::ask(&client).await;
    client.close().await;
    status
}

/// Adds the member with this budget to a refusal for memory, unless it is absent.
pub(super) async fn explain(fault: Fault, budget_bytes: u64, session: &Session) -> Fault {
    let mut status = ask(session).await;
    status
        .memory
        .retain(|_, it| it.budget_bytes == budget_bytes);
    match MemberMemory::scarcest(&status) {
        Some(memory) => fault.with_help(memory.remedies()).with_known(memory),
        None => fault,
    }
}

impl MemberMemory {
    /// The member with the smallest budget, and among equals the fullest. Voters come first,
    /// because a learner that is too small limits nobody.
    pub(super) fn scarcest(status: &Status) -> Option<MemberMemory> {
        let voters = status.cluster_status.voters();
        let (node, memory) = status.memory.iter().min_by_key(|(node, it)| {
            let is_learner = !voters.contains(node);
            (is_learner, it.budget_bytes, Reverse(it.used_bytes))
        })?;
        Some(MemberMemory {
            node: node.clone(),
            status: memory.clone(),
            connections_left: memory.connections_left(),
        })
    }

    fn remedies(&self) -> String {
        let MemberMemory { node, status, .. } = self;
        // Far below its limit, the data is not the cause.
        let relief = if status.data_bytes() < status.data_limit_bytes / 2 {
            "try again later, with fewer clients"
        } else {
            status.remedy()
        };
        format!(
            "{relief}, or give {node} more memory: {}",
            status.source.remedy()
        )
    }
}

impl fmt::Display for MemberMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let MemberMemory { node, status, .. } = self;
        write!(
            f,
            "memory of {node}: {}; the data may take {} of {}, set by {}",
            status.parts(),
            rounded_bytes(status.data_limit_bytes),
            rounded_bytes(status.budget_bytes),
            status.source
        )
    }
}

#[cfg(test)]
mod tests {
    use kvd_api::memory::{BudgetSource, MemoryStatus};

    use super::*;

    #[test]
    fn remedies_follow_the_cause_and_the_source_of_the_budget() {
        let remedies = |lease_bytes| {
            let mut status = MemoryStatus::default();
            status.data_limit_bytes = 100;
            status.lease_bytes = lease_bytes;
            status.source = BudgetSource::ControlGroup;
            let node = "n2".to_owned();
            MemberMemory {
                node,
                status,
                connections_left: 0,
            }
            .remedies()
        };
        assert!(remedies(99).starts_with("revoke leases"));
        assert_eq!(
            remedies(10),
            "try again later, with fewer clients, or give n2 more memory: raise the memory limit \
             of its control group"
        );
    }
}
