//! Granting and refusing votes.

use crate::core::Core;
use crate::{Event, Message, NodeId, Storage, Term, VoteRefusal, VoteRequest, VoteResponse};

/// For how many election timeouts without a leader a preferred node refuses candidates of lower
/// priority. In three it had the time to stand once or twice itself.
const PREFERENCE_ELECTION_TIMEOUTS: u64 = 3;

impl<S: Storage> Core<S> {
    /// Answers whether this node would grant its vote. Its term and its vote do not change.
    pub(crate) fn answer_pre_vote(
        &mut self,
        from: NodeId,
        proposed: Term,
        request: VoteRequest,
        leader: Option<NodeId>,
    ) {
        let refusal = self.pre_vote_refusal(proposed, request, leader);
        self.announce_refusal(proposed, from, refusal);
        let granted = refusal.is_none();
        if granted {
            let term = proposed;
            self.event(Event::PreVoteGranted { term, to: from });
        }
        let term = if granted { proposed } else { self.term() };
        let answer = Message::PreVoteResponse(VoteResponse { granted });
        self.send_in(term, from, answer);
    }

    /// Grants the vote if this node has not voted for another candidate in this term and the
    /// candidate's log holds everything that may be committed. Every candidate gets an answer,
    /// member or not: n4 may be a candidate by a configuration that has not reached this node yet.
    pub(crate) fn answer_vote(
        &mut self,
        from: NodeId,
        request: VoteRequest,
        leader: Option<NodeId>,
    ) {
        let refusal = self.vote_refusal(from, request, leader);
        self.announce_refusal(self.term(), from, refusal);
        let granted = refusal.is_none();
        if granted {
            self.grant_vote(from);
        }
        self.send(from, Message::VoteResponse(VoteResponse { granted }));
    }

    fn announce_refusal(&mut self, term: Term, to: NodeId, refusal: Option<VoteRefusal>) {
        if let Some(why) = refusal {
            self.event(Event::VoteRefused { term, to, why });
        }
    }

    fn pre_vote_refusal(
        &self,
        proposed: Term,
        request: VoteRequest,
        leader: Option<NodeId>,
    ) -> Option<VoteRefusal> {
        let current = self.term();
        if proposed <= current {
            return Some(VoteRefusal::TermTooLow { current });
        }
        if let Some(leader) = self.live_leader(leader) {
            return Some(VoteRefusal::LeaderAlive { leader });
        }
        if let Some(to) = self.vote_under_way() {
            // All disks are slow: n3 stands while n2's vote for n1 is being written. If n2 granted
            // n3 its pre-vote, n3 would raise the term and void n2's vote for n1 before it arrived.
            // The next vote could be lost in the same way.
            return Some(VoteRefusal::VoteUnderWay { to });
        }
        let unfit = self.unfitness(request);
        unfit.or_else(|| self.preference_refusal(request))
    }

    fn vote_refusal(
        &self,
        from: NodeId,
        request: VoteRequest,
        leader: Option<NodeId>,
    ) -> Option<VoteRefusal> {
        let vote = self.hard_state.vote;
        if let Some(to) = vote.or(leader).filter(|to| *to != from) {
            return Some(VoteRefusal::AlreadyVoted { to });
        }
        // A vote that was given is not taken back because of a priority: the candidate asks again
        // because it missed the answer.
        let preference = || match vote {
            Some(_) => None,
            None => self.preference_refusal(request),
        };
        self.unfitness(request).or_else(preference)
    }

    /// Why this node grants no vote at all, or none to this candidate.
    fn unfitness(&self, request: VoteRequest) -> Option<VoteRefusal> {
        let (own, count) = (self.log.last_id(), self.log.faults.count());
        if count > 0 {
            // This node does not know its own log, so it cannot compare another one with it.
            return Some(VoteRefusal::Repairing { count });
        }
        if !request.last.is_up_to_date_with(own) {
            let candidate = request.last;
            return Some(VoteRefusal::LogBehind { candidate, own });
        }
        self.lease_refusal(request)
    }

    fn grant_vote(&mut self, to: NodeId) {
        let term = self.term();
        if self.hard_state.vote.is_none() {
            self.hard_state.vote = Some(to);
            self.event(Event::VoteGranted { term, to });
        }
        let vote = self.hard_state.vote;
        assert_eq!(vote, Some(to), "second vote in term {term}");
        self.reset_timer();
    }

    /// With lease reads: for how many ticks a leader may still rely on this node not to vote or
    /// stand; 0 if no leader does.
    ///
    /// The count begins when a leader was last heard, whatever happened to the role or the term
    /// since then: n2 answers n1's heartbeat and is then told to campaign by its driver, and so is
    /// n3. Neither knows a leader any more, but n1 counts on both.
    ///
    /// A node that has just started does not know which heartbeats it answered before, so the count
    /// begins at its start.
    pub(crate) fn owes_lease(&self) -> u32 {
        let timeout = self.config.election_timeout_ticks;
        if self.config.lease_reads {
            timeout.saturating_sub(self.leaderless_ticks)
        } else {
            0
        }
    }

    /// Refuses a vote that would break a lease. A leader transfer is exempt: the leader that asked
    /// for it has given up its lease.
    fn lease_refusal(&self, request: VoteRequest) -> Option<VoteRefusal> {
        match self.owes_lease() {
            0 => None,
            _ if request.transfer => None,
            ticks => Some(VoteRefusal::LeaseOwed { ticks }),
        }
    }

    /// Refuses a candidate of lower priority whose log is up to date, if this node should lead
    /// instead. A leader transfer is exempt: the leader chose its target.
    ///
    /// This node refuses only if the candidate's log is not better than its own: with a worse log
    /// it could not win against the voters that hold the better one.
    ///
    /// It does not refuse for ever. n1 is preferred and n3 is down; n1 hears n2, but n2 does not
    /// hear n1. If n1 always refused, n2 would never lead, though the two are a quorum, and n1
    /// cannot lead. So after three election timeouts without a leader n1 votes for any candidate.
    fn preference_refusal(&self, request: VoteRequest) -> Option<VoteRefusal> {
        let (candidate, own) = (request.priority, self.config.priority);
        let timeout = self.config.election_timeout_ticks;
        let may_lead = self.stands_by_itself() && self.fitness.is_healthy(timeout);
        let is_better = !self.log.last_id().is_up_to_date_with(request.last);
        let since = u64::from(self.leaderless_ticks);
        let is_patient = since <= PREFERENCE_ELECTION_TIMEOUTS * u64::from(timeout);
        let holds_off = candidate < own && may_lead && !is_better && is_patient;
        (holds_off && !request.transfer).then_some(VoteRefusal::PreferredSelf { candidate, own })
    }
}
