//! The state that all parts of the driver share: the consensus core, the store, the clock, the
//! links, the options, the log's space, and the effects of this turn.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kvd_account::Account;
use kvd_api::auth::{Principal, Role as ClientRole};
use kvd_api::cause::no_such_member;
use kvd_api::command::{Command, command_crc};
use kvd_api::envelope::{CommandEnvelope, SessionRef};
use kvd_api::lease::LEASES_MAX;
use kvd_api::protocol::{MemberAddress, Refusal, Response, ResponseFrame};
use kvd_api::status::RepairProgress;
use kvd_api::wording::{agreeing, counted};
use kvd_store::store::Store;
use raft_core::{
    EntryId, LogIndex, Node, NodeId, Proposal, ProposeError, Role, Storage as _, Term, quorum_size,
};

use super::applying::heavy::Helper;
use super::members::voters::Laggards;
use super::memory::Memory;
use super::patience::Patience;
use super::shutdown::Stopping;
use super::space::{ENTRY_OVERHEAD_BYTES, LogSpace};
use super::time::{Tick, Time};
use super::versions::Versions;
use super::{ClientId, DriverOptions, Output};
use crate::peers::lineage::{Line, Outsiders};
use crate::peers::wire::peer::PeerMessage;
use crate::storage::log_cache::LogCache;
use crate::storage::log_worker::LogReport;

/// The default limit for requests that wait for changes.
const WATCHERS_MAX: usize = 100_000;

/// The default limit for the size of a command. Its entry fits into a frame between nodes.
const REQUEST_BYTES_MAX: u64 = raft_net::limits::CLIENT_FRAME_BYTES_MAX as u64;

/// Why an entry of the leader itself was not proposed.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotProposed {
    #[error("a member may be too old for the command")]
    OlderMembers,
    #[error(transparent)]
    Core(#[from] ProposeError),
}

/// This node as every part of the driver sees it.
pub(crate) struct Replica {
    pub(super) id: NodeId,
    pub(super) options: DriverOptions,
    /// The most requests that wait for changes on this node.
    pub(super) watchers_max: usize,
    /// The number of leases in the cluster at which this node refuses new ones.
    pub(super) leases_max: usize,
    /// The longest command that this node takes.
    pub(super) request_bytes_max: u64,
    /// The consensus core.
    pub(super) node: Node<LogCache>,
    pub(super) store: Store,
    /// Term of the entry that was applied last; snapshots and backups name it.
    pub(super) applied_term: Term,
    /// Index of the last change of the rights that an earlier start has applied.
    pub(super) rights_seen_at: u64,
    /// The last entry that an earlier start may have applied.
    pub(super) replay_end: LogIndex,
    /// The commit index that the log had stored.
    pub(super) committed_at_start: LogIndex,
    /// The nodes with a join token that had a link to this one in time. Followers note them too,
    /// because there may be no leader until the time is over.
    pub(super) joined_before_token_expiry: BTreeSet<u64>,
    pub(super) now: Tick,
    /// Leader, role and term of the core when its last events were handled.
    pub(super) leader: Option<NodeId>,
    pub(super) role: Role,
    pub(super) term: Term,
    pub(super) time: Time,
    pub(super) account: Arc<Account>,
    pub(super) patience: BTreeMap<ClientId, Patience>,
    /// Peers with a link.
    pub(super) links: BTreeSet<NodeId>,
    pub(super) versions: Versions,
    /// Members that do not take part.
    pub(super) outsiders: Outsiders,
    /// The state machines that the last start of each peer has announced.
    pub(super) machines: BTreeMap<NodeId, Vec<(String, u32)>>,
    /// Why peers cannot be dialled. They may well be running.
    pub(super) address_problems: BTreeMap<NodeId, String>,
    /// A peer has reported that this node was removed.
    pub(super) told_removed: bool,
    /// The state of this node has diverged from that of the majority, and is being rebuilt.
    pub(super) is_quarantined: bool,
    /// The store only stands in for a snapshot that is being loaded.
    pub(super) is_vacant: bool,
    /// An administrator wants other nodes to lead and to take the clients.
    pub(super) is_drained: bool,
    /// The text of the alarm, if a leader contradicts an entry that is committed here.
    pub(super) second_history: Option<String>,
    /// The line of this node, once it belongs to a founded cluster.
    pub(super) line: Option<Line>,
    /// The alarm about another line that runs but has halted.
    pub(super) other_line: Option<String>,
    /// The alarm about a second cluster.
    pub(super) other_cluster: Option<String>,
    pub(super) space: LogSpace,
    pub(super) memory: Memory,
    pub(super) helper: Helper,
    pub(super) laggards: Laggards,
    pub(super) stopping: Option<Stopping>,
    /// The node has closed its ports. Its clients may find no other node to renew their leases.
    pub(super) is_leaving: bool,
    /// The effects of this turn, in order.
    pub(super) effects: Vec<Output>,
}

