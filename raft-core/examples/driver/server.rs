//! One server: its node, its disk and its state machine.

use std::collections::{BTreeMap, HashMap};

use raft_core::{
    ChangeError, Config, Configuration, ConfigurationChange, Entry, EntryId, EntryKind, Envelope,
    Fetch, LogIndex, MemoryStorage, Message, Node, NodeId, Persist, Proposal, ProposeError,
    ReadError, ReadId, Ready, SnapshotMeta, Storage,
};

use super::{Encoded, StateMachine};

/// The state that survives a crash.
pub(crate) struct Disk {
    /// Term, vote, entries, and the metadata of the newest snapshot.
    log: MemoryStorage,
    /// The data of this snapshot, which the core does not carry.
    snapshot: Vec<u8>,
}

/// A message, with the data of the snapshot if it is an
/// [`InstallSnapshot`](raft_core::InstallSnapshot).
pub(crate) struct Packet {
    pub(super) envelope: Envelope,
    pub(super) snapshot: Option<Vec<u8>>,
}

/// The outcome of a proposal.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Outcome<A> {
    /// It was applied, with this answer.
    Applied(A),
    /// Another entry took its index: it had no effect and never will.
    Lost,
    /// A snapshot of another server covers its index: it may have taken effect.
    Unknown,
}

/// A running server.
pub(crate) struct Server<M: StateMachine> {
    pub(crate) node: Node<MemoryStorage>,
    pub(crate) machine: M,
    applied: LogIndex,
    snapshot: Vec<u8>,
    /// Snapshots that arrived and are not installed, by their last entry.
    staged: HashMap<EntryId, Vec<u8>>,
    /// Proposals of this server that wait for their outcome.
    proposed: Vec<EntryId>,
    outcomes: HashMap<EntryId, Outcome<M::Answer>>,
    last_read: ReadId,
    /// Reads that may be served, and the index that must be applied first.
    reads: BTreeMap<ReadId, LogIndex>,
}

impl Disk {
    /// The disk of a new server. Every server starts with the initial voters of the cluster, even
    /// if it is not one of them: later members are in the log.
    pub(crate) fn new(initial_voters: &[NodeId]) -> Disk {
        Disk {
            log: MemoryStorage::new(initial_voters.iter().copied()),
            snapshot: Vec::new(),
        }
    }
}

impl<M: StateMachine> Server<M> {
    /// Starts a server with the state on its disk. Pass another `seed` at each start.
    pub(crate) fn start(id: NodeId, seed: u64, disk: Disk) -> Server<M> {
        let machine = match disk.log.snapshot() {
            Some(_) => M::decode(&disk.snapshot).expect("encoded by this program"),
            None => M::default(),
        };
        let node = Node::new(Config::new(id, seed), disk.log).expect("a disk that we left behind");
        Server {
            // The node hands out the log after the snapshot again, as soon as it is known to be
            // committed.
            applied: node.status().applied,
            node,
            machine,
            snapshot: disk.snapshot,
            staged: HashMap::new(),
            proposed: Vec::new(),
            outcomes: HashMap::new(),
            last_read: ReadId(0),
            reads: BTreeMap::new(),
        }
    }

    /// Ends the server. Only its disk is left.
    pub(crate) fn crash(self) -> Disk {
        Disk {
            log: self.node.storage().clone(),
            snapshot: self.snapshot,
        }
    }

    /// Carries out everything that the node asks for. Returns the messages to send.
    pub(crate) fn turn(&mut self) -> Vec<Packet> {
        let mut packets = Vec::new();
        while self.node.has_ready() {
            // All fields are named, so that the compiler reports one that is not handled.
            let Ready {
                persist,
                messages,
                messages_after_sync,
                after_sync: _, // Already on disk when we come to these messages.
                committed,
                read_states,
                read_failures,
                fetches,
                events,
            } = self.node.ready();
            for event in events {
                println!("{}: {event}", self.node.id());
            }
            packets.extend(messages.into_iter().map(|message| self.pack(message)));
            // A real server gives this to a thread that writes and syncs, and does not wait for it.
            if let Some(persist) = persist {
                self.persist(persist);
            }
            packets.extend(messages_after_sync.into_iter().map(|it| self.pack(it)));
            self.apply(committed);
            self.reads
                .extend(read_states.iter().map(|read| (read.id, read.index)));
            for read in read_failures {
                println!("{}: {read} is not answered, ask again", self.node.id());
            }
            for fetch in fetches {
                self.fetch(fetch);
            }
            self.leave_joint_configuration();
        }
        packets
    }

    fn pack(&self, envelope: Envelope) -> Packet {
        let carries_snapshot = envelope.message.snapshot().is_some();
        Packet {
            envelope,
            snapshot: carries_snapshot.then(|| self.snapshot.clone()),
        }
    }

    fn persist(&mut self, persist: Persist) {
        let (id, snapshot) = (persist.id, persist.snapshot.clone());
        self.node.storage_mut().persist(persist);
        if let Some(meta) = snapshot {
            self.install(&meta);
        }
        self.node.on_persisted(id);
    }

