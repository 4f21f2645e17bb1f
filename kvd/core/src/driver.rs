//! The driver: one node as a pure state machine.
//!
//! Inputs go in ([`Driver::step`]), outputs come out ([`Driver::run_turn`]). The driver owns the
//! consensus core, the replicated store and all unanswered requests. It touches no file, socket,
//! clock or thread, so the simulator runs the same code as the daemon. Time comes in as
//! [`Note::Clock`] and [`Input::Tick`].
//!
//! The caller hands over everything that has arrived, then calls `run_turn` once. Writes that
//! arrived together become one batch of entries, reads one read-index round. The outputs are to be
//! carried out in order.
//!
//! The state that all parts share is in `replica.rs`. Each part has its own state, and functions
//! that take the replica. This file and `applying.rs` connect them.
//!
//! ```text
//!   requests --> writes --> core.propose -+                +-> Send      to a peer, now
//!   requests --> reads  --> core.read ----+                +-> Log       to the log thread; reports come back as an input
//!   peers    -------------> core.step ----+--> Ready ------+-> (held)    messages that wait for the log's report
//!   log      -------------> on_persisted -+                +-> Answer    to a client, after apply
//! ```

mod applying;
mod divergence;
mod history;
mod input;
mod leases;
mod machines;
mod members;
mod memory;
mod outbox;
mod output;
mod patience;
mod reads;
mod replay;
mod replica;
mod requests;
mod shutdown;
mod sleep;
mod snapshots;
mod space;
mod status;
mod time;
mod versions;
mod watches;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use kvd_account::{Account, Holder};
use kvd_api::limits::CommandLimits;
use kvd_api::protocol::MemberAddress;
use kvd_store::store::Store;
use kvd_timeline::Unfitness;
use raft_core::{Envelope, LogIndex, Node, NodeId, Ready, Storage as _};

use self::divergence::{checkpoints, quarantine};
use self::members::peers;
use self::space::reserve;
use self::status::{clocks, slow_disk, standstill};
use self::time::clock;
use self::writes::results;
use crate::peers::wire::peer::PeerMessage;
use crate::storage::log_cache::LogCache;
use crate::storage::log_worker::{LogJob, LogReport};
use crate::storage::snapshots::Divergence;

pub use self::applying::TURN_APPLY_BYTES;
pub use self::applying::heavy::{ApplyOrder, ApplyOutcome, TURN_APPLY_KEYS};
pub use self::input::{Input, Note};
#[doc(hidden)]
pub use self::members::applications::Evidence;
pub use self::memory::Usage;
pub use self::output::Output;
pub use self::reads::backups::BackupOrder;
pub use self::snapshots::StagedSnapshot;
pub use self::status::Facts;
pub use self::status::durations::Durations;
pub use self::writes::{WriteTimes, session_of_key};
pub use crate::storage::snapshots::{SnapshotOrder, WrittenSnapshot};
pub use crate::tick::{PAUSE_MS, TICK_MS};

/// The id that the caller gives to a stream of requests: a client connection, or one HTTP request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u64);

/// Entries between two checkpoints, at which replicas compare their state, unless a test sets
/// another number. Members that use different numbers have fewer checkpoints in common.
pub const HASH_EVERY: u64 = 4096;

/// Bounds and identity of one driver.
#[derive(Clone, Debug)]
pub struct DriverOptions {
    /// Seeds the checksums of every entry.
    pub cluster: u32,
    /// Name of the cluster, for people.
    pub cluster_name: String,
    /// Name of this node, for people.
    pub name: String,
    /// How often this node has started, including this time. It keeps the ids that are sent to
    /// peers unique across restarts.
    pub boot_counter: u64,
    /// The founding members, or the members that were known when this node joined. After the first
    /// change of members the replicated table applies, see [`Driver::members`].
    pub members: Vec<MemberAddress>,
    /// Election timeout in ticks: how long a hand-over or a read-index round may take before it is
    /// tried again.
    pub election_timeout_ticks: u64,
    /// Bytes of requests that may wait for an answer; beyond it a request is refused as overloaded.
    pub waiting_bytes: u64,
    /// Requests that may wait for an answer; beyond it a request is refused as overloaded.
    pub waiting_count: usize,
    /// Largest key, value and transaction that are proposed.
    pub limits: CommandLimits,
    /// Bytes applied since the last snapshot after which the next one is written.
    pub snapshot_every_bytes: u64,
    /// Entries between two checkpoints, at which replicas compare their state; at least two. See
    /// [`HASH_EVERY`].
    pub hash_every: u64,
}

