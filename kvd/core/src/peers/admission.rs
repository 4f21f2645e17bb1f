//! Decides which peers take part: a state machine between the network and the
//! [`Driver`](crate::driver::Driver).
//!
//! Its input is links, lineage messages from peers, and reports of the identity file; its output is
//! a list of [`Action`]s. Before the driver learns of a peer, each side proves to the other that
//! its data directory descends from the one that the other has met ([`lineage`](crate::peers::lineage)),
//! and stores the other's present incarnation.
//!
//! ```text
//!  n1                                n2
//!  Statement: starts, known  ------>  checks itself: if it lacks a start, it stores that and ends
//!   <------  Statement                compares n1's starts with what it knows, and stores n1's
//!                                     present incarnation
//!  Open  ------------------------->
//!   <-------------------------  Open
//!  consensus  <------------------>  consensus
//! ```
//!
//! Before that, a start that may be a copy beside its original waits for up to a second without a
//! link: see [`Admission::knock`].
//!
//! This module is pure: it uses no file, socket or clock. The node and the simulator run the same
//! code.

mod door;
mod founding;
mod learning;
pub mod meeting;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub use self::door::Knock;

use self::door::Door;
use crate::peers::lineage::{Incarnation, Lacks, Lineage, Outsiders, Refused, Starts};
use crate::peers::wire::lineage::{LineageBody, LineageMessage, Statement};
use crate::peers::wire::peer::PEER_VERSION_MIN;

/// Ticks after which changed held indexes are stored, unless something else is stored earlier.
const HELD_STORE_TICKS: u64 = 60_000 / crate::tick::TICK_MS;

/// What a node knows when it starts.
#[derive(Clone, Debug)]
pub struct AdmissionOptions {
    /// The id of the node.
    pub node: u64,
    /// All founding members, from the node's bundle. A node that is not one of them was added
    /// later.
    pub founders: BTreeSet<u64>,
    /// The lineage in its identity file, including the present start.
    pub lineage: Lineage,
}

/// An effect that the caller must carry out, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Send a message to a peer, on both lanes, ahead of everything that the driver sends later. If
    /// it cannot be queued, call [`Admission::lost`].
    Send {
        /// The receiver.
        to: u64,
        /// The message.
        message: LineageMessage,
    },
    /// Tell the driver that the link to a peer is up.
    Up {
        /// The peer.
        peer: u64,
        /// The boot counter of the peer.
        boot_counter: u64,
        /// The newest protocol version that the peer speaks.
        protocol: u16,
    },
    /// Tell the driver that the link to a peer is down.
    Down {
        /// The peer.
        peer: u64,
    },
    /// The process at the other end lacks a start of this member, so its promises do not count. The
    /// [`Action::Down`] of the link comes directly before.
    Void {
        /// The peer.
        peer: u64,
    },
    /// This data directory may no longer take part, which its identity file durably says. End the
    /// process once its last messages have left.
    End(Refused),
}

/// Steps that wait until the identity file holds what came before.
#[derive(Clone, Debug)]
enum Pending {
    /// Send a statement with what is known then, on the link of this number.
    Statement {
        to: u64,
        link: u64,
    },
    /// Tell the peer on the link of this number that its incarnation is stored.
    Open {
        to: u64,
        link: u64,
    },
    End(Refused),
}

/// The link to one peer.
#[derive(Clone, Debug)]
struct Link {
    number: u64,
    present: Incarnation,
    protocol: u16,
    /// Number of the last message that was handled.
    last_received: u64,
    /// Whether this node has sent its statement. It is the first message, and contains everything
    /// that was learned before.
    stated: bool,
    /// The last index in this node's statement, if it had one.
    stated_last: Option<u64>,
    /// The starts in the peer's statement.
    starts: Option<Starts>,
    /// The last index in the peer's statement, if it had one.
    last: Option<u64>,
    /// Whether the peer lacks something that is known of it, or has said that it ends.
    is_refused: bool,
    /// The creation of all founding members' directories, as the peer has stored them.
    births: BTreeMap<u64, Incarnation>,
    /// Whether its starts fit what is known here. Its incarnation is stored or about to be.
    admitted: bool,
    /// Whether `Open` was sent, and whether it was received.
    opened: [bool; 2],
    /// Whether the driver knows of the peer.
    is_up: bool,
    /// Whether a message for it could not be queued. Then everything is repeated before consensus
    /// goes on.
    is_behind: bool,
}

