//! Exchanges standings with nodes that have no link to this one: members that are away, and those
//! that a recovery has left behind. In this way a node learns of another line, and a copy learns
//! that it is one.

use std::collections::BTreeSet;
use std::time::Duration;

use kvd_api::protocol::{MemberAddress, two_lines};
use raft_core::NodeId;
use raft_net::{Answer, Question};
use tokio::sync::mpsc;

use crate::node::event_loop::Shell;
use crate::peers::admission::meeting::{Meeting, Party, meet};
use crate::peers::lineage::Line;
use crate::peers::wire::standing;
use crate::peers::wire::standing::Standing;
use crate::tick::TICK_MS;

/// Ticks between two rounds of questions.
const ROUND_TICKS: u64 = 2_000 / TICK_MS;
/// How long a question waits for its answer.
const PATIENCE: Duration = Duration::from_millis(1_500);
/// Ticks without a leader after which a node counts as one without a quorum. Longer than an
/// election takes.
const SERVED_TICKS: u64 = 5_000 / TICK_MS;
/// Age at which the word of a quorum stops counting. A node asks for it once a second.
const PROOF_LASTS: Duration = Duration::from_secs(3);
/// Ticks for which `status` shows another line after its last answer.
const SEEN_TICKS: u64 = 3 * ROUND_TICKS;

pub(crate) struct Questions {
    /// The address that was asked, and the answer if there was one.
    answers: mpsc::UnboundedReceiver<(String, Option<Answer>)>,
    answered: mpsc::UnboundedSender<(String, Option<Answer>)>,
    /// Addresses whose answer is awaited.
    asked: BTreeSet<String>,
    /// The last tick at which this node had a leader.
    led_at: Option<u64>,
    /// Whether this node had a leader when it halted; `None` if it has not halted.
    halted: Option<bool>,
    /// A peer that has refused this node as left behind, and the tick until which its standing is
    /// awaited.
    excluded_by: Option<(u64, u64)>,
    /// The last tick at which a halted node of another line was heard.
    other_line_at: Option<u64>,
    /// The alarm about two lines, while this node has halted for another line or hears one.
    pub(crate) alarm: Option<String>,
}

impl Questions {
    pub(crate) fn new() -> Questions {
        let (answered, answers) = mpsc::unbounded_channel();
        Questions {
            answers,
            answered,
            asked: BTreeSet::new(),
            led_at: None,
            halted: None,
            excluded_by: None,
            other_line_at: None,
            alarm: None,
        }
    }
}

impl Shell {
    /// Takes answers, and asks again when it is time. To be called with each tick.
    pub(crate) fn follow_questions(&mut self) {
        let now = self.driver.ticks();
        if self
            .questions
            .halted
            .unwrap_or_else(|| self.driver.has_leader())
        {
            self.questions.led_at = Some(now);
        }
        while let Ok((address, answer)) = self.questions.answers.try_recv() {
            self.questions.asked.remove(&address);
            if let Some(answer) = answer {
                self.handle_answer(&address, &answer);
            }
        }
        if let Some((by, until)) = self.questions.excluded_by
            && until <= now
        {
            self.obey_exclusion(by);
        }
        let is_over = |at: &mut u64| *at + SEEN_TICKS <= now;
        if self.questions.other_line_at.take_if(is_over).is_some() {
            self.driver.note_other_line(None);
            if self.questions.halted.is_none() {
                self.questions.alarm = None;
            }
        }
        if now.is_multiple_of(ROUND_TICKS) {
            self.ask_around();
        }
    }

    /// Handles the refusal of a peer that calls this node left behind. The standing of that peer
    /// decides, unless it has none to give.
    pub(crate) fn note_exclusion(&mut self, by: u64) {
        let until = self.driver.ticks() + ROUND_TICKS;
        self.questions.excluded_by.get_or_insert((by, until));
    }

    /// Asks at all addresses of members without a link, and of those that were left behind.
    pub(crate) fn ask_around(&mut self) {
        let question = standing::encode(Some(&self.standing()));
        for address in self.addresses_to_ask() {
            if !self.questions.asked.insert(address.clone()) {
                continue;
            }
            let (endpoint, question) = (self.endpoint.clone(), question.clone());
            let answered = self.questions.answered.clone();
            tokio::spawn(async move {
                let answer = endpoint.ask(&address, question, PATIENCE).await;
                let answer = answer.inspect_err(|error| tracing::trace!(address, %error, "asked"));
                // The send fails if the node is ending.
                let _ = answered.send((address, answer.ok()));
            });
        }
    }

    fn addresses_to_ask(&self) -> BTreeSet<String> {
        let own = self.driver.node().id().0;
        let is_here =
            |member: &MemberAddress| member.id == own || self.admission.is_open(member.id);
        let (here, away): (Vec<_>, Vec<_>) = self.driver.members().into_iter().partition(is_here);
        let line = Line::of(&self.admission.lineage().known);
        let table = self.driver.store().members().iter();
        let left = table.filter(|(id, _)| line.has_left(*id));
        let mut addresses: BTreeSet<String> = left.map(|(_, it)| it.address.clone()).collect();
        // A new member may have taken over the address of a lost one.
        addresses.retain(|address| here.iter().all(|it| it.address != *address));
        for member in away {
            addresses.extend(self.addresses.hints(member.id));
            addresses.insert(member.address);
        }
        addresses
    }

