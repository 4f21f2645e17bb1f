//! The background task of a [`Client`](super::Client). It sends many requests over one link at a
//! time.
//!
//! The engine dials when there are requests, sends unanswered requests again after a link breaks,
//! and leaves a node that is silent or cannot help.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use kvd_api::feature::Feature;
use kvd_api::protocol::{MemberAddress, Refusal, Request, RequestFrame, Response, ResponseFrame};
use raft_net::limits::HANDSHAKE_TIMEOUT;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::address_book::AddressBook;
use super::collections::NumberMap;
use super::dial::{Dial, Greeting, Pending, Target, reach};
use super::dial_attempts::{DialAttempts, STAGGER};
use super::error::{Finding, Reachability};
use super::link::{Arrived, Link};
use super::pulse::{Beat, Pulse, QUIET, QUIET_WITH_WATCHES};
use super::requests::{Call, CallError, Requests, Step, Ticket, millis};
use super::seeds::Seeds;

/// How long one attempt to connect may usually take, including the greeting.
const DIAL_MAX: Duration = Duration::from_secs(2);
/// After this silence, the engine checks whether the port of the node is still open. This detects a
/// killed process.
const PROBE_AFTER: Duration = Duration::from_millis(100);
/// How long the engine waits for remaining responses when it leaves a node.
const LEAVING_MAX: Duration = Duration::from_millis(100);
/// How often a busy client asks for the members. All nodes that it knows may be replaced while it
/// stays connected to one of them.
const MEMBERS_EVERY: Duration = Duration::from_secs(2);
/// The frame id of the requests that the engine makes by itself. Other requests have higher ids.
const OWN_FRAME: u64 = 0;
/// The shortest and longest delay after a refusal. The delay doubles each time.
const BACKOFF_MIN: Duration = Duration::from_millis(10);
/// See [`BACKOFF_MIN`].
const BACKOFF_MAX: Duration = Duration::from_millis(400);
/// The head start of the leader after each redirection, in units of [`STAGGER`]. It grows slowly at
/// first, because the leader may have just died. An overloaded one needs seconds.
const HEAD_STARTS: [u32; 8] = [0, 1, 2, 3, 4, 8, 16, 32];
/// The redirections that still count after their call has timed out.
const REDIRECTIONS_KEPT: usize = 4;

/// The longest time between two turns of the loop.
const IDLE_WAKE: Duration = Duration::from_secs(3600);

/// The result of a request for the caller.
pub(crate) type Reply = Result<Response, FailedCall>;

/// Why a request failed, and which endpoints had failed until then.
#[derive(Debug)]
pub(crate) struct FailedCall {
    pub(crate) error: CallError,
    pub(crate) findings: Vec<Finding>,
}

/// Receives the greeting, or the failed endpoints.
pub(crate) type GreetingReply = oneshot::Sender<Result<Greeting, Vec<Finding>>>;

/// A request of the client to its engine.
pub(crate) enum EngineRequest {
    /// Send a request to the cluster.
    Call {
        call: Call,
        timeout: Duration,
        reply: oneshot::Sender<Reply>,
    },
    /// Return the greeting of the connected node. Connect if necessary.
    Greeting {
        timeout: Duration,
        reply: GreetingReply,
    },
    /// Leave this node: it has given the watches of the client no sign of life.
    Leave(Target),
    /// Close the link and end the task.
    Close(oneshot::Sender<()>),
}

/// The settings of the engine.
#[derive(Clone, Debug)]
pub(crate) struct EngineOptions {
    /// The usual time for a call.
    pub(super) timeout: Duration,
    pub(crate) retry_overloaded: bool,
    pub(crate) prefer_leader: bool,
    pub(crate) session_name: u128,
    /// The id of the cluster for which the certificate is valid.
    pub(crate) cluster: Option<u32>,
    /// Records which nodes answered and who the members are.
    pub(crate) seeds: Seeds,
    /// The main engine of the client, if this one carries its watches.
    pub(crate) watches_for: Option<mpsc::WeakUnboundedSender<EngineRequest>>,
    /// Is told of each link but the first.
    pub(crate) reconnections: Option<tokio::sync::watch::Sender<()>>,
}

