//! Clusters that consist of admissions only. Messages arrive in order, and each store takes effect
//! at once.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod door;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::*;
use crate::peers::lineage::{Known, Lineage, STARTS_KEPT};

const PRESENT: u16 = PEER_VERSION_MIN as u16;

/// The content of a machine's identity file, and what stays the same over its starts.
#[derive(Clone)]
struct Machine {
    disk: Lineage,
    last: u64,
}

struct Running {
    admission: Admission,
    present: Incarnation,
    /// Peers that its driver knows of.
    up: BTreeSet<u64>,
}

struct Cluster {
    founders: BTreeSet<u64>,
    machines: BTreeMap<u64, Machine>,
    running: BTreeMap<u64, Running>,
    wires: BTreeMap<(u64, u64), VecDeque<LineageMessage>>,
    ids: u64,
    /// The node whose stores do not finish.
    stalled: Option<u64>,
}

impl Cluster {
    fn joined(count: u64) -> Cluster {
        let mut cluster = Cluster {
            founders: (1..=count).collect(),
            machines: BTreeMap::new(),
            running: BTreeMap::new(),
            wires: BTreeMap::new(),
            ids: 100,
            stalled: None,
        };
        (1..=count).for_each(|node| cluster.join(node));
        cluster
    }

    /// Three nodes that have founded a cluster and are linked.
    fn founded() -> Cluster {
        let mut cluster = Cluster::joined(3);
        cluster.start_all(&[1, 2, 3]);
        assert!(cluster.are_linked(&[1, 2, 3]));
        cluster
    }

    fn id(&mut self) -> u64 {
        self.ids += 1;
        self.ids
    }

    fn join(&mut self, node: u64) {
        let disk = Lineage::joined(self.id());
        let machine = Machine { disk, last: 0 };
        self.machines.insert(node, machine);
    }

    fn start(&mut self, node: u64) {
        let id = self.id();
        let machine = self.machines.get_mut(&node).unwrap();
        assert_eq!(machine.disk.refused, None, "n{node} may not start");
        let present = machine.disk.starts.begin(id);
        let admission = Admission::new(AdmissionOptions {
            node,
            founders: self.founders.clone(),
            lineage: machine.disk.clone(),
        });
        let up = BTreeSet::new();
        self.running.insert(
            node,
            Running {
                admission,
                present,
                up,
            },
        );
        self.settle(node);
    }

    /// Starts these nodes and links all running ones.
    fn start_all(&mut self, nodes: &[u64]) {
        for node in nodes {
            self.start(*node);
            let others: Vec<u64> = self.running.keys().copied().collect();
            for other in others {
                self.link(*node, other);
            }
        }
    }

    fn stop(&mut self, node: u64) {
        self.running.remove(&node);
        let others: Vec<u64> = self.running.keys().copied().collect();
        for other in others {
            self.cut(node, other);
        }
    }

    fn cut(&mut self, one: u64, other: u64) {
        self.wires.remove(&(one, other));
        self.wires.remove(&(other, one));
        for (node, peer) in [(one, other), (other, one)] {
            if let Some(running) = self.running.get_mut(&node) {
                running.admission.link_down(peer);
                self.settle(node);
            }
        }
    }

    fn link(&mut self, one: u64, other: u64) {
        if one == other || !self.running.contains_key(&one) || !self.running.contains_key(&other) {
            return;
        }
        for (node, peer) in [(one, other), (other, one)] {
            self.wires.insert((node, peer), VecDeque::new());
            let present = self.running[&peer].present;
            let running = self.running.get_mut(&node).unwrap();
            running.admission.note_last(self.machines[&node].last);
            running.admission.link_up(peer, present, PRESENT);
        }
        self.settle(one);
        self.settle(other);
        self.deliver_all();
    }

    /// Carries out the actions of a node, including stores.
    fn settle(&mut self, node: u64) {
        while let Some(running) = self.running.get_mut(&node) {
            if self.stalled != Some(node)
                && let Some((number, lineage)) = running.admission.to_store()
            {
                self.machines.get_mut(&node).unwrap().disk = lineage.clone();
                running.admission.stored(number);
                continue;
            }
            let actions = running.admission.take_actions();
            if actions.is_empty() {
                return;
            }
            for action in actions {
                self.carry_out(node, action);
            }
        }
    }

