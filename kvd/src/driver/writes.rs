//! Writes in flight: from the request, through the leader's log, to the answer.
//!
//! A write is a *ticket* until it is answered. Its stage decides which answer a timeout may give:
//!
//! ```text
//!   Waiting --> Proposed(index, term) --> answered when that entry is applied
//!      ^  +---> Forwarded(leader) ------> answered by the leader
//!      +------------+  leadership moved, or another entry took the place: try again
//! ```
//!
//! A ticket with a session may be sent again at any time, because the session table makes the
//! repetition harmless. One without a session is sent again only when it is certain that the first
//! attempt had no effect.

mod check;
mod keyed;
mod times;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use kvd_api::auth::{Principal, PrincipalRef};
use kvd_api::command::{Command, OpResult, STRICT_VERSION, command_crc};
use kvd_api::envelope::{CommandEnvelope, SessionRef};
use kvd_api::lease::LeaseChange;
use kvd_api::protocol::{Outcome, Refusal, Response};
use kvd_store::store::Applied;
use raft_core::{LogIndex, NodeId, Proposal, ProposeError, Term};

pub(crate) use keyed::session_of_key;
use times::Stopwatch;
pub(crate) use times::WriteTimes;

use super::ClientId;
use super::replica::Replica;
use super::space::{ENTRY_OVERHEAD_BYTES, making_room};
use crate::peers::wire::peer::{ForwardedWrite, PeerMessage};
use crate::tick::TICK_MS;

/// The most payload bytes that one call proposes. This bounds the data that one turn queues before
/// a heartbeat.
const PROPOSE_BYTES_MAX: u64 = 4 << 20;

/// The most uncommitted entries of a leader. One commit covers all of them, so more would not make
/// the cluster faster. They would only wait on the followers instead of here, and delay heartbeats.
const UNCOMMITTED_COUNT_MAX: u64 = 4096;

/// The timeout for opening a session. The request carries none.
const OPEN_SESSION_TIMEOUT_MS: u32 = 5_000;

/// Each start of a node has 2^40 ticket ids, which leaves room for sixteen million starts.
const TICKETS_PER_START_BITS: u32 = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TicketId(u64);

/// Who waits for the answer.
#[derive(Clone, Copy, Debug)]
pub(super) enum Origin {
    Client {
        client: ClientId,
        id: u64,
    },
    /// A client that opens a session; the answer has its own form.
    Opening {
        client: ClientId,
        id: u64,
    },
    /// A client that renews a lease; the answer has its own form.
    Renewing {
        client: ClientId,
        id: u64,
    },
    Peer {
        node: NodeId,
        request: u64,
    },
    /// A peer that has passed a change of the members on.
    Relay {
        node: NodeId,
        request: u64,
    },
}

impl Origin {
    pub(super) fn answer(self, response: Response, replica: &mut Replica) {
        match self {
            Origin::Client { client, id } => replica.answer(client, id, response),
            Origin::Opening { client, id } => replica.answer(client, id, opened(response)),
            Origin::Renewing { client, id } => replica.answer(client, id, renewed(response)),
            Origin::Relay { node, request } => {
                replica.send(node, PeerMessage::RelayReply { request, response });
            }
            Origin::Peer { node, request } => {
                replica.send(node, PeerMessage::ForwardReply { request, response });
            }
        }
    }
}

/// The stage of a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Waiting,
    Proposed(LogIndex, Term),
    Forwarded(NodeId),
}

#[derive(Debug)]
struct Ticket {
    origin: Origin,
    principal: Principal,
    write: ForwardedWrite,
    deadline: u64,
    /// Microseconds, by [`Replica::clock_us`].
    arrived_us: u64,
    stage: Stage,
    /// An earlier attempt may still take effect, so a later refusal leaves the outcome unknown.
    in_doubt: bool,
    is_grant: bool,
    /// It is proposed even if no quorum has room.
    frees_space: bool,
}

