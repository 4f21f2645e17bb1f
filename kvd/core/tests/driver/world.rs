//! The simulated cluster: drivers, their messages and answers, and the clock. Nothing happens
//! unless the test asks for it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use kvd_api::auth::{Principal, Role};
use kvd_api::command::{CommandResult, RangeQuery};
use kvd_api::protocol::{
    Consistency, MemberAddress, MemberRequest, Outcome, Refusal, Request, RequestFrame, Response,
};
use kvd_core::driver::{
    ApplyOrder, ClientId, Driver, DriverOptions, Input, Output, SnapshotOrder, StagedSnapshot,
    TICK_MS, WrittenSnapshot,
};
use kvd_core::peers::wire::peer::PeerMessage;
use kvd_core::storage::snapshots::Divergence;
use kvd_store::snapshot::{SnapshotContext, SnapshotHeader};
use kvd_store::view::{Freshness, View};
use raft_core::{EntryId, Envelope, LogIndex, Message, NodeId, SnapshotMeta, Term};

use crate::disk::Disk;
pub use crate::requests::{
    Packet, Write, increment, is_accepted, is_append, is_forward, is_heartbeat, is_reply, put,
};

pub use crate::make::{driver, options, peer_up};

pub const CLUSTER: u32 = 0xC0FF_EE00;
/// Election timeout in ticks.
pub const ET: u64 = 10;
/// How long clients wait, in ticks, unless the test says otherwise.
pub const PATIENCE: u64 = 200;
pub const CLIENT: ClientId = ClientId(7);
/// A request for a view has a client id of its own: this plus its number.
const VIEWERS: u64 = 1 << 32;
/// The most rounds that one event may cause.
const ROUNDS_MAX: usize = 1000;

/// One driver and its surroundings.
pub struct Member {
    pub driver: Driver,
    pub disk: Disk,
    /// Its disk does not sync until the test asks for it.
    pub disk_held: bool,
    pub orders: Vec<SnapshotOrder>,
    pub writing: usize,
    pub outgoing_snapshots: Vec<(NodeId, Envelope)>,
    pub taken: Vec<u64>,
    pub fetches: Vec<raft_core::Fetch>,
    pub halted: Vec<LogIndex>,
    pub stopped: usize,
    /// The marks that the driver requested, and the snapshots that it trusted after them.
    pub quarantines: Vec<Divergence>,
    pub ended_quarantines: Vec<EntryId>,
    /// The members that the driver reported.
    pub told: Vec<(Vec<MemberAddress>, BTreeSet<NodeId>)>,
    /// It has ordered its log to use the reserve.
    pub uses_reserve: bool,
    /// The addresses that it wanted to have dialled.
    pub dialled: Vec<(NodeId, String)>,
    /// The heavy entry that it waits for, and the number of stores that it has handed over.
    pub heavy: Option<ApplyOrder>,
    pub discarded: usize,
}

/// The whole simulated cluster.
pub struct World {
    members: BTreeMap<u64, Member>,
    pub wire: VecDeque<Packet>,
    /// Directions in which messages wait.
    held: BTreeSet<(u64, u64)>,
    /// Links that are down.
    cut: BTreeSet<(u64, u64)>,
    /// Directions in which appends are lost, and nothing else.
    no_appends: BTreeSet<(u64, u64)>,
    answers: BTreeMap<u64, Response>,
    views: BTreeMap<u64, View>,
    last_request: u64,
    /// Every turn checks the invariants of the core, which reads the whole log.
    pub checks_invariants: bool,
}

impl Member {
    fn new(id: u64, count: u64, options: DriverOptions) -> Member {
        let disk = Disk::new();
        Member {
            driver: driver(id, count, options, &disk),
            disk,
            disk_held: false,
            orders: Vec::new(),
            writing: 0,
            outgoing_snapshots: Vec::new(),
            taken: Vec::new(),
            fetches: Vec::new(),
            halted: Vec::new(),
            stopped: 0,
            quarantines: Vec::new(),
            ended_quarantines: Vec::new(),
            told: Vec::new(),
            uses_reserve: false,
            dialled: Vec::new(),
            heavy: None,
            discarded: 0,
        }
    }
}

impl World {
    pub fn new(count: u64) -> World {
        World::with(count, |_| {})
    }

    pub fn with(count: u64, change: impl Fn(&mut DriverOptions)) -> World {
        let mut world = World::without_links(count, change);
        for a in 1..=count {
            for b in world.others(a) {
                world.handle(a, peer_up(b, 1));
            }
        }
        world
    }