    fn carry_out(&mut self, node: u64, action: Action) {
        let Some(running) = self.running.get_mut(&node) else {
            return;
        };
        match action {
            Action::Send { to, message } => {
                if let Some(wire) = self.wires.get_mut(&(node, to)) {
                    // Both lanes.
                    wire.extend([message.clone(), message]);
                }
            }
            Action::Up { peer, .. } => assert!(running.up.insert(peer)),
            Action::Down { peer } => assert!(running.up.remove(&peer)),
            Action::Void { peer } => assert!(!running.up.contains(&peer)),
            Action::End(refused) => {
                assert_eq!(self.machines[&node].disk.refused, Some(refused));
                // Its last messages still arrive.
                for other in self.machines.keys().copied().collect::<Vec<_>>() {
                    while self
                        .wires
                        .get(&(node, other))
                        .is_some_and(|it| !it.is_empty())
                    {
                        self.deliver((node, other));
                    }
                }
                self.stop(node);
            }
        }
    }

    fn deliver_all(&mut self) {
        while let Some(ends) = {
            let mut wires = self.wires.iter();
            wires
                .find(|(_, wire)| !wire.is_empty())
                .map(|(ends, _)| *ends)
        } {
            self.deliver(ends);
        }
    }

    fn deliver(&mut self, (from, to): (u64, u64)) {
        let message = self
            .wires
            .get_mut(&(from, to))
            .and_then(VecDeque::pop_front);
        let last = self.machines[&to].last;
        if let (Some(message), Some(running)) = (message, self.running.get_mut(&to)) {
            running.admission.receive(from, message, last);
            self.settle(to);
        }
    }

    fn are_linked(&self, nodes: &[u64]) -> bool {
        nodes.iter().all(|node| {
            let others: BTreeSet<u64> = nodes.iter().copied().filter(|it| it != node).collect();
            self.running.get(node).is_some_and(|it| it.up == others)
        })
    }

    fn refusal(&self, node: u64) -> Option<Lacks> {
        self.machines[&node].disk.refused.map(|refused| refused.why)
    }
}

#[test]
fn nobody_takes_part_before_all_founding_members_have_met() {
    let mut cluster = Cluster::joined(3);
    cluster.start_all(&[1, 2]);
    assert!(cluster.running.values().all(|it| it.up.is_empty()));
    let awaited = cluster.running[&1].admission.outsiders().awaited;
    assert_eq!(awaited, [3], "n1 and n2 agree");
    cluster.start_all(&[3]);
    assert!(cluster.are_linked(&[1, 2, 3]));
    // After that, any majority suffices.
    for node in [1, 2, 3] {
        cluster.stop(node);
    }
    cluster.start_all(&[3, 1]);
    assert!(cluster.are_linked(&[1, 3]));
}

/// n1 knows all three directories, but n2 and n3 could each still accept another one of the other.
#[test]
fn member_that_has_met_all_others_waits_until_they_agree() {
    let mut cluster = Cluster::joined(3);
    (1..=3).for_each(|node| cluster.start(node));
    cluster.link(1, 2);
    cluster.link(1, 3);
    assert!(!cluster.running[&1].admission.is_founded());
    cluster.link(2, 3);
    assert!(cluster.are_linked(&[1, 2, 3]));
}

#[test]
fn single_founder_is_founded_at_once_and_lets_in_a_node_that_is_added_later() {
    let mut cluster = Cluster::joined(1);
    cluster.start(1);
    assert!(cluster.running[&1].admission.is_founded());
    cluster.join(4);
    cluster.start_all(&[4]);
    assert!(cluster.are_linked(&[1, 4]));
}

#[test]
fn new_start_of_a_peer_waits_for_the_disk_and_a_known_one_does_not() {
    let mut cluster = Cluster::founded();
    cluster.stalled = Some(1);
    cluster.cut(1, 2);
    cluster.link(1, 2);
    assert!(cluster.are_linked(&[1, 2, 3]));

    cluster.stop(2);
    cluster.start_all(&[2]);
    assert!(!cluster.running[&1].up.contains(&2));
    cluster.stalled = None;
    cluster.settle(1);
    cluster.deliver_all();
    assert!(cluster.are_linked(&[1, 2, 3]));
}

