//! The identity file of a simulated machine, and the admission of peers in its process.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kvd_core::peers::admission::{Admission, AdmissionOptions};
use kvd_core::peers::lineage::{Incarnation, Lineage};
use kvd_core::storage::identity::{IdentityError, NewIdentity, NodeIdentity};
use raft_core::{LogIndex, NodeId};
use raft_log::fs::{Fs, SimFs};
use raft_net::ClusterId;

use super::node::{CLUSTER, DATA};
use super::past::Past;
use super::{Place, Us};

/// Gives the disk of the identity file another seed than that of the log.
const IDENTITY: u64 = 0x6964_656e_7469_7479;

/// Interval at which a leader sends how far the log of each member reaches.
const HELD_US: Us = 1_000_000;

/// For each founding member, the creation of its data directory.
pub(super) type Founding = BTreeMap<NodeId, Incarnation>;

/// The creation of each data directory that a node knows, including its own.
fn births(lineage: &Lineage, own: Option<(NodeId, Incarnation)>) -> Founding {
    let members = lineage.known.met.keys();
    let births = members.filter_map(|id| Some((NodeId(*id), lineage.known.birth(*id)?)));
    births.chain(own).collect()
}

/// The identity file of a machine, and what the simulator knows about its data directory.
pub(super) struct Directory {
    pub(super) disk: SimFs,
    /// All starts with this directory, and its creation.
    pub(super) starts: BTreeSet<Incarnation>,
    /// The history that it durably knows.
    pub(super) past: Past,
    /// The directories with which the cluster was founded, once the file says that it was.
    pub(super) founding: Option<Founding>,
    /// Machines that it knows as former members.
    pub(super) removed: BTreeSet<Place>,
}

impl Directory {
    /// Creates a data directory, in a new cluster or in one that was founded before.
    pub(super) fn join(identity: &NewIdentity, seed: u64, is_founded: bool) -> Directory {
        let disk = SimFs::new(seed ^ IDENTITY);
        let data = Path::new(DATA);
        disk.create_dir_all(data).expect("the disk is sound");
        kvd_core::storage::identity::create(&disk, data, identity).expect("the disk is sound");
        let mut directory = Directory {
            disk,
            starts: BTreeSet::new(),
            past: Past::default(),
            founding: is_founded.then(Founding::new),
            removed: BTreeSet::new(),
        };
        let node = NodeId(identity.node);
        let mut file = directory.open(node).expect("it was just created");
        let lineage = Lineage {
            founded: is_founded,
            ..file.lineage().clone()
        };
        directory.add_start(node, lineage.starts.birth());
        file.record_lineage(lineage).expect("the disk is sound");
        directory
    }

    /// Copies the directory. `past` is the history that the copy certainly contains.
    pub(super) fn copy(&self, past: Past, seed: u64) -> Directory {
        Directory {
            disk: self.disk.copy(seed ^ IDENTITY),
            starts: self.starts.clone(),
            past,
            founding: self.founding.clone(),
            removed: self.removed.clone(),
        }
    }

    fn add_start(&mut self, node: NodeId, start: Incarnation) {
        self.starts.insert(start);
        self.past.starts.insert((node, start));
    }

    pub(super) fn open(&self, node: NodeId) -> Result<NodeIdentity<SimFs>, IdentityError> {
        let opened = NodeIdentity::open(&self.disk, Path::new(DATA), ClusterId(CLUSTER), node.0);
        opened.map(|(identity, _)| identity)
    }

    /// Path and content of the identity file.
    pub(super) fn file(&self, node: NodeId) -> (PathBuf, Vec<u8>) {
        let identity = self.open(node).expect("the disk is sound");
        let path = identity.path().to_owned();
        let bytes = self.disk.bytes(&path);
        (path, bytes)
    }

    /// Starts a process with this directory.
    pub(super) fn begin(
        &mut self,
        node: NodeId,
        mut file: NodeIdentity<SimFs>,
    ) -> Result<PeerAdmission, IdentityError> {
        if file.lineage().founded && self.founding.is_none() {
            // The previous process ended just after it had written the file.
            let own = self.starts.first().map(|birth| (node, *birth));
            self.founding = Some(births(file.lineage(), own));
        }
        let (counter, id) = file.begin_incarnation(&self.disk)?;
        let present = Incarnation { counter, id };
        self.add_start(node, present);
        let admission = Admission::new(AdmissionOptions {
            node: node.0,
            founders: file.founders(),
            lineage: file.lineage().clone(),
        });
        Ok(PeerAdmission {
            founding: self.founding.clone(),
            admission,
            present,
            file,
            stores: VecDeque::new(),
            storing: 0,
            past: self.past.clone(),
            held: VecDeque::from([(0, self.past.held.clone())]),
            led: BTreeMap::new(),
            outcome: None,
            stated: BTreeMap::new(),
            admitted_at: BTreeMap::new(),
        })
    }
}

/// A pending write of the identity file.
pub(super) struct Store {
    number: u64,
    lineage: Lineage,
    past: Past,
    founding: Option<Founding>,
}

