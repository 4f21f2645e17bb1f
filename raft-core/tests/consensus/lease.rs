//! Lease reads, beyond what the scripts show: votes in a term that is already known, and random
//! runs with clocks as bad as the option allows.
//!
//! `RAFT_LEASE_SEEDS=10000` makes more of them, `RAFT_LEASE_SEED=17` repeats one.

use std::collections::BTreeSet;

use raft_core::{
    EntryId, Envelope, Heartbeat, Message, NodeId, Rejected, VoteRequest, VoteResponse,
};

use crate::harness::dice::Dice;
use crate::harness::{self, Cluster, answers, envelope, id};

/// A voter keeps its promise even if a message that has nothing to do with an election raises its
/// term: then it knows no leader any more, and the candidate's term is its own.
#[test]
fn lease_is_owed_after_the_term_has_been_raised() {
    let mut cluster = Cluster::new(3);
    cluster.configure(|config| config.lease_reads = true);
    cluster.start(id(2));
    let node = id(2);
    (0..10).for_each(|_| cluster.tick(node));
    let heartbeat = Message::Heartbeat(Heartbeat {
        commit: harness::index(0),
        round: 1,
    });
    cluster.deliver(envelope(1, 2, 1, heartbeat)).unwrap();
    let refused = Message::VoteResponse(VoteResponse { granted: false });
    cluster.deliver(envelope(3, 2, 2, refused)).unwrap();
    cluster.sync_all_of(node);
    answers(&mut cluster, 2);
    let request = VoteRequest {
        last: EntryId::default(),
        transfer: false,
        priority: 0,
    };
    let vote = |term| envelope(3, 2, term, Message::Vote(request));
    cluster.deliver(vote(2)).unwrap();
    assert_eq!(
        answers(&mut cluster, 2),
        [Message::VoteResponse(VoteResponse { granted: false })]
    );
    (0..9).for_each(|_| cluster.tick(node));
    assert_eq!(
        cluster.deliver(vote(3)),
        Err(Rejected::LeaseOwed { ticks: 1 })
    );
    cluster.tick(node);
    cluster.deliver(vote(3)).unwrap();
    cluster.sync_all_of(node);
    assert_eq!(
        answers(&mut cluster, 2),
        [Message::VoteResponse(VoteResponse { granted: true })]
    );
}

/// A random run. Time passes in rounds, one per tick of a perfect clock; everything else happens
/// between the ticks.
struct Run {
    cluster: Cluster,
    dice: Dice,
    ids: Vec<NodeId>,
    clocks: Clocks,
    round: u64,
    /// Disks and most messages take no time, so that every node that can be elected is elected at
    /// once.
    is_quick: bool,
    /// Messages that a quick run keeps back.
    late: Vec<Envelope>,
    /// Requests to take over, kept back for very long.
    wishes: Vec<Envelope>,
    /// Directions in which messages get lost.
    cut: BTreeSet<(NodeId, NodeId)>,
    named: u64,
    seen: Seen,
}

/// How bad the clocks are: as bad as the option allows.
#[derive(Clone, Copy)]
enum Clocks {
    /// Each tick comes anywhere within its round.
    Late,
    /// Of eleven rounds these nodes see ten.
    Drifting { slow: u64 },
}

/// Events that must occur now and then, or the runs test less than they should.
#[derive(Default, Debug)]
struct Seen {
    answered_by_lease: u64,
    answered_later: u64,
    two_leaders: u64,
    transfers: u64,
}

impl Run {
    fn new(seed: u64) -> Run {
        let mut dice = Dice(seed);
        let count = if dice.chance(30) { 5 } else { 3 };
        let mut cluster = Cluster::new(count);
        cluster.configure(|config| config.lease_reads = true);
        cluster.start_all();
        let clocks = if dice.chance(50) {
            Clocks::Late
        } else {
            Clocks::Drifting {
                slow: dice.roll(1 << count),
            }
        };
        Run {
            ids: cluster.members.keys().copied().collect(),
            cluster,
            dice,
            clocks,
            is_quick: seed.is_multiple_of(2),
            late: Vec::new(),
            wishes: Vec::new(),
            round: 0,
            cut: BTreeSet::new(),
            named: 0,
            seen: Seen::default(),
        }
    }

    fn any(&mut self) -> NodeId {
        self.ids[self.dice.roll(self.ids.len() as u64) as usize]
    }

    /// One tick of a perfect clock.
    fn round(&mut self) {
        self.round += 1;
        let mut waiting = self.ids.clone();
        if let Clocks::Drifting { slow } = self.clocks {
            for id in std::mem::take(&mut waiting) {
                if slow >> (id.0 - 1) & 1 == 0 || !self.round.is_multiple_of(11) {
                    self.tick(id);
                }
            }
        }
        for _ in 0..12 {
            if !waiting.is_empty() && self.dice.chance(30) {
                let position = self.dice.roll(waiting.len() as u64) as usize;
                self.tick(waiting.remove(position));
            }
            self.act();
        }
        waiting.into_iter().for_each(|id| self.tick(id));
        self.cluster.transcript.clear();
    }

    fn tick(&mut self, id: NodeId) {
        if self.cluster.is_up(id) {
            self.cluster.tick(id);
        }
    }

    fn act(&mut self) {
        let id = self.any();
        let is_up = self.cluster.is_up(id);
        match self.dice.roll(1000) {
            0..600 => self.deliver_some(),
            600..850 if is_up => self.cluster.sync_all_of(id),
            850..900 => self.propose(),
            900..960 if is_up || self.is_quick => self.campaign(),
            960..966 => self.disturb(id),
            966..974 => self.cut_off(),
            980..985 => self.cut.clear(),
            990..998 => self.transfer(),
            _ => {}
        }
        if self.is_quick {
            self.hurry();
        }
        self.read();
    }