#[test]
fn older_copy_is_refused_at_every_peer_however_often_it_starts() {
    for first_met in [2, 3] {
        let mut cluster = Cluster::founded();
        cluster.stop(1);
        let copy = cluster.machines[&1].clone();
        cluster.start_all(&[1]);
        cluster.stop(3);
        (1..=2).for_each(|node| cluster.stop(node));
        cluster.machines.insert(1, copy);
        // It starts a few times alone, and so reaches any counter.
        for _ in 0..5 {
            cluster.start(1);
            cluster.stop(1);
        }
        cluster.start_all(&[first_met, 1]);
        assert!(matches!(cluster.refusal(1), Some(Lacks::Start(_))));
        assert!(!cluster.running.contains_key(&1));
        assert!(cluster.running[&first_met].up.is_empty());
        let refused = cluster.running[&first_met].admission.outsiders().refused;
        assert_eq!(refused.keys().copied().collect::<Vec<_>>(), [1]);
    }
}

/// An older copy restarts without reaching a peer, so often that its record is full of its own
/// starts.
#[test]
fn older_copy_is_refused_after_any_number_of_lonely_starts() {
    let mut cluster = Cluster::founded();
    cluster.stop(1);
    let copy = cluster.machines[&1].clone();
    cluster.start_all(&[1]);
    (1..=3).for_each(|node| cluster.stop(node));
    cluster.machines.insert(1, copy);
    for _ in 0..2 * STARTS_KEPT {
        cluster.start(1);
        cluster.stop(1);
    }
    cluster.start_all(&[3, 1]);
    assert!(matches!(cluster.refusal(1), Some(Lacks::Start(_))));
}

/// n1 restarts while its link to n3 is down; n3 learns of it only from n2.
#[test]
fn start_that_only_another_member_has_met_is_passed_on() {
    let mut cluster = Cluster::founded();
    cluster.stop(1);
    let copy = cluster.machines[&1].clone();
    cluster.start(1);
    cluster.link(1, 2);
    cluster.stop(1);
    cluster.stop(2);
    cluster.machines.insert(1, copy);
    cluster.start_all(&[1]);
    assert!(matches!(cluster.refusal(1), Some(Lacks::Start(_))));
}

#[test]
fn disk_that_is_joined_again_is_taken_only_before_the_cluster_is_founded() {
    let mut cluster = Cluster::joined(3);
    cluster.start_all(&[1, 2]);
    cluster.stop(2);
    cluster.join(2);
    cluster.start_all(&[2]);
    assert_eq!(cluster.refusal(2), None);
    cluster.start_all(&[3]);
    assert!(cluster.are_linked(&[1, 2, 3]));
    cluster.stop(2);
    cluster.join(2);
    cluster.start_all(&[2]);
    assert!(matches!(cluster.refusal(2), Some(Lacks::Birth(_))));
}

/// Two of three disks are lost, and both machines join again while n3 is down. n4 was added and has
/// never met a member, so it knows of no cluster that the two could belong to.
#[test]
fn added_node_founds_no_cluster_for_members_that_lost_their_disks() {
    let mut cluster = Cluster::founded();
    (1..=3).for_each(|node| cluster.stop(node));
    for node in [1, 2, 4] {
        cluster.join(node);
    }
    cluster.start_all(&[1, 2, 4]);
    assert!(cluster.running.values().all(|it| it.up.is_empty()));
    cluster.start_all(&[3]);
    assert!(cluster.are_linked(&[3, 4]));
}

/// Two of three disks are lost, and both machines join again while the third is down.
#[test]
fn lost_majority_does_not_found_a_second_cluster() {
    let mut cluster = Cluster::founded();
    (1..=3).for_each(|node| cluster.stop(node));
    cluster.join(1);
    cluster.join(2);
    cluster.start_all(&[1, 2]);
    assert!(cluster.running.values().all(|it| it.up.is_empty()));
    let awaited = cluster.running[&1].admission.outsiders().awaited;
    assert!(awaited.contains(&3));
    cluster.start_all(&[3]);
    for node in [1, 2] {
        assert!(
            matches!(cluster.refusal(node), Some(Lacks::Birth(_))),
            "n{node}"
        );
    }
}

