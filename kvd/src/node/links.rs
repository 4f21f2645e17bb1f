//! The links to other nodes: who is admitted, where they are, and how they are doing.

mod addresses;
mod admission;
mod gathering;
mod identity_file;
pub(crate) mod knocks;
mod newcomers;
pub(crate) mod other_cluster;
pub(crate) mod overview;
mod probes;
pub(super) mod questions;
pub(crate) mod survey;

use std::collections::BTreeSet;
use std::sync::Arc;

use kvd_api::protocol::MemberAddress;
use raft_core::NodeId;
use raft_net::{ClusterId, Endpoint, Hello, PeerAddress, Question, Refusal};
use tokio::sync::mpsc;

use self::addresses::Addresses;
use self::admission::Gate;
pub(crate) use self::admission::note_held;
use self::gathering::Gathering;
use self::identity_file::IdentityFile;
use self::knocks::{Handshake, Knocks};
use self::newcomers::Newcomers;
use self::other_cluster::OtherCluster;
use self::probes::Probes;
use self::questions::Questions;
use self::survey::{Sources, Survey};
use super::disk::log_thread::FromLog;
use super::hint_file::HintFile;
use super::observe::recent::Recent;
use super::observe::recorder::Recorder;
use super::shared::Shared;
use crate::config::Config;
use crate::exit::Failure;
use crate::node::data_fs::DataFs;
use kvd_core::driver::{Input, Note};
use kvd_core::peers::admission::{Admission, AdmissionOptions};
use kvd_core::peers::lineage::Incarnation;
use kvd_core::peers::wire::peer::{PeerMessage, TOO_OLD};
use kvd_core::peers::wire::postscript::Postscript;
use kvd_core::storage::data_dir::REFUSALS;
use kvd_core::storage::identity::NodeIdentity;

/// The part of the event loop that deals with peers, apart from consensus.
pub(super) struct Links {
    gate: Gate,
    pub(super) knocks: Knocks,
    questions: Questions,
    newcomers: Newcomers,
    pub(super) other_cluster: OtherCluster,
    addresses: Addresses,
    probes: Probes,
    survey: Survey,
    gathering: Gathering,
    /// The other founders, while this node waits for their links to begin the first election.
    co_founders: Option<BTreeSet<u64>>,
}

impl Links {
    /// Reads what earlier starts of `node` have learned about its peers.
    pub(super) fn open(
        config: &Config,
        fs: &DataFs,
        node: u64,
        identity: NodeIdentity<DataFs>,
        peers: &[PeerAddress],
        reports: mpsc::UnboundedSender<FromLog>,
        recent: Arc<Recent>,
    ) -> (Links, Admission) {
        let mut founders = identity.founders();
        // Nodes without bundles start together. One of them campaigns, so that no vote is split.
        let is_first = founders.pop_first() == Some(node);
        let campaigns = is_first && config.self_start.is_some() && !identity.lineage().founded;
        let mut admission = Admission::new(AdmissionOptions {
            node,
            founders: identity.founders(),
            lineage: identity.lineage().clone(),
        });
        let (refusals, mut refused) = HintFile::open(fs, REFUSALS);
        refused.retain(|member, _| peers.iter().any(|peer| peer.id == *member));
        admission.recall_refused(refused);
        let addresses = Addresses::open(config, fs, &identity);
        let (knocker, knocks) = Knocks::new();
        let links = Links {
            gate: Gate::new(IdentityFile::new(identity, reports, knocker), refusals),
            knocks,
            questions: Questions::new(),
            newcomers: Newcomers::new(config.profile.newcomers_need_entry),
            other_cluster: OtherCluster::new(config.profile.wording),
            addresses,
            probes: Probes::new(),
            survey: Survey::default(),
            gathering: Gathering::new(recent, config.http.listen.is_some()),
            co_founders: campaigns.then_some(founders),
        };
        (links, admission)
    }

    /// What the endpoint asks whether a handshake is accepted.
    pub(super) fn handshake_judge(&self) -> Arc<dyn raft_net::Admission> {
        self.gate.file.clone()
    }

    /// Lets a new endpoint connect to the peers. `birth` is the creation of this directory.
    pub(super) fn connect(&self, endpoint: &Endpoint, peers: Vec<PeerAddress>, birth: Incarnation) {
        // A line that has left this node behind may run on hosts that it does not know.
        endpoint.vouch_for_askers(move |said| Postscript::decode(said).births.contains(&birth.id));
        let ids: Vec<u64> = peers.iter().map(|peer| peer.id).collect();
        endpoint.set_peers(peers);
        self.addresses.suggest(endpoint, ids);
    }

