//! Checks that a node sends a message only after the term, vote or entries that it acknowledges are
//! durable on its disk.

use raft_core::{AppendResponse, Envelope, LogIndex, Message, NodeId};

use super::{Logs, NodeEvent, Watcher};

/// Compares each message with the disk of its sender.
#[derive(Clone, Debug, Default)]
pub struct DurableFirst;

impl Watcher for DurableFirst {
    const RULE: &'static str = "durable first";

    fn observe(&mut self, node: NodeId, event: &NodeEvent<'_>, logs: &Logs) -> Result<(), String> {
        let NodeEvent::Sends(envelope) = event else {
            return Ok(());
        };
        match &envelope.message {
            // Their term is only proposed, or the receiver ignores it.
            Message::PreVote(_)
            | Message::PreVoteResponse(_)
            | Message::RepairAsk(_)
            | Message::RepairAnswer(_)
            | Message::SnapshotAsk(_)
            | Message::RepairSnapshot(_) => Ok(()),
            Message::Vote(_) => check_vote(node, node, envelope, logs),
            Message::VoteResponse(response) if response.granted => {
                check_vote(node, envelope.to, envelope, logs)
            }
            Message::AppendResponse(AppendResponse::Accepted { matched }) => {
                check_log(node, *matched, envelope, logs)
            }
            Message::SnapshotResponse(response) => {
                check_log(node, response.matched, envelope, logs)
            }
            Message::VoteResponse(_)
            | Message::AppendResponse(AppendResponse::Rejected { .. })
            | Message::Append(_)
            | Message::Heartbeat(_)
            | Message::HeartbeatResponse(_)
            | Message::InstallSnapshot(_)
            | Message::ReadIndex(_)
            | Message::ReadIndexResponse(_)
            | Message::TimeoutNow
            | Message::Repairing(_)
            | Message::Commit(_) => check_term(node, envelope, logs),
        }
    }
}

fn check_term(node: NodeId, envelope: &Envelope, logs: &Logs) -> Result<(), String> {
    let durable = logs.hard_state(node).term;
    if durable < envelope.term {
        return Err(format!(
            "{durable} is durable, but the node sends: {envelope}"
        ));
    }
    Ok(())
}

fn check_vote(
    node: NodeId,
    candidate: NodeId,
    envelope: &Envelope,
    logs: &Logs,
) -> Result<(), String> {
    check_term(node, envelope, logs)?;
    let durable = logs.hard_state(node);
    if durable.term == envelope.term && durable.vote != Some(candidate) {
        return Err(format!(
            "{durable:?} is durable, but the node sends: {envelope}"
        ));
    }
    Ok(())
}

fn check_log(
    node: NodeId,
    matched: LogIndex,
    envelope: &Envelope,
    logs: &Logs,
) -> Result<(), String> {
    check_term(node, envelope, logs)?;
    if envelope.term < logs.hard_state(node).term {
        // In the same sync, the leader of a later term has replaced the acknowledged entries. The
        // earlier leader may still count the acknowledgement: if it completed a quorum, the later
        // leader would have these entries too.
        return Ok(());
    }
    let last = logs.durable(node).map(|log| log.last()).unwrap_or_default();
    if last < matched {
        return Err(format!(
            "entries up to {last} are durable, but the node sends: {envelope}"
        ));
    }
    Ok(())
}