struct Connected {
    link: Link,
    target: Target,
    greeting: Greeting,
    last_heard: Instant,
    /// The last [`Request::Patience`] of this link.
    patience: Option<Request>,
    probed: bool,
    /// The engine is leaving this node: it sends no more requests, and waits until then for
    /// remaining responses.
    leaving: Option<Instant>,
    /// When the node last reported the members, or was last asked for them.
    members_asked: Instant,
    /// The node was asked for the members and has not answered.
    members_awaited: bool,
}

impl Connected {
    fn ask_members(&mut self) {
        let question = RequestFrame {
            id: OWN_FRAME,
            body: Request::Members,
        };
        self.link.send(question);
        self.members_asked = Instant::now();
        self.members_awaited = true;
    }

    /// Tells the node how long the next requests wait if it cannot work on them.
    fn tell_patience(&mut self, wait: Duration, can_move: bool) {
        let wait_ms = millis(wait);
        let body = Request::Patience { wait_ms, can_move };
        if self.patience.as_ref() != Some(&body) {
            self.patience = Some(body.clone());
            self.link.send(RequestFrame {
                id: OWN_FRAME,
                body,
            });
        }
    }
}

/// The result of a background task.
enum Report {
    Dialled(Target, Box<Result<(Link, Greeting), Reachability>>),
    Overdue(Target, Dialling),
    Late(Target, Box<(Link, Greeting)>),
    PortClosed(Target),
    Nothing,
}

type Dialling = Pending<Result<(Link, Greeting), Reachability>>;

pub(crate) struct Engine {
    dial: Arc<dyn Dial>,
    inbox: mpsc::UnboundedReceiver<EngineRequest>,
    addresses: AddressBook,
    options: EngineOptions,
    requests: Requests,
    replies: NumberMap<Ticket, oneshot::Sender<Reply>>,
    greetings: Vec<(Instant, GreetingReply)>,
    connected: Option<Connected>,
    /// The link to a node that has fallen silent. Its answers count until another link is made.
    silent: Option<Connected>,
    has_had_link: bool,
    pulse: Pulse,
    tasks: JoinSet<Report>,
    attempts: DialAttempts,
    /// Nothing is sent or dialled before this time.
    not_before: Instant,
    backoff: Duration,
    /// How often nodes have named the leader since the last answer. Each time it gets longer to
    /// answer before the others are dialled, because the way to it may lead through them.
    redirections: usize,
    /// How long it took to reach the node that has last named the leader. The way to the leader
    /// may begin with the same steps.
    detour_time: Duration,
    began: Instant,
    /// The client still exists.
    open: bool,
    closing: Option<oneshot::Sender<()>>,
}

impl Engine {
    pub(crate) fn new(
        dial: Arc<dyn Dial>,
        inbox: mpsc::UnboundedReceiver<EngineRequest>,
        addresses: AddressBook,
        options: EngineOptions,
    ) -> Engine {
        let began = Instant::now();
        let quiet = if options.watches_for.is_some() {
            QUIET_WITH_WATCHES
        } else {
            QUIET
        };
        Engine {
            dial,
            inbox,
            addresses,
            requests: Requests::new(options.session_name, options.retry_overloaded),
            pulse: Pulse::new(quiet),
            options,
            replies: NumberMap::default(),
            greetings: Vec::new(),
            connected: None,
            silent: None,
            has_had_link: false,
            tasks: JoinSet::new(),
            attempts: DialAttempts::default(),
            not_before: began,
            backoff: BACKOFF_MIN,
            redirections: 0,
            detour_time: Duration::ZERO,
            began,
            open: true,
            closing: None,
        }
    }

