//! The driver as it was released. [`Event`] and [`Effect`] cannot grow, so they are translated to
//! [`Input`] and from [`Output`], which document the variants.

use std::collections::BTreeSet;

use kvd_api::auth::Principal;
use kvd_api::protocol::{MemberAddress, RequestFrame, ResponseFrame};
use kvd_store::machine::Machines;
use kvd_store::store::{ApplyRefusal, Store};
use raft_core::{Entry, EntryId, Envelope, Fetch, LogIndex, Node, NodeId};

use super::{
    BackupOrder, ClientId, Driver, DriverOptions, Facts, Input, Note, Output, SnapshotOrder,
    StagedSnapshot, WrittenSnapshot,
};
use crate::peers::lineage::Outsiders;
use crate::peers::wire::peer::PeerMessage;
use crate::storage::log_cache::LogCache;
use crate::storage::log_worker::{LogJob, LogReport};
use crate::storage::snapshots::Divergence;

#[doc(hidden)]
#[derive(Debug)]
pub enum Event {
    Tick,
    Peer {
        from: NodeId,
        message: PeerMessage,
    },
    PeerUp {
        peer: NodeId,
        boot_counter: u64,
        protocol: u16,
    },
    PeerDown {
        peer: NodeId,
    },
    Request {
        client: ClientId,
        principal: Principal,
        frame: RequestFrame,
    },
    ClientGone(ClientId),
    Log(LogReport),
    Fetched {
        fetch: Fetch,
        entries: Option<Vec<Entry>>,
    },
    Faulty(Vec<LogIndex>),
    SnapshotWritten(Option<WrittenSnapshot>),
    SnapshotStaged(Box<StagedSnapshot>),
    SnapshotSent {
        to: NodeId,
        outcome: raft_core::SnapshotOutcome,
    },
    Distrusted(bool),
    Trusted(bool),
    SnapshotRotten(EntryId),
    Scrubbed(ClientId, ResponseFrame),
    Facts(Facts),
    Removed {
        by: NodeId,
    },
    Shutdown,
}

#[doc(hidden)]
#[derive(Debug)]
pub enum Effect {
    Send {
        to: NodeId,
        message: PeerMessage,
    },
    Log(LogJob),
    Fetch(Fetch),
    Answer {
        client: ClientId,
        frame: ResponseFrame,
    },
    WriteSnapshot(Box<SnapshotOrder>),
    SendSnapshot {
        to: NodeId,
        envelope: Envelope,
    },
    SnapshotTaken {
        ticket: u64,
    },
    Distrust(Divergence),
    Trust(EntryId),
    Scrub {
        client: ClientId,
        id: u64,
    },
    Observe(raft_core::Event),
    Halt {
        index: LogIndex,
        refusal: ApplyRefusal,
    },
    Members {
        members: Vec<MemberAddress>,
        removed: BTreeSet<NodeId>,
    },
    Stopped,
}

#[doc(hidden)]
impl Driver {
    /// A driver without user-defined state machines, whose state has not diverged.
    #[deprecated = "use Driver::start, which takes everything that a driver needs"]
    pub fn new(
        options: DriverOptions,
        node: Node<LogCache>,
        store: Store,
        log: &LogReport,
    ) -> Driver {
        Driver::start(options, node, store, log, None)
    }

    /// Replaces the state machines of the store. Call it before the first event.
    #[deprecated = "give Driver::start a store with state machines, see Store::with_machines"]
    pub fn set_machines(&mut self, machines: Machines) {
        // A clone shares everything, and the old store is dropped at once.
        self.replica.store = self.replica.store.clone().with_machines(machines);
    }

    /// Continues the quarantine of an earlier start. Call it before the first event.
    #[deprecated = "give the mark to Driver::start"]
    pub fn start_suspect(&mut self, suspect: Divergence) {
        self.resume_quarantine(suspect);
    }

    pub fn handle(&mut self, event: Event) {
        self.step(input_of(event));
    }