/// One node: the shared state, and the parts that work on it.
pub struct Driver {
    replica: replica::Replica,
    writes: writes::Writes,
    reads: reads::Reads,
    members: members::Members,
    snapshots: snapshots::Snapshots,
    checkpoints: checkpoints::Checkpoints,
    clock: clock::Clock,
    history: history::History,
    leases: leases::Leases,
    results: results::Results,
    standstill: standstill::Standstill,
    clocks: clocks::Clocks,
    slow_disk: slow_disk::SlowDisk,
    watches: watches::Watches,
    quarantine: quarantine::Quarantine,
    peers: peers::Peers,
    outbox: outbox::Outbox,
    applying: applying::Applying,
    facts: Facts,
    /// The version of the program, for `status`.
    version: &'static str,
    /// Warnings of a healthy node: certificates that expire soon, and why the last scheduled backup
    /// failed.
    certificate_warnings: Vec<String>,
    memory_warning: Option<String>,
    backup_failure: Option<String>,
    /// The last entry that the log on the disk has dropped.
    durable_floor: LogIndex,
    /// [`Output::Halt`] was returned; the driver does nothing more.
    halted: bool,
    /// Requests were open at the last tick. They may be slow, and must time out on time.
    had_requests: bool,
}

impl Driver {
    /// A driver over a recovered log and a store that has its state machines.
    ///
    /// `log` is the log's report after it was opened; it says how much space writes may use.
    /// `diverged` is the mark in the snapshot directory, if an earlier start has found that the
    /// state of this node differs from that of the majority.
    pub fn start(
        options: DriverOptions,
        node: Node<LogCache>,
        store: Store,
        log: &LogReport,
        diverged: Option<Divergence>,
    ) -> Driver {
        let mut driver = Driver {
            writes: writes::Writes::new(options.boot_counter),
            reads: reads::Reads::default(),
            members: members::Members::default(),
            snapshots: snapshots::Snapshots::new(node.storage().snapshot()),
            checkpoints: checkpoints::Checkpoints::new(options.hash_every),
            clock: clock::Clock::default(),
            history: history::History::default(),
            leases: leases::Leases::default(),
            results: results::Results::default(),
            standstill: standstill::Standstill::default(),
            clocks: clocks::Clocks::default(),
            slow_disk: slow_disk::SlowDisk::default(),
            watches: watches::Watches::default(),
            quarantine: quarantine::Quarantine::default(),
            peers: peers::Peers::default(),
            outbox: outbox::Outbox::default(),
            applying: applying::Applying::default(),
            facts: Facts::default(),
            version: env!("CARGO_PKG_VERSION"),
            certificate_warnings: Vec::new(),
            memory_warning: None,
            backup_failure: None,
            durable_floor: log.floor.index,
            halted: false,
            had_requests: false,
            replica: replica::Replica::new(options, node, store, log),
        };
        if let Some(suspect) = diverged {
            driver.quarantine.resume(suspect, &mut driver.replica);
            driver.forget_state();
        }
        driver
    }

    /// Flips a bit in a value of the store, to test the detection of divergence. Returns false if
    /// there is no such value.
    #[doc(hidden)]
    pub fn rot(&mut self, key: &[u8]) -> bool {
        self.replica.helper.note_other_store();
        self.replica.store.rot(key)
    }

    /// Handles one input. Call [`Driver::run_turn`] after all waiting inputs.
    pub fn step(&mut self, input: Input) {
        self.step_queued(input, Duration::ZERO, None);
    }