    /// Runs until it is told to close, or until the client was dropped and all requests are
    /// answered.
    pub(crate) async fn run(mut self) {
        let mut alarm = pin!(tokio::time::sleep(IDLE_WAKE));
        while self.open || !self.requests.is_empty() {
            if let Some(done) = self.closing.take() {
                return self.close(done).await;
            }
            let now = Instant::now();
            let wake = self.turn(now);
            // Nearly every request puts the next wake off. A turn too many costs less than moving
            // the alarm each time.
            if wake < alarm.deadline() || alarm.deadline() <= now {
                alarm.as_mut().reset(wake);
            }
            tokio::select! {
                first = self.inbox.recv(), if self.open => self.take_inbox(first),
                frames = frames_of(self.connected.as_mut().or(self.silent.as_mut())) => self.take_frames(frames),
                Some(report) = self.tasks.join_next() => {
                    self.take_report(report.expect("dialling does not panic"));
                }
                () = &mut alarm => {}
            }
        }
    }

    /// Does all that is due. Returns when the next turn is needed at the latest.
    fn turn(&mut self, now: Instant) -> Instant {
        self.expire(now);
        self.leave_if_time(now);
        self.take_pulse(now);
        self.send(now);
        self.dial_if_needed(now);
        self.next_wake(now)
    }

    /// Takes this request and all others that have arrived, so that they are sent in one write.
    fn take_inbox(&mut self, first: Option<EngineRequest>) {
        let Some(first) = first else {
            self.open = false;
            return;
        };
        let now = Instant::now();
        self.take_request(first, now);
        while let Ok(request) = self.inbox.try_recv() {
            self.take_request(request, now);
        }
    }

    fn take_request(&mut self, request: EngineRequest, now: Instant) {
        match request {
            EngineRequest::Call {
                call,
                timeout,
                reply,
            } => {
                let ticket = self.requests.add(call, now - self.began + timeout);
                self.replies.insert(ticket, reply);
            }
            EngineRequest::Greeting { timeout, reply } => match &self.connected {
                Some(connected) => drop(reply.send(Ok(connected.greeting.clone()))),
                None => self.greetings.push((now + timeout, reply)),
            },
            EngineRequest::Leave(target) => {
                let at = self.connected.as_ref().map(|it| &it.target.address);
                if at == Some(&target.address) {
                    self.note_silence();
                }
            }
            EngineRequest::Close(done) => self.closing = Some(done),
        }
    }

    fn expire(&mut self, now: Instant) {
        for (ticket, failed) in self.requests.expire(now - self.began) {
            self.redirections = self.redirections.min(REDIRECTIONS_KEPT);
            self.reply(ticket, Err(failed));
        }
        let over = self
            .greetings
            .extract_if(.., |(deadline, _)| *deadline <= now);
        for (_, reply) in over {
            // The caller may have stopped waiting.
            let _ = reply.send(Err(self.addresses.findings()));
        }
    }

    fn reply(&mut self, ticket: Ticket, result: Result<Response, CallError>) {
        let Some(reply) = self.replies.remove(&ticket) else {
            return;
        };
        let result = result.map_err(|error| FailedCall {
            error,
            findings: self.addresses.findings(),
        });
        // The caller may have stopped waiting.
        let _ = reply.send(result);
    }