    /// Stores the lineage, and waits for that.
    pub(super) async fn store_lineage(&self, shared: &Shared) -> Result<(), Failure> {
        let lineage = shared.admission.lineage().clone();
        self.gate.file.store(lineage).await
    }

    /// See [`Questions::recall_halt`].
    pub(super) fn recall_halt(&mut self, shared: &mut Shared) {
        self.questions.recall_halt(shared);
    }

    /// Stores that a recovered line takes its first write of a client. To be called after each turn: the
    /// write is answered in a later one, so the record is durable before.
    pub(super) async fn record_first_write(&mut self, shared: &mut Shared) -> Result<(), Failure> {
        if !shared.driver.has_proposed_for_client() || !shared.admission.note_write() {
            return Ok(());
        }
        self.follow_admission(shared)?;
        // The writes of earlier lineages take their places in the queue of the file first.
        tokio::task::yield_now().await;
        self.store_lineage(shared).await
    }

    /// See [`IdentityFile::settle`].
    pub(super) async fn settle(&self) {
        self.gate.file.settle().await;
    }

    /// Carries out what the admission has decided, see [`Gate::follow`].
    pub(super) fn follow_admission(&mut self, shared: &mut Shared) -> Result<(), Failure> {
        self.gate.follow(shared, &mut self.knocks)?;
        let are_linked =
            |others: &mut BTreeSet<u64>| others.iter().all(|id| shared.admission.is_open(*id));
        if self.co_founders.take_if(are_linked).is_some() {
            shared.driver.step(Note::FirstFounder.into());
        }
        Ok(())
    }

    /// Stores the present and former members, connects to new ones and disconnects removed ones.
    pub(super) fn follow_members(
        &mut self,
        shared: &mut Shared,
        members: &[MemberAddress],
        removed: &BTreeSet<NodeId>,
    ) {
        let removed: BTreeSet<u64> = removed.iter().map(|id| id.0).collect();
        shared.admission.forget(&removed);
        self.gate
            .file
            .record_members(members.to_vec(), removed.clone());
        let peer = |member: &MemberAddress| PeerAddress {
            id: member.id,
            name: member.name.clone(),
            address: member.address.clone(),
        };
        let newer = shared.driver.newer_members();
        let newer = newer.map(|(id, address)| PeerAddress {
            id,
            name: String::new(),
            address: address.to_owned(),
        });
        let peers = members.iter().map(peer).chain(newer);
        shared.endpoint.set_peers(peers.collect());
        let members: Vec<u64> = members.iter().map(|member| member.id).collect();
        self.addresses.follow_members(shared, &members, &removed);
    }

    /// Handles a handshake that waits for its admission.
    pub(super) fn handle_knock(&mut self, shared: &mut Shared, handshake: Handshake) {
        let peer = handshake.peer;
        if shared.admission.takes_protocol(peer, handshake.protocol) {
            return self.knocks.handle(shared, handshake);
        }
        handshake.refuse(Refusal::WrongVersion);
        warn_of_too_old(shared, &shared.driver.name_of(NodeId(peer)));
        self.gate.note_outsiders(shared);
    }

    /// Handles the refused question of a node. It may be of another line that serves, so it is asked.
    pub(super) fn handle_too_old(&mut self, shared: &Shared, name: &str) {
        warn_of_too_old(shared, name);
        self.questions.ask_around(shared, &self.addresses);
    }

    /// Handles a new link, whose handshake carries the incarnation of the peer.
    pub(super) fn peer_up(
        &mut self,
        shared: &mut Shared,
        peer: u64,
        hello: &Hello,
    ) -> Result<(), Failure> {
        let present = Incarnation {
            counter: hello.boot_counter,
            id: hello.boot_id,
        };
        shared.admission.note_last(shared.driver.last_index().0);
        shared.admission.link_up(peer, present, hello.version);
        self.addresses.found_peer(shared, peer);
        self.follow_admission(shared)
    }

    pub(super) fn peer_down(&mut self, shared: &mut Shared, peer: u64) -> Result<(), Failure> {
        self.probes.forget(peer);
        shared.admission.link_down(peer);
        self.addresses.lost_peer(peer);
        self.follow_admission(shared)
    }