/// A copy of a running directory has all its starts, but lacks entries.
#[test]
fn log_that_ends_before_what_its_node_had_acknowledged_is_refused() {
    let mut cluster = Cluster::founded();
    cluster.machines.get_mut(&1).unwrap().last = 10;
    let copy = cluster.machines[&1].clone();
    cluster.machines.get_mut(&1).unwrap().last = 20;
    let held = BTreeMap::from([(1, 20), (2, 20)]);
    cluster.machines.get_mut(&2).unwrap().last = 20;
    let leader = &mut cluster.running.get_mut(&2).unwrap().admission;
    leader.note_held(&held);
    cluster.settle(2);
    cluster.deliver_all();
    // An orderly stop stores it.
    let known = cluster.running[&3].admission.lineage().clone();
    cluster.machines.get_mut(&3).unwrap().disk = known;
    (1..=3).for_each(|node| cluster.stop(node));
    cluster.machines.insert(1, copy);
    cluster.start_all(&[3, 1]);
    let lacks = Lacks::Entries { held: 20, last: 10 };
    assert_eq!(cluster.refusal(1), Some(lacks));
    let refused = cluster.running[&3].admission.outsiders().refused;
    assert_eq!(refused, [(1, lacks)].into(), "it has said so");
}

/// n3 refuses an older copy of n1, which has already written with n2. Then the other disk of n1
/// returns, and lacks that start.
#[test]
fn start_of_a_copy_that_was_refused_here_speaks_against_the_other_disk() {
    let mut cluster = Cluster::founded();
    cluster.stop(1);
    let copy = cluster.machines[&1].clone();
    cluster.start(1);
    cluster.link(1, 3);
    cluster.stop(1);
    let original = std::mem::replace(cluster.machines.get_mut(&1).unwrap(), copy);
    // n2 does not know the last start of the original, and meets only the copy.
    cluster.cut(2, 3);
    cluster.start(1);
    let start = cluster.running[&1].present;
    cluster.link(1, 2);
    let n3 = &mut cluster.running.get_mut(&3).unwrap().admission;
    n3.link_up(1, start, PRESENT);
    let starts = cluster.machines[&1].disk.starts.clone();
    let statement = Statement {
        founded: true,
        starts,
        known: Known::default(),
    };
    let body = LineageBody::Statement(statement);
    n3.receive(1, LineageMessage { number: 1, body }, 0);
    assert!(!n3.is_open(1));
    let mut known = Known::default();
    known.meet(1, start);
    n3.learn(2, known);
    assert!(n3.lineage().known.met[&1].contains(&start));
    assert!(!original.disk.starts.contains(start));
}

/// A copy of a busy n1 states itself before it has read that it lacks entries.
#[test]
fn start_of_a_copy_that_lacks_entries_is_not_admitted_and_not_passed_on() {
    let mut cluster = Cluster::founded();
    let mut copy = cluster.machines[&1].disk.clone();
    let start = copy.starts.begin(900);
    // It has met a copy of n3.
    copy.known.meet(3, Incarnation { counter: 2, id: 9 });
    let n3 = &mut cluster.running.get_mut(&3).unwrap().admission;
    n3.note_held(&[(1, 20)].into());
    n3.link_up(1, start, PRESENT);
    let statement = Statement {
        founded: true,
        starts: copy.starts,
        known: copy.known.clone(),
    };
    let last = 10;
    let bodies = [
        LineageBody::StatementWithLog { statement, last },
        LineageBody::News(copy.known),
    ];
    for (number, body) in (1..).zip(bodies) {
        n3.receive(1, LineageMessage { number, body }, 20);
    }
    assert_eq!(
        n3.outsiders().refused[&1],
        Lacks::Entries { held: 20, last }
    );
    assert!(!n3.knows(1, start));
    assert_eq!(n3.lineage().refused, None);
}