    pub(crate) fn handle_question(&mut self, question: Question) {
        let from = question.from;
        let asker = match standing::decode(&question.payload) {
            Ok(asker) => asker,
            Err(error) => return tracing::warn!(from, %error, "question dropped"),
        };
        // Before the answer: a node that halts for the asker must not end it.
        if let Some(asker) = &asker {
            self.meet(from, asker);
        }
        let own = Standing {
            calls_copy: asker.is_some_and(|asker| self.admission.is_copy(from, asker.start)),
            ..self.standing()
        };
        question.answer(standing::encode(Some(&own)));
    }

    fn handle_answer(&mut self, address: &str, answer: &Answer) {
        let from = answer.node;
        let Some(payload) = &answer.payload else {
            if self.questions.excluded_by.is_some_and(|(by, _)| by == from) {
                self.obey_exclusion(from);
            }
            return;
        };
        match standing::decode(payload) {
            Ok(Some(other)) if other.calls_copy => {
                let is_listed = |it: &MemberAddress| it.id == from && it.address == address;
                let is_listed = self.driver.members().iter().any(is_listed);
                self.admission.called_copy(from, other.start, is_listed);
            }
            Ok(Some(other)) => self.meet(from, &other),
            Ok(None) => tracing::warn!(from, "empty answer dropped"),
            Err(error) => tracing::warn!(from, %error, "answer dropped"),
        }
    }

    fn meet(&mut self, from: u64, other: &Standing) {
        let own = self.standing();
        let party = |id, standing| Party { id, standing };
        let own_party = party(self.driver.node().id().0, &own);
        let meeting = meet(own_party, party(from, other), self.has_served());
        if meeting != Meeting::SameLine {
            self.questions.excluded_by.take_if(|(by, _)| *by == from);
        }
        let alarm = || two_lines([line_beside(&own, other), line_beside(other, &own)]);
        match meeting {
            Meeting::End => self.admission.leave_behind(from),
            Meeting::Halt => self.halt(&alarm()),
            // A halted node of an earlier line without a leader is about to end.
            Meeting::GoOn if other.is_halted && !own.is_halted && !own.follows(other) => {
                let now = self.driver.ticks();
                if self.questions.other_line_at.replace(now).is_none() {
                    tracing::error!("{}", alarm());
                }
                self.driver.note_other_line(Some(alarm()));
                self.questions.alarm = Some(alarm());
            }
            Meeting::SameLine | Meeting::GoOn => {}
        }
    }

    /// Follows a peer that has recovered without this node and gives no standing, as if it served.
    fn obey_exclusion(&mut self, by: u64) {
        self.questions.excluded_by = None;
        if self.has_served() {
            let mut own = self.standing();
            own.members.retain(|member| member.id != by);
            let other = ("unknown".to_owned(), vec![self.driver.name_of(NodeId(by))]);
            self.halt(&two_lines([line_beside(&own, &own), other]));
        } else {
            self.admission.leave_behind(by);
        }
    }

    fn halt(&mut self, alarm: &str) {
        if self.questions.halted.is_none() {
            self.questions.halted = Some(self.has_leader());
            self.questions.alarm = Some(alarm.to_owned());
            self.driver.halt(format!("stopped serving: {alarm}"));
        }
    }

    /// What this node tells others. A node that wakes from a pause still believes in its leader,
    /// and must not halt a line with that: only the recent word of a quorum counts.
    fn has_leader(&self) -> bool {
        let is_proven = || self.freshness.had_quorum_within(PROOF_LASTS);
        self.questions.halted.unwrap_or_else(is_proven)
    }

    fn has_served(&self) -> bool {
        let is_recent = |at: u64| self.driver.ticks() < at + SERVED_TICKS;
        self.has_leader() || self.questions.led_at.is_some_and(is_recent)
    }

    /// The line of this node, once it belongs to a founded cluster.
    pub(crate) fn line(&self) -> Option<Line> {
        let lineage = self.admission.lineage();
        lineage.founded.then(|| Line::of(&lineage.known))
    }

    fn standing(&self) -> Standing {
        let core = self.driver.node();
        let ids = |voters: &BTreeSet<NodeId>| voters.iter().map(|id| id.0).collect();
        Standing {
            start: self.admission.lineage().starts.newest(),
            line: self.line(),
            has_leader: self.has_leader(),
            is_halted: self.questions.halted.is_some(),
            calls_copy: false,
            commit: core.commit_index().0,
            voters: core.configuration().voter_sets().map(ids).collect(),
            members: self.driver.members(),
        }
    }
}

/// The name of a line, and the names of its nodes. If `other` was recovered from this line, both
/// list the survivor. It runs in `other`, so it is left out here.
fn line_beside(standing: &Standing, other: &Standing) -> (String, Vec<String>) {
    let line = standing.line.clone().unwrap_or_default();
    let has_stayed = |it: &&MemberAddress| !(other.follows(standing) && other.lists(it.id));
    let names = standing.members.iter().filter(has_stayed);
    (line.to_string(), names.map(|it| it.name.clone()).collect())
}