    /// As [`step`](Driver::step), for an input that waited until this node had time for it. The answer
    /// to a read or a watch is charged to `holder`, or else to the node.
    pub fn step_queued(&mut self, input: Input, waited: Duration, holder: Option<&Arc<Holder>>) {
        // A note may come after the turn, and must not hide the remaining work from `has_more`.
        if !matches!(input, Input::Note(_)) {
            if self.halted {
                return;
            }
            self.report_applied();
        }
        self.replica.time.waited_us = u64::try_from(waited.as_micros()).unwrap_or(u64::MAX);
        self.dispatch(input, holder);
        self.replica.time.waited_us = 0;
    }

    /// The account to which the clients of this node are charged. It has no limit until the caller sets one.
    pub fn account(&self) -> &Arc<Account> {
        &self.replica.account
    }

    /// Ready when an answer has got the memory for which it waited, or its client has caught up.
    pub fn poll_answers(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.reads.due.poll_turn(context).is_ready() {
            return Poll::Ready(());
        }
        self.watches.due.poll_turn(context)
    }

    fn dispatch(&mut self, input: Input, holder: Option<&Arc<Holder>>) {
        let replica = &mut self.replica;
        match input {
            Input::Tick => self.handle_tick(),
            Input::Peer { from, message } => self.handle_peer(from, message),
            Input::PeerUp {
                peer,
                boot_counter,
                protocol,
            } => {
                self.checkpoints.handle_peer_up(peer);
                self.peers.handle_up(peer, boot_counter, protocol, replica);
            }
            Input::PeerDown { peer } => self.handle_peer_down(peer),
            Input::Request {
                client,
                principal,
                frame,
            } => self.handle_request(client, principal, frame, holder),
            Input::View {
                client,
                freshness,
                timeout_ms,
            } => self.handle_view(client, freshness, timeout_ms),
            Input::ClientGone(client) => {
                replica.patience.remove(&client);
                self.reads.forget_client(client);
                self.watches.forget_client(client);
                self.leases.forget_client(client);
            }
            Input::Log(report) => self.handle_log_report(&report),
            Input::Fetched {
                fetch,
                entries: Some(entries),
            } => replica.node.on_fetched(fetch, entries),
            Input::Fetched {
                fetch,
                entries: None,
            } => replica.node.on_fetch_failed(fetch),
            Input::Faulty(indexes) => self.snapshots.handle_faulty(&indexes, replica),
            Input::Quarantined(done) => self.quarantine.handle_marked(done, replica.now),
            Input::QuarantineEnded(done) => {
                if self.quarantine.handle_settled(done, replica) {
                    self.snapshots.want();
                }
            }
            Input::Answered(client, frame) => {
                replica.answer(client, frame.id, frame.body);
            }
            Input::SnapshotDamaged(id) => self.snapshots.handle_damaged(id, replica),
            Input::SnapshotWritten(written) => self.snapshots.handle_written(written, replica),
            Input::Vacate { ticket, index } => self.handle_vacate(ticket, index),
            Input::SnapshotStaged(staged) => self.handle_snapshot_staged(*staged),
            Input::SnapshotSent { to, outcome } => replica.node.on_snapshot_sent(to, outcome),
            Input::Applied(outcome) => self.handle_applied(*outcome),
            Input::Facts(facts) => {
                self.snapshots.disk_bytes = facts.log_bytes.saturating_add(facts.disk_free_bytes);
                self.facts = facts;
            }
            Input::Removed { by } => self.handle_removed(by),
            Input::Shutdown => replica.begin_shutdown(),
            Input::Note(note) => self.handle_note(note),
        }
    }

    /// Processes the inputs of this turn, and returns the outputs in order.
    pub fn run_turn(&mut self) -> Vec<Output> {
        self.work();
        self.add_orders();
        std::mem::take(&mut self.replica.effects)
    }