    fn send(&mut self, now: Instant) {
        let Some(connected) = &mut self.connected else {
            return;
        };
        if now < self.not_before || connected.leaving.is_some() {
            return;
        }
        let idle = self.requests.in_flight() == 0;
        let knows_patience = connected.link.protocol >= Feature::PATIENCE.client;
        let (frames, patience) = self.requests.take_to_send(now - self.began, knows_patience);
        if frames.is_empty() {
            return;
        }
        if idle {
            // The silence of an idle link does not count.
            connected.last_heard = now;
            connected.probed = false;
        }
        if let Some(patience) = patience {
            connected.tell_patience(patience, self.addresses.has_alternative());
        }
        let mut unknown = Vec::new();
        for frame in frames {
            // An older node would close the stream, or call the request malformed.
            if connected.link.protocol >= frame.body.row().protocol {
                connected.link.send(frame)
            } else {
                unknown.push(frame.id)
            }
        }
        if now >= connected.members_asked + MEMBERS_EVERY {
            connected.ask_members();
        }
        if !unknown.is_empty() {
            let older = connected.greeting.node.clone();
            self.refuse_unknown(unknown, &older);
        }
    }

    /// Answers the frames with these ids in the place of a node that does not know their requests.
    fn refuse_unknown(&mut self, unknown: Vec<u64>, older: &str) {
        for id in unknown {
            let refusal = Refusal::OlderMembers {
                older: older.to_owned(),
            };
            let body = Response::Refused(refusal);
            self.take_response(ResponseFrame { id, body }, Instant::now());
        }
    }

    fn take_frames(&mut self, frames: Arrived) {
        let frames = match frames {
            Ok(frames) => frames,
            Err(reason) => return self.lose_link(Reachability::Lost(reason)),
        };
        let now = Instant::now();
        if let Some(back) = self.silent.take() {
            self.addresses.note_answer(&back.target);
            self.stop_dialling(&back.greeting);
            self.connected = Some(back);
        }
        if let Some(connected) = &mut self.connected {
            connected.last_heard = now;
            connected.probed = false;
        }
        self.pulse.note_answer(now);
        for response in frames {
            match (response.id, &response.body) {
                (ResponseFrame::SIGN_OF_LIFE, _) | (OWN_FRAME, Response::Done) => {}
                (OWN_FRAME, _) => self.take_members(response.body),
                _ => self.take_response(response, now),
            }
        }
    }

    /// A node may refuse to list the members. The refusal still counts as an answer.
    fn take_members(&mut self, answer: Response) {
        let Some(connected) = &mut self.connected else {
            return;
        };
        connected.members_awaited = false;
        if let Response::Members { members, leader } = answer {
            let members: Vec<_> = members.into_iter().map(|member| member.address).collect();
            self.addresses.learn(&members);
            if leader.is_some() {
                let seeds = &self.options.seeds;
                seeds.note_members(&connected.target.address, &members);
            }
        }
    }

    fn take_response(&mut self, response: ResponseFrame, now: Instant) {
        let ResponseFrame { id, body } = response;
        match self
            .requests
            .on_response(id, body, now - self.began, rand::random)
        {
            Step::Done(ticket, result) => {
                self.backoff = BACKOFF_MIN;
                self.redirections = 0;
                self.reply(ticket, result);
            }
            Step::Later => self.back_off(),
            Step::At(leader) => {
                self.back_off();
                self.go_to(&leader);
            }
            Step::Elsewhere => {
                self.back_off();
                if self.addresses.has_alternative() {
                    self.begin_to_leave();
                }
            }
            Step::Nothing => {}
        }
    }

    fn back_off(&mut self) {
        let now = Instant::now();
        if now < self.not_before {
            return;
        }
        let jitter = rand::random_range(0.5..1.0);
        self.not_before = now + self.backoff.mul_f64(jitter);
        self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
    }

    /// Goes to the leader that a node named, unless it is the connected node.
    fn go_to(&mut self, leader: &MemberAddress) {
        let there = self
            .connected
            .as_ref()
            .is_some_and(|connected| connected.greeting.node == leader.name);
        if there {
            return;
        }
        if let Some(connected) = self.connected.as_ref().filter(|it| it.leaving.is_none()) {
            self.redirections = (self.redirections + 1).min(HEAD_STARTS.len() - 1);
            self.detour_time = connected.link.dial_time;
        }
        self.begin_to_leave();
        self.addresses.prefer(leader);
    }

