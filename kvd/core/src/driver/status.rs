//! A node's reports about itself: status, health and notes.

pub(super) mod backup_schedule;
pub(super) mod clocks;
pub(super) mod durations;
pub(super) mod slow_disk;
pub(super) mod standstill;

use std::collections::BTreeMap;

use kvd_api::cause::Phrase;
use kvd_api::etcd::Alarm;
use kvd_api::health::Vitals;
use kvd_api::health::probe::{Trouble, Troubles};
use kvd_api::protocol::{Concern, Response};
use kvd_api::status::{NodeRole, NodeStatus, StateHash, StorageState, StorageStatus};
use raft_core::{NodeId, Role};

use super::Driver;
use super::memory::Budgets;
use super::replica::hex;
use crate::peers::wire::peer::TOO_OLD;
use crate::peers::wire::report::MemberReport;
use crate::tick::TICK_MS;

/// Facts about the machine that only the caller can measure.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// Bytes of the log on disk.
    pub log_bytes: u64,
    /// Median time of a sync, in microseconds.
    pub sync_p50_us: u64,
    /// 99th percentile of the time of a sync, in microseconds.
    pub sync_p99_us: u64,
    /// Free bytes on the file system of the log.
    pub disk_free_bytes: u64,
    /// When the certificate expires, in RFC 3339.
    pub certificate_expires: String,
    /// The longest turn of the loop in the last seconds, in microseconds.
    pub longest_turn_us: u64,
}

impl MemberReport {
    /// The concerns that the member also reports to clients. The other concerns say why it does not
    /// serve, such as the lack of a leader, which its status shows anyway.
    pub fn concerns_for_clients(&self) -> impl Iterator<Item = &Concern> {
        self.concerns.iter().filter(|concern| {
            concern.member != self.status.name
                || Phrase::HangingSync.matches(&concern.text)
                || concern.text.ends_with(TOO_OLD)
        })
    }
}

impl Driver {
    /// The node's own part of `kvctl status`.
    pub fn status(&self) -> NodeStatus {
        let core = self.replica.node.status();
        let configuration = self.replica.node.configuration();
        // The core of a halted node keeps its last role.
        let takes_part = !self.replica.is_halted();
        let leader = core.leader.filter(|_| takes_part);
        let names = |ids: &std::collections::BTreeSet<NodeId>| {
            ids.iter().map(|id| self.replica.name_of(*id)).collect()
        };
        let progress = |value: fn(&raft_core::PeerStatus) -> u64| -> BTreeMap<String, u64> {
            core.progress
                .iter()
                .filter(|_| takes_part)
                .map(|peer| (self.replica.name_of(peer.id), value(peer)))
                .collect()
        };
        NodeStatus {
            name: self.replica.options.name.clone(),
            id: hex(self.replica.id),
            address: self
                .replica
                .member(self.replica.id)
                .map(|member| member.address)
                .unwrap_or_default(),
            reachable: true,
            role: self.role_word(),
            term: core.term.0,
            leader: leader.map(|id| self.replica.name_of(id)),
            voted_for: core.vote.map(|id| self.replica.name_of(id)),
            commit_index: core.commit.0,
            last_applied: self.replica.store.applied_index(),
            first_index: core.first.0,
            last_index: core.last.index.0,
            snapshot_index: core.snapshot.map_or(0, |id| id.index.0),
            next_index: progress(|peer| peer.next.0),
            match_index: progress(|peer| peer.matched.0),
            voters: names(&configuration.voters),
            learners: names(&configuration.learners),
            storage: self.storage_status(),
            state_hash: StateHash {
                applied: self.replica.store.applied_index(),
                hash: format!("{:016x}", self.replica.store.hash()),
                agreed: self.checkpoints.agreed(),
                alarm: self
                    .replica
                    .second_history
                    .clone()
                    .or_else(|| self.quarantine.text(&self.replica))
                    .or_else(|| self.checkpoints.alarm().cloned()),
            },
            certificate_expires: self.facts.certificate_expires.clone(),
            uptime_s: self.replica.uptime().0 / 1000,
            version: self.version.into(),
            repair: self.replica.repair_progress(),
            longest_turn_us: self.facts.longest_turn_us,
        }
    }

    fn storage_status(&self) -> StorageStatus {
        StorageStatus {
            state: if self.replica.space.is_short() {
                StorageState::Full
            } else if self.replica.node.status().repair.is_some() || self.replica.is_quarantined {
                StorageState::Repairing
            } else {
                StorageState::Ok
            },
            log_bytes: self.facts.log_bytes,
            sync_p50_us: self.facts.sync_p50_us,
            sync_p99_us: self.facts.sync_p99_us,
            disk_free_bytes: self.facts.disk_free_bytes,
        }
    }

    fn role_word(&self) -> NodeRole {
        match self.replica.node.role() {
            _ if self.replica.is_removed() => NodeRole::Removed,
            Role::Follower
                if self
                    .replica
                    .node
                    .configuration()
                    .learners
                    .contains(&self.replica.id) =>
            {
                NodeRole::Learner
            }
            _ if self.replica.is_halted() => NodeRole::Follower,
            Role::Follower => NodeRole::Follower,
            Role::PreCandidate => NodeRole::PreCandidate,
            Role::Candidate => NodeRole::Candidate,
            Role::Leader => NodeRole::Leader,
        }
    }