    /// Nodes that have not met yet.
    pub fn without_links(count: u64, change: impl Fn(&mut DriverOptions)) -> World {
        let mut members = BTreeMap::new();
        for id in 1..=count {
            let mut options = options(id, count);
            change(&mut options);
            members.insert(id, Member::new(id, count, options));
        }
        World {
            members,
            wire: VecDeque::new(),
            held: BTreeSet::new(),
            cut: BTreeSet::new(),
            no_appends: BTreeSet::new(),
            answers: BTreeMap::new(),
            views: BTreeMap::new(),
            last_request: 0,
            checks_invariants: true,
        }
    }

    /// A cluster whose leader is n1, with its first entry committed everywhere.
    pub fn led_by_n1(count: u64) -> World {
        World::led(World::new(count))
    }

    /// Writes once, so that each later write is one entry. The first one begins a version too.
    pub fn after_first_write(mut self) -> World {
        let request = self.write(1, Write::bare(put("first", "write")));
        self.settle();
        self.written(request);
        self
    }

    /// Commits so much that the leader proposes as many bytes ahead.
    pub fn after_large_writes(mut self, bytes: u64) -> World {
        let value = "v".repeat(1 << 19);
        for _ in 0..bytes >> 19 {
            let request = self.write(1, Write::bare(put("large", &value)));
            self.settle();
            self.written(request);
        }
        self
    }

    /// Starts a node that is not among the `count` founders, with an empty log and links to all
    /// nodes.
    pub fn start_later(&mut self, id: u64, count: u64) {
        let mut options = options(id, count);
        options.name = format!("n{id}");
        self.members.insert(id, Member::new(id, count, options));
        for other in self.others(id) {
            self.link_up(id, other);
        }
    }

    pub fn led(mut world: World) -> World {
        world.elect(1);
        world
    }

    pub fn node(&self, id: u64) -> &Member {
        &self.members[&id]
    }

    pub fn node_mut(&mut self, id: u64) -> &mut Member {
        self.members.get_mut(&id).unwrap()
    }

    pub fn ids(&self) -> Vec<u64> {
        self.members.keys().copied().collect()
    }

    fn others(&self, id: u64) -> Vec<u64> {
        self.ids()
            .into_iter()
            .filter(|other| *other != id)
            .collect()
    }

    pub fn is_leader(&self, id: u64) -> bool {
        self.node(id).driver.node().role() == raft_core::Role::Leader
    }

    /// Gives an event to a driver, without a turn.
    pub fn handle(&mut self, id: u64, event: Input) {
        self.node_mut(id).driver.step(event);
    }

    pub fn turn(&mut self, id: u64) {
        let member = self.members.get_mut(&id).unwrap();
        let effects = member.driver.run_turn();
        if self.checks_invariants && member.halted.is_empty() {
            member.driver.node().check_invariants();
        }
        for effect in effects {
            self.take_effect(id, effect);
        }
    }

    fn take_effect(&mut self, id: u64, effect: Output) {
        let member = self.members.get_mut(&id).unwrap();
        match effect {
            Output::Send { to, message } => {
                if let PeerMessage::Raft(envelope) = &message {
                    member.disk.check_promise(envelope);
                }
                let (from, to) = (id, to.0);
                let packet = Packet { from, to, message };
                let lost = self.cut.contains(&(from, to))
                    || self.no_appends.contains(&(from, to)) && is_append(&packet);
                if !lost {
                    self.wire.push_back(packet);
                }
            }
            Output::Log(job) => member.disk.push(job),
            Output::Fetch(fetch) => member.fetches.push(fetch),
            Output::Answer { client, frame, .. } => {
                let of_view = client.0.checked_sub(VIEWERS);
                assert!(client == CLIENT || of_view.is_some(), "{client:?}");
                let request = self.first_answer(of_view.unwrap_or(frame.id));
                self.answers.insert(request, frame.body);
            }
            Output::View { client, view } => {
                let request = self.first_answer(client.0 - VIEWERS);
                self.views.insert(request, *view);
            }
            Output::WriteSnapshot(order) => {
                assert!(
                    order.only_one || order.meta.id.index <= member.disk.synced(),
                    "a snapshot at {}, but only {} is synced",
                    order.meta.id,
                    member.disk.synced()
                );
                assert_eq!(order.view.applied_index(), order.meta.id.index.0);
                member.writing += 1;
                assert_eq!(member.writing, 1, "two snapshots are written at once");
                member.orders.push(*order);
            }
            Output::SendSnapshot { to, envelope } => member.outgoing_snapshots.push((to, envelope)),
            Output::SnapshotTaken { ticket } => member.taken.push(ticket),
            Output::Observe(_) | Output::Vacated { .. } => {}
            Output::Quarantine(suspect) => member.quarantines.push(suspect),
            Output::EndQuarantine(id) => member.ended_quarantines.push(id),
            Output::Halt { index, .. } => member.halted.push(index),
            Output::Members { members, removed } => member.told.push((members, removed)),
            Output::Stopped => member.stopped += 1,
            Output::UseReserve => member.uses_reserve = true,
            Output::Dial {
                member: id,
                address,
            } => member.dialled.push((id, address)),
            Output::Apply(order) => assert!(member.heavy.replace(*order).is_none()),
            Output::Discard(stores) => member.discarded += stores.len(),
            other => panic!("no test asks for {other:?}"),
        }
    }

