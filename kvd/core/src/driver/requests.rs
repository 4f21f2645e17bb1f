//! Dispatches requests: checks rights, and hands each kind to the part that answers it.

mod rights;

use std::sync::Arc;

use kvd_account::{Holder, Kind};
use kvd_api::auth::{Operation, Principal, Role};
use kvd_api::control::NodeOrder;
use kvd_api::protocol::{
    CLIENT_PROTOCOL, CLIENT_VERSION, Consistency, Member, MemberAddress, Refusal, Request,
    RequestFrame, Response,
};
use kvd_api::table::{Needs, Row};
use kvd_store::view::Freshness;
use raft_core::NodeId;

use super::members::{Asked, member_table};
use super::patience::Patience;
use super::reads::requester::Requester;
use super::reads::wanted::Wanted;
use super::replica::Replica;
use super::watches::Authors;
use super::writes::Origin;
use super::{ClientId, Driver, Output};
use crate::peers::wire::peer::ForwardedWrite;
use crate::peers::wire::relay::RelayedChange;

impl Driver {
    /// Decides the rights for a request that another part of the node answers.
    pub fn authorize(&self, principal: &Principal, request: &Request) -> Result<(), Refusal> {
        self.replica.admit(principal, request, request.row())
    }

    /// The refusal of a request for which the principal lacks the right, or this node the state.
    fn refusal(&self, principal: &Principal, request: &Request, row: Row<'_>) -> Option<Refusal> {
        let admitted = self.replica.admit(principal, request, row);
        let refusal = admitted.err().or_else(|| self.lack(row.needs));
        refusal.or_else(|| self.replica.refusal_in_replay(row))
    }

    /// The refusal of a request that needs what this node lacks.
    fn lack(&self, needs: Needs) -> Option<Refusal> {
        let outside = self.replica.outside_of_history(needs);
        outside.or_else(|| self.quarantine.refusal(needs, &self.replica))
    }

    /// Whether this node can learn from a leader if a principal has been revoked.
    fn should_catch_up_for(&self, principal: &Principal) -> bool {
        let replica = &self.replica;
        principal.borrowed().credential().is_some()
            && replica.leader.is_some()
            && replica.stopping.is_none()
            && !replica.is_outside()
            && self.lack(Needs::ClusterState).is_none()
    }

    /// Takes a write that another node forwards, with the principal that it has authenticated.
    pub(super) fn handle_forwarded(
        &mut self,
        node: NodeId,
        request: u64,
        who: Arc<Principal>,
        write: ForwardedWrite,
    ) {
        let origin = Origin::Peer { node, request };
        let replica = &mut self.replica;
        let no_state = self.quarantine.why_no_state(replica);
        if let Some(why) = no_state.or(replica.second_history.clone()) {
            origin.answer(Response::Refused(replica.elsewhere(why)), replica);
        } else if !replica.is_leader() {
            // Two nodes that each consider the other the leader would forward it for ever.
            let leader = replica.leader.and_then(|id| replica.member(id));
            origin.answer(Response::Refused(Refusal::NotLeader { leader }), replica);
        } else if let Some(lease) = write.renewed_lease() {
            self.leases
                .renew(origin, who, lease, write.timeout_ms, replica);
        } else {
            self.writes.take(origin, who, write, replica);
        }
    }

    /// Takes a change of the members that another node has passed on.
    pub(super) fn handle_relayed(&mut self, node: NodeId, relayed: RelayedChange) {
        let RelayedChange {
            request,
            principal,
            change,
            timeout_ms,
        } = relayed;
        let origin = Origin::Relay { node, request };
        let asked = Asked::one(origin, &principal, change.clone(), timeout_ms);
        let request = Request::RelayMemberChange { change, timeout_ms };
        match self.refusal(&principal, &request, request.row()) {
            Some(refusal) => origin.answer(Response::Refused(refusal), &mut self.replica),
            None => self.members.take_request(asked, &mut self.replica),
        }
    }