    /// Whether the cluster serves, as this node sees it, with any warnings.
    pub(super) fn health(&self) -> Response {
        let mut reasons: Vec<_> = self.troubles().into_iter().map(|(_, why)| why).collect();
        reasons.extend(standstill::hanging_disk(&self.replica));
        reasons.extend(self.drained());
        let healthy = reasons.is_empty();
        let line = |concern: Concern| format!("{}: {}", concern.member, concern.text);
        reasons.extend(self.peers.concerns(&self.replica).into_iter().map(line));
        reasons.extend(Budgets::of(&self.replica).warnings().into_iter().map(line));
        reasons.extend(self.certificate_warnings.iter().cloned());
        reasons.extend(self.memory_warning.clone());
        reasons.extend(self.replica.other_cluster.clone());
        Response::Health { healthy, reasons }
    }

    /// This node's report on the cluster, for another node.
    pub fn report(&self) -> MemberReport {
        let own = |text| Concern {
            member: self.replica.options.name.clone(),
            text,
        };
        let mut concerns: Vec<Concern> = self
            .troubles()
            .into_iter()
            .map(|(_, why)| own(why))
            .collect();
        concerns.extend(self.peers.concerns(&self.replica));
        MemberReport {
            status: self.status(),
            concerns,
            notes: self.notes(),
        }
    }

    /// The node's vitals without the round trips, which only the caller knows.
    pub fn vitals(&self) -> Vitals {
        let replica = &self.replica;
        // An entry that waits for space says nothing about the speed of the disk.
        let open_ms = if replica.space.is_short() {
            0
        } else {
            u64::from(replica.space.syncs.age_ticks(replica.now)) * TICK_MS
        };
        let outgoing = replica.node.configuration().voters_outgoing.iter();
        let mut vitals = Vitals::default();
        vitals.slow_sync_ms = self.slow_disk.slow_sync_ms(open_ms, replica.now);
        vitals.is_halted = replica.is_halted();
        vitals.standstill = self.standstill.text(replica);
        vitals.outgoing_voters = outgoing.map(|id| replica.name_of(*id)).collect();
        vitals
    }

    /// What the probes of this node look at.
    pub fn probe(&self) -> Troubles {
        let (replica, mut troubles) = (&self.replica, self.troubles());
        troubles.extend(standstill::hanging_disk(replica).map(|why| (Trouble::Stuck, why)));
        troubles.extend(self.drained().map(|why| (Trouble::Drained, why)));
        if !replica.is_removed() && !replica.node.configuration().is_voter(replica.id) {
            troubles.push((Trouble::Learner, "this node is a learner".into()));
        }
        for (_, alarm) in replica.store.etcd().into_iter().flat_map(|it| it.alarms()) {
            let trouble = match alarm {
                Alarm::NoSpace => Trouble::NoSpace,
                Alarm::Corrupt => Trouble::Corrupt,
            };
            troubles.push((trouble, format!("{} was raised by hand", trouble.words())));
        }
        troubles
    }

    /// Why this node cannot serve.
    fn troubles(&self) -> Troubles {
        let replica = &self.replica;
        let mut reasons = Vec::new();
        if replica.is_removed() {
            reasons.push((
                Trouble::OutOfService,
                "this node was removed from the cluster".into(),
            ));
        } else if replica.leader.is_none() {
            reasons.push((Trouble::NoLeader, replica.no_leader().to_string()));
        } else if let Some(leader) = replica.leader.filter(|leader| *leader != replica.id)
            && !replica.node.configuration().is_voter(replica.id)
            && !replica.links.contains(&leader)
        {
            // Only a node that stands for election forgets its leader.
            let leader = replica.name_of(leader);
            reasons.push((
                Trouble::NoLeader,
                format!("no connection to the leader {leader}"),
            ));
        }
        if replica.space.is_short() {
            reasons.push((Trouble::NoSpace, "no space left for the log".into()));
        }
        reasons.extend(
            self.standstill
                .text(replica)
                .map(|why| (Trouble::Stuck, why)),
        );
        if let Some(repair) = replica.repair_progress() {
            reasons.push((Trouble::OutOfService, repair.to_string()));
        }
        let no_state = if replica.is_quarantined {
            Trouble::Corrupt
        } else {
            Trouble::OutOfService
        };
        reasons.extend(
            self.quarantine
                .why_no_state(replica)
                .map(|why| (no_state, why)),
        );
        reasons.extend(
            replica
                .second_history
                .clone()
                .map(|why| (Trouble::OutOfService, why)),
        );
        if replica.stopping.is_some() {
            reasons.push((Trouble::OutOfService, "the node is stopping".into()));
        }
        reasons
    }

    /// The warnings of a healthy node.
    pub(super) fn notes(&self) -> Vec<Concern> {
        let note = |text| Concern {
            member: self.replica.options.name.clone(),
            text,
        };
        let backup = self.backup_failure.iter();
        let backup = backup.map(|why| format!("its last backup failed: {why}"));
        let certificates = self.certificate_warnings.iter().cloned();
        certificates
            .chain(self.memory_warning.clone())
            .chain(backup)
            .chain(backup_schedule::warning(&self.replica))
            .chain(self.drained())
            .chain(self.replica.other_line.clone())
            .chain(self.replica.other_cluster.clone())
            .chain(self.clocks.warning(&self.replica))
            .map(note)
            .chain(Budgets::of(&self.replica).warnings())
            .collect()
    }

    fn drained(&self) -> Option<String> {
        let name = &self.replica.options.name;
        let text = || format!("drained; kvctl node drain {name} --undo ends that");
        self.replica.is_drained.then(text)
    }
}
