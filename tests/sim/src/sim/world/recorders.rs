//! The event files of the machines. They hold what the daemon records, and nothing that only the
//! simulator knows.

use kvd_core::driver::{Driver, Input};
use kvd_core::records::{Witness, is_synced};
use kvd_timeline::{Event, Record};
use raft_core::Role;

use super::World;
use crate::sim::{Place, Us, node};

/// The daemon merges the commits of this time into one record.
const MERGED_US: Us = 100_000;

/// The kernel writes a file back within this time. A power cut takes what is younger.
const WRITE_BACK_US: Us = 5_000_000;

/// The records of one machine.
#[derive(Debug, Default)]
pub(super) struct Recorder {
    witness: Witness,
    /// What its clock showed at the start of the run.
    clock_us: Us,
    boot: u64,
    records: Vec<Record>,
    /// So many of them survive a power cut for certain.
    synced: usize,
}

impl Recorder {
    fn write(&mut self, now: Us, place: Place, event: Event) {
        let t = self.clock_us + now;
        if let (Event::Committed { .. }, Some(last)) = (&event, self.records.last_mut())
            && matches!(last.event, Event::Committed { .. })
            && t < last.t + MERGED_US
        {
            last.event = event;
            return;
        }
        if is_synced(&event) {
            self.synced = self.records.len() + 1;
        }
        self.records.push(Record {
            n: self.records.len() as u64 + 1,
            t,
            node: node::name(place),
            boot: self.boot,
            event,
        });
    }
}

impl World {
    /// Lets the machines record, each with a clock that starts at its time. To be called before the
    /// run begins.
    pub(in crate::sim) fn keep_records(&mut self, clocks_us: &[Us]) {
        let recorder = |clock_us: &Us| Recorder {
            clock_us: *clock_us,
            ..Recorder::default()
        };
        self.recorders = clocks_us.iter().map(recorder).collect();
    }

    /// The event files of a machine.
    pub(in crate::sim) fn recorded(&self, place: Place) -> &[Record] {
        &self.recorders[place].records
    }

    /// Records what the witness of a running process says, after a pause if it had one.
    fn record(&mut self, place: Place, say: impl FnOnce(&mut Witness, &Driver) -> Vec<Event>) {
        let Some(recorder) = self.recorders.get_mut(place) else {
            return;
        };
        let Some(process) = &self.nodes[place].process else {
            return;
        };
        let pause = recorder.witness.note_time(self.now, &process.driver);
        let said = say(&mut recorder.witness, &process.driver);
        // Appended entries say nothing that commits do not.
        let said = said
            .into_iter()
            .filter(|it| !matches!(it, Event::Appended { .. }));
        for event in pause.into_iter().chain(said) {
            recorder.write(self.now, place, event);
        }
    }

    pub(super) fn record_start(&mut self, place: Place) {
        if let Some(recorder) = self.recorders.get_mut(place) {
            recorder.boot += 1;
            recorder.witness = Witness::new(self.now);
        }
        self.record(place, |_, driver| {
            let (version, last) = ("simulated".to_owned(), driver.last_index().0);
            vec![Event::Started { version, last }]
        });
    }

    /// Records what the daemon records before it gives this event to its driver.
    pub(super) fn record_input(&mut self, place: Place, input: &Input) {
        let name = |id| node::name(node::place(id));
        self.record(place, |witness, driver| {
            if let Input::Tick = input {
                witness.tick(driver).collect()
            } else if let Input::Peer { from, message } = input {
                witness.note_message(*from, message);
                Vec::new()
            } else if let Input::PeerUp { peer, .. } = input {
                vec![Event::LinkUp { peer: name(*peer) }]
            } else if let Input::PeerDown { peer } = input {
                vec![Event::LinkDown { peer: name(*peer) }]
            } else {
                Vec::from_iter(matches!(input, Input::Shutdown).then_some(Event::Stopping))
            }
        });
    }

    pub(super) fn record_core(&mut self, place: Place, event: &raft_core::Event) {
        self.record(place, |witness, driver| {
            witness.observe(event, driver).collect()
        });
    }

    /// The peers that a stopping process reaches learn why it closes its links.
    pub(super) fn record_farewell(&mut self, place: Place) {
        for other in 0..self.recorders.len() {
            if self.links.connection(place, other).is_some() && self.talk(place, other) {
                let peer = node::name(place);
                self.record(other, |_, _| vec![Event::PeerStopped { peer }]);
            }
        }
    }

    pub(super) fn lose_unsynced_records(&mut self, place: Place) {
        if let Some(it) = self.recorders.get_mut(place) {
            let now = it.clock_us + self.now;
            let old = it.records.partition_point(|it| it.t + WRITE_BACK_US <= now);
            it.synced = it.synced.max(old);
            it.records.truncate(it.synced);
        }
    }

    /// Whether a process runs and is not paused.
    pub(in crate::sim) fn is_awake(&self, place: Place) -> bool {
        self.nodes[place].is_live() && self.nodes[place].paused_until <= self.now
    }

    /// Whether the messages of one machine and an awake process pass both ways without delay.
    fn talk(&self, one: Place, other: Place) -> bool {
        let (network, now) = (&self.network, self.now);
        self.is_awake(other)
            && network.passes(now, one, other)
            && network.is_prompt(now, one, other)
    }

    /// The term of a node that is awake and takes itself for the leader.
    pub(in crate::sim) fn led_term(&self, place: Place) -> Option<u64> {
        let core = self.nodes[place].process.as_ref()?.driver.node();
        (core.role() == Role::Leader && self.is_awake(place)).then_some(core.term().0)
    }

    /// The term whose leader a majority follows at this moment, if there is one.
    pub(in crate::sim) fn served_term(&self) -> Option<u64> {
        let core = |place: Place| Some(self.nodes[place].process.as_ref()?.driver.node());
        (0..self.nodes.len()).find_map(|leader| {
            let term = self.led_term(leader)?;
            let follows = |place: &Place| {
                let is_linked = self.links.connection(leader, *place).is_some();
                let knows_it =
                    core(*place).is_some_and(|it| it.term().0 == term && it.leader().is_some());
                *place == leader || is_linked && knows_it && self.talk(leader, *place)
            };
            let voters = &core(leader)?.configuration().voters;
            let followers = voters.iter().map(|id| node::place(*id)).filter(follows);
            (2 * followers.count() > voters.len()).then_some(term)
        })
    }

    /// The terms that had a leader, ascending.
    pub(in crate::sim) fn leaders(&self) -> impl Iterator<Item = (u64, Place)> {
        self.leaders
            .iter()
            .map(|(term, id)| (term.0, node::place(*id)))
    }
}