    fn first_answer(&self, request: u64) -> u64 {
        assert!(
            self.is_unanswered(request),
            "request {request} is answered twice"
        );
        request
    }

    /// `ticks` ticks of one node's clock.
    pub fn tick(&mut self, id: u64, ticks: u64) {
        for _ in 0..ticks {
            self.handle(id, Input::Tick);
            self.turn(id);
        }
    }

    /// Ticks all nodes, and delivers and syncs everything between ticks.
    pub fn run(&mut self, ticks: u64) {
        for _ in 0..ticks {
            for id in self.ids() {
                self.tick(id, 1);
            }
            self.settle();
        }
    }

    /// Lets the disk of a node sync everything it has, and report once.
    pub fn sync(&mut self, id: u64) {
        let count = self.node(id).disk.queue.len();
        self.sync_some(id, count);
    }

    /// Lets the disk of a node sync its next `count` parts, and report once.
    pub fn sync_some(&mut self, id: u64, count: usize) {
        let report = self.node_mut(id).disk.sync(count);
        self.handle(id, Input::Log(report));
        self.turn(id);
    }

    /// Makes the log report its current space, without completing a part.
    pub fn look(&mut self, id: u64) {
        let report = self.node(id).disk.report();
        self.handle(id, Input::Log(report));
        self.turn(id);
    }

    /// Delivers, in order, every message in flight for which `passes` is true. The others stay.
    pub fn deliver(&mut self, passes: impl Fn(&Packet) -> bool) {
        let mut receivers = BTreeSet::new();
        // Messages to a node that has not started are lost.
        self.wire
            .retain(|packet| self.members.contains_key(&packet.to));
        for packet in std::mem::take(&mut self.wire) {
            if !passes(&packet) || self.held.contains(&(packet.from, packet.to)) {
                self.wire.push_back(packet);
                continue;
            }
            let event = Input::Peer {
                from: NodeId(packet.from),
                message: packet.message,
            };
            self.handle(packet.to, event);
            receivers.insert(packet.to);
        }
        for id in receivers {
            self.turn(id);
        }
    }

    /// Drops every message in flight for which `passes` is true.
    pub fn lose(&mut self, passes: impl Fn(&Packet) -> bool) {
        self.wire.retain(|packet| !passes(packet));
    }

    /// Turns, deliveries and syncs until nothing more happens. No time goes by.
    pub fn settle(&mut self) {
        for _ in 0..ROUNDS_MAX {
            for id in self.ids() {
                self.turn(id);
                if !self.node(id).disk_held && !self.node(id).disk.queue.is_empty() {
                    self.sync(id);
                }
            }
            let held = &self.held;
            let idle = self.wire.iter().all(|p| held.contains(&(p.from, p.to)));
            let busy = |m: &Member| !m.disk_held && !m.disk.queue.is_empty();
            if idle && !self.members.values().any(busy) {
                return;
            }
            self.deliver(|_| true);
        }
        panic!("it never ends; on the wire: {:?}", self.wire);
    }

    pub fn hold_disk(&mut self, id: u64) {
        self.node_mut(id).disk_held = true;
    }

    pub fn free_disk(&mut self, id: u64) {
        self.node_mut(id).disk_held = false;
    }