impl Replica {
    pub(super) fn new(
        options: DriverOptions,
        node: Node<LogCache>,
        store: Store,
        log: &LogReport,
    ) -> Replica {
        let snapshot = node.storage().snapshot();
        Replica {
            id: node.id(),
            applied_term: snapshot.map_or(Term(0), |meta| meta.id.term),
            rights_seen_at: 0,
            replay_end: node.storage().last_index(),
            committed_at_start: node.commit_index(),
            joined_before_token_expiry: BTreeSet::new(),
            now: Tick(0),
            leader: None,
            role: node.role(),
            term: node.term(),
            time: Time::default(),
            account: Arc::default(),
            patience: BTreeMap::new(),
            links: BTreeSet::new(),
            versions: Versions::default(),
            outsiders: Outsiders::default(),
            machines: BTreeMap::new(),
            address_problems: BTreeMap::new(),
            told_removed: false,
            is_quarantined: false,
            is_vacant: false,
            is_drained: false,
            second_history: None,
            line: None,
            other_line: None,
            other_cluster: None,
            space: LogSpace::new(log),
            memory: Memory::default(),
            helper: Helper::default(),
            laggards: Laggards::default(),
            stopping: None,
            is_leaving: false,
            effects: Vec::new(),
            watchers_max: WATCHERS_MAX,
            leases_max: LEASES_MAX,
            request_bytes_max: REQUEST_BYTES_MAX,
            options,
            node,
            store,
        }
    }

    pub(super) fn is_leader(&self) -> bool {
        self.role == Role::Leader
    }

    /// Whether nothing may be derived from the data of this node.
    pub(super) fn lacks_state(&self) -> bool {
        self.is_quarantined || self.is_vacant
    }

    /// Tells the core whether this node should lead.
    pub(super) fn report_fit(&mut self) {
        self.node
            .report_fit(!self.lacks_state() && !self.is_drained);
    }

    /// Replaces the state by that of a snapshot.
    pub(super) fn replace_store(&mut self, store: Store, term: Term) {
        let store = store.with_machines(self.store.programs().clone());
        let before = std::mem::replace(&mut self.store, store);
        self.memory.turnover += before.memory_bytes();
        self.helper.discard(before);
        self.helper.note_other_store();
        self.applied_term = term;
        if std::mem::take(&mut self.is_vacant) {
            self.report_fit();
        }
    }
}

/// Answers and messages.
impl Replica {
    pub(super) fn answer(&mut self, client: ClientId, id: u64, body: Response) {
        let frame = ResponseFrame { id, body };
        self.effects.push(Output::Answer {
            client,
            frame,
            charge: None,
        });
    }

    pub(super) fn refuse(&mut self, client: ClientId, id: u64, refusal: Refusal) {
        self.answer(client, id, Response::Refused(refusal));
    }

    pub(super) fn send(&mut self, to: NodeId, message: PeerMessage) {
        self.effects.push(Output::Send { to, message });
    }

    /// The refusal of a request that needs a leader while none is known.
    pub(super) fn no_leader(&self) -> Refusal {
        if self.is_removed() {
            return Refusal::NoLeader {
                detail: "this node was removed from the cluster".into(),
            };
        }
        if let Some(detail) = self.bootstrap_text() {
            return Refusal::NoLeader { detail };
        }
        if self.leader.is_some() && self.is_held_up() {
            return Refusal::NoLeader {
                detail: "this node is applying a large command".into(),
            };
        }
        let voters = &self.node.configuration().voters;
        let linked = voters.iter().filter(|id| self.reaches(**id)).count();
        let (voters, quorum) = (voters.len(), quorum_size(voters.len()));
        let verb = agreeing(linked, "has", "have");
        Refusal::NoLeader {
            detail: format!(
                "{linked} of {} {verb} a link here, quorum is {quorum}",
                counted(voters, "voter")
            ),
        }
    }

