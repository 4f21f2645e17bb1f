//! The events in the queue of the simulated world.

use std::sync::Arc;

use bytes::Bytes;

use kvd_api::protocol::Response;
use kvd_core::driver::{Input, SnapshotOrder};
use kvd_core::peers::lineage::Incarnation;
use kvd_store::view::View;

use crate::sim::past::Past;
use crate::sim::{Place, Us};

/// A scheduled event.
#[derive(Debug)]
pub(super) enum Due {
    /// A tick of a process.
    Tick { place: Place, process: u64 },
    /// A driver goes on with the work that its last turn has left.
    Turn { place: Place, process: u64 },
    /// A packet arrives, if its connection is still open.
    Packet {
        from: Place,
        to: Place,
        connection: u64,
        bytes: Bytes,
        /// The history that its sender knew; `None` if no disk can be restored or wiped in this
        /// run.
        past: Option<Arc<Past>>,
    },
    /// A process learns that a connection was opened, and to which start of the peer, or that it
    /// was closed.
    Link {
        place: Place,
        process: u64,
        peer: Place,
        connection: Option<u64>,
        present: Option<Incarnation>,
    },
    /// A write of the identity file ends.
    Identity { place: Place, process: u64 },
    /// The log thread has finished its work.
    Log { place: Place, process: u64 },
    /// The log thread has been idle for a while, unless it has worked since.
    LogIdle {
        place: Place,
        process: u64,
        works: u64,
    },
    /// The next segment is prepared.
    Prepared { place: Place, process: u64 },
    /// The snapshot thread writes a snapshot.
    Snapshot {
        place: Place,
        process: u64,
        order: Box<SnapshotOrder>,
    },
    /// The next piece of a snapshot arrives, or the result of the transfer.
    Transfer { number: u64 },
    /// An event for the driver of a process.
    Event {
        place: Place,
        process: u64,
        event: Box<Input>,
    },
    /// A twin is switched off.
    TwinOff { place: Place, process: u64 },
    /// A full disk has space again.
    Space { place: Place },
    /// The next period of a starved process begins.
    Starve { node: Place, until: Us },
    /// A client acts.
    Client { number: usize },
    /// An answer reaches its client.
    Answer {
        client: usize,
        id: u64,
        response: Box<Response>,
    },
    /// Watchers and the programs that use leases act.
    Actors,
    /// An answer reaches one of them.
    ActorAnswer {
        number: usize,
        id: u64,
        response: Box<Response>,
    },
    /// A view reaches one of them.
    ActorView {
        number: usize,
        id: u64,
        view: Box<View>,
    },
    /// Connections are opened and closed.
    Links,
    /// A process starts, unless it is running.
    Start { place: Place },
    /// The next fault of the scenario.
    Fault { number: usize },
}

impl Due {
    /// The machine whose process it affects.
    pub(super) fn place(&self) -> Option<Place> {
        match self {
            Due::Tick { place, .. }
            | Due::Turn { place, .. }
            | Due::Log { place, .. }
            | Due::LogIdle { place, .. }
            | Due::Prepared { place, .. }
            | Due::Snapshot { place, .. }
            | Due::Event { place, .. }
            | Due::Link { place, .. }
            | Due::Identity { place, .. }
            | Due::TwinOff { place, .. }
            | Due::Packet { to: place, .. } => Some(*place),
            Due::Transfer { .. }
            | Due::Space { .. }
            | Due::Starve { .. }
            | Due::Client { .. }
            | Due::Answer { .. }
            | Due::Actors
            | Due::ActorAnswer { .. }
            | Due::ActorView { .. }
            | Due::Links
            | Due::Start { .. }
            | Due::Fault { .. } => None,
        }
    }

    /// The number of the process that it was scheduled for; a packet has its connection instead.
    pub(super) fn process(&self) -> Option<u64> {
        match self {
            Due::Tick { process, .. }
            | Due::Turn { process, .. }
            | Due::Log { process, .. }
            | Due::LogIdle { process, .. }
            | Due::Prepared { process, .. }
            | Due::Snapshot { process, .. }
            | Due::Event { process, .. }
            | Due::Link { process, .. }
            | Due::TwinOff { process, .. }
            | Due::Identity { process, .. } => Some(*process),
            Due::Packet { .. }
            | Due::Transfer { .. }
            | Due::Space { .. }
            | Due::Starve { .. }
            | Due::Client { .. }
            | Due::Answer { .. }
            | Due::Actors
            | Due::ActorAnswer { .. }
            | Due::ActorView { .. }
            | Due::Links
            | Due::Start { .. }
            | Due::Fault { .. } => None,
        }
    }
}