    /// Takes a request for a view. It waits like a read, or like a watch.
    pub(super) fn handle_view(&mut self, client: ClientId, freshness: Freshness, timeout_ms: u32) {
        let (needs, consistency) = match freshness {
            Freshness::Local => (Needs::OwnState, Consistency::Local),
            _ => (Needs::ClusterState, Consistency::Linearizable),
        };
        let by = Requester {
            client,
            id: 0,
            principal: Principal::new(Role::Internal, "").into(),
            operation: Operation::Read,
            charge: self.replica.account.own().charge(Kind::Answer, 0),
        };
        let lack = self.lack(needs);
        let replica = &mut self.replica;
        match (lack, freshness) {
            (Some(refusal), _) => by.refuse(refusal, replica),
            (None, Freshness::Revision(revision)) => {
                self.watches
                    .take_view(by, (revision, None), timeout_ms, replica);
            }
            (
                None,
                Freshness::Change {
                    revision,
                    rights_changed_at,
                },
            ) => {
                let awaited = (revision, Some(rights_changed_at));
                self.watches.take_view(by, awaited, timeout_ms, replica);
            }
            (None, _) => self
                .reads
                .take(by, consistency, Wanted::View, timeout_ms, replica),
        }
    }

    /// Takes one request. [`rights`] says when its rights are checked.
    pub(super) fn handle_request(
        &mut self,
        client: ClientId,
        principal: Arc<Principal>,
        frame: RequestFrame,
        holder: Option<&Arc<Holder>>,
    ) {
        let RequestFrame { id, body } = frame;
        let row = body.row();
        if let Some(refusal) = self.refusal(&principal, &body, row) {
            return self.replica.refuse(client, id, refusal);
        }
        let operation = row.access.operation;
        let requester = |principal, replica: &Replica| Requester {
            client,
            id,
            principal,
            operation,
            charge: match holder {
                Some(holder) => holder.charge(Kind::Answer, 0),
                None => replica.account.own().charge(Kind::Answer, 0),
            },
        };
        let origin = Origin::Client { client, id };
        let catches_up = operation == Operation::BackUp && self.should_catch_up_for(&principal);
        let replica = &mut self.replica;
        match body {
            Request::Hello { version, program } => {
                let response = replica.greet(version, &program);
                replica.answer(client, id, response);
            }
            Request::Patience { wait_ms, can_move } => {
                let patience = Patience { wait_ms, can_move };
                replica.patience.insert(client, patience);
                replica.answer(client, id, Response::Done);
            }
            Request::OpenSession { name } => {
                let origin = Origin::Opening { client, id };
                self.writes.open_session(origin, principal, name, replica);
            }
            Request::Write {
                session,
                sequence,
                done_below,
                command,
                crc,
                timeout_ms,
            } => {
                let write = ForwardedWrite {
                    session,
                    sequence,
                    done_below,
                    command,
                    crc,
                    timeout_ms,
                };
                self.writes.take(origin, principal, write, replica);
            }
            Request::Backup {
                consistency: Consistency::Local,
                timeout_ms,
            } if catches_up => {
                self.reads
                    .take_fresh_backup(requester(principal, replica), timeout_ms, replica);
            }
            Request::BackupOn => self.reads.continue_backup(client, id),
            Request::Watch { query, timeout_ms } => {
                let by = requester(principal, replica);
                self.watches
                    .take(by, query, Authors::Hidden, timeout_ms, replica);
            }
            Request::WatchAuthors { query, timeout_ms } => {
                let by = requester(principal, replica);
                self.watches
                    .take(by, query, Authors::Shown, timeout_ms, replica);
            }
            Request::KeepLease {
                id: lease,
                timeout_ms,
            } if replica.is_leader() => {
                self.leases
                    .renew(origin, principal, lease, timeout_ms, replica);
            }
            Request::KeepLease {
                id: lease,
                timeout_ms,
            } => {
                let origin = Origin::Renewing { client, id };
                self.writes
                    .forward_renewal(origin, principal, lease, timeout_ms, replica);
            }
            Request::Status => {
                let status = Box::new(self.status());
                self.replica.answer(client, id, Response::Status(status));
            }
            Request::LeaseLimit => {
                let leases = self.replica.leases_max as u64;
                self.replica
                    .answer(client, id, Response::LeaseLimit { leases });
            }
            Request::HoldsUsers => {
                let holds_users = replica.store.rights().table().holds_users;
                replica.answer(client, id, Response::HoldsUsers(holds_users));
            }
            Request::Memory => {
                let memory = Box::new(self.memory_status());
                self.replica.answer(client, id, Response::Memory(memory));
            }
            Request::Health => self.replica.answer(client, id, self.health()),
            Request::Line => {
                let name = replica.line.as_ref().map(ToString::to_string);
                replica.answer(client, id, Response::Line { name });
            }
            Request::Concerns => {
                let concerns = self.peers.concerns(&self.replica);
                let notes = self.notes();
                let response = Response::Concerns { concerns, notes };
                self.replica.answer(client, id, response);
            }
            Request::Members => replica.answer(client, id, replica.list_members()),
            Request::MemberTable => {
                // A removed node may never have applied the entry that removed it, and would list
                // itself.
                let response = if replica.is_outside() {
                    Response::Refused(Refusal::NotLeader { leader: None })
                } else {
                    member_table(replica)
                };
                replica.answer(client, id, response);
            }
            Request::ChangeMembers {
                changes,
                dry_run,
                timeout_ms,
            } => {
                let asked = Asked {
                    origin,
                    by: principal.user().to_owned(),
                    changes,
                    dry_run,
                    timeout_ms,
                };
                self.members.take_request(asked, replica);
            }
            Request::RelayMemberChange { change, timeout_ms } if replica.is_leader() => {
                let asked = Asked::one(origin, &principal, change, timeout_ms);
                self.members.take_request(asked, replica);
            }
            Request::RelayMemberChange { change, timeout_ms } => {
                self.members.relays.send(
                    requester(principal, replica),
                    change,
                    timeout_ms,
                    replica,
                );
            }
            Request::FindMembers { members } => {
                let response = self.members.suggest(members, replica);
                replica.answer(client, id, response);
            }
            Request::TransferLeader { to } => {
                let response = match replica.transfer(to.as_deref()) {
                    Ok(()) => Response::Done,
                    Err(refusal) => Response::Refused(refusal),
                };
                replica.answer(client, id, response);
            }
            Request::DiscardLog if replica.lacks_state() => {
                let why =
                    "this node waits for a sound state, and writes no snapshot until then".into();
                replica.answer(client, id, Response::Refused(Refusal::BadRequest { why }));
            }
            Request::DiscardLog => {
                self.snapshots.want_discard(replica);
                replica.answer(client, id, Response::Done);
            }
            Request::Scrub => replica.effects.push(Output::Scrub { client, id }),
            Request::Control(order @ (NodeOrder::Drain | NodeOrder::Undrain)) => {
                tracing::info!(target: "kvd::driver::requests", by = principal.user(), ?order, "order received");
                replica.is_drained = order == NodeOrder::Drain;
                replica.report_fit();
                replica.answer(client, id, Response::Done);
            }
            other => match Wanted::of(other) {
                Some((wanted, consistency, timeout_ms)) => {
                    let by = requester(principal, replica);
                    self.reads
                        .take(by, consistency, wanted, timeout_ms, replica);
                }
                // Other parts of the node answer these, because they have the files and connections.
                None => replica.refuse(client, id, Refusal::Unsupported),
            },
        }
    }
}