impl Ticket {
    fn bytes(&self) -> u64 {
        self.write.command.len() as u64 + ENTRY_OVERHEAD_BYTES
    }

    /// Whether some attempt may have taken effect, or may still.
    fn may_have_effect(&self) -> bool {
        self.in_doubt || self.stage != Stage::Waiting
    }

    /// Whether a repetition is harmless even if an earlier attempt took effect.
    fn is_repeatable(&self) -> bool {
        self.write.session != SessionRef::None
    }
}

/// All tickets of a node.
#[derive(Debug)]
pub(super) struct Writes {
    tickets: BTreeMap<TicketId, Ticket>,
    /// Tickets to be sent, in the order of arrival, because the writes of a session must not
    /// overtake each other.
    waiting: BTreeSet<TicketId>,
    /// Tickets by the index and term of their entry. A node that led twice may have two at one
    /// index, and cannot know which of them will be committed: n1 of five proposes 4@1, which only
    /// n2 gets; n3 overwrites n1's log up to 2@2; n1 leads again and proposes 4@3; before a quorum
    /// has that, n2 is elected by the others and commits 4@1.
    proposed: BTreeMap<(LogIndex, Term), TicketId>,
    deadlines: BTreeSet<(u64, TicketId)>,
    bytes: u64,
    /// Tickets that create a lease. They count against the limit of leases.
    grants: usize,
    /// Tickets that may register the session of an `Idempotency-Key`.
    new_keys: usize,
    last: u64,
    /// The last entry that this node proposed as leader.
    last_proposed: Option<(LogIndex, Term)>,
    /// After a leader's refusal, nothing is sent before this tick. Otherwise two nodes that each
    /// consider the other the leader would spin.
    not_before: u64,
    pub(super) stopwatch: Stopwatch,
}

impl Writes {
    /// Entries that were proposed here and not applied yet.
    pub(super) fn proposed_count(&self) -> usize {
        self.proposed.len()
    }

    /// Takes a client's write, or refuses it before anything is sent.
    pub(super) fn take(
        &mut self,
        client: ClientId,
        id: u64,
        principal: Principal,
        write: ForwardedWrite,
        replica: &mut Replica,
    ) {
        self.take_or_refuse(Origin::Client { client, id }, principal, write, replica);
    }

    /// Takes a write that another node forwards. The principal is the one that the other node
    /// authenticated.
    pub(super) fn take_forwarded(
        &mut self,
        from: NodeId,
        request: u64,
        principal: Principal,
        write: ForwardedWrite,
        replica: &mut Replica,
    ) {
        let origin = Origin::Peer {
            node: from,
            request,
        };
        if replica.is_leader() {
            self.take_or_refuse(origin, principal, write, replica);
        } else {
            // Two nodes that each consider the other the leader would forward it for ever.
            let leader = replica.leader.and_then(|id| replica.member(id));
            self.conclude(
                origin,
                Response::Refused(Refusal::NotLeader { leader }),
                replica,
            );
        }
    }

    /// Refuses a write that another node forwards.
    pub(super) fn refuse_forwarded(
        from: NodeId,
        request: u64,
        refusal: Refusal,
        replica: &mut Replica,
    ) {
        let response = Response::Refused(refusal);
        replica.send(from, PeerMessage::ForwardReply { request, response });
    }

    /// Opens a session, or finds the one with this name. This is a write that changes nothing else.
    pub(super) fn open_session(
        &mut self,
        client: ClientId,
        id: u64,
        principal: Principal,
        name: u128,
        replica: &mut Replica,
    ) {
        let command = Command::KeepAlive.encode();
        let origin = Origin::Opening { client, id };
        let write = ForwardedWrite {
            session: SessionRef::Named(name),
            sequence: 0,
            done_below: 0,
            crc: command_crc(&command),
            command,
            timeout_ms: OPEN_SESSION_TIMEOUT_MS,
        };
        self.take_or_refuse(origin, principal, write, replica);
    }