    /// Replaces the state by that of another server.
    fn install(&mut self, meta: &SnapshotMeta) {
        self.snapshot = self.staged.remove(&meta.id).expect("staged when it came");
        self.staged.clear();
        self.machine = M::decode(&self.snapshot).expect("encoded by this program");
        self.applied = meta.id.index;
        for covered in self.due_proposals() {
            self.outcomes.insert(covered, Outcome::Unknown);
        }
    }

    fn apply(&mut self, committed: Vec<Entry>) {
        let Some(last) = committed.last().map(|entry| entry.index) else {
            return;
        };
        for entry in committed {
            let id = entry.id();
            let answer = match entry.kind {
                EntryKind::Command => Some(self.apply_command(&entry)),
                // Entries of the core itself. They have an index, but do not change the state.
                EntryKind::Noop | EntryKind::Configuration => None,
            };
            self.applied = id.index;
            self.tell_proposer(id, answer);
        }
        self.node.on_applied(last);
    }

    fn apply_command(&mut self, entry: &Entry) -> M::Answer {
        // A server must not skip a command that it does not know: its state would then differ from
        // that of the others.
        let command = M::Command::decode(&entry.payload).expect("a command that we know");
        self.machine.apply(command)
    }

    /// Decides the outcome of proposals. Index and term together identify a proposal: if another
    /// leader has put another entry at its index, the proposal is lost.
    fn tell_proposer(&mut self, applied: EntryId, mut answer: Option<M::Answer>) {
        for proposed in self.due_proposals() {
            let outcome = match answer.take_if(|_| proposed == applied) {
                Some(answer) => Outcome::Applied(answer),
                None => Outcome::Lost,
            };
            self.outcomes.insert(proposed, outcome);
        }
    }

    /// Takes the proposals whose index is applied.
    fn due_proposals(&mut self) -> Vec<EntryId> {
        let applied = self.applied;
        let due = self.proposed.extract_if(.., |id| id.index <= applied);
        due.collect()
    }

    /// Reads entries that the storage did not have in memory.
    fn fetch(&mut self, fetch: Fetch) {
        let range = fetch.range.clone();
        match self.node.storage().read(range, fetch.max_bytes) {
            Ok(entries) => self.node.on_fetched(fetch, entries),
            Err(_) => self.node.on_fetch_failed(fetch),
        }
    }

    /// A change of more than one voter needs two entries. The second one is due when the first is
    /// committed, and is proposed by the server that leads then.
    fn leave_joint_configuration(&mut self) {
        if let Some(next) = self.node.pending_leave() {
            self.propose_configuration(&next)
                .expect("the node asked for it");
        }
    }

    /// Handles a message. A snapshot that came with it is on disk before the node is told.
    pub(crate) fn receive(&mut self, packet: Packet) {
        if let (Some(meta), Some(state)) = (packet.envelope.message.snapshot(), packet.snapshot) {
            self.staged.insert(meta.id, state);
        }
        // Most rejected messages are late, which is not an error.
        match self.node.step(packet.envelope) {
            Err(rejected) if !rejected.is_expected() => {
                println!("{}: rejects a message: {rejected}", self.node.id());
            }
            Ok(()) | Err(_) => {}
        }
    }

    /// Proposes a command. Its outcome comes from [`Server::take_outcome`], unless this server
    /// crashes before.
    pub(crate) fn propose(&mut self, command: &M::Command) -> Result<EntryId, ProposeError> {
        let id = self.node.propose([Proposal::new(command.encode())])?;
        self.proposed.push(id);
        Ok(id)
    }

    pub(crate) fn has_outcome(&self, proposed: EntryId) -> bool {
        self.outcomes.contains_key(&proposed)
    }

    pub(crate) fn take_outcome(&mut self, proposed: EntryId) -> Option<Outcome<M::Answer>> {
        self.outcomes.remove(&proposed)
    }

    /// Proposes a change of the members.
    pub(crate) fn change(&mut self, change: &ConfigurationChange) -> Result<EntryId, ChangeError> {
        let next = self.node.plan_configuration(change)?;
        self.propose_configuration(&next)
    }

    fn propose_configuration(&mut self, next: &Configuration) -> Result<EntryId, ChangeError> {
        self.node
            .propose_configuration(Proposal::new(next.encode()))
    }

    /// Begins a linearizable read, on a leader or on a follower.
    pub(crate) fn begin_read(&mut self) -> Result<ReadId, ReadError> {
        let id = ReadId(self.last_read.0 + 1);
        self.node.read_index(id)?;
        self.last_read = id;
        Ok(id)
    }

    /// The state, as soon as everything is applied that was committed when the read began.
    pub(crate) fn read(&self, id: ReadId) -> Option<&M> {
        let index = self.reads.get(&id)?;
        (*index <= self.applied).then_some(&self.machine)
    }

    /// Takes a snapshot and removes the entries that it covers.
    pub(crate) fn compact(&mut self) -> SnapshotMeta {
        self.snapshot = self.machine.encode();
        let meta = self.node.storage_mut().take_snapshot(self.applied);
        self.node.storage_mut().purge(meta.id.index);
        meta
    }
}