    /// Messages from `from` to `to` wait on the wire.
    pub fn hold(&mut self, from: u64, to: u64) {
        self.held.insert((from, to));
    }

    pub fn release(&mut self) {
        self.held.clear();
    }

    /// Appends from `from` to `to` are lost, until [`World::allow_appends`].
    pub fn lose_appends(&mut self, from: u64, to: u64) {
        self.no_appends.insert((from, to));
    }

    pub fn allow_appends(&mut self) {
        self.no_appends.clear();
    }

    /// Breaks the link between two nodes. Messages in flight are lost, and both nodes notice.
    pub fn link_down(&mut self, a: u64, b: u64) {
        for (from, to) in [(a, b), (b, a)] {
            self.cut.insert((from, to));
            self.lose(|p| p.from == from && p.to == to);
            self.handle(from, Input::PeerDown { peer: NodeId(to) });
        }
        self.turn(a);
        self.turn(b);
    }

    /// Drops messages between two nodes without either of them noticing.
    pub fn silence(&mut self, a: u64, b: u64) {
        for (from, to) in [(a, b), (b, a)] {
            self.cut.insert((from, to));
            self.lose(|p| p.from == from && p.to == to);
        }
    }

    /// Restores the link.
    pub fn link_up(&mut self, a: u64, b: u64) {
        for (from, to) in [(a, b), (b, a)] {
            self.cut.remove(&(from, to));
            self.handle(from, peer_up(to, 1));
        }
    }

    pub fn isolate(&mut self, id: u64) {
        for other in self.others(id) {
            self.link_down(id, other);
        }
    }

    pub fn rejoin(&mut self, id: u64) {
        for other in self.others(id) {
            self.link_up(id, other);
        }
    }

    /// Makes `id` the leader. The nodes that it reaches forget the old leader, and then it stands
    /// until it is elected.
    pub fn elect(&mut self, id: u64) {
        for _ in 0..5 {
            for other in self.others(id) {
                if !self.is_leader(other) && !self.cut.contains(&(id, other)) {
                    self.tick(other, ET);
                }
            }
            // Their own campaigns are dropped, so that none of them wins.
            let stands =
                |p: &Packet| matches!(p.raft(), Some(Message::PreVote(_) | Message::Vote(_)));
            self.lose(stands);
            while !self.is_leader(id) && !self.wire.iter().any(|p| p.from == id && stands(p)) {
                self.tick(id, 1);
                if self.members.len() == 1 {
                    self.settle();
                }
            }
            self.settle();
            if self.is_leader(id) {
                return;
            }
        }
        panic!("n{id} is not elected");
    }

    pub fn ask_as(&mut self, id: u64, principal: Principal, body: Request) -> u64 {
        self.last_request += 1;
        let frame = RequestFrame {
            id: self.last_request,
            body,
        };
        self.handle(
            id,
            Input::Request {
                client: CLIENT,
                principal: principal.into(),
                frame,
            },
        );
        self.last_request
    }

    /// Requests a change of members as an administrator.
    pub fn change(&mut self, id: u64, changes: Vec<MemberRequest>) -> u64 {
        let change = Request::ChangeMembers {
            changes,
            dry_run: false,
            timeout_ms: u32::try_from(PATIENCE * TICK_MS).unwrap(),
        };
        self.ask_as(id, Principal::new(Role::Admin, "root"), change)
    }

    pub fn ask(&mut self, id: u64, body: Request) -> u64 {
        self.ask_as(id, Principal::new(Role::Client, "app"), body)
    }

    /// A write; it waits for the next turn of that node.
    pub fn write(&mut self, id: u64, write: Write) -> u64 {
        self.ask(id, write.request())
    }

    pub fn read(&mut self, id: u64, key: &str, consistency: Consistency) -> u64 {
        self.read_within(id, key, consistency, PATIENCE)
    }

    pub fn read_within(&mut self, id: u64, key: &str, consistency: Consistency, ticks: u64) -> u64 {
        let timeout_ms = u32::try_from(ticks * TICK_MS).unwrap();
        let query = RangeQuery::key(key.to_owned());
        self.ask(
            id,
            Request::Read {
                consistency,
                query,
                timeout_ms,
            },
        )
    }

    /// Asks for a view, and gives the node a turn.
    pub fn view(&mut self, id: u64, freshness: Freshness, ticks: u64) -> u64 {
        self.last_request += 1;
        let input = Input::View {
            client: ClientId(VIEWERS + self.last_request),
            freshness,
            timeout_ms: u32::try_from(ticks * TICK_MS).unwrap(),
        };
        self.handle(id, input);
        self.turn(id);
        self.last_request
    }