    fn take_or_refuse(
        &mut self,
        origin: Origin,
        principal: Principal,
        write: ForwardedWrite,
        replica: &mut Replica,
    ) {
        if let Some(response) = keyed::first_answer(&principal, &write, replica) {
            return self.conclude(origin, response, replica);
        }
        match self.check(&principal, &write, replica) {
            Ok(command) => {
                replica.note_compaction(&command);
                self.add(origin, principal, write, &command, replica);
            }
            Err(refusal) => self.conclude(origin, Response::Refused(refusal), replica),
        }
    }

    fn add(
        &mut self,
        origin: Origin,
        principal: Principal,
        write: ForwardedWrite,
        command: &Command,
        replica: &mut Replica,
    ) {
        self.last += 1;
        let id = TicketId(self.last);
        let deadline = replica.deadline(write.timeout_ms);
        let ticket = Ticket {
            origin,
            principal,
            write,
            deadline,
            arrived_us: replica.clock_us.saturating_sub(replica.waited_us),
            stage: Stage::Waiting,
            in_doubt: false,
            is_grant: check::is_grant(command),
            frees_space: replica.frees_space(command),
        };
        self.bytes += ticket.bytes();
        self.grants += usize::from(ticket.is_grant);
        self.new_keys += usize::from(keyed::opens_session(&ticket.write));
        self.deadlines.insert((deadline, id));
        self.waiting.insert(id);
        self.tickets.insert(id, ticket);
    }

    /// Sends all waiting writes: a leader proposes them, and any other node forwards them to the
    /// leader.
    pub(super) fn route(&mut self, replica: &mut Replica) {
        if self.waiting.is_empty() {
            replica.space.note_starved(false, replica.now);
            return;
        }
        if replica.is_leader() && !replica.node.quorum_has_room() {
            self.route_without_room(replica);
        } else if replica.is_leader() && self.waits_for_own_state(replica) {
            // The entry that began this term is committed in a moment.
        } else if replica.is_leader() {
            self.refuse_newer_commands(replica);
            while self.propose_batch(replica.space.left(), replica) {}
            let starved = self.next_without_room(replica);
            replica.space.note_starved(starved, replica.now);
        } else if let Some(leader) = replica.leader
            && replica.links.contains(&leader)
            && replica.now >= self.not_before
        {
            self.forward_all(leader, replica);
        } else if replica.is_outside() {
            for id in std::mem::take(&mut self.waiting) {
                self.finish(
                    id,
                    Response::Refused(Refusal::NotLeader { leader: None }),
                    replica,
                );
            }
        }
    }

    /// Whether a new leader must apply its log first, to learn if it may write credentials. A
    /// revocation that it has not applied yet would miss a write without one.
    fn waits_for_own_state(&self, replica: &Replica) -> bool {
        let has_credential = |id| self.tickets[id].principal.borrowed().credential().is_some();
        !replica.has_applied_earlier_terms()
            && !replica.may_write_newest_commands()
            && self.waiting.iter().any(has_credential)
    }

    /// Routes writes while no quorum has room. Only writes that free space are proposed. The others
    /// are refused, so that their outcome is definite and known at once.
    fn route_without_room(&mut self, replica: &mut Replica) {
        replica.space.note_starved(false, replica.now);
        self.refuse_for_want_of_room(|ticket| !ticket.frees_space, replica);
        self.refuse_newer_commands(replica);
        let Some(next) = self.waiting.first() else {
            return;
        };
        let left = replica.room_to_free(self.tickets[next].bytes());
        self.propose_batch(left, replica);
        if replica.is_reserve_used_up() {
            self.refuse_for_want_of_room(|_| true, replica);
        }
    }