impl Link {
    /// Whether the peer has proven that its directory has been through this incarnation.
    fn proves(&self, one: Incarnation) -> bool {
        self.starts
            .as_ref()
            .is_some_and(|starts| starts.contains(one))
    }
}

/// Which peers take part, from the view of one node.
#[derive(Debug)]
pub struct Admission {
    node: u64,
    /// The other founding members; empty on a node that was added later.
    founders: BTreeSet<u64>,
    lineage: Lineage,
    /// Counts lineage changes that must be stored.
    changed: u64,
    /// The last durable one of these changes.
    stored: u64,
    /// Tick since which held indexes differ from the stored ones.
    held_since: Option<u64>,
    now: u64,
    /// The last index of this node's log, once it was reported.
    last: Option<u64>,
    door: Door,
    links: BTreeMap<u64, Link>,
    links_made: u64,
    messages: u64,
    pending: VecDeque<(u64, Pending)>,
    refused: BTreeMap<u64, Lacks>,
    doubled: BTreeSet<u64>,
    too_old: BTreeSet<u64>,
    actions: Vec<Action>,
}

impl Admission {
    /// Starts without links.
    #[must_use]
    pub fn new(options: AdmissionOptions) -> Admission {
        let AdmissionOptions {
            node,
            mut founders,
            lineage,
        } = options;
        let is_founder = founders.remove(&node);
        if !is_founder {
            founders.clear();
        }
        let mut admission = Admission {
            node,
            founders,
            lineage,
            changed: 0,
            stored: 0,
            held_since: None,
            now: 0,
            last: None,
            door: Door::default(),
            links: BTreeMap::new(),
            links_made: 0,
            messages: 0,
            pending: VecDeque::new(),
            refused: BTreeMap::new(),
            doubled: BTreeSet::new(),
            too_old: BTreeSet::new(),
            actions: Vec::new(),
        };
        if admission.founders.is_empty() && is_founder && !admission.lineage.founded {
            admission.lineage.founded = true;
            admission.changed += 1;
        }
        admission
    }

    /// Returns the effects of all input so far, in order.
    pub fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    /// The lineage that the identity file must store, with a number for
    /// [`stored`](Admission::stored); `None` if it is up to date.
    #[must_use]
    pub fn to_store(&self) -> Option<(u64, &Lineage)> {
        (self.changed > self.stored).then_some((self.changed, &self.lineage))
    }

    /// The present lineage, to be stored at an orderly stop.
    #[must_use]
    pub fn lineage(&self) -> &Lineage {
        &self.lineage
    }

    /// Reports that the identity file durably holds what [`to_store`](Admission::to_store) returned
    /// with this number.
    pub fn stored(&mut self, number: u64) {
        self.stored = self.stored.max(number);
        while let Some((after, _)) = self.pending.front()
            && *after <= self.stored
        {
            let (_, pending) = self.pending.pop_front().expect("there is a first one");
            self.release(pending);
        }
    }

    /// Whether consensus and all other messages may pass between this node and the peer.
    #[must_use]
    pub fn is_open(&self, peer: u64) -> bool {
        let link = self.links.get(&peer);
        link.is_some_and(|link| link.is_up && !link.is_behind)
    }

    /// Whether this node may vote: the cluster is founded, and the data directory belongs to it.
    #[must_use]
    pub fn is_founded(&self) -> bool {
        self.lineage.founded && self.lineage.refused.is_none()
    }

    /// The members that do not take part, and why.
    #[must_use]
    pub fn outsiders(&self) -> Outsiders {
        Outsiders {
            awaited: self.awaited(),
            too_old: self.too_old.clone(),
            refused: self.refused.clone(),
            doubled: self.doubled.clone(),
        }
    }

    /// Takes the members that an earlier start has seen refused, for
    /// [`outsiders`](Admission::outsiders). Each is shown until it is admitted or removed.
    pub fn recall_refused(&mut self, refused: BTreeMap<u64, Lacks>) {
        self.refused = refused;
    }

    /// Reports the last index of this node's log, for its statements. To be called before
    /// [`link_up`](Admission::link_up).
    pub fn note_last(&mut self, last: u64) {
        self.last = Some(last);
    }

    /// Whether a peer that announces this protocol in its handshake may have a link. A refused one is
    /// among the [`outsiders`](Admission::outsiders) until it has a link or is removed.
    pub fn takes_protocol(&mut self, peer: u64, protocol: u16) -> bool {
        if protocol >= u16::from(PEER_VERSION_MIN) {
            return true;
        }
        self.too_old.insert(peer);
        // The first release stores the start in each hello that it gets.
        self.announce_start();
        false
    }