    fn work(&mut self) {
        self.applying.begin_turn();
        if !self.halted {
            self.report_applied();
            self.apply_waiting();
        }
        if !self.halted {
            if self.writes.has_waiting()
                || !self.replica.store.leases().is_empty()
                || self.clock.is_guard_due(&self.replica)
                || self.replica.must_hold_users()
            {
                self.replica.begin_version();
                self.clock.state_time(&mut self.replica);
            }
            self.writes.route(&mut self.replica);
            self.reads.route(&mut self.replica);
            self.run_core();
        }
        if !self.halted && self.writes.is_held_for_memory() {
            self.writes.route(&mut self.replica);
            self.run_core();
        }
        if !self.halted {
            let replica = &mut self.replica;
            self.reads.answer_confirmed(replica);
            self.watches.answer_changed(replica);
            memory::shed_history(replica);
            self.history.free(replica);
            self.snapshots.maybe_write(replica);
            self.checkpoints.report(replica);
            self.quarantine
                .advance(self.snapshots.is_writing(), replica);
            self.members.report(replica);
            self.maybe_stop();
        }
    }

    /// Adds the outputs that come after all others of the turn.
    fn add_orders(&mut self) {
        if self.wants_reserve() {
            self.replica.effects.push(Output::UseReserve);
        }
        let outputs = &mut self.replica.effects;
        outputs.extend(self.reads.backups.drain(..).map(Output::Backup));
        for (member, address) in self.members.take_suggested() {
            outputs.push(Output::Dial { member, address });
        }
        // Last, because a view in an earlier output must not outlive the store that it shares.
        outputs.extend(self.replica.helper.take_discarded());
    }

    /// Whether the log should use the reserved disk space.
    fn wants_reserve(&mut self) -> bool {
        // A snapshot in progress needs the free space, and frees room when it is done.
        let is_ordered = self
            .replica
            .space
            .reserve
            .take_order(self.snapshots.is_writing());
        if is_ordered {
            // Without a purge, entries that free nothing could use up the disk.
            self.snapshots.want_room();
        }
        is_ordered
    }

    /// Carries out all pending work of the core.
    fn run_core(&mut self) {
        loop {
            while !self.halted && self.replica.node.has_ready() {
                let ready = self.replica.node.ready();
                self.carry_out(ready);
            }
            if self.halted || !self.propose_own() {
                return;
            }
        }
    }

    /// Proposes an entry that no client has asked for, if one is due; returns whether it did.
    fn propose_own(&mut self) -> bool {
        let replica = &mut self.replica;
        self.members.advance(replica)
            || self.history.advance(replica)
            || self.leases.advance(replica)
            || self.results.advance(replica)
            || self.propose_checkpoint()
    }

    /// Proposes the result of a checkpoint; returns whether it did.
    fn propose_checkpoint(&mut self) -> bool {
        match self.checkpoints.propose(&mut self.replica) {
            Ok(has_proposed) => has_proposed,
            Err(suspect) => {
                self.begin_quarantine(suspect);
                false
            }
        }
    }

    /// The consensus core, for status pages and checkers.
    pub fn node(&self) -> &Node<LogCache> {
        &self.replica.node
    }

    /// The store, for status pages and checkers.
    pub fn store(&self) -> &Store {
        &self.replica.store
    }

    /// The name of this node.
    pub fn name(&self) -> &str {
        &self.replica.options.name
    }

    /// The end of the log.
    pub fn last_index(&self) -> LogIndex {
        self.replica.node.storage().last_index()
    }

    /// Ticks that the driver has handled.
    pub fn ticks(&self) -> u64 {
        self.replica.now.0
    }

    /// Whether a peer has come back from a restart within the last two seconds.
    pub fn has_just_restarted(&self, peer: NodeId) -> bool {
        self.peers.has_just_restarted(peer, self.replica.now)
    }

    /// The leader that this node knows of, itself included.
    pub fn leader(&self) -> Option<NodeId> {
        self.replica.leader
    }

    /// Whether this node knows that it was removed from the cluster.
    pub fn is_removed(&self) -> bool {
        self.replica.is_removed()
    }

    /// The members with their addresses. A node that has just joined also lists the members that it
    /// was given, until the replicated table includes it.
    pub fn members(&self) -> Vec<MemberAddress> {
        self.replica.members()
    }

    /// The name of a present or former member.
    pub fn name_of(&self, id: NodeId) -> String {
        self.replica.name_of(id)
    }