    /// A write that ran before needs no room, and gets its first result.
    fn refuse_for_want_of_room(&mut self, is_refused: fn(&Ticket) -> bool, replica: &mut Replica) {
        let waiting = self.waiting.iter().copied();
        let refused: Vec<TicketId> = waiting.filter(|id| is_refused(&self.tickets[id])).collect();
        for id in refused {
            let envelope = self.tickets[&id].envelope(replica.log_time_ms());
            let earlier = replica.store.earlier_result(&envelope);
            let response = earlier.map_or(Response::Refused(Refusal::NoSpace), response_of);
            self.finish(id, response, replica);
        }
    }

    /// Proposes the writes that fit into one batch and into `left` bytes. Returns whether more may
    /// be left.
    fn propose_batch(&mut self, left: u64, replica: &mut Replica) -> bool {
        let (ids, proposals, bytes) = self.next_batch(left, replica);
        if ids.is_empty() {
            return false;
        }
        match replica.node.propose(proposals) {
            Ok(first) => {
                replica.space.propose(bytes);
                let mut index = first.index;
                let last = LogIndex(index.0 + ids.len() as u64 - 1);
                self.last_proposed = Some((last, first.term));
                let arrived = self.tickets[&ids[0]].arrived_us;
                self.stopwatch
                    .note_proposed(last, ids.len() as u64, arrived, replica.clock_us);
                for id in ids {
                    self.set_stage(id, Stage::Proposed(index, first.term));
                    index = index.next();
                }
                true
            }
            // The writes stay in the queue. Later ones are refused when it is full.
            Err(
                ProposeError::Overloaded { .. }
                | ProposeError::NotLeader { .. }
                | ProposeError::Transferring { .. },
            ) => false,
            Err(error) => {
                tracing::error!(%error, "proposal refused by the core");
                false
            }
        }
    }

    /// The next tickets that fit, their proposals, and the bytes that these take in the log.
    fn next_batch(&self, left: u64, replica: &Replica) -> (Vec<TicketId>, Vec<Proposal>, u64) {
        let count_max = UNCOMMITTED_COUNT_MAX.saturating_sub(self.uncommitted_count(replica));
        let mut bytes = 0;
        let mut ids = Vec::new();
        let mut proposals = Vec::new();
        let (log_time_ms, is_known) = (replica.log_time_ms(), replica.may_write_newest_commands());
        for id in self.waiting.iter().take(count_max as usize) {
            let ticket = &self.tickets[id];
            let with_this = bytes + ticket.bytes();
            if with_this > left || with_this > PROPOSE_BYTES_MAX && !ids.is_empty() {
                break;
            }
            bytes = with_this;
            let payload = envelope(ticket.principal(is_known), &ticket.write, log_time_ms).encode();
            let checksum = raft_log::record::payload_checksum(replica.options.cluster, &payload);
            ids.push(*id);
            proposals.push(Proposal { payload, checksum });
        }
        (ids, proposals, bytes)
    }

    /// Entries that this leader has proposed in its term and that are not committed.
    fn uncommitted_count(&self, replica: &Replica) -> u64 {
        let present = |(_, term): &(LogIndex, Term)| *term == replica.node.term();
        let last = self.last_proposed.filter(present);
        last.map_or(0, |(last, _)| {
            last.0.saturating_sub(replica.node.commit_index().0)
        })
    }

    fn next_without_room(&self, replica: &Replica) -> bool {
        let next = self.waiting.first().map(|id| &self.tickets[id]);
        next.is_some_and(|ticket| ticket.bytes() > replica.space.left())
    }

    fn forward_all(&mut self, leader: NodeId, replica: &mut Replica) {
        let ids: Vec<TicketId> = self.waiting.iter().copied().collect();
        for id in ids {
            let ticket = &self.tickets[&id];
            if let Origin::Peer { .. } = ticket.origin {
                // The sender considered this node the leader, and by now knows better where to send
                // the write.
                let leader = replica.member(leader);
                self.finish(
                    id,
                    Response::Refused(Refusal::NotLeader { leader }),
                    replica,
                );
                continue;
            }
            if let Some(refusal) = check::older_leader(&ticket.write, leader, replica) {
                self.finish(id, Response::Refused(refusal), replica);
                continue;
            }
            let left_ms = (ticket.deadline - replica.now) * TICK_MS;
            let write = ForwardedWrite {
                timeout_ms: u32::try_from(left_ms).unwrap_or(u32::MAX),
                ..ticket.write.clone()
            };
            let message = PeerMessage::Forward {
                request: id.0,
                principal: ticket
                    .principal(replica.knows_command(leader, STRICT_VERSION))
                    .to_owned(),
                write,
            };
            replica.send(leader, message);
            self.set_stage(id, Stage::Forwarded(leader));
        }
    }

