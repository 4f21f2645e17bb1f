//! Translates events of the consensus core to records for `kvctl timeline`.

mod witness;

use kvd_timeline::{Event, Reason, Role};
use raft_core::{Event as CoreEvent, NodeId, Reason as CoreReason, Role as CoreRole};

pub use self::witness::Witness;
use crate::tick::TICK_MS;

/// The record of an event of the core; `None` for those that say nothing to people.
pub fn record_of(event: &CoreEvent, term: u64, name: impl Fn(&NodeId) -> String) -> Option<Event> {
    let names = |ids: &std::collections::BTreeSet<NodeId>| ids.iter().map(&name).collect();
    let note = || Event::Note {
        text: event.to_string(),
    };
    Some(match event {
        CoreEvent::RoleChanged {
            from,
            to,
            term,
            reason,
        } => {
            let (why, by) = of_reason(reason);
            Event::Role {
                from: of_role(*from),
                to: of_role(*to),
                term: term.0,
                why,
                by: by.as_ref().map(&name),
            }
        }
        CoreEvent::LeaderChanged { term, leader } => Event::Leader {
            term: term.0,
            leader: leader.as_ref().map(&name),
        },
        CoreEvent::PreVotesAsked { term } => Event::PreVotesAsked { term: term.0 },
        CoreEvent::VotesAsked { term } => Event::VotesAsked { term: term.0 },
        CoreEvent::PreVoteGranted { term, to } => Event::PreVoteGranted {
            term: term.0,
            to: name(to),
        },
        CoreEvent::VoteGranted { term, to } => Event::VoteGranted {
            term: term.0,
            to: name(to),
        },
        CoreEvent::VoteRefused { term, to, why } => Event::VoteRefused {
            term: term.0,
            to: name(to),
            why: why.to_string(),
        },
        CoreEvent::Appended { first, last } => Event::Appended {
            first: first.0,
            last: last.0,
            term,
        },
        CoreEvent::Committed { index } => Event::Committed { index: index.0 },
        CoreEvent::Truncated { from } => Event::Truncated { from: from.0 },
        CoreEvent::ConfigurationChanged {
            index,
            configuration,
        } => Event::Members {
            index: index.0,
            voters: names(&configuration.voters),
            learners: names(&configuration.learners),
        },
        CoreEvent::SnapshotSent { peer, id } => Event::SnapshotSent {
            to: name(peer),
            index: id.index.0,
        },
        CoreEvent::SnapshotInstalled { id } => Event::SnapshotInstalled { index: id.index.0 },
        CoreEvent::TransferStarted { to } => Event::TransferStarted { to: name(to) },
        CoreEvent::TransferAborted { to } => Event::TransferAborted { to: name(to) },
        CoreEvent::SlowDisk { age_ticks, .. } => Event::SlowDisk {
            ms: u64::from(*age_ticks) * TICK_MS,
        },
        // A timer is drawn with each message of a leader; the others repeat what a record before
        // them says.
        CoreEvent::TimerStarted { .. }
        | CoreEvent::ConfigurationCommitted { .. }
        | CoreEvent::PeerStateChanged { .. }
        | CoreEvent::SnapshotAccepted { .. }
        | CoreEvent::OwnTermCommitted { .. } => return None,
        _ => note(),
    })
}

/// Whether a record is synced at once. These are rare, and tell how a reign or a process ended: if a power cut
/// took them, it would look like the cause.
pub fn is_synced(event: &Event) -> bool {
    matches!(
        event,
        Event::MajorityUnheard { .. }
            | Event::MajorityHeard
            | Event::Started { .. }
            | Event::Recovered
            | Event::Stopping
            | Event::Role {
                from: Role::Leader,
                ..
            }
    )
}

fn of_role(role: CoreRole) -> Role {
    match role {
        CoreRole::Follower => Role::Follower,
        CoreRole::PreCandidate => Role::PreCandidate,
        CoreRole::Candidate => Role::Candidate,
        CoreRole::Leader => Role::Leader,
    }
}

/// A reason, and the member whose message it was.
fn of_reason(reason: &CoreReason) -> (Reason, Option<NodeId>) {
    match reason {
        CoreReason::ElectionTimeout => (Reason::ElectionTimeout, None),
        CoreReason::Asked | CoreReason::Transfer => (Reason::Transfer, None),
        CoreReason::PreVoteWon => (Reason::PreVoteWon, None),
        CoreReason::ElectionWon => (Reason::ElectionWon, None),
        CoreReason::ElectionLost => (Reason::ElectionLost, None),
        CoreReason::HigherTerm { from } => (Reason::HigherTerm, Some(*from)),
        CoreReason::LeaderHeard { leader } => (Reason::LeaderHeard, Some(*leader)),
        CoreReason::QuorumLost => (Reason::QuorumLost, None),
        CoreReason::Removed => (Reason::Removed, None),
        CoreReason::Damaged => (Reason::Damaged, None),
        CoreReason::SlowDisk { .. } => (Reason::SlowDisk, None),
        CoreReason::Unfit => (Reason::Unfit, None),
        _ => (Reason::Unknown, None),
    }
}