    /// Prepares to leave a node that works but cannot help. The engine asks it only for the
    /// members, and waits for its remaining responses: each definite refusal is an attempt whose
    /// outcome is known.
    fn begin_to_leave(&mut self) {
        let Some(connected) = &mut self.connected else {
            return;
        };
        if connected.leaving.is_none() {
            connected.leaving = Some(Instant::now() + LEAVING_MAX);
            connected.ask_members();
            let target = connected.target.clone();
            self.addresses.put_last(&target);
        }
    }

    fn leave(&mut self) {
        if let Some(connected) = self.connected.take() {
            self.requests.on_link_lost();
            tokio::spawn(connected.link.close());
        }
    }

    /// Looks for another link. The node may only be behind a queue that is longer than before.
    fn note_silence(&mut self) {
        if let Some(connected) = self.connected.take() {
            self.addresses
                .note(&connected.target, Reachability::TimedOut);
            self.addresses.put_last(&connected.target);
            self.silent = Some(connected);
        }
    }

    fn lose_link(&mut self, found: Reachability) {
        if let Some(connected) = self.connected.take().or(self.silent.take()) {
            self.addresses.note(&connected.target, found);
            self.addresses.put_last(&connected.target);
            self.requests.on_link_lost();
        }
    }

    /// Pings the node if it is silent while requests wait. Leaves the node if it does not answer.
    fn take_pulse(&mut self, now: Instant) {
        let Some(connected) = &mut self.connected else {
            return;
        };
        if self.requests.in_flight() == 0 || now < self.pulse.due(connected.last_heard) {
            return;
        }
        match self.pulse.take((connected.link.packets)(), now) {
            Beat::Ask => return connected.ask_members(),
            Beat::Wait => return,
            Beat::Leave => {}
        }
        let main = self.options.watches_for.as_ref();
        if let Some(main) = main.and_then(mpsc::WeakUnboundedSender::upgrade) {
            // The main engine may have ended.
            let _ = main.send(EngineRequest::Leave(connected.target.clone()));
        }
        self.note_silence();
    }

    /// When to check the port of the node. The silence of a node that has watches means nothing
    /// until it was asked for a sign of life.
    fn probe_due(&self) -> Option<Instant> {
        let connected = self
            .connected
            .as_ref()
            .filter(|it| !it.probed && !it.link.is_on_tcp)?;
        let silent_since = if self.options.watches_for.is_some() {
            self.pulse.asked()?
        } else {
            connected.last_heard
        };
        Some(silent_since + PROBE_AFTER)
    }

    fn leave_if_time(&mut self, now: Instant) {
        let probe_due = self.probe_due();
        let Some(connected) = &mut self.connected else {
            return;
        };
        let in_flight = self.requests.in_flight();
        if let Some(until) = connected.leaving {
            if in_flight == 0 && !connected.members_awaited || until <= now {
                self.leave();
            }
            return;
        }
        if in_flight > 0 && probe_due.is_some_and(|due| now >= due) {
            connected.probed = true;
            let target = connected.target.clone();
            let refused = self.dial.refused(target.clone());
            self.tasks.spawn(async move {
                // Only the first answer of the port matters.
                match tokio::time::timeout(DIAL_MAX, refused).await {
                    Ok(()) => Report::PortClosed(target),
                    Err(_) => Report::Nothing,
                }
            });
        }
    }

    fn needs_link(&self) -> bool {
        !self.requests.is_empty() || !self.greetings.is_empty()
    }

    fn dial_if_needed(&mut self, now: Instant) {
        let wanted = self.needs_link();
        if !wanted {
            self.attempts.stop();
        }
        if !wanted || self.connected.is_some() {
            return;
        }
        if self.attempts.is_over() && now >= self.not_before {
            self.attempts.begin(self.addresses.targets(), now);
            // The other nodes need their turn before a call times out.
            let head_start = self.head_start().min(self.options.timeout / 2);
            self.attempts.favour_first(head_start);
            // Delays the next round, in case all targets fail.
            self.back_off();
        }
        while let Some(target) = self.attempts.take_due(now) {
            self.start_dial(target);
        }
    }