    /// Why this node should not lead, given that the core says so.
    pub(crate) fn unfitness(&self) -> Unfitness {
        match (self.replica.is_drained, self.replica.is_quarantined) {
            (true, _) => Unfitness::Drained,
            (false, true) => Unfitness::Diverged,
            (false, false) => Unfitness::FullDisk,
        }
    }

    /// The shortest time without a leader after which a follower stands for election.
    pub fn election_timeout_us(&self) -> u64 {
        self.replica.options.election_timeout_ticks * TICK_MS * 1_000
    }

    /// Whether the log has no room.
    pub fn is_full(&self) -> bool {
        self.replica.space.is_full()
    }

    /// Whether the state differs from that of the majority.
    pub fn is_quarantined(&self) -> bool {
        self.replica.is_quarantined
    }

    /// Whether an operator has drained this node.
    pub fn is_drained(&self) -> bool {
        self.replica.is_drained
    }

    /// The limits that a write must keep.
    pub fn command_limits(&self) -> CommandLimits {
        self.replica.options.limits
    }

    /// The most watchers that this node serves.
    pub fn watchers_max(&self) -> usize {
        self.replica.watchers_max
    }

    /// The held index of each member: the entries up to it are committed, and durable in that
    /// member's log. Empty unless this node leads.
    pub fn held_indexes(&self) -> BTreeMap<NodeId, LogIndex> {
        self.replica.held_indexes()
    }

    /// Entries that this node has proposed and not applied yet.
    pub fn proposed_count(&self) -> usize {
        self.writes.proposed_count()
    }

    /// Where the writes that were answered since the last call spent their time, if this node
    /// leads.
    pub fn take_write_times(&mut self) -> WriteTimes {
        self.writes.stopwatch.take()
    }

    /// The last entry that the log on the disk has dropped.
    pub fn durable_floor(&self) -> LogIndex {
        self.durable_floor
    }

    fn handle_tick(&mut self) {
        let replica = &mut self.replica;
        replica.count_tick();
        let age = replica.space.syncs.age_ticks(replica.now);
        replica.node.report_sync_age(age);
        replica.space.tick(replica.now, self.snapshots.is_writing());
        space::report_room(replica);
        reserve::unblock(replica);
        memory::tick(&mut self.writes, replica);
        // A removed node that lacks the entry of its removal would stand for election for ever.
        if !replica.is_removed() && replica.second_history.is_none() {
            replica.node.tick();
        }
        replica.watch_progress();
        replica.bound_replay();
        clocks::Clocks::tick(replica);
        replica.repeat_machines();
        self.standstill.tick(!self.writes.is_idle(), replica);
        self.writes.expire(replica);
        self.reads.expire(replica);
        self.watches.expire(replica);
        self.leases.expire(replica);
        self.members.expire(replica);
        self.members.tokens.tick(replica);
        self.checkpoints.watch_reports(replica);
        self.had_requests = !self.writes.is_idle() || !self.reads.is_idle();
        self.outbox.note_commit(replica);
    }

    fn handle_peer(&mut self, from: NodeId, message: PeerMessage) {
        let replica = &mut self.replica;
        if replica.store.members().is_removed(from.0) {
            tracing::debug!(target: "kvd::driver", %from, "message of a removed node dropped");
            return;
        }
        if replica.may_be_late(from) {
            return;
        }
        match message {
            PeerMessage::Raft(envelope) => self.handle_raft(from, envelope),
            PeerMessage::Forward {
                request,
                principal,
                write,
            } => self.handle_forwarded(from, request, principal.into(), write),
            PeerMessage::ForwardReply { request, response } => {
                self.writes.handle_reply(from, request, response, replica);
            }
            PeerMessage::Relay(relayed) => self.handle_relayed(from, *relayed),
            PeerMessage::RelayReply { request, response } => {
                self.members
                    .relays
                    .handle_reply(from, request, response, replica);
            }
            PeerMessage::StateHash(hash) => self.checkpoints.handle_report(from, hash, replica),
            PeerMessage::StateAsk { agreed, covering } => {
                self.checkpoints
                    .handle_state_ask(from, agreed, covering, replica);
            }
            PeerMessage::UseReserve if replica.leader == Some(from) => {
                reserve::store_waiting_entries(replica);
            }
            PeerMessage::UseReserve => {}
            PeerMessage::TimeOfDay(unix_ms) => self.clocks.note(from, unix_ms, replica),
            PeerMessage::Memory(report) => _ = replica.memory.note(from, report),
            // Handled by the admission, before the driver.
            PeerMessage::Lineage(_) => {}
            // Handled by the caller, which has the streams of clients.
            PeerMessage::Tunnel(..) => {}
            PeerMessage::Machines(all) => _ = replica.machines.insert(from, all),
            // Handled by the caller, which dials.
            PeerMessage::Addresses(_) => {}
            // Handled by the caller, which serves HTTP.
            PeerMessage::ReportAsk
            | PeerMessage::Report(_)
            | PeerMessage::Vitals(_)
            | PeerMessage::Probe { .. }
            | PeerMessage::Echo { .. }
            | PeerMessage::RecordsAsk(_)
            | PeerMessage::Records(_) => {}
        }
    }