    /// The leader's answer to a forwarded write.
    pub(super) fn handle_reply(
        &mut self,
        from: NodeId,
        request: u64,
        response: Response,
        replica: &mut Replica,
    ) {
        let id = TicketId(request);
        let Some(ticket) = self.tickets.get(&id) else {
            return;
        };
        if ticket.stage != Stage::Forwarded(from) {
            // The write was resent elsewhere. The newer attempt will give the same result.
            return;
        }
        let repeatable = ticket.is_repeatable();
        let Response::Refused(refusal) = &response else {
            self.finish(id, response, replica);
            return;
        };
        if matches!(refusal, Refusal::NotLeader { .. } | Refusal::Stopping) {
            self.not_before = replica.now + 1;
            self.set_stage(id, Stage::Waiting);
        } else if matches!(refusal, Refusal::OutcomeUnknown { .. }) && repeatable {
            // The leader was deposed or could not reach a quorum. The next leader may know the
            // outcome.
            self.not_before = replica.now + 1;
            self.doubt(id);
        } else {
            self.finish(id, response, replica);
        }
    }

    /// Answers the write whose entry was just applied. Writes whose index another entry took are
    /// sent again.
    pub(super) fn answer_applied(
        &mut self,
        index: LogIndex,
        term: Term,
        applied: Applied,
        replica: &mut Replica,
    ) {
        self.stopwatch.note_applied(index, replica.clock_us);
        let own = self.proposed.remove(&(index, term));
        self.reroute_displaced(index);
        if let Some(id) = own {
            self.finish(id, response_of(applied), replica);
        }
    }

    /// Resends the writes whose index was taken by the entry that was just applied.
    pub(super) fn reroute_displaced(&mut self, index: LogIndex) {
        let later = self.proposed.split_off(&(index.next(), Term(0)));
        let settled = std::mem::replace(&mut self.proposed, later);
        for id in settled.into_values() {
            // Another entry is committed at this index, so this attempt can never take effect.
            self.set_stage(id, Stage::Waiting);
        }
    }

    /// Reroutes the writes that were proposed at or below an installed snapshot, which does not
    /// show their outcome.
    pub(super) fn reroute_covered(&mut self, through: LogIndex, replica: &mut Replica) {
        let above = self.proposed.split_off(&(through.next(), Term(0)));
        let covered = std::mem::replace(&mut self.proposed, above);
        for id in covered.into_values() {
            self.retry_if_harmless(id, replica);
        }
    }

    /// `peer` has lost its link or its leadership, so the writes that were forwarded to it may
    /// never be answered.
    pub(super) fn reroute_forwarded_to(&mut self, peer: NodeId, replica: &mut Replica) {
        let lost: Vec<TicketId> = self
            .tickets
            .iter()
            .filter(|(_, t)| t.stage == Stage::Forwarded(peer))
            .map(|(id, _)| *id)
            .collect();
        for id in lost {
            self.retry_if_harmless(id, replica);
        }
    }

    fn retry_if_harmless(&mut self, id: TicketId, replica: &mut Replica) {
        match self.tickets.get(&id) {
            Some(ticket) if ticket.is_repeatable() => self.doubt(id),
            Some(_) => self.finish(
                id,
                unknown("the leader was lost after the write was sent to it"),
                replica,
            ),
            None => {}
        }
    }