    fn head_start(&self) -> Duration {
        match self.redirections {
            0 => Duration::ZERO,
            count => self.detour_time.max(STAGGER * HEAD_STARTS[count]),
        }
    }

    /// How long an attempt holds the next round up. If no node answers in time, the link or this
    /// machine may be slow, and more attempts would only add to the load.
    fn dial_patience(&self) -> Duration {
        let least = if self.addresses.is_silent() {
            HANDSHAKE_TIMEOUT
        } else {
            DIAL_MAX
        };
        least.max(self.head_start())
    }

    fn start_dial(&mut self, target: Target) {
        let patience = self.dial_patience();
        let dial = self.dial.clone();
        let cluster = self.options.cluster;
        self.tasks.spawn(async move {
            let dialled = target.clone();
            let mut dialling: Dialling = Box::pin(async move {
                let began = Instant::now();
                let (mut link, greeting) = reach(&*dial, dialled, cluster).await?;
                link.dial_time = began.elapsed();
                Ok((link, greeting))
            });
            match tokio::time::timeout(patience, &mut dialling).await {
                Ok(result) => Report::Dialled(target, Box::new(result)),
                Err(_) => Report::Overdue(target, dialling),
            }
        });
    }

    /// The next attempts need not wait for this one, but its link counts if it is the first.
    fn take_overdue(&mut self, target: Target, dialling: Dialling) {
        self.take_failure(&target, self.dial.silence_of(&target));
        self.tasks.spawn(async move {
            match tokio::time::timeout(HANDSHAKE_TIMEOUT, dialling).await {
                Ok(Ok(reached)) => Report::Late(target, Box::new(reached)),
                Ok(Err(_)) | Err(_) => Report::Nothing,
            }
        });
    }

    fn take_report(&mut self, report: Report) {
        match report {
            Report::Dialled(target, result) => match *result {
                Ok((link, greeting)) => self.take_link(target, link, greeting),
                Err(found) => self.take_failure(&target, found),
            },
            Report::Overdue(target, dialling) => self.take_overdue(target, dialling),
            Report::Late(target, reached) => {
                self.attempts.add();
                self.take_link(target, reached.0, reached.1);
            }
            Report::PortClosed(target) => {
                let ours = self.connected.as_ref().is_some_and(|c| c.target == target);
                if ours {
                    self.lose_link(Reachability::ConnectionRefused);
                }
            }
            Report::Nothing => {}
        }
    }

    fn take_failure(&mut self, target: &Target, found: Reachability) {
        self.attempts.failed(Instant::now());
        self.addresses.note(target, found);
        if self.connected.is_some() {
            // The leader cannot be reached from here, so the connected node forwards the requests.
            self.not_before = Instant::now();
        } else if self.attempts.is_over() && self.addresses.is_hopeless() {
            self.end_all();
        }
    }

    fn take_link(&mut self, target: Target, link: Link, greeting: Greeting) {
        self.addresses.greeted(&target, &greeting);
        // A node without a leader may have been removed or cut off, and may know only old members.
        if greeting.leader.is_some() {
            let seeds = &self.options.seeds;
            seeds.note_answer(&target.address);
            seeds.note_members(&target.address, &greeting.members);
        }
        let leads = greeting.leader == Some(greeting.node_id);
        // A node forwards writes faster than a tunnel carries them.
        let better = self.options.prefer_leader && leads && !link.is_detour && !self.is_at_leader();
        if self.connected.is_some() && !(better && self.requests.in_flight() == 0) {
            // No new round of dialling begins while an attempt counts as in progress.
            self.attempts.failed(Instant::now());
            if link.is_detour {
                self.not_before = Instant::now();
            }
            tokio::spawn(link.close());
            return;
        }
        if self.silent.take().is_some() {
            self.requests.on_link_lost();
        }
        self.stop_dialling(&greeting);
        let now = Instant::now();
        if self.options.prefer_leader && !leads {
            self.hop_to_leader(&greeting);
        }
        self.pulse.note_new_link();
        if std::mem::replace(&mut self.has_had_link, true)
            && let Some(reconnections) = &self.options.reconnections
        {
            reconnections.send_replace(());
        }
        self.connected = Some(Connected {
            link,
            target,
            greeting,
            last_heard: now,
            patience: None,
            probed: false,
            leaving: None,
            members_asked: now,
            members_awaited: false,
        });
    }