    /// Steps the core with a message, after checking that the link belongs to the node that the
    /// message names.
    fn handle_raft(&mut self, from: NodeId, envelope: Envelope) {
        if self.replica.second_history.is_some() {
            return;
        }
        if envelope.from != from {
            tracing::warn!(target: "kvd::driver", %from, claimed = %envelope.from, "message under a foreign name dropped");
            return;
        }
        if envelope.message.snapshot().is_some() {
            // The data of a snapshot comes on a separate stream; the message alone would install
            // nothing.
            tracing::warn!(target: "kvd::driver", %from, "snapshot message without its data dropped");
            return;
        }
        if envelope.term == self.replica.node.term() {
            self.replica.note_heard(from);
        }
        match self.replica.node.step(envelope) {
            Ok(()) => {}
            Err(rejected) if rejected.is_expected() => {
                tracing::debug!(target: "kvd::driver", %from, %rejected, "message rejected");
            }
            Err(rejected) => {
                tracing::warn!(target: "kvd::driver", %from, %rejected, "message rejected");
                self.handle_rejection(from, &rejected);
            }
        }
    }

    fn handle_peer_down(&mut self, peer: NodeId) {
        let replica = &mut self.replica;
        replica.links.remove(&peer);
        replica.node.on_unreachable(peer);
        self.writes.reroute_forwarded_to(peer, replica);
        if replica.leader == Some(peer) {
            self.reads.ask_again();
        }
    }

    /// A peer has reported that this node was removed.
    fn handle_removed(&mut self, by: NodeId) {
        if !self.replica.told_removed {
            let by = self.replica.name_of(by);
            tracing::error!(
                target: "kvd::driver",
                by,
                "this node was removed from the cluster: it takes no part any more"
            );
            let store = &self.replica.store;
            let has_token = store
                .rights()
                .table()
                .join_tokens
                .contains_key(&self.replica.id.0);
            if has_token || store.applied_index() == 0 {
                let name = &self.replica.options.name;
                tracing::error!(
                    target: "kvd::driver",
                    "it has never joined: its token has expired, or an administrator has removed \
                     it. kvctl member add {name}=ADDR --token makes a new token"
                );
            }
        }
        self.replica.told_removed = true;
        // A leader does not answer a node that it has removed, so the reads would wait for a
        // timeout.
        self.reads.ask_again();
    }

    fn handle_log_report(&mut self, report: &LogReport) {
        if let Some(us) = report.sync_us.filter(|_| report.persisted.is_some()) {
            let ms = u64::from(us / 1_000);
            self.slow_disk.note_sync(ms, self.replica.now);
        }
        let replica = &mut self.replica;
        if replica.space.report(report) {
            self.snapshots.want_room();
        }
        space::report_room(replica);
        self.facts.log_bytes = report.size_bytes;
        self.durable_floor = report.floor.index;
        if let Some(id) = report.repaired {
            replica.node.on_repaired(id);
            replica.node.on_covered(id);
        }
        if let Some(id) = report.persisted {
            self.outbox.release(id, replica);
            // An order to take over may answer these acknowledgements before the next tick.
            let age = replica.space.syncs.age_ticks(replica.now);
            replica.node.report_sync_age(age);
            let durable = replica.node.persisted_index();
            self.writes
                .stopwatch
                .note_durable(durable, replica.time.clock);
        }
    }