#[test]
fn nodes_of_two_lines_do_not_link() {
    let mut cluster = Cluster::founded();
    (1..=3).for_each(|node| cluster.stop(node));
    for (node, recovery) in [(1, 70), (2, 70), (3, 71)] {
        let known = &mut cluster.machines.get_mut(&node).unwrap().disk.known;
        known.meet(recovery, Incarnation::LEFT_BEHIND);
    }
    cluster.start_all(&[1, 2, 3]);
    assert!(cluster.are_linked(&[1, 2]));
    assert!(cluster.running[&3].up.is_empty());
    assert_eq!(cluster.machines[&1].disk.known.left_behind(), [70].into());
}

/// An older copy is started after its original: it has not been through the original's last start.
#[test]
fn copy_beside_its_original_is_refused_and_the_original_goes_on() {
    let mut cluster = Cluster::founded();
    let original = cluster.machines[&1].clone();
    let present = cluster.running[&1].present;
    cluster.stop(1);
    let copy = Machine {
        disk: original.disk.clone(),
        ..original.clone()
    };
    cluster.start_all(&[1]);
    let after = cluster.machines[&1].clone();
    assert_ne!(cluster.running[&1].present, present);
    cluster.stop(1);
    cluster.machines.insert(1, copy);
    cluster.start_all(&[1]);
    assert!(matches!(cluster.refusal(1), Some(Lacks::Start(_))));
    cluster.machines.insert(1, after);
    cluster.start_all(&[1]);
    assert!(cluster.are_linked(&[1, 2, 3]));
}

#[test]
fn peer_below_the_floor_is_refused_and_shown_until_it_is_upgraded_or_removed() {
    let mut cluster = Cluster::founded();
    cluster.stop(2);
    cluster.stop(3);
    let node = &mut cluster.running.get_mut(&1).unwrap().admission;
    assert!(!node.takes_protocol(2, 7) && !node.takes_protocol(3, 2));
    assert_eq!(node.outsiders().too_old, [2, 3].into());
    assert!(node.is_founded() && node.take_actions().is_empty());

    assert!(node.takes_protocol(2, 8));
    node.forget(&[3].into());
    cluster.start_all(&[2]);
    assert!(cluster.are_linked(&[1, 2]));
    assert!(cluster.running[&1].admission.outsiders().too_old.is_empty());
}

/// A full queue loses a message: nothing else is sent until everything was repeated.
#[test]
fn lost_message_is_made_up_for_before_anything_else_passes() {
    let mut cluster = Cluster::founded();
    let node = &mut cluster.running.get_mut(&1).unwrap().admission;
    assert!(node.is_open(2));
    node.lost(2);
    assert!(!node.is_open(2));
    node.tick();
    let actions = node.take_actions();
    let is_statement = |action: &Action| {
        let Action::Send { to: 2, message } = action else {
            return false;
        };
        matches!(message.body, LineageBody::StatementWithLog { .. })
    };
    assert!(actions.iter().any(is_statement), "{actions:?}");
    assert!(node.is_open(2));
}

/// Until a slow identity file holds the present start, a peer gets nothing, and then everything at
/// once.
#[test]
fn peer_gets_a_statement_before_any_news() {
    let mut cluster = Cluster::founded();
    cluster.stop(1);
    cluster.start(1);
    let present = cluster.running[&2].present;
    let node = &mut cluster.running.get_mut(&1).unwrap().admission;
    node.link_up(2, present, PRESENT);
    node.note_held(&[(3, 50)].into());
    assert_eq!(node.take_actions(), []);
    let (number, _) = node.to_store().unwrap();
    node.stored(number);
    let actions = node.take_actions();
    let [Action::Send { to: 2, message }] = &actions[..] else {
        panic!("{actions:?}");
    };
    let LineageBody::Statement(statement) = &message.body else {
        panic!("{message:?}");
    };
    assert_eq!(statement.known.held[&3], 50);
}

#[test]
fn what_was_known_of_removed_members_is_forgotten() {
    let mut cluster = Cluster::founded();
    let node = &mut cluster.running.get_mut(&1).unwrap().admission;
    node.forget(&[3].into());
    let Known { met, held } = &node.lineage().known;
    assert!(met.contains_key(&2) && !met.contains_key(&3));
    assert!(!held.contains_key(&3));
    assert!(node.to_store().is_some());
}
