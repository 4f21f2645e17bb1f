//! Three members on simulated disks, which lose what was not synced. A killed process does not.

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;

use raft_core::{Config, Envelope, Message, NodeId, SnapshotOutcome, Storage};
use raft_log::Binding;
use raft_log::fs::SimFs;
use raft_service::member::{Member, Packet, SNAPSHOT_EVERY};
use raft_service::names::Command;
use raft_service::store::Store;
use tokio::sync::oneshot;

/// Members are numbered from 0 here; their ids are one higher.
struct Cluster {
    disks: [SimFs; 3],
    members: [Option<Member<SimFs>>; 3],
    acknowledged: BTreeSet<String>,
    sent: u64,
    snapshots_sent: u64,
}

fn open(disk: &SimFs, node: u64) -> raft_service::Result<Store<SimFs>> {
    Store::open(disk, Path::new("/log"), Binding { cluster: 1, node })
}

/// A vote must survive a power cut at the moment in which it leaves.
fn check_vote(disk: &SimFs, envelope: &Envelope) {
    if matches!(&envelope.message, Message::VoteResponse(vote) if vote.granted) {
        let store = open(&disk.copy(1), envelope.from.0).unwrap();
        let stored = store.initial_state().hard_state;
        let promised = (envelope.term, Some(envelope.to));
        assert_eq!(
            (stored.term, stored.vote),
            promised,
            "the vote is not on disk"
        );
    }
}

impl Cluster {
    fn new(seed: u64) -> Cluster {
        Cluster {
            disks: [0, 1, 2].map(|member| SimFs::new(3 * seed + member)),
            members: [None, None, None],
            acknowledged: BTreeSet::new(),
            sent: 0,
            snapshots_sent: 0,
        }
    }

    fn start(&mut self, member: usize) {
        let (disk, id) = (&self.disks[member], member as u64 + 1);
        let config = Config::new(NodeId(id), 3 * disk.calls() + id); // Equal seeds would tie.
        match open(disk, id).and_then(|store| Member::start(config, store)) {
            Ok(started) => self.members[member] = Some(started),
            Err(error) => assert!(disk.is_stopped(), "n{id} does not start: {error}"),
        }
    }

    /// What a member sent before its disk stopped still arrives.
    fn turn(&mut self, member: usize, network: &mut VecDeque<Packet>) {
        let (disk, slot) = (&self.disks[member], &mut self.members[member]);
        let Some(running) = slot else { return };
        let turned = running.turn(|packet| {
            check_vote(disk, &packet.0);
            network.push_back(packet);
            Ok(())
        });
        if let Err(error) = turned {
            assert!(disk.is_stopped(), "{error}");
            *slot = None;
        }
    }

    fn deliver(&mut self, packet: Packet) {
        let (from, to, is_snapshot) = (packet.0.from, packet.0.to, packet.1.is_some());
        if let Some(receiver) = &mut self.members[to.0 as usize - 1] {
            receiver.receive(packet);
        }
        if is_snapshot && let Some(sender) = &mut self.members[from.0 as usize - 1] {
            sender.node.on_snapshot_sent(to, SnapshotOutcome::Delivered);
            self.snapshots_sent += 1;
        }
    }

    fn settle(&mut self) {
        let mut network = VecDeque::new();
        loop {
            (0..3).for_each(|member| self.turn(member, &mut network));
            let Some(packet) = network.pop_front() else {
                return;
            };
            self.deliver(packet);
        }
    }

    fn tick(&mut self, ticks: u32) {
        for _ in 0..ticks {
            self.members
                .iter_mut()
                .flatten()
                .for_each(|it| it.node.tick());
            self.settle();
        }
    }

    /// Sends new names to member 0, unless a disk has stopped.
    fn add(&mut self, count: u64) {
        let is_stopped = self.disks.iter().any(SimFs::is_stopped);
        let Some(leader) = self.members[0].as_mut().filter(|_| !is_stopped) else {
            return;
        };
        let mut waiting = Vec::new();
        for number in self.sent..self.sent + count {
            let (name, (reply, answer)) = (number.to_string(), oneshot::channel());
            leader.propose(&Command::Add(name.clone()), reply).unwrap();
            waiting.push((name, answer));
        }
        self.sent += count;
        self.settle();
        for (name, mut answer) in waiting {
            if answer.try_recv().is_ok() {
                self.acknowledged.insert(name);
            }
        }
    }

    /// An election, entries, a snapshot, and a member that is behind and installs it.
    fn work(&mut self) {
        self.start(0);
        self.start(1);
        self.members[0].iter_mut().for_each(|it| it.node.campaign());
        self.settle();
        for count in [1, SNAPSHOT_EVERY, 2] {
            self.add(count);
        }
        self.members[1] = None;
        self.start(2);
        self.tick(2);
        self.add(2);
    }

    /// Cuts the power of all, and starts two members. Each must have all acknowledged names.
    fn check_after_power_cut(&self, pair: [usize; 2], seed: u64) {
        let mut after = Cluster::new(seed);
        after.disks = self.disks.each_ref().map(|disk| disk.copy(seed));
        pair.into_iter().for_each(|member| after.start(member));
        after.tick(100);
        for member in pair {
            let running = after.members[member].as_ref().unwrap();
            assert!(running.node.leader().is_some(), "no leader");
            let lost: Vec<_> = self.acknowledged.difference(&running.names.0).collect();
            assert!(
                lost.is_empty(),
                "call {seed}: {member} of {pair:?} lost {lost:?}"
            );
        }
    }
}

#[test]
fn no_acknowledged_name_is_lost_when_the_power_fails_at_any_call_to_a_disk() {
    let mut whole = Cluster::new(0);
    whole.work();
    assert_eq!(whole.acknowledged.len() as u64, whole.sent);
    assert_eq!(whole.snapshots_sent, 1);

    let mut cuts = 0;
    for (victim, disk) in whole.disks.iter().enumerate() {
        for call in 1..=disk.calls() + 1 {
            let mut cluster = Cluster::new(call);
            cluster.disks[victim].stop_at_call(call);
            cluster.work();
            // The victim and the member that knows least.
            let other = if victim == 2 { 1 } else { 2 };
            cluster.check_after_power_cut([victim, other], call);
            cuts += 1;
        }
    }
    println!("power cuts: {cuts}");
}