    /// Offers a peer's snapshot to the core. If the core declines it, it may be the snapshot that a
    /// diverged replica requested.
    fn handle_snapshot_staged(&mut self, staged: StagedSnapshot) {
        let ticket = staged.ticket;
        memory::vacancy::fill(&staged, &mut self.replica);
        self.snapshots.offer(staged, &mut self.replica);
        self.run_core();
        if let Some(declined) = self.snapshots.take_declined()
            && self.quarantine.rebuild(declined, &mut self.replica)
        {
            self.snapshots.restart();
            self.apply_waiting();
        }
        let taken = Output::SnapshotTaken { ticket };
        self.replica.effects.push(taken);
    }

    /// Carries out one `Ready` in the order of its contract. Messages that need no sync are sent
    /// first, so that the followers work in parallel with this node's disk.
    fn carry_out(&mut self, ready: Ready) {
        self.handle_core_events(ready.events);
        let replica = &mut self.replica;
        outbox::send_all(ready.messages, replica);
        if let Some(persist) = ready.persist {
            if let Some(through) = self.snapshots.install(&persist, replica) {
                self.writes.reroute_covered(through, replica);
            }
            replica.node.storage_mut().persist(&persist);
            replica.space.spend(&persist);
            replica.space.syncs.begin(persist.id, replica.now);
            replica.effects.push(Output::Log(LogJob::Persist(persist)));
            self.outbox.note_commit(replica);
        }
        self.outbox
            .hold(ready.after_sync, ready.messages_after_sync, replica);
        self.writes
            .stopwatch
            .note_committed(replica.node.commit_index(), replica.time.clock);
        self.apply(ready.committed);
        self.watches
            .note_reads(&ready.read_states, &ready.read_failures);
        self.replica.bound_replay_by(&ready.read_states);
        self.reads.confirmed(ready.read_states);
        self.reads.failed(&ready.read_failures);
        let fetches = ready.fetches.into_iter().map(Output::Fetch);
        self.replica.effects.extend(fetches);
    }

    fn handle_core_events(&mut self, events: Vec<raft_core::Event>) {
        let replica = &mut self.replica;
        self.snapshots.handle_events(&events, replica);
        replica
            .effects
            .extend(events.into_iter().map(Output::Observe));
        let node = &replica.node;
        let (leader, role, term) = (node.leader(), node.role(), node.term());
        if (leader, role, term) == (replica.leader, replica.role, replica.term) {
            return;
        }
        let before = std::mem::replace(&mut replica.leader, leader);
        (replica.role, replica.term) = (role, term);
        replica.restart_clock();
        self.writes.leadership_changed(before, replica);
        self.reads.ask_again();
        self.members.leadership_changed(replica);
        self.checkpoints.leadership_changed(replica);
        self.history.leadership_changed();
        self.clock.leadership_changed();
        self.results.leadership_changed();
        self.leases.leadership_changed(replica);
    }

    /// The state of this node was found to differ from that of the majority.
    fn begin_quarantine(&mut self, suspect: Divergence) {
        if !self.replica.is_quarantined {
            self.quarantine.begin(suspect, &mut self.replica);
            self.forget_state();
        }
    }

    /// Nothing may be derived from the state of this node until it is rebuilt.
    fn forget_state(&mut self) {
        self.snapshots.forget_newest();
        self.checkpoints.forget();
        let why = self.quarantine.text(&self.replica).unwrap_or_default();
        self.give_up(&why);
    }

    /// Ends all requests that only this node's state or vote could answer.
    fn give_up(&mut self, why: &str) {
        let replica = &mut self.replica;
        self.reads.give_up(why, replica);
        self.writes.give_up(why, replica);
        self.watches.give_up(why, replica);
        self.members.leadership_changed(replica);
    }
}
