//! Checks that no node votes for two candidates in a term, even if it restarts in between (thesis
//! 3.4, 3.8).

use std::collections::BTreeMap;

use raft_core::{Message, NodeId, Term};

use super::{Logs, NodeEvent, Watcher};

/// The candidate that a message votes for, if any.
fn vote_in(message: &Message, sender: NodeId, receiver: NodeId) -> Option<NodeId> {
    if let Message::Vote(_) = message {
        return Some(sender); // A candidate votes for itself.
    }
    if let Message::VoteResponse(response) = message
        && response.granted
    {
        return Some(receiver);
    }
    None
}

/// Remembers every vote that was sent.
#[derive(Clone, Debug, Default)]
pub struct Votes(BTreeMap<(NodeId, Term), NodeId>);

impl Watcher for Votes {
    const RULE: &'static str = "one vote";

    fn observe(&mut self, node: NodeId, event: &NodeEvent<'_>, logs: &Logs) -> Result<(), String> {
        if let NodeEvent::Started { hard_state, .. } = event
            && logs.starts_replaced()
        {
            // Votes that the restored disk does not contain are forgotten.
            let (last, vote) = (hard_state.term, hard_state.vote);
            self.0.retain(|(voter, term), _| {
                *voter != node || *term < last || *term == last && vote.is_some()
            });
        }
        let NodeEvent::Sends(envelope) = event else {
            return Ok(());
        };
        let Some(candidate) = vote_in(&envelope.message, node, envelope.to) else {
            return Ok(());
        };
        let before = *self.0.entry((node, envelope.term)).or_insert(candidate);
        if before != candidate {
            return Err(format!(
                "voted for {candidate} in {}, and for {before} before",
                envelope.term
            ));
        }
        Ok(())
    }
}