    pub fn turn(&mut self) -> Vec<Effect> {
        self.work();
        let outputs = std::mem::take(&mut self.replica.effects);
        outputs.into_iter().map(effect_of).collect()
    }

    pub fn take_backup_orders(&mut self) -> Vec<BackupOrder> {
        std::mem::take(&mut self.reads.backups)
    }

    pub fn take_suggested_addresses(&mut self) -> Vec<(NodeId, String)> {
        self.members.take_suggested()
    }

    pub fn note_outsiders(&mut self, outsiders: Outsiders) {
        self.handle_note(Note::Outsiders(outsiders));
    }

    pub fn note_certificates(&mut self, warnings: Vec<String>) {
        self.handle_note(Note::CertificateWarnings(warnings));
    }

    pub fn note_backup_failure(&mut self, failed: Option<String>) {
        self.handle_note(Note::BackupFailure(failed));
    }

    pub fn void(&mut self, peer: NodeId) {
        self.handle_note(Note::PeerRefused(peer));
    }

    pub fn note_moved(&mut self, member: NodeId, from: &str, to: &str) {
        let (from, to) = (from.to_owned(), to.to_owned());
        self.handle_note(Note::MemberMoved { member, from, to });
    }
}

fn input_of(event: Event) -> Input {
    match event {
        Event::Tick => Input::Tick,
        Event::Peer { from, message } => Input::Peer { from, message },
        Event::PeerUp {
            peer,
            boot_counter,
            protocol,
        } => Input::PeerUp {
            peer,
            boot_counter,
            protocol,
        },
        Event::PeerDown { peer } => Input::PeerDown { peer },
        Event::Request {
            client,
            principal,
            frame,
        } => Input::Request {
            client,
            principal: principal.into(),
            frame,
        },
        Event::ClientGone(it) => Input::ClientGone(it),
        Event::Log(it) => Input::Log(it),
        Event::Fetched { fetch, entries } => Input::Fetched { fetch, entries },
        Event::Faulty(it) => Input::Faulty(it),
        Event::SnapshotWritten(it) => Input::SnapshotWritten(it),
        Event::SnapshotStaged(it) => Input::SnapshotStaged(it),
        Event::SnapshotSent { to, outcome } => Input::SnapshotSent { to, outcome },
        Event::Distrusted(it) => Input::Quarantined(it),
        Event::Trusted(it) => Input::QuarantineEnded(it),
        Event::SnapshotRotten(it) => Input::SnapshotDamaged(it),
        Event::Scrubbed(client, frame) => Input::Answered(client, frame),
        Event::Facts(it) => Input::Facts(it),
        Event::Removed { by } => Input::Removed { by },
        Event::Shutdown => Input::Shutdown,
    }
}

fn effect_of(output: Output) -> Effect {
    match output {
        Output::Send { to, message } => Effect::Send { to, message },
        Output::Log(it) => Effect::Log(it),
        Output::Fetch(it) => Effect::Fetch(it),
        Output::Answer { client, frame } => Effect::Answer { client, frame },
        Output::WriteSnapshot(it) => Effect::WriteSnapshot(it),
        Output::SendSnapshot { to, envelope } => Effect::SendSnapshot { to, envelope },
        Output::SnapshotTaken { ticket } => Effect::SnapshotTaken { ticket },
        Output::Quarantine(it) => Effect::Distrust(it),
        Output::EndQuarantine(it) => Effect::Trust(it),
        Output::Scrub { client, id } => Effect::Scrub { client, id },
        Output::Observe(it) => Effect::Observe(it),
        Output::Halt { index, refusal } => Effect::Halt { index, refusal },
        Output::Members { members, removed } => Effect::Members { members, removed },
        Output::Stopped => Effect::Stopped,
        Output::UseReserve | Output::View { .. } | Output::Backup(_) | Output::Dial { .. } => {
            unreachable!("only Driver::run_turn adds orders")
        }
        Output::Vacated { .. } => unreachable!("no released event asks for it"),
        Output::Apply(_) | Output::Discard(_) => {
            unreachable!("no released caller has a helper")
        }
    }
}
