//! Creates the drivers that tests start with.

use kvd_api::feature::Feature;
use kvd_api::limits::{CommandLimits, StoreLimits};
use kvd_api::protocol::MemberAddress;
use kvd_core::driver::{Driver, DriverOptions, HASH_EVERY, Input, TURN_APPLY_BYTES};
use kvd_core::storage::log_cache::LogCache;
use kvd_core::storage::snapshots::Divergence;
use kvd_store::machine::Machines;
use kvd_store::store::Store;
use raft_core::{Configuration, EntryId, InitialState, Node, NodeId};

use crate::disk::Disk;
use crate::world::{CLUSTER, ET};

/// A link that announces no past revisions, which no real peer does. The leader then proposes no entry to
/// start the history or a version, and the tests can count log indexes.
pub fn peer_up(peer: u64, boot_counter: u64) -> Input {
    Input::PeerUp {
        peer: NodeId(peer),
        boot_counter,
        protocol: Feature::LINEAGE.peer.into(),
    }
}

/// A link to a peer that knows no later feature than this one.
pub fn peer_up_with(peer: u64, latest: Feature) -> Input {
    Input::PeerUp {
        peer: NodeId(peer),
        boot_counter: 1,
        protocol: latest.peer.into(),
    }
}

/// A link to a peer of this release.
pub fn present_peer_up(peer: u64) -> Input {
    peer_up_with(peer, Feature::ALL)
}

pub fn options(id: u64, count: u64) -> DriverOptions {
    let members = (1..=count).map(|id| MemberAddress {
        name: format!("n{id}"),
        id,
        address: format!("n{id}:1"),
    });
    DriverOptions {
        boot_counter: 1,
        cluster: CLUSTER,
        cluster_name: "test".into(),
        name: format!("n{id}"),
        members: members.collect(),
        election_timeout_ticks: ET,
        waiting_bytes: 1 << 20,
        waiting_count: 1000,
        limits: CommandLimits::default(),
        snapshot_every_bytes: u64::MAX,
        hash_every: HASH_EVERY,
    }
}

/// A driver of a cluster that the first `count` nodes founded. It need not be one of them.
pub fn driver(id: u64, count: u64, options: DriverOptions, disk: &Disk) -> Driver {
    driver_with_log(id, count, options, disk, None)
}

/// As [`driver`], with a stored log up to this entry. None of it is known to be committed.
pub fn driver_with_log(
    id: u64,
    count: u64,
    options: DriverOptions,
    disk: &Disk,
    last: Option<EntryId>,
) -> Driver {
    let mut initial = founded_by(count);
    initial.hard_state.term = last.unwrap_or_default().term;
    let mut log = LogCache::new(initial, EntryId::default(), None, 1 << 20);
    if let Some(last) = last {
        log.note_stored(last.index, last.term);
    }
    start(id, options, log, disk, empty_store(), None)
}

/// As [`driver`], with state machines.
pub fn driver_with_machines(id: u64, count: u64, disk: &Disk, machines: Machines) -> Driver {
    let log = LogCache::new(founded_by(count), EntryId::default(), None, 1 << 20);
    let store = empty_store().with_machines(machines);
    start(id, options(id, count), log, disk, store, None)
}

/// As [`driver`], after a restart. The entries of the disk are committed, and change no voter.
pub fn restarted_driver(id: u64, count: u64, disk: &mut Disk) -> Driver {
    restarted_with_mark(id, count, disk, None)
}

/// As [`restarted_driver`], with the mark that a diverged replica finds in its directory.
pub fn restarted_with_mark(
    id: u64,
    count: u64,
    disk: &mut Disk,
    mark: Option<Divergence>,
) -> Driver {
    let mut initial = founded_by(count);
    (initial.hard_state, initial.commit) = (disk.restart(), disk.synced());
    let mut log = LogCache::new(initial, EntryId::default(), None, u64::MAX);
    log.append(&disk.entries.values().cloned().collect::<Vec<_>>());
    start(id, options(id, count), log, disk, empty_store(), mark)
}

fn empty_store() -> Store {
    Store::new(StoreLimits::default())
}

fn founded_by(count: u64) -> InitialState {
    InitialState {
        configuration: Configuration::new((1..=count).map(NodeId)),
        ..InitialState::default()
    }
}

fn start(
    id: u64,
    options: DriverOptions,
    log: LogCache,
    disk: &Disk,
    store: Store,
    mark: Option<Divergence>,
) -> Driver {
    let mut config = raft_core::Config::new(NodeId(id), 0x5EED + id);
    config.election_timeout_ticks = u32::try_from(ET).unwrap();
    config.max_apply_bytes = TURN_APPLY_BYTES;
    let node = Node::new(config, log).unwrap();
    Driver::start(options, node, store, &disk.report(), mark)
}