    /// Handles the refusal of a peer.
    pub(super) fn refused_by(
        &mut self,
        shared: &mut Shared,
        peer: u64,
        refusal: Refusal,
    ) -> Result<(), Failure> {
        if refusal == Refusal::TooManyConnections {
            tracing::warn!(
                peer,
                "refused by a peer that has another start of this node"
            )
        } else {
            tracing::warn!(peer, %refusal, "refused by a peer")
        }
        if refusal == Refusal::Removed {
            shared.driver.step(Input::Removed { by: NodeId(peer) });
        }
        let Incarnation { counter, id } = Incarnation::LEFT_BEHIND;
        if refusal
            == (Refusal::StaleIncarnation {
                seen: (counter, id),
            })
        {
            self.questions.note_exclusion(shared, peer);
        }
        self.questions.ask_around(shared, &self.addresses);
        self.follow_admission(shared)
    }

    pub(super) fn handle_question(&mut self, shared: &mut Shared, question: Question) {
        match question.asker().cluster() {
            ClusterId::NONE => self.newcomers.handle_question(shared, question),
            _ => self.questions.handle_question(shared, question),
        }
    }

    /// Handles a message of a peer, or returns it if it is for the driver.
    pub(super) fn receive(
        &mut self,
        shared: &mut Shared,
        recorder: &Recorder,
        from: u64,
        message: PeerMessage,
    ) -> Result<Option<PeerMessage>, Failure> {
        let is_open = shared.admission.is_open(from);
        match message {
            PeerMessage::Lineage(message) => {
                let last = shared.driver.last_index().0;
                shared.admission.receive(from, message, last);
                self.follow_admission(shared)?;
            }
            PeerMessage::Addresses(found) => self.addresses.handle_addresses(shared, from, found),
            PeerMessage::ReportAsk if is_open => {
                let (_, sources) = self.survey(shared);
                sources.send_report(from);
            }
            PeerMessage::Report(report) => {
                let (survey, sources) = self.survey(shared);
                survey.take_report(&sources, from, *report);
            }
            PeerMessage::Vitals(vitals) => self.survey.take_vitals(from, *vitals),
            PeerMessage::Probe { sent_us } => {
                shared.send(NodeId(from), &PeerMessage::Echo { sent_us });
            }
            PeerMessage::Echo { sent_us } => self.probes.take_echo(from, sent_us),
            PeerMessage::RecordsAsk(ask) if is_open => {
                self.gathering.send_records(shared, recorder, from, ask);
            }
            PeerMessage::Records(answer) if is_open => {
                self.gathering.take_records(shared, from, &answer);
            }
            message if is_open => return Ok(Some(message)),
            _ => tracing::debug!(from, "message from a peer that does not take part dropped"),
        }
        Ok(None)
    }

    /// The survey, and what it reads.
    pub(super) fn survey<'a>(&'a mut self, shared: &'a Shared) -> (&'a mut Survey, Sources<'a>) {
        let sources = Sources {
            shared,
            addresses: &self.addresses,
            probes: &self.probes,
            gathering: &self.gathering,
            alarm: self.questions.alarm(),
        };
        (&mut self.survey, sources)
    }

    /// Tells the driver which members do not take part, and the line of this node.
    pub(super) fn note_outsiders(&self, shared: &mut Shared) {
        self.gate.note_outsiders(shared);
        shared
            .driver
            .step(Note::Line(questions::line(shared)).into());
    }

    /// The work of a tick that may change who takes part. It comes before the driver's tick.
    pub(super) fn begin_tick(&mut self, shared: &mut Shared) {
        shared.admission.tick();
        self.questions.tick(shared, &self.addresses);
        self.newcomers.tick(shared);
        self.other_cluster.tick(shared);
    }

    /// Dials a member at an address that an administrator has given.
    pub(super) fn dial(&mut self, shared: &mut Shared, member: NodeId, address: &str) {
        self.addresses.take_given(shared, member, address);
    }

    /// The work of a tick that comes after the driver's tick.
    pub(super) fn end_tick(&mut self, shared: &mut Shared) {
        self.addresses.tick(shared);
        self.probes.tick(shared, &self.addresses);
        let (survey, sources) = self.survey(shared);
        survey.follow(&sources);
        self.gathering.tick(shared, &self.addresses);
    }
}

/// Logs that a node was refused for its release. It tries again all the time.
fn warn_of_too_old(shared: &Shared, name: &str) {
    if shared.problems.is_new(&format!("release of {name}"), "") {
        tracing::warn!("{name} {TOO_OLD}");
    }
}