/// The admission of peers in one process, and the history that the process knows.
pub(super) struct PeerAdmission {
    pub(super) admission: Admission,
    pub(super) present: Incarnation,
    /// The directories with which the cluster was founded, even if this is not stored yet.
    pub(super) founding: Option<Founding>,
    file: NodeIdentity<SimFs>,
    /// Pending writes of the identity file, in order.
    stores: VecDeque<Store>,
    /// Number of the newest one.
    storing: u64,
    pub(super) past: Past,
    /// How far it knew the logs of all members to reach, at earlier times, ascending.
    held: VecDeque<(Us, BTreeMap<NodeId, LogIndex>)>,
    /// The same, as it sent it to all others as leader.
    led: BTreeMap<NodeId, LogIndex>,
    /// The history that its messages carry; reset when it learns something.
    outcome: Option<Arc<Past>>,
    /// The connections on which it has sent its own starts and its history.
    pub(super) stated: BTreeMap<Place, u64>,
    /// Where each member ran when it was last admitted.
    pub(super) admitted_at: BTreeMap<NodeId, Place>,
}

impl PeerAdmission {
    /// Records that the cluster has been founded, if the node has just learned it. Returns true if
    /// all founding members have just agreed, and false if a member reported it.
    pub(super) fn note_founded(
        &mut self,
        outcome: Option<Founding>,
        own: Option<(NodeId, Incarnation)>,
    ) -> bool {
        let lineage = self.admission.lineage();
        if !lineage.founded || self.founding.is_some() {
            return false;
        }
        let births = births(lineage, own);
        self.past.starts.extend(births.clone());
        self.outcome = None;
        let is_agreed = outcome.is_none();
        self.founding = outcome.or(Some(births));
        is_agreed
    }

    /// Queues the next write of the identity file, if one is needed. Returns whether the queue was
    /// empty before.
    pub(super) fn take_store(&mut self) -> bool {
        let Some((number, lineage)) = self.admission.to_store() else {
            return false;
        };
        if number <= self.storing {
            return false;
        }
        self.storing = number;
        self.stores.push_back(Store {
            number,
            lineage: lineage.clone(),
            past: self.past.clone(),
            founding: self.founding.clone(),
        });
        self.stores.len() == 1
    }

    /// Does the next write. Returns whether another one is pending.
    pub(super) fn store(&mut self, directory: &mut Directory) -> bool {
        if let Some(store) = self.stores.pop_front() {
            let number = store.number;
            self.write(store, directory).expect("the disk is sound");
            self.admission.stored(number);
        }
        !self.stores.is_empty()
    }

    fn write(&mut self, store: Store, directory: &mut Directory) -> Result<(), IdentityError> {
        self.file.record_lineage(store.lineage)?;
        directory.past.learn(&store.past);
        directory.founding = store.founding;
        Ok(())
    }

    /// Stores everything that is known, before a clean exit.
    pub(super) fn close(&mut self, directory: &mut Directory) {
        let store = Store {
            number: 0,
            lineage: self.admission.lineage().clone(),
            past: self.past.clone(),
            founding: self.founding.clone(),
        };
        self.stores.clear();
        self.write(store, directory).expect("the disk is sound");
    }

    /// The history that is durable now. If no write is pending, this includes all starts that the
    /// process knows.
    pub(super) fn durable_past(&self, directory: &Directory) -> Past {
        let mut past = directory.past.clone();
        if self.stores.is_empty() && self.admission.to_store().is_none() {
            past.starts.extend(&self.past.starts);
        }
        past
    }

    /// Ends the process while a write of the file may be under way: after `calls` storage calls,
    /// with or without a power cut.
    pub(super) fn end(mut self, directory: &mut Directory, calls: u64, has_power: bool) {
        directory.past = self.durable_past(directory);
        let disk = directory.disk.clone();
        if let Some(store) = self.stores.pop_front() {
            let at = disk.calls() + 1 + calls;
            if has_power {
                disk.stop_at_call(at)
            } else {
                disk.power_cut_at_call(at)
            }
            // The next start shows whether the write succeeded.
            let _ = self.write(store, directory);
        }
        disk.restart();
    }

    pub(super) fn learn(&mut self, past: &Past, now: Us) {
        if self.past.learn(past) {
            self.outcome = None;
            self.note_held(now);
        }
    }

    fn note_held(&mut self, now: Us) {
        self.held.push_back((now, self.past.held.clone()));
        while self.held.get(1).is_some_and(|(at, _)| at + HELD_US <= now) {
            self.held.pop_front();
        }
    }

    /// The history that the node must know: an index may be a second old.
    pub(super) fn settled_past(&self, now: Us) -> Past {
        let mut held = self.held.iter().rev();
        let settled = held.find(|(at, _)| at + HELD_US <= now);
        Past {
            starts: self.past.starts.clone(),
            held: settled.map(|(_, held)| held.clone()).unwrap_or_default(),
        }
    }

    /// Records what the node sent to all others as leader: how far each log reaches.
    pub(super) fn lead(&mut self, held: BTreeMap<NodeId, LogIndex>, now: Us) {
        if self.past.hold(&held) {
            self.note_held(now);
        }
        self.led.extend(held);
        self.outcome = None;
    }

    /// The history that a message carries.
    pub(super) fn tells(&mut self) -> Arc<Past> {
        let (past, led) = (&self.past, &self.led);
        let outcome = self.outcome.get_or_insert_with(|| {
            Arc::new(Past {
                starts: past.starts.clone(),
                held: led.clone(),
            })
        });
        Arc::clone(outcome)
    }
}