    /// Refers a client to the leader. If no other node leads, the refusal gives `why`: the reason
    /// why this node cannot answer.
    pub(super) fn elsewhere(&self, why: String) -> Refusal {
        let leader = self.leader.filter(|leader| *leader != self.id);
        match leader.and_then(|leader| self.member(leader)) {
            None => Refusal::NoLeader { detail: why },
            leader => Refusal::NotLeader { leader },
        }
    }

    /// Which founding members a new cluster still waits for; `None` once it is founded.
    fn bootstrap_text(&self) -> Option<String> {
        let awaited = &self.outsiders.awaited;
        let name = |id: &u64| {
            let name = self.name_of(NodeId(*id));
            if self.outsiders.too_old.contains(id) {
                format!("{name} (upgrade it)")
            } else {
                name
            }
        };
        let mut names: Vec<String> = awaited.iter().map(name).collect();
        names.sort();
        let names = (!names.is_empty()).then(|| names.join(", "))?;
        if let Some(why) = awaited
            .iter()
            .find_map(|id| self.address_problems.get(&NodeId(*id)))
        {
            return Some(format!(
                "this node has no data yet, and waits for {names}, but cannot dial {why}"
            ));
        }
        Some(format!(
            "this node has no data yet, and waits for {names}: all founding members must meet once before a new cluster serves. \
             Start {names}. If the cluster has served before and no majority of its old nodes can return, go on from one that is left: \
             kvd recover plan DIR, on its machine"
        ))
    }
}

/// Entries that the leader proposes by itself.
impl Replica {
    /// Proposes a command on behalf of the cluster.
    ///
    /// # Errors
    /// Definite: it will never take effect.
    pub(super) fn propose_internal(&mut self, command: &Command) -> Result<EntryId, NotProposed> {
        let principal = Principal::new(ClientRole::Internal, self.options.name.clone());
        self.propose_as(&principal, (SessionRef::None, 0), command)
    }

    /// Proposes a command without a sequence number on behalf of a principal.
    ///
    /// # Errors
    /// Definite: it will never take effect.
    pub(super) fn propose_as(
        &mut self,
        principal: &Principal,
        (session, done_below): (SessionRef, u64),
        command: &Command,
    ) -> Result<EntryId, NotProposed> {
        if !self.cluster_knows(command.row().feature) {
            return Err(NotProposed::OlderMembers);
        }
        let command = command.encode();
        let payload = CommandEnvelope {
            principal: principal.borrowed(),
            session,
            sequence: 0,
            done_below,
            log_time_ms: self.log_time().0,
            command_crc: command_crc(&command),
            command: &command,
        }
        .encode();
        self.propose_with(payload, |node, proposal| Ok(node.propose(vec![proposal])?))
    }

    /// Gives a payload with its checksum to the core. Its bytes count as proposed only if the core
    /// accepts it, because the room of a refused payload would never be released.
    pub(super) fn propose_with<E>(
        &mut self,
        payload: bytes::Bytes,
        propose: impl FnOnce(&mut Node<LogCache>, Proposal) -> Result<EntryId, E>,
    ) -> Result<EntryId, E> {
        let bytes = payload.len() as u64 + ENTRY_OVERHEAD_BYTES;
        let checksum = raft_log::record::payload_checksum(self.options.cluster, &payload);
        let entry = propose(&mut self.node, Proposal { payload, checksum })?;
        self.space.propose(bytes);
        Ok(entry)
    }
}

/// The members as this node knows them.
impl Replica {
    /// The addresses in the replicated table. While that table lacks this node, the result also has
    /// the newer addresses that the node was given when it joined.
    ///
    /// n1 to n3 were replaced by n4 to n6, and n7 joins these. It applies the log from the
    /// beginning, so for a while its table lists n1 to n3. If it relied on that, it would refuse
    /// the links of all present members and never get the rest of the log.
    pub(super) fn members(&self) -> Vec<MemberAddress> {
        let table = self.store.members();
        let mut members = table.addresses();
        if table.get(self.id.0).is_none() {
            let given = self.options.members.iter();
            let is_new = |member: &&MemberAddress| table.get(member.id).is_none();
            members.extend(given.filter(is_new).cloned());
        }
        members
    }

    pub(super) fn member(&self, id: NodeId) -> Option<MemberAddress> {
        self.members().into_iter().find(|member| member.id == id.0)
    }