    /// The revision of a view; `None` while the request waits.
    pub fn viewed(&self, request: u64) -> Option<u64> {
        assert_eq!(self.answer(request), None, "the view is refused");
        self.views.get(&request).map(|view| view.store.revision())
    }

    pub fn answer(&self, request: u64) -> Option<&Response> {
        self.answers.get(&request)
    }

    pub fn refusal(&self, request: u64) -> &Refusal {
        match self.answer(request) {
            Some(Response::Refused(refusal)) => refusal,
            other => panic!("request {request} is not refused, but {other:?}"),
        }
    }

    /// The refusal after one turn of the asked node, with nothing delivered.
    pub fn refusal_at_once(&mut self, id: u64, request: u64) -> &Refusal {
        self.turn(id);
        self.refusal(request)
    }

    pub fn is_unanswered(&self, request: u64) -> bool {
        self.answer(request).is_none() && !self.views.contains_key(&request)
    }

    pub fn written(&self, request: u64) -> &CommandResult {
        match self.answer(request) {
            Some(Response::Written { result, .. }) => result,
            other => panic!("request {request} is not written, but {other:?}"),
        }
    }

    pub fn assert_unknown(&self, request: u64) {
        let refusal = self.refusal(request);
        assert!(
            matches!(refusal, Refusal::OutcomeUnknown { .. }),
            "{refusal:?}"
        );
    }

    pub fn assert_no_leader(&self, request: u64) {
        let refusal = self.refusal(request);
        assert_eq!(refusal.outcome(), Outcome::Definite);
        assert!(matches!(refusal, Refusal::NoLeader { .. }), "{refusal:?}");
    }

    /// The values of a read's answer, whether it is marked as local, and the index it was read at.
    pub fn found(&self, request: u64) -> (Vec<Bytes>, bool, u64) {
        match self.answer(request) {
            Some(Response::Range {
                result,
                applied,
                local,
            }) => {
                let values = result.items.iter().map(|item| item.value.clone());
                (values.collect(), *local, *applied)
            }
            other => panic!("request {request} found nothing, but {other:?}"),
        }
    }

    /// What the store of a node holds under a key.
    pub fn value(&self, id: u64, key: &str) -> Option<Bytes> {
        let query = RangeQuery::key(key.to_owned());
        let found = self.node(id).driver.store().query(&query);
        found.items.first().map(|item| item.value.clone())
    }

    /// An administrator asks for a snapshot, and it is written.
    pub fn ask_for_snapshot(&mut self, id: u64) {
        self.ask_as(id, Principal::new(Role::Admin, "root"), Request::DiscardLog);
        self.turn(id);
        self.snapshot_written(id, None);
    }

    /// Answers the outstanding snapshot order of a node.
    pub fn snapshot_written(&mut self, id: u64, oldest_kept: Option<EntryId>) -> SnapshotMeta {
        let member = self.node_mut(id);
        member.writing -= 1;
        let meta = member.orders.last().unwrap().meta.clone();
        let written = WrittenSnapshot {
            oldest_kept: oldest_kept.unwrap_or(meta.id),
            meta: meta.clone(),
        };
        self.handle(id, Input::SnapshotWritten(Some(written)));
        self.turn(id);
        meta
    }

    /// The state in `of` as a snapshot that is staged at `to`.
    pub fn stage(of: &SnapshotOrder, ticket: u64, from: u64, to: u64, term: Term) -> Input {
        let context = SnapshotContext {
            term: of.meta.id.term.0,
            configuration: of.meta.configuration.encode().into(),
            configuration_index: of.meta.configuration_index.0,
            members: Vec::new(),
            cluster: CLUSTER,
            cluster_version: 1,
        };
        let header = SnapshotHeader::new(&of.view, context);
        let envelope = Envelope {
            from: NodeId(from),
            to: NodeId(to),
            term,
            message: Message::InstallSnapshot(raft_core::InstallSnapshot {
                meta: Box::new(of.meta.clone()),
            }),
        };
        // A file has no revisions that a compaction has dropped.
        let mut store = of.view.clone();
        store.release_spared_history();
        Input::SnapshotStaged(Box::new(StagedSnapshot {
            ticket,
            envelope,
            header,
            store,
        }))
    }
}
