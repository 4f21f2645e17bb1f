//! What really happened in a run: who led when, and which fault was at work on which node.

use std::collections::BTreeMap;

use kvd_timeline::Cause;

use crate::sim::{ELECTION_TIMEOUT_US, Fault, Place, Us, World};

/// After a node or the network is back, links are made and heartbeats sent within this time.
const RECOVERY_US: Us = ELECTION_TIMEOUT_US;

/// A shorter contact between two faults does not end an outage: no heartbeat need pass in it.
const SERVICE_US: Us = 50_000;

/// One leader's time in office.
#[derive(Clone, Copy, Debug)]
pub(super) struct Office {
    pub(super) leader: Place,
    pub(super) elected: Us,
    /// When a majority last followed it.
    pub(super) served: Us,
}

/// A fault, by the name that it has as a cause.
#[derive(Clone, Copy, Debug)]
struct Work {
    cause: Cause,
    node: Place,
    from: Us,
    /// `None` until the end of the incident.
    to: Option<Us>,
}

#[derive(Debug, Default)]
pub(super) struct Truth {
    /// By term.
    pub(super) offices: BTreeMap<u64, Office>,
    /// The term that a majority follows, and since when without a break.
    service: (Option<u64>, Us),
    works: Vec<Work>,
    /// Machines that a network fault hides from clients, and until when.
    hidden: Vec<(Place, Us)>,
}

impl Truth {
    pub(super) fn look(&mut self, world: &World) {
        let now = world.now();
        if world.counts().elections > self.offices.len() as u64 {
            for (term, leader) in world.leaders() {
                let (elected, served) = (now, now);
                self.offices.entry(term).or_insert(Office {
                    leader,
                    elected,
                    served,
                });
            }
        }
        let term = world.served_term();
        if term != self.service.0 {
            self.service = (term, now);
        }
        if let Some(office) = term.and_then(|term| self.offices.get_mut(&term))
            && self.service.1 + SERVICE_US <= now
        {
            office.served = now;
        }
    }

    pub(super) fn last_leader(&self) -> Place {
        self.offices
            .values()
            .last()
            .map_or(0, |office| office.leader)
    }

    pub(super) fn note(&mut self, cause: Cause, node: Place, from: Us, to: Option<Us>) {
        self.works.push(Work {
            cause,
            node,
            from,
            to,
        });
    }

    /// Notes a fault that is about to be injected.
    pub(super) fn note_fault(&mut self, fault: Fault, world: &World) {
        let (now, leader) = (world.now(), self.last_leader());
        let end = now + fault.ms() * 1_000;
        let node = fault
            .process()
            .or(fault.nodes().first().copied())
            .unwrap_or(leader);
        let (cause, nodes, end) = if let Fault::Kill { .. } | Fault::PowerCut { .. } = fault {
            (Cause::Crash, node..=node, end)
        } else if let Fault::Blackout { .. } = fault {
            (Cause::Crash, 0..=world.nodes() - 1, end)
        } else if let Fault::Stop { .. } = fault {
            // A leader tries to hand over for up to four election timeouts, a paused one later.
            let awake = self.end_of(Cause::Pause, node).max(now);
            (
                Cause::Stop,
                node..=node,
                end + awake - now + 4 * ELECTION_TIMEOUT_US,
            )
        } else if let Fault::Pause { .. } = fault {
            (Cause::Pause, node..=node, end)
        } else if let Fault::SlowDisk { sync_ms, .. } = fault {
            (Cause::SlowDisk, node..=node, end + sync_ms * 1_000)
        } else if let Fault::Full { .. } = fault {
            (Cause::FullDisk, node..=node, end)
        } else if let Fault::Transfer { to } = fault {
            // The order may wait for a leader that is paused, and for its target.
            let held = [leader, to].map(|it| self.end_of(Cause::Pause, it));
            (
                Cause::Command,
                leader..=leader,
                now.max(held[0]).max(held[1]),
            )
        } else if let Fault::Remove { .. } = fault {
            (Cause::Removal, node..=node, now + ELECTION_TIMEOUT_US)
        } else {
            (Cause::Cut, node..=node, end)
        };
        if let Fault::Isolate { .. } | Fault::Clog { .. } = fault {
            self.hidden.push((node, end));
        }
        for node in nodes {
            self.note(cause, node, now, Some(end + RECOVERY_US));
        }
    }

    fn end_of(&self, cause: Cause, node: Place) -> Us {
        let works = self
            .works
            .iter()
            .filter(|it| (it.cause, it.node) == (cause, node));
        works.filter_map(|work| work.to).max().unwrap_or(0)
    }

    /// When the last fault ends. Those without an end of their own end then too.
    pub(super) fn calm_at(&mut self) -> Us {
        let ends = self
            .works
            .iter()
            .map(|it| it.to.unwrap_or(it.from + 2_000_000));
        let calm = ends.max().unwrap_or(0);
        for work in &mut self.works {
            work.to.get_or_insert(calm);
        }
        calm
    }

    pub(super) fn is_hidden(&self, node: Place, now: Us) -> bool {
        self.hidden
            .iter()
            .any(|(it, until)| *it == node && now < *until)
    }

    /// The causes that were at work between the last moment at which a majority followed a leader
    /// and the next election.
    pub(super) fn at_work(&self, old: &Office, until: Us) -> Vec<Cause> {
        let is_active = |it: &&Work| it.from <= until && it.to.is_none_or(|to| old.served <= to);
        let active: Vec<&Work> = self.works.iter().filter(is_active).collect();
        let cause = |work: &&Work| {
            let is_absence = matches!(work.cause, Cause::Crash | Cause::Stop | Cause::Pause);
            if work.node == old.leader || work.cause == Cause::Cut {
                Some(work.cause)
            } else {
                is_absence.then_some(Cause::MajorityDown)
            }
        };
        let mut causes: Vec<Cause> = active.iter().filter_map(cause).collect();
        if active
            .iter()
            .any(|it| it.node == old.leader && self.ends_in_a_crash(it))
        {
            causes.push(Cause::Crash);
        }
        causes
    }

    /// Whether this is a pause from which the process never woke. It has no record of it, and
    /// [`Cause::Crash`] includes this case.
    fn ends_in_a_crash(&self, pause: &Work) -> bool {
        let is_within =
            |it: &Work| pause.from <= it.from && Some(it.from + RECOVERY_US) <= pause.to;
        let mut crashes = self.works.iter().filter(|it| it.cause == Cause::Crash);
        pause.cause == Cause::Pause && crashes.any(|it| it.node == pause.node && is_within(it))
    }
}