impl Replica {
    fn greet(&self, version: u16, program: &str) -> Response {
        if version < u16::from(CLIENT_VERSION) {
            let why =
                format!("protocol version {version} of {program} is older than {CLIENT_VERSION}");
            return Response::Refused(Refusal::BadRequest { why });
        }
        Response::Hello {
            version: CLIENT_PROTOCOL,
            node: self.options.name.clone(),
            node_id: self.id.0,
            cluster: self.options.cluster,
            cluster_name: self.options.cluster_name.clone(),
            members: self.members(),
            leader: self.leader.map(|leader| leader.0),
        }
    }

    fn list_members(&self) -> Response {
        let voters = &self.node.configuration().voters;
        let member = |address: MemberAddress| Member {
            voter: voters.contains(&NodeId(address.id)),
            address,
        };
        Response::Members {
            members: self.members().into_iter().map(member).collect(),
            leader: self.leader.map(|leader| leader.0),
        }
    }

    fn transfer(&mut self, to: Option<&str>) -> Result<(), Refusal> {
        if !self.is_leader() {
            let leader = self.leader.and_then(|id| self.member(id));
            return Err(Refusal::NotLeader { leader });
        }
        let to = to.map(|name| self.member_named(name)).transpose()?;
        if let Some(silent) = to.filter(|to| !self.reaches(*to)) {
            // Otherwise no write could be proposed until the core aborts the transfer.
            return Err(Refusal::MembersRefused {
                why: format!("{} does not answer", self.name_of(silent)),
            });
        }
        let target = self.node.transfer_leader(to);
        target.map(|_| ()).map_err(|error| Refusal::BadRequest {
            why: error.to_string(),
        })
    }
}