    /// Role, term or leader has changed. `before` is the previous leader.
    pub(super) fn leadership_changed(&mut self, before: Option<NodeId>, replica: &mut Replica) {
        if let Some(old) = before.filter(|old| Some(*old) != replica.leader) {
            self.reroute_forwarded_to(old, replica);
        }
        if !replica.is_leader() {
            self.stopwatch.forget();
            self.reroute_proposed();
        }
    }

    /// This node has stopped leading, so its proposals may or may not survive. Repeatable writes go
    /// to the next leader at once, instead of waiting for other entries to reach their index.
    fn reroute_proposed(&mut self) {
        let proposed = std::mem::take(&mut self.proposed);
        for (entry, id) in proposed {
            match self.tickets.get(&id) {
                Some(ticket) if ticket.is_repeatable() => self.doubt(id),
                Some(_) => {
                    self.proposed.insert(entry, id);
                }
                None => {}
            }
        }
    }

    pub(super) fn expire(&mut self, replica: &mut Replica) {
        while let Some(&(deadline, id)) = self.deadlines.first() {
            if deadline > replica.now {
                return;
            }
            self.deadlines.pop_first();
            let Some(ticket) = self.tickets.get(&id) else {
                continue;
            };
            let waits_for_room = replica.space.is_short() || replica.space.has_starved(replica.now);
            let response = match ticket.may_have_effect() {
                true => unknown("no quorum has confirmed it in time; it may still take effect"),
                false if ticket.frees_space && !replica.node.quorum_has_room() => {
                    Response::Refused(making_room())
                }
                false if replica.is_leader() && waits_for_room => {
                    Response::Refused(replica.no_room())
                }
                false => Response::Refused(replica.no_leader()),
            };
            self.finish(id, response, replica);
        }
    }

    fn finish(&mut self, id: TicketId, response: Response, replica: &mut Replica) {
        let Some(ticket) = self.tickets.remove(&id) else {
            return;
        };
        self.bytes -= ticket.bytes();
        self.grants -= usize::from(ticket.is_grant);
        self.new_keys -= usize::from(keyed::opens_session(&ticket.write));
        self.waiting.remove(&id);
        self.deadlines.remove(&(ticket.deadline, id));
        self.conclude(ticket.origin, honest(&ticket, response), replica);
    }

    fn conclude(&mut self, origin: Origin, response: Response, replica: &mut Replica) {
        origin.answer(response, replica);
    }

    /// Sends the renewal of a lease to the leader, as a write that may be repeated. If this node
    /// leads by then, it becomes an entry of its own.
    pub(super) fn forward_renewal(
        &mut self,
        origin: Origin,
        principal: Principal,
        lease: u64,
        timeout_ms: u32,
        replica: &mut Replica,
    ) {
        let command = Command::Lease(LeaseChange::Renew { ids: vec![lease] }).encode();
        let write = ForwardedWrite {
            session: SessionRef::None,
            sequence: 0,
            done_below: 0,
            crc: command_crc(&command),
            command,
            timeout_ms,
        };
        self.take_or_refuse(origin, principal, write, replica);
    }

    /// Ends all open writes, because this node must not report their outcome. The refusal gives
    /// `why` if no other leader is known. Clients and other nodes repeat the writes that may have
    /// had an effect.
    pub(super) fn give_up(&mut self, why: &str, replica: &mut Replica) {
        self.proposed.clear();
        let open: Vec<(TicketId, bool)> = self
            .tickets
            .iter()
            .map(|(id, ticket)| (*id, ticket.may_have_effect()))
            .collect();
        for (id, may_have_effect) in open {
            let response = match may_have_effect {
                true => unknown("the state of the node that was asked is suspect"),
                false => Response::Refused(replica.elsewhere(why.to_owned())),
            };
            self.finish(id, response, replica);
        }
    }

    /// Whether some write has not been proposed or forwarded.
    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Whether no write is in flight.
    pub(super) fn is_idle(&self) -> bool {
        self.tickets.is_empty()
    }
}