    /// A start that no peer knows may be dropped from the record. So it must be marked as
    /// announced there before the first peer learns of it.
    fn announce_start(&mut self) {
        if self.lineage.starts.announce() {
            self.change();
        }
    }

    /// Reports a new link to a peer. `present` and `protocol` come from the handshake.
    pub fn link_up(&mut self, peer: u64, present: Incarnation, protocol: u16) {
        self.link_down(peer);
        self.links_made += 1;
        let link = Link {
            number: self.links_made,
            present,
            protocol,
            last_received: 0,
            stated: false,
            stated_last: None,
            starts: None,
            last: None,
            is_refused: false,
            births: BTreeMap::new(),
            admitted: false,
            opened: [false; 2],
            is_up: false,
            is_behind: false,
        };
        self.links.insert(peer, link);
        self.too_old.remove(&peer);
        self.announce_start();
        self.queue_statement(peer);
    }

    /// Reports that the link to a peer is down.
    pub fn link_down(&mut self, peer: u64) {
        if self.links.remove(&peer).is_some_and(|link| link.is_up) {
            self.actions.push(Action::Down { peer });
        }
    }

    /// Handles a message from a peer. `last` is the last index of this node's log.
    pub fn receive(&mut self, from: u64, message: LineageMessage, last: u64) {
        self.note_last(last);
        let Some(link) = self.links.get_mut(&from) else {
            return;
        };
        let is_copy = message.number <= link.last_received;
        if is_copy || self.lineage.final_refusal(self.node).is_some() {
            return;
        }
        link.last_received = message.number;
        match message.body {
            LineageBody::Statement(statement) => self.handle_statement(from, statement, last),
            LineageBody::StatementWithLog {
                statement,
                last: stated,
            } => {
                link.last = Some(stated);
                self.handle_statement(from, statement, last);
            }
            LineageBody::News(known) => {
                if link.admitted && !self.ends_for(from, &known, last) {
                    self.learn(from, known);
                }
            }
            LineageBody::Call(call) => self.handle_call(from, call),
            LineageBody::Here { call, start } => self.handle_here(from, call, start),
            LineageBody::Open => {
                link.opened[1] = true;
                self.maybe_up(from);
            }
            LineageBody::Refused(why) => {
                self.refused.insert(from, why);
                self.close(from);
            }
        }
    }