    /// There is a link, so the attempts to make one are not needed any more.
    fn stop_dialling(&mut self, greeting: &Greeting) {
        self.tasks = JoinSet::new();
        self.attempts = DialAttempts::default();
        self.not_before = Instant::now();
        for (_, reply) in self.greetings.drain(..) {
            // The caller may have stopped waiting.
            let _ = reply.send(Ok(greeting.clone()));
        }
    }

    fn is_at_leader(&self) -> bool {
        self.connected
            .as_ref()
            .is_some_and(|c| c.greeting.leader == Some(c.greeting.node_id))
    }

    /// Connects to the leader too, which saves forwarding and is worthwhile for many writes.
    /// Requests wait a short time for this connection. If the leader cannot be reached, the first
    /// node forwards them.
    fn hop_to_leader(&mut self, greeting: &Greeting) {
        let leader = greeting
            .members
            .iter()
            .find(|member| Some(member.id) == greeting.leader);
        if let Some(target) = leader.and_then(|leader| self.addresses.target_of(leader)) {
            self.attempts.add();
            self.start_dial(target);
            self.not_before = Instant::now() + STAGGER;
        }
    }

    /// `turn` is the time at which this turn of the loop began. A delay that has ended since then
    /// may have held something back, and needs another turn.
    fn next_wake(&self, turn: Instant) -> Instant {
        let mut wake = turn + IDLE_WAKE;
        if let Some(deadline) = self.requests.next_deadline() {
            wake = wake.min(self.began + deadline);
        }
        if let Some((deadline, _)) = self.greetings.iter().min_by_key(|(deadline, _)| *deadline) {
            wake = wake.min(*deadline);
        }
        if turn < self.not_before && self.needs_link() {
            wake = wake.min(self.not_before);
        }
        if self.connected.is_none()
            && let Some(due) = self.attempts.next_wake()
        {
            wake = wake.min(due);
        }
        if let Some(connected) = &self.connected
            && let Some(until) = connected.leaving
        {
            wake = wake.min(until);
        } else if let Some(connected) = &self.connected
            && self.requests.in_flight() > 0
        {
            wake = wake.min(self.pulse.due(connected.last_heard));
            wake = self.probe_due().map_or(wake, |due| wake.min(due));
        }
        wake
    }

    fn end_all(&mut self) {
        for (ticket, failed) in self.requests.end() {
            self.reply(ticket, Err(failed));
        }
        let findings = self.addresses.findings();
        for (_, reply) in self.greetings.drain(..) {
            // The caller may have stopped waiting.
            let _ = reply.send(Err(findings.clone()));
        }
    }

    async fn close(mut self, done: oneshot::Sender<()>) {
        self.inbox.close();
        self.end_all();
        if let Some(connected) = self.connected.take() {
            connected.link.close().await;
        }
        // The caller may have stopped waiting.
        let _ = done.send(());
    }
}

/// The next frames of the link. Never completes without a link.
async fn frames_of(connected: Option<&mut Connected>) -> Arrived {
    match connected {
        Some(connected) => connected.link.recv().await,
        None => std::future::pending().await,
    }
}
