//! A follower passes changes of the members on to the leader, and its answers back.
//!
//! Nothing is sent twice. If the answer does not come in time, or the leader is gone, the outcome is
//! unknown.

use std::collections::BTreeMap;

use kvd_api::protocol::{MemberRequest, Refusal, Response};
use raft_core::NodeId;

use super::ASKED_MAX;
use crate::driver::reads::requester::Requester;
use crate::driver::replica::Replica;
use crate::driver::time::Uptime;
use crate::peers::wire::peer::PeerMessage;
use crate::peers::wire::relay::RelayedChange;

/// The requests that wait for the leader, by their numbers.
#[derive(Debug, Default)]
pub(in crate::driver) struct Relays {
    waiting: BTreeMap<u64, Relay>,
    count: u32,
}

#[derive(Debug)]
struct Relay {
    by: Requester,
    leader: NodeId,
    deadline: Uptime,
}

impl Relays {
    pub(in crate::driver) fn send(
        &mut self,
        by: Requester,
        change: MemberRequest,
        timeout_ms: u32,
        replica: &mut Replica,
    ) {
        let leader = match self.leader(replica) {
            Ok(leader) => leader,
            Err(refusal) => return by.refuse(refusal, replica),
        };
        self.count = self.count.wrapping_add(1);
        // An answer for an earlier start of this node must not match.
        let request = replica.options.boot_counter << 32 | u64::from(self.count);
        let relayed = RelayedChange {
            request,
            principal: by.principal.borrowed().to_owned(),
            change,
            timeout_ms,
        };
        replica.send(leader, PeerMessage::Relay(Box::new(relayed)));
        let deadline = replica.deadline(timeout_ms);
        self.waiting.insert(
            request,
            Relay {
                by,
                leader,
                deadline,
            },
        );
    }

    /// The leader, if a further request can be sent to it.
    fn leader(&self, replica: &Replica) -> Result<NodeId, Refusal> {
        let leader = replica.leader.filter(|leader| replica.reaches(*leader));
        let leader = leader.ok_or_else(|| replica.no_leader())?;
        if self.waiting.len() < ASKED_MAX {
            Ok(leader)
        } else {
            Err(super::too_many_asked())
        }
    }

    pub(in crate::driver) fn handle_reply(
        &mut self,
        from: NodeId,
        request: u64,
        response: Response,
        replica: &mut Replica,
    ) {
        if self
            .waiting
            .get(&request)
            .is_some_and(|it| it.leader == from)
            && let Some(relay) = self.waiting.remove(&request)
        {
            replica.answer(relay.by.client, relay.by.id, response);
        }
    }

    pub(super) fn expire(&mut self, replica: &mut Replica) {
        let now = replica.uptime();
        // A leader that steps down still answers, and so does one whose link returns.
        let is_gone = |leader| replica.leader != Some(leader) && !replica.reaches(leader);
        let is_over = |_: &u64, relay: &mut Relay| relay.deadline <= now || is_gone(relay.leader);
        let over: Vec<_> = self.waiting.extract_if(.., is_over).collect();
        for (_, relay) in over {
            let why =
                "the leader has not answered in time; the change may still take effect".into();
            relay.by.refuse(Refusal::OutcomeUnknown { why }, replica);
        }
    }
}