    pub(super) fn member_named(&self, name: &str) -> Result<NodeId, Refusal> {
        let members = self.members();
        let member = members.iter().find(|member| member.name == name);
        member
            .map(|member| NodeId(member.id))
            .ok_or_else(|| Refusal::BadRequest {
                why: no_such_member(name),
            })
    }

    /// The name of a present or former member.
    pub(super) fn name_of(&self, id: NodeId) -> String {
        if let Some(record) = self.store.members().get(id.0) {
            return record.name.clone();
        }
        let mut founders = self.options.members.iter();
        let founder = founders.find(|member| member.id == id.0);
        founder.map_or_else(|| hex(id), |member| member.name.clone())
    }

    /// The names of members, separated by commas.
    pub(super) fn names_of(&self, ids: impl IntoIterator<Item = NodeId>) -> String {
        let names: Vec<String> = ids.into_iter().map(|id| self.name_of(id)).collect();
        names.join(", ")
    }

    /// Whether this node knows that it was removed.
    pub(super) fn is_removed(&self) -> bool {
        self.told_removed || self.store.members().is_removed(self.id.0)
    }

    /// Whether this node is not in the configuration. No leader sends anything to it, so its
    /// clients must ask another node at once.
    pub(super) fn is_outside(&self) -> bool {
        let is_member = self.node.configuration().contains(self.id);
        !self.is_leader() && (self.is_removed() || !is_member && self.is_configuration_committed())
    }

    /// Whether the configuration in force is committed and not joint.
    pub(super) fn is_configuration_committed(&self) -> bool {
        let since = self.node.configuration_at(LogIndex(u64::MAX));
        let committed = since.is_some_and(|(index, _)| index <= self.node.commit_index());
        committed && !self.node.configuration().is_joint()
    }

    /// Whether the store has applied everything that is committed.
    pub(super) fn is_all_applied(&self) -> bool {
        LogIndex(self.store.applied_index()) == self.node.commit_index()
    }

    /// Whether this node is the given one, or has a link to it.
    pub(super) fn reaches(&self, id: NodeId) -> bool {
        id == self.id || self.links.contains(&id)
    }

    /// The held index of each member: the entries up to it are committed, and durable in that
    /// member's log. Empty unless this node leads.
    pub(super) fn held_indexes(&self) -> BTreeMap<NodeId, LogIndex> {
        if !self.is_leader() {
            return BTreeMap::new();
        }
        let status = self.node.status();
        let own = (self.id, status.persisted);
        let others = status.progress.iter().map(|peer| (peer.id, peer.matched));
        let held = others.chain([own]);
        held.map(|(id, durable)| (id, durable.min(status.commit)))
            .collect()
    }

    /// Progress of the repair of the log; `None` if nothing is damaged.
    pub(super) fn repair_progress(&self) -> Option<RepairProgress> {
        let repair = self.node.status().repair?;
        let waiting_for = repair.waiting_for.iter();
        Some(RepairProgress {
            damaged: repair.count,
            first: repair.first.0,
            waiting_for: waiting_for.map(|id| self.name_of(*id)).collect(),
        })
    }
}

/// An id as it is shown to users if the name is unknown.
pub(super) fn hex(id: NodeId) -> String {
    format!("{:016x}", id.0)
}

#[cfg(test)]
impl Replica {
    /// The first of `count` members, for tests of one part.
    pub(super) fn among(count: u64) -> Replica {
        let id = NodeId(1);
        let initial = raft_core::InitialState {
            configuration: raft_core::Configuration::new((1..=count).map(NodeId)),
            ..raft_core::InitialState::default()
        };
        let cache = LogCache::new(initial, EntryId::default(), None, 1 << 20);
        let node = Node::new(raft_core::Config::new(id, 7), cache).unwrap();
        let options = DriverOptions {
            cluster: 1,
            cluster_name: "test".into(),
            name: "n1".into(),
            boot_counter: 1,
            members: Vec::new(),
            election_timeout_ticks: 10,
            waiting_bytes: 1 << 20,
            waiting_count: 10,
            limits: kvd_api::limits::CommandLimits::default(),
            snapshot_every_bytes: u64::MAX,
            hash_every: 64,
        };
        let log = LogReport {
            persisted: None,
            repaired: None,
            prepared_bytes: 1 << 20,
            size_bytes: 1 << 20,
            floor: EntryId::default(),
            full: false,
            sync_us: None,
        };
        let store = Store::new(kvd_api::limits::StoreLimits::default());
        Replica::new(options, node, store, &log)
    }
}