impl Writes {
    /// Starts without tickets. Their ids are higher than all ids of earlier starts. Forwarded
    /// writes carry the id, and a late answer for an earlier start must not match a new write.
    pub(super) fn new(boot_counter: u64) -> Writes {
        Writes {
            last_proposed: None,
            tickets: BTreeMap::new(),
            waiting: BTreeSet::new(),
            proposed: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            bytes: 0,
            grants: 0,
            new_keys: 0,
            last: boot_counter << TICKETS_PER_START_BITS,
            not_before: 0,
            stopwatch: Stopwatch::default(),
        }
    }

    /// The current attempt may or may not take effect. The next one is sent as soon as there is a
    /// leader.
    fn doubt(&mut self, id: TicketId) {
        if let Some(ticket) = self.tickets.get_mut(&id) {
            ticket.in_doubt = true;
        }
        self.set_stage(id, Stage::Waiting);
    }

    fn set_stage(&mut self, id: TicketId, stage: Stage) {
        let Some(ticket) = self.tickets.get_mut(&id) else {
            return;
        };
        ticket.stage = stage;
        match stage {
            Stage::Waiting => {
                self.waiting.insert(id);
            }
            Stage::Proposed(index, term) => {
                self.waiting.remove(&id);
                self.proposed.insert((index, term), id);
            }
            Stage::Forwarded(_) => {
                self.waiting.remove(&id);
            }
        }
    }
}

impl Ticket {
    /// An older member would take a credential for a part of the name.
    fn principal(&self, knows_credentials: bool) -> PrincipalRef<'_> {
        match knows_credentials {
            true => self.principal.borrowed(),
            false => self.principal.borrowed().without_credential(),
        }
    }

    fn payload(&self, log_time_ms: u64) -> Bytes {
        self.envelope(log_time_ms).encode()
    }

    fn envelope(&self, log_time_ms: u64) -> CommandEnvelope<'_> {
        envelope(self.principal.borrowed(), &self.write, log_time_ms)
    }
}

fn envelope<'a>(
    principal: PrincipalRef<'a>,
    write: &'a ForwardedWrite,
    log_time_ms: u64,
) -> CommandEnvelope<'a> {
    CommandEnvelope {
        principal,
        session: write.session,
        sequence: write.sequence,
        done_below: write.done_below,
        log_time_ms,
        command_crc: write.crc,
        command: &write.command,
    }
}

/// Turns a refusal into an unknown outcome if an earlier attempt is in doubt. This includes an
/// expired session: the client would assume that its only attempt failed, and retry in another
/// session.
fn honest(ticket: &Ticket, response: Response) -> Response {
    if let Response::Refused(refusal) = &response
        && ticket.in_doubt
        && (refusal.outcome() == Outcome::Definite || *refusal == Refusal::SessionExpired)
    {
        return unknown(&format!(
            "an earlier attempt may take effect; the last one was refused: {refusal}"
        ));
    }
    response
}

/// The answer to a request for a session.
fn opened(response: Response) -> Response {
    if let Response::Written { session, .. } = response {
        return Response::SessionOpened { session };
    }
    response
}

/// The answer to the renewal of a lease that was an entry of its own.
fn renewed(response: Response) -> Response {
    let Response::Written { result, .. } = &response else {
        return response;
    };
    match result.results[..] {
        [OpResult::LeaseGranted { ttl_ms, .. }] => Response::LeaseKept { ttl_ms },
        [OpResult::NoSuchLease { id }] => Response::Refused(Refusal::NoSuchLease { id }),
        _ => response,
    }
}

fn unknown(why: &str) -> Response {
    Response::Refused(Refusal::OutcomeUnknown { why: why.into() })
}

fn response_of(applied: Applied) -> Response {
    match applied {
        Applied::Done { session, result } => Response::Written { session, result },
        Applied::Refused(refusal) => Response::Refused(refusal.into()),
    }
}