    /// Reports that a message for a peer could not be queued. Nothing else is sent to it until
    /// everything was repeated.
    pub fn lost(&mut self, peer: u64) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.is_behind = true;
        }
    }

    /// Handles a tick of the driver's clock.
    pub fn tick(&mut self) {
        self.now += 1;
        let behind = self.links.iter().filter(|(_, link)| link.is_behind);
        let behind: Vec<u64> = behind.map(|(peer, _)| *peer).collect();
        for peer in behind {
            self.repeat(peer);
        }
        self.tick_door();
        let is_due = |since: u64| since + HELD_STORE_TICKS <= self.now;
        if self.held_since.is_some_and(is_due) {
            self.change();
        }
    }

    /// Forgets what is known of former members, except that a forced recovery has left them behind.
    pub fn forget(&mut self, removed: &BTreeSet<u64>) {
        let before = self.lineage.known.met.len();
        let known = &mut self.lineage.known;
        let left_behind = known.left_behind();
        let stays = |member: &u64| !removed.contains(member) || left_behind.contains(member);
        known.met.retain(|member, _| stays(member));
        known.held.retain(|member, _| !removed.contains(member));
        self.refused.retain(|member, _| !removed.contains(member));
        self.doubled.retain(|member| !removed.contains(member));
        self.too_old.retain(|member| !removed.contains(member));
        self.door.forget(removed);
        if self.lineage.known.met.len() < before {
            self.change();
        }
    }

    /// Ends the node because a recovery has left it behind, as it has learned from `by`.
    pub fn leave_behind(&mut self, by: u64) {
        self.end(by, Lacks::Start(Incarnation::LEFT_BEHIND));
    }

    /// Stores that this node has halted for a later line, so that it never serves its own again.
    #[doc(hidden)]
    pub fn give_way(&mut self) {
        if self.lineage.refused.is_none() {
            self.lineage.refused = Some(Refused {
                by: self.node,
                why: Lacks::Start(Incarnation::LEFT_BEHIND),
            });
            self.change();
        }
    }

    /// Notes a lineage change that must be stored. Changed held indexes are stored with it.
    fn change(&mut self) {
        self.changed += 1;
        self.held_since = None;
    }

    /// Takes this step once all changes so far are durable.
    fn after_store(&mut self, pending: Pending) {
        if self.stored >= self.changed {
            self.release(pending);
        } else {
            self.pending.push_back((self.changed, pending));
        }
    }

    fn release(&mut self, pending: Pending) {
        match pending {
            // The link was replaced meanwhile.
            Pending::Statement { to, link } if !self.is_link(to, link) => {}
            Pending::Statement { to, link } => {
                if self.lineage.founded || self.stored >= self.changed {
                    self.send_statement(to);
                } else {
                    // Founding members may tell each other only what they have stored.
                    self.after_store(Pending::Statement { to, link });
                }
            }
            Pending::Open { to, link } => {
                if self.open(to, link) {
                    self.send(to, LineageBody::Open);
                    self.maybe_up(to);
                }
            }
            Pending::End(refused) => {
                let peers: Vec<u64> = self.links.keys().copied().collect();
                for peer in peers {
                    self.send(peer, LineageBody::Refused(refused.why));
                }
                self.actions.push(Action::End(refused));
            }
        }
    }

    fn is_link(&self, peer: u64, number: u64) -> bool {
        let link = self.links.get(&peer);
        link.is_some_and(|link| link.number == number)
    }

    /// Opens this end of a link, unless the link was replaced or its peer was refused
    /// meanwhile.
    fn open(&mut self, peer: u64, number: u64) -> bool {
        let link = self.links.get_mut(&peer);
        let Some(link) = link.filter(|link| link.number == number && link.admitted) else {
            return false;
        };
        link.opened[0] = true;
        true
    }

    fn send(&mut self, to: u64, body: LineageBody) {
        self.messages += 1;
        let number = self.messages;
        let message = LineageMessage { number, body };
        self.actions.push(Action::Send { to, message });
    }

    fn send_statement(&mut self, to: u64) {
        let statement = Statement {
            founded: self.lineage.founded,
            starts: self.lineage.starts.clone(),
            known: self.lineage.known.clone(),
        };
        let Some(link) = self.links.get_mut(&to) else {
            return;
        };
        link.stated = true;
        link.stated_last = self.last;
        let body = match link.stated_last {
            Some(last) => LineageBody::StatementWithLog { statement, last },
            None => LineageBody::Statement(statement),
        };
        self.send(to, body);
    }

    /// Sends a peer the starts of this node and what it knows, once all of it is stored.
    fn queue_statement(&mut self, to: u64) {
        if let Some(link) = self.links.get(&to) {
            let link = link.number;
            self.after_store(Pending::Statement { to, link });
        }
    }

    fn queue_statements(&mut self) {
        let peers: Vec<u64> = self.links.keys().copied().collect();
        peers
            .into_iter()
            .for_each(|peer| self.queue_statement(peer));
    }

    /// Repeats everything that a peer may have missed.
    fn repeat(&mut self, peer: u64) {
        let Some(link) = self.links.get_mut(&peer) else {
            return;
        };
        link.is_behind = false;
        let opened = link.opened[0];
        if !self.lineage.founded {
            return self.queue_statement(peer);
        }
        self.send_statement(peer);
        if opened {
            self.send(peer, LineageBody::Open);
        }
    }

    fn maybe_up(&mut self, peer: u64) {
        let Some(link) = self.links.get_mut(&peer) else {
            return;
        };
        if link.admitted && link.opened == [true; 2] && !link.is_up {
            link.is_up = true;
            self.actions.push(Action::Up {
                peer,
                boot_counter: link.present.counter,
                protocol: link.protocol,
            });
        }
    }

    /// Stores that this directory may no longer take part, and ends the node.
    fn end(&mut self, by: u64, why: Lacks) {
        if self.lineage.final_refusal(self.node).is_some() {
            return;
        }
        let refused = Refused { by, why };
        self.lineage.refused = Some(refused);
        self.change();
        self.pending.clear();
        let peers: Vec<u64> = self.links.keys().copied().collect();
        peers.into_iter().for_each(|peer| self.close(peer));
        self.after_store(Pending::End(refused));
    }

    /// Closes the link for everything but lineage messages.
    fn close(&mut self, peer: u64) {
        let Some(link) = self.links.get_mut(&peer) else {
            return;
        };
        link.admitted = false;
        link.is_refused = true;
        link.opened[0] = false;
        if std::mem::take(&mut link.is_up) {
            self.actions.push(Action::Down { peer });
            self.actions.push(Action::Void { peer });
        }
    }
}