    /// Asks all nodes to stand, in some order.
    fn campaign(&mut self) {
        for _ in 0..self.ids.len() {
            let id = self.any();
            if self.cluster.is_up(id) {
                self.cluster.campaign(id);
            }
        }
    }

    /// Delivers and syncs everything except what is kept back.
    fn hurry(&mut self) {
        for _ in 0..20 {
            for id in self.ids.clone() {
                if self.cluster.is_up(id) {
                    self.cluster.sync_all_of(id);
                }
            }
            for envelope in std::mem::take(&mut self.cluster.bag) {
                if envelope.message == Message::TimeoutNow && self.dice.chance(60) {
                    self.wishes.push(envelope);
                } else if self.dice.chance(15) {
                    self.late.push(envelope);
                } else {
                    self.deliver(envelope);
                }
            }
        }
    }

    fn deliver(&mut self, envelope: Envelope) {
        if !self.cut.contains(&(envelope.from, envelope.to)) {
            self.cluster.deliver(envelope).ok();
        }
    }

    fn deliver_late(&mut self) {
        if self.dice.chance(1) {
            self.late.append(&mut self.wishes);
        }
        let count = self.late.len() as u64;
        if count > 0 {
            let position = self.dice.roll(count) as usize;
            let envelope = self.late.remove(position);
            self.deliver(envelope);
        }
    }

    fn deliver_some(&mut self) {
        self.deliver_late();
        for _ in 0..=self.dice.roll(4) {
            let count = self.cluster.bag.len() as u64;
            if count == 0 {
                return;
            }
            let is_late = self.dice.chance(20);
            let position = if is_late { self.dice.roll(count) } else { 0 };
            let envelope = self.cluster.bag.remove(position as usize);
            if self.dice.chance(3) {
                self.cluster.bag.push(envelope.clone());
            }
            if !self.dice.chance(3) {
                self.deliver(envelope);
            }
        }
    }

    fn propose(&mut self) {
        self.named += 1;
        let payload = self.named.to_string();
        for leader in self.cluster.leaders() {
            self.cluster.propose(leader, &[&payload]).ok();
        }
    }

    /// Asks all nodes that believe they lead at every step, and sometimes a follower.
    fn read(&mut self) {
        let leaders = self.cluster.leaders();
        self.seen.two_leaders += u64::from(leaders.len() > 1);
        for leader in leaders {
            self.named += 1;
            let before = self.cluster.member(leader).read_states.len();
            self.cluster.read(leader, self.named).ok();
            match self.cluster.member(leader).read_states.len() - before {
                0 => self.seen.answered_later += 1,
                _ => self.seen.answered_by_lease += 1,
            }
        }
        let id = self.any();
        if self.cluster.is_up(id) && self.dice.chance(10) {
            self.named += 1;
            self.cluster.read(id, self.named).ok();
        }
    }

    /// Restarts a node, crashes it, or starts all.
    fn disturb(&mut self, id: NodeId) {
        if self.dice.chance(40) {
            self.cluster.crash(id, usize::MAX);
        } else if self.dice.chance(50) {
            self.cluster.crash(id, usize::MAX);
            self.cluster.start(id);
        } else {
            let ids = self.ids.clone();
            ids.into_iter().for_each(|id| self.cluster.start(id));
        }
    }

    /// Cuts leaders off from all others, or one direction between two nodes.
    fn cut_off(&mut self) {
        let (from, to) = (self.any(), self.any());
        match self.cluster.leaders().first().copied() {
            Some(leader) if self.dice.chance(80) => {
                for other in self.ids.clone() {
                    self.cut.extend([(leader, other), (other, leader)]);
                }
            }
            Some(_) | None => drop(self.cut.insert((from, to))),
        }
    }

    fn transfer(&mut self) {
        for leader in self.cluster.leaders() {
            let to = Some(self.any());
            let begun = self.cluster.node(leader).transfer_leader(to);
            self.seen.transfers += u64::from(begun.is_ok());
            self.cluster.pump(leader);
        }
    }
}

const ROUNDS: u64 = 300;
const DEFAULT_SEEDS: u64 = 60;

fn run(seed: u64) -> Seen {
    let mut run = Run::new(seed);
    (0..ROUNDS).for_each(|_| run.round());
    run.seen
}

fn setting(name: &str) -> Option<u64> {
    let value = std::env::var(name).ok();
    value.map(|value| value.parse().expect("a number"))
}

/// Cases 41 and 42: the checker in the harness compares each answer with what was committed
/// anywhere when the read was asked for. Leaders that were cut off and replaced do not answer by a
/// lease that is over, however drivers campaign, transfers get stuck and voters forget.
#[test]
fn leases_never_give_a_stale_answer() {
    if let Some(seed) = setting("RAFT_LEASE_SEED") {
        println!("seed {seed}: {:?}", run(seed));
        return;
    }
    let mut total = Seen::default();
    for seed in 0..setting("RAFT_LEASE_SEEDS").unwrap_or(DEFAULT_SEEDS) {
        let seen = std::panic::catch_unwind(|| run(seed)).unwrap_or_else(|panic| {
            eprintln!("run again with RAFT_LEASE_SEED={seed}");
            std::panic::resume_unwind(panic)
        });
        total.answered_by_lease += seen.answered_by_lease;
        total.answered_later += seen.answered_later;
        total.two_leaders += seen.two_leaders;
        total.transfers += seen.transfers;
    }
    println!("{total:?}");
    assert!(total.answered_by_lease > 0, "{total:?}");
    assert!(total.answered_later > 0, "{total:?}");
    assert!(total.two_leaders > 0, "{total:?}");
    assert!(total.transfers > 0, "{total:?}");
}
