//! Members whose address differs from the one in the member table.

use std::collections::BTreeMap;

use kvd_api::protocol::{MemberAddress, MemberPlace, MemberRequest, Refusal, Response};
use raft_core::NodeId;

use super::Members;
use super::plan::check_reachable;
use crate::driver::replica::Replica;
use crate::driver::time::Tick;
use crate::tick::TICK_MS;

/// Ticks for which a report of a move is valid. It is repeated every ten seconds while it is true.
const REPORT_TICKS: u64 = 30_000 / TICK_MS;

/// Members that have left their address in the table.
#[derive(Debug, Default)]
pub(super) struct Moves {
    reported: BTreeMap<NodeId, Move>,
    /// A move was reported since the last check.
    has_news: bool,
}

#[derive(Debug)]
struct Move {
    from: String,
    to: String,
    /// The tick of the report.
    at: Tick,
}

impl Moves {
    /// Takes the moves that can be made together. A move to the listed address of another member
    /// stays until that member is reported to have moved too.
    fn take_possible(&mut self, members: &[MemberAddress], now: Tick) -> BTreeMap<NodeId, Move> {
        let holder = |address: &str| {
            let member = members.iter().find(|member| member.address == address);
            member.map(|member| NodeId(member.id))
        };
        let mut possible = std::mem::take(&mut self.reported);
        possible.retain(|id, it| holder(&it.from) == Some(*id) && now < it.at + REPORT_TICKS);
        loop {
            let stays = |id: NodeId| !possible.contains_key(&id);
            let blocked = possible
                .iter()
                .find(|(_, it)| holder(&it.to).is_some_and(stays));
            let Some(id) = blocked.map(|(id, _)| *id) else {
                return possible;
            };
            self.reported.extend(possible.remove_entry(&id));
        }
    }
}

impl Members {
    /// Accepts an administrator's addresses of members: all of them, or none.
    pub(in crate::driver) fn suggest(
        &mut self,
        members: Vec<MemberPlace>,
        replica: &Replica,
    ) -> Response {
        let known = |place: MemberPlace| {
            check_reachable(&place.address)?;
            Ok((replica.member_named(&place.name)?, place.address))
        };
        let places = members.into_iter().map(known);
        match places.collect::<Result<Vec<(NodeId, String)>, Refusal>>() {
            Ok(places) => {
                self.suggested.extend(places);
                Response::Done
            }
            Err(refusal) => Response::Refused(refusal),
        }
    }

    /// The addresses that were suggested since the last call.
    pub(in crate::driver) fn take_suggested(&mut self) -> Vec<(NodeId, String)> {
        std::mem::take(&mut self.suggested)
    }

    /// A member has moved from `from` to `to`. A leader updates the member table if it still lists
    /// `from`.
    pub(in crate::driver) fn note_moved(
        &mut self,
        member: NodeId,
        from: &str,
        to: &str,
        replica: &Replica,
    ) {
        if replica.is_leader() {
            let from = from.to_owned();
            let to = to.to_owned();
            let at = replica.now;
            self.moves.reported.insert(member, Move { from, to, at });
            self.moves.has_news = true;
        }
    }

    /// Proposes the reported moves in one change, and returns whether there were any. A refused
    /// move is dropped, because the node that saw it reports it again.
    pub(super) fn follow_moves(&mut self, replica: &mut Replica) -> bool {
        if !self.moves.has_news || self.under_way(replica).is_some() {
            return false;
        }
        self.moves.has_news = false;
        let moves = self.moves.take_possible(&replica.members(), replica.now);
        if moves.is_empty() {
            return false;
        }
        let update = |(id, it): (&NodeId, &Move)| MemberRequest::Update {
            name: replica.name_of(*id),
            address: it.to.clone(),
        };
        let changes: Vec<MemberRequest> = moves.iter().map(update).collect();
        let planned = self.plan(&changes, replica);
        let proposed = planned.and_then(|plan| self.propose_update(plan.update, replica));
        for (id, Move { from, to, .. }) in moves {
            let member = replica.name_of(id);
            match &proposed {
                Ok(_) => {
                    tracing::info!(target: "kvd::driver::members::addresses", member, from, to, "member has moved")
                }
                Err(refusal) => {
                    tracing::debug!(target: "kvd::driver::members::addresses", member, from, to, %refusal, "move not noted")
                }
            }
        }
        proposed.is_ok()
    }
}
