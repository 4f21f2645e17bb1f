//! The loop of one node: it takes everything that has arrived, gives it to the driver as events,
//! and carries out the effects.

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kvd_api::auth::{Principal, Role};
use kvd_api::protocol::{MemberAddress, ResponseFrame};
use kvd_store::machine::Machines;
use kvd_store::store::ApplyRefusal;
use raft_core::{LogIndex, NodeId, Term};
use raft_log::ReadError;
use raft_log::fs::OsFs;
use raft_net::{Endpoint, Identity, Impairment, Lane, NetEvent, PeerAddress, SendError};
use rustix::process::{Resource, getrlimit};
use tokio::sync::{mpsc, oneshot};

use super::asker::Asker;
use super::backup::scheduled::ScheduledBackups;
use super::backup::streams::BackupStreams;
use super::clients::connection::Connector;
use super::clients::unix_socket;
use super::clients::unix_socket::SocketClient;
use super::clients::{Clients, NewClient};
use super::control::{Control, Crash, PendingOrder};
use super::disk::facts::FactFinder;
use super::disk::freshness::FreshnessKeeper;
use super::disk::log_thread::{FromLog, LogThread};
use super::disk::scrub_thread;
use super::disk::scrub_thread::ScrubThread;
use super::disk::snapshot_tasks::SnapshotTasks;
use super::http::{LiveCache, Site, WatcherPlaces, share_descriptors};
use super::inbox::{Inbox, Queued};
use super::known_problems::{self, KnownProblems};
use super::links::addresses::Addresses;
use super::links::admission;
use super::links::knocks::{Handshake, Knocks};
use super::links::probes::Probes;
use super::links::questions::Questions;
use super::links::refusals::RefusalsFile;
use super::links::survey::Survey;
use super::observe::events;
use super::observe::metrics::Metrics;
use super::observe::recent::Recent;
use super::observe::recorder::Recorder;
use super::observe::tally::Tally;
use super::tls::certificates::Certificates;
use super::{boot, orders};
use crate::config::Config;
use crate::driver::{ClientId, Driver, Effect, Event};
use crate::exit::{ExitCode, Failure};
use crate::node::observe::records::Witness;
use crate::peers::admission::{Admission, AdmissionOptions};
use crate::peers::wire::peer;
use crate::peers::wire::peer::PeerMessage;
use crate::storage::identity::FIRST_EPOCH;
use crate::tick::TICK_MS;

/// Events of tasks that may wait for the loop. A full channel slows down these tasks, and with them
/// their clients.
const INBOX_MAX: usize = 4096;

/// Events of one kind that are taken in one turn before the effects are carried out.
const TURN_MAX: usize = 2048;

/// How long an orderly stop may take, including the transfer of leadership. After that the node
/// stops anyway.
const STOP_PATIENCE: Duration = Duration::from_secs(5);

/// How long the last answers may take to reach their clients when the node stops.
const DRAIN_PATIENCE: Duration = Duration::from_millis(500);

/// Connections on the admin socket that may wait for the loop.
const SOCKET_BACKLOG: usize = 16;

/// How long to wait before unreadable entries are requested again.
const FETCH_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Ticks between two measurements of the machine and checks of the certificate.
const FACTS_TICKS: u64 = 100;

/// How long the last messages of a refused node may take to leave.
const LAST_WORDS: Duration = Duration::from_millis(100);

/// Ticks for which a removed node still answers.
const REMOVED_TICKS: u64 = 10_000 / TICK_MS;

/// Ticks between two checks of the members that do not take part.
const OUTSIDERS_TICKS: u64 = 10;

/// How to reach a started node.
pub(super) struct Bound {
    pub(super) address: SocketAddr,
    pub(super) http: Option<SocketAddr>,
    pub(super) asker: Asker,
}

/// What the owner of the node sends to the loop, and how it learns that the node was removed.
pub(super) struct Inputs {
    pub(super) controls: mpsc::Receiver<Control>,
    pub(super) orders: mpsc::UnboundedReceiver<Control>,
    /// Set when the node ends because it was removed.
    pub(super) removed: Arc<AtomicBool>,
}

/// Runs a node on this thread until it is stopped or fails.
pub(super) fn run(
    config: &Config,
    machines: Machines,
    controls: mpsc::WeakSender<Control>,
    inputs: Inputs,
    ready: std::sync::mpsc::Sender<Bound>,
) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::start("the runtime", &error))?;
    let result = runtime.block_on(async move {
        let shell = Shell::start(config, machines, controls, &ready).await?;
        drop(ready);
        shell.run(inputs).await
    });
    // Tasks that still wait for a disk must delay neither a stop nor a crash.
    runtime.shutdown_background();
    result
}

pub(super) struct Shell {
    pub(super) driver: Driver,
    pub(super) endpoint: Arc<Endpoint>,
    network: mpsc::Receiver<NetEvent>,
    pub(super) log: LogThread,
    _scrub: ScrubThread,
    reports: mpsc::UnboundedReceiver<FromLog>,
    inbox: mpsc::Receiver<Queued>,
    pub(super) tasks: SnapshotTasks,
    pub(super) reader: raft_log::Reader<OsFs>,
    clients: Clients,
    http_watchers: WatcherPlaces,
    backups: BackupStreams,
    pub(super) scheduled: Option<ScheduledBackups>,
    pub(super) connector: Connector,
    /// Closed unless the program that runs the node takes orders.
    pub(super) owner: mpsc::UnboundedSender<PendingOrder>,
    /// The identity file, which also decides which certificates are accepted.
    pub(super) members: Arc<admission::IdentityFile>,
    pub(super) admission: Admission,
    refusals: RefusalsFile,
    pub(super) knocks: Knocks,
    pub(super) questions: Questions,
    pub(super) addresses: Addresses,
    pub(super) survey: Survey,
    pub(super) probes: Probes,
    /// Number of the newest lineage that was passed to the identity file.
    pub(super) storing: u64,
    /// Tick at which this node learned that it was removed.
    removed_at: Option<u64>,
    /// The term in which this node last announced a pre-vote.
    asked_in: Option<Term>,
    /// When the snapshot that is being written was begun.
    pub(super) snapshot_begun: Option<Instant>,
    pub(super) recorder: Recorder,
    pub(super) witness: Witness,
    pub(super) started: Instant,
    pub(super) recent: Arc<Recent>,
    pub(super) serves_http: bool,
    pub(super) metrics: Arc<Metrics>,
    pub(super) tally: Tally,
    /// Microseconds since the loop began, at the begin of this turn.
    clock_us: u64,
    /// The second of that clock in which the writes were last recorded.
    writes_second: u64,
    data: PathBuf,
    certificates: Certificates,
    on_socket: mpsc::Receiver<SocketClient>,
    facts: FactFinder,
    pub(super) freshness: FreshnessKeeper,
    staged: HashMap<u64, oneshot::Sender<()>>,
    last_staged: u64,
    pub(super) cluster: u32,
    stopping: Option<tokio::time::Instant>,
}

/// What woke the loop.
enum Woken {
    Report(FromLog),
    Tick,
    Network(NetEvent),
    Knock(Handshake),
    Event(Queued),
    Socket(SocketClient),
    /// `None`: no handle on the node exists any more.
    Control(Option<Control>),
    /// The driver has work left over from the last turn.
    More,
}

/// Why the loop ends.
enum End {
    Stopped,
    Crashed,
}

impl Shell {
    async fn start(
        config: &Config,
        machines: Machines,
        controls: mpsc::WeakSender<Control>,
        ready: &std::sync::mpsc::Sender<Bound>,
    ) -> Result<Shell, Failure> {
        let booted = boot::boot(config, machines)?;
        let (tell_inbox, inbox) = Inbox::new(INBOX_MAX);
        let mut clients = Clients::default();
        let connector = clients.connector(tell_inbox.clone());
        let asker = Asker {
            connector: connector.clone(),
            controls,
        };
        let freshness = FreshnessKeeper::new(&config.node.data, clients.add());
        let (tell_reports, reports) = mpsc::unbounded_channel();
        let cluster = booted.cluster;
        let frame_bytes_max = booted.endpoint_options.client_frame_bytes_max;
        let mut admission = Admission::new(AdmissionOptions {
            node: booted.hello.node,
            founders: booted.identity.founders(),
            lineage: booted.identity.lineage().clone(),
        });
        let (refusals, mut refused) = RefusalsFile::open(&config.node.data);
        refused.retain(|member, _| booted.peers.iter().any(|peer| peer.id == *member));
        admission.recall_refused(refused);
        let addresses = Addresses::open(config, &booted.identity);
        let (knocker, knocks) = Knocks::new();
        let members = admission::IdentityFile::new(booted.identity, tell_reports.clone(), knocker);
        let members = Arc::new(members);
        let boot_counter = booted.hello.boot_counter;
        // A recovery raises the epoch, and counts the starts of the directory anew.
        let follows_recovery = booted.hello.cluster_epoch > FIRST_EPOCH && boot_counter == 1;
        let (endpoint, network) = Endpoint::bind(
            booted.endpoint_options,
            booted.credentials,
            booted.hello,
            members.clone(),
        )?;
        let peers: Vec<u64> = booted.peers.iter().map(|peer| peer.id).collect();
        endpoint.set_peers(booted.peers);
        addresses.suggest(&endpoint, peers);
        let address = endpoint.local_addr();
        let endpoint = Arc::new(endpoint);
        let metrics = Arc::new(Metrics::default());
        let recent = Arc::new(Recent::default());
        let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let (connections, watchers) =
            share_descriptors(descriptors, config.http_clients, config.http_watchers);
        let http_watchers = WatcherPlaces::new(watchers);
        let http = match config.http.listen {
            Some(listen) => {
                let site = Site {
                    asker: asker.clone(),
                    metrics: metrics.clone(),
                    recent: recent.clone(),
                    live: LiveCache::default(),
                    cluster: config.cluster.clone(),
                    node: config.node.name.clone(),
                    endpoint: endpoint.clone(),
                    watchers: http_watchers.clone(),
                    request_bytes: config.limits.request_bytes,
                };
                Some(super::http::serve(listen, connections, site).await?)
            }
            None => None,
        };
        let (accepted, on_socket) = mpsc::channel(SOCKET_BACKLOG);
        if let Some(path) = &config.node.socket {
            unix_socket::listen(path, accepted, frame_bytes_max)?;
        }
        let failures = tell_reports.clone();
        let log = LogThread::start(booted.worker, tell_reports)
            .map_err(|error| Failure::start("a thread", &error))?;
        let scrub = ScrubThread::start(&booted.reader, tell_inbox.clone())
            .map_err(|error| Failure::start("a thread", &error))?;
        let (cluster_name, name) = (&config.cluster.name, &config.node.name);
        let backups = BackupStreams::new(cluster_name, name, tell_inbox.clone());
        let tasks = SnapshotTasks {
            dir: booted.snapshots,
            inbox: tell_inbox,
            failures,
            cluster,
            problems: KnownProblems::default(),
        };
        let (dir, loaded) = (config.tls.dir.clone(), booted.certificate_files);
        let certificates = Certificates::keep(dir, config.access, loaded, endpoint.clone());
        let scheduled = ScheduledBackups::start(config, connector.clone())
            .map_err(|error| Failure::start("a thread", &error))?;
        let (data, bytes) = (&config.node.data, config.recorder_bytes);
        let recorder =
            Recorder::start(data, bytes, &config.node.name, boot_counter, recent.clone())
                .map_err(|error| Failure::start("a thread", &error))?;
        // The receiver is `Node::start`, which waits for this.
        let _ = ready.send(Bound {
            address,
            http,
            asker,
        });
        let mut shell = Shell {
            driver: booted.driver,
            endpoint,
            network,
            log,
            _scrub: scrub,
            reports,
            inbox,
            tasks,
            reader: booted.reader,
            clients,
            http_watchers,
            backups,
            scheduled,
            connector,
            owner: mpsc::unbounded_channel().0,
            members,
            admission,
            refusals,
            knocks,
            questions: Questions::new(),
            addresses,
            survey: Survey::default(),
            probes: Probes::new(),
            storing: 0,
            removed_at: None,
            asked_in: None,
            snapshot_begun: None,
            recorder,
            witness: Witness::new(0),
            started: Instant::now(),
            recent,
            serves_http: http.is_some(),
            metrics,
            tally: Tally::default(),
            clock_us: 0,
            writes_second: 0,
            data: config.node.data.clone(),
            certificates,
            on_socket,
            facts: FactFinder::new(&config.node.data),
            freshness,
            staged: HashMap::new(),
            last_staged: 0,
            cluster,
            stopping: None,
        };
        shell.record_start(follows_recovery);
        Ok(shell)
    }

    async fn run(mut self, mut inputs: Inputs) -> Result<(), Failure> {
        let end = self.serve(&mut inputs).await;
        if let Some(scheduled) = self.scheduled.take() {
            scheduled.stop().await;
        }
        if let Err(failure) = &end
            && failure.code == ExitCode::NoIdentity
        {
            // Gives the last messages time to leave: they tell the peers why this node will not
            // come back.
            tokio::time::sleep(LAST_WORDS).await;
        }
        if let Ok(End::Stopped) = end {
            self.members.close(self.admission.lineage().clone()).await?;
            // Requests over HTTP that are open or still come are refused, and each watch says so.
            drop(inputs);
            drop(self.inbox);
            let watchers = tokio::time::timeout(DRAIN_PATIENCE, self.http_watchers.all_free());
            if let ((), Err(_)) = tokio::join!(self.clients.drain(DRAIN_PATIENCE), watchers) {
                tracing::debug!("HTTP watchers left without their last event");
            }
            self.endpoint.close(events::STOPPING).await;
        }
        let log = self.log;
        let stopped = matches!(end, Ok(End::Stopped));
        let ended =
            tokio::task::spawn_blocking(move || if stopped { log.close() } else { log.abandon() });
        let ended = ended.await.expect("ending the log does not panic");
        end?;
        ended
    }

    async fn serve(&mut self, inputs: &mut Inputs) -> Result<End, Failure> {
        let mut clock = tokio::time::interval(Duration::from_millis(TICK_MS));
        // Missed ticks are skipped after a pause: a burst of them would look like an election
        // timeout.
        clock.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
        loop {
            let woken = tokio::select! {
                biased;
                Some(report) = self.reports.recv() => Woken::Report(report),
                _ = clock.tick() => Woken::Tick,
                Some(handshake) = self.knocks.arrived.recv() => Woken::Knock(handshake),
                Some(event) = self.network.recv() => Woken::Network(event),
                // Before the inbox, which may never be empty. Every turn reads it anyway.
                Some(order) = inputs.orders.recv() => Woken::Control(Some(order)),
                control = inputs.controls.recv() => Woken::Control(control),
                Some(client) = self.on_socket.recv() => Woken::Socket(client),
                Some(event) = self.inbox.recv() => Woken::Event(event),
                // Gives the connections a turn before the driver goes on.
                () = tokio::task::yield_now(), if self.driver.has_more() => Woken::More,
            };
            let begun = Instant::now();
            let since_start = begun.duration_since(self.started);
            self.clock_us = u64::try_from(since_start.as_micros()).unwrap_or(u64::MAX);
            self.driver.note_clock(self.clock_us);
            self.record_pause();
            if let Some(end) = self.run_turn(woken)? {
                return Ok(end);
            }
            self.facts.note_turn(begun.elapsed());
            if self.has_left() && self.stopping.is_none() {
                tracing::info!("this node was removed from the cluster, and stops");
                inputs.removed.store(true, Ordering::Relaxed);
                self.handle_control(Some(Control::Shutdown));
            }
        }
    }

    /// Handles what woke the loop and everything else that has arrived, and carries out the
    /// effects.
    fn run_turn(&mut self, woken: Woken) -> Result<Option<End>, Failure> {
        match woken {
            Woken::Report(report) => self.handle_report(report)?,
            Woken::Tick => self.tick(),
            Woken::Network(event) => self.handle_network(event)?,
            Woken::Knock(handshake) => self.handle_knock(handshake),
            Woken::Event(event) => self.handle_event(event),
            Woken::Socket(client) => self.clients.serve(client, self.tasks.inbox.clone()),
            Woken::Control(control) => {
                if self.handle_control(control) {
                    return Ok(Some(End::Crashed));
                }
            }
            Woken::More => {}
        }
        for client in self.clients.take_caught_up() {
            self.driver.note_slow(client, false);
        }
        // A pause may begin at any point of a turn. Its record belongs before its effects.
        self.record_pause();
        self.drain()?;
        self.follow_admission()?;
        let effects = self.driver.turn();
        let done = self.carry_out(effects)?;
        self.follow_room();
        for order in self.driver.take_backup_orders() {
            if let Err((client, refusal)) = self.backups.follow(order) {
                self.answer(client, refusal);
            }
        }
        let is_over = |limit: tokio::time::Instant| limit <= tokio::time::Instant::now();
        Ok((done || self.stopping.is_some_and(is_over)).then_some(End::Stopped))
    }

    /// Takes everything else that has arrived, so that it shares one batch, one sync and one write
    /// per stream.
    fn drain(&mut self) -> Result<(), Failure> {
        while let Ok(report) = self.reports.try_recv() {
            self.handle_report(report)?;
        }
        for _ in 0..TURN_MAX {
            let Ok(event) = self.network.try_recv() else {
                break;
            };
            self.handle_network(event)?;
        }
        for _ in 0..TURN_MAX {
            let Ok(event) = self.inbox.try_recv() else {
                break;
            };
            self.handle_event(event);
        }
        Ok(())
    }

    fn tick(&mut self) {
        if self.driver.ticks().is_multiple_of(FACTS_TICKS) {
            let certificate_ends = self.endpoint.credentials().expires();
            let facts = self.facts.find(certificate_ends);
            self.driver.handle(Event::Facts(facts));
            self.driver.note_certificates(self.certificates.warnings());
            self.note_held();
            self.ask_freshness();
            self.note_counts();
        }
        // By the clock, because a busy machine skips ticks and would show false peaks of writes.
        let second = self.clock_us / 1_000_000;
        if std::mem::replace(&mut self.writes_second, second) != second {
            self.record_writes();
        }
        self.admission.tick();
        self.follow_questions();
        if self.driver.ticks().is_multiple_of(OUTSIDERS_TICKS) {
            self.note_freshness();
            self.recorder.flush();
            let outsiders = self.admission.outsiders();
            self.refusals.note(&outsiders.refused);
            self.driver.note_outsiders(outsiders);
            self.driver.note_line(self.line());
            if let Some(state) = self
                .scheduled
                .as_mut()
                .and_then(ScheduledBackups::changed_state)
            {
                self.driver.note_backup_failure(state.failure.clone());
                self.metrics.note_backups(state);
            }
        }
        self.record_tick();
        self.driver.handle(Event::Tick);
        self.follow_addresses();
        self.follow_probes();
        self.follow_survey();
        self.follow_gathering();
    }

    fn handle_event(&mut self, queued: Queued) {
        let waited = queued.waited();
        let event = queued.event;
        if let Event::ClientGone(id) = &event {
            self.clients.forget(*id);
            self.tally.forget(*id);
            self.backups.forget(*id);
        }
        if let Event::SnapshotWritten(Some(written)) = &event {
            self.record_snapshot(written.meta.id.index.0);
        }
        if let Event::Request {
            client,
            principal,
            frame,
        } = &event
        {
            if let Some(outlet) = queued.outlet {
                self.clients.attach(*client, outlet);
            }
            let reply = || self.clients.reply(*client, frame.id);
            if self.certificates.handles(frame) {
                return self.certificates.handle(principal, &frame.body, reply());
            }
            if events::is_asked(frame) {
                return events::answer(self.data.clone(), principal, frame, reply());
            }
            if super::links::survey::is_asked(frame) {
                let reply = reply();
                return self.answer_survey(principal, &frame.body, reply);
            }
            if let Some(order) = orders::for_owner(frame) {
                return self.pass_order(principal, order.clone(), reply());
            }
            self.tally.begin(*client, frame, self.clock_us);
        }
        self.driver.handle_queued(event, waited);
    }

    fn handle_report(&mut self, report: FromLog) -> Result<(), Failure> {
        match report {
            FromLog::Report(report) => {
                self.facts.note(&report);
                self.record_sync(report.sync_us);
                self.driver.handle(Event::Log(report));
                Ok(())
            }
            FromLog::IdleSync(us) => {
                self.record_slow_sync(us);
                Ok(())
            }
            FromLog::IdentityStored(number) => {
                self.admission.stored(number);
                self.follow_admission()
            }
            FromLog::Failed(failure) => Err(failure),
        }
    }

    fn handle_network(&mut self, event: NetEvent) -> Result<(), Failure> {
        match event {
            NetEvent::Message { from, payload, .. } => match peer::decode(self.cluster, payload) {
                Ok(PeerMessage::Lineage(message)) => {
                    self.handle_lineage(from, message);
                    return self.follow_admission();
                }
                Ok(PeerMessage::Addresses(found)) => self.handle_addresses(from, found),
                Ok(PeerMessage::ReportAsk) if self.admission.is_open(from) => {
                    self.send_report(from);
                }
                Ok(PeerMessage::Report(report)) => self.take_report(from, *report),
                Ok(PeerMessage::Vitals(vitals)) => self.take_vitals(from, *vitals),
                Ok(PeerMessage::Probe { sent_us }) => {
                    self.send(NodeId(from), &PeerMessage::Echo { sent_us });
                }
                Ok(PeerMessage::Echo { sent_us }) => self.probes.take_echo(from, sent_us),
                Ok(PeerMessage::RecordsAsk(ask)) if self.admission.is_open(from) => {
                    self.send_records(from, ask);
                }
                Ok(PeerMessage::Records(answer)) if self.admission.is_open(from) => {
                    self.take_records(from, &answer);
                }
                Ok(message) if self.admission.is_open(from) => {
                    let from = NodeId(from);
                    self.witness.note_message(from, &message);
                    self.driver.handle(Event::Peer { from, message });
                }
                Ok(_) => {
                    tracing::debug!(from, "message from a peer that does not take part dropped")
                }
                Err(error) => tracing::warn!(from, %error, "message from a peer dropped"),
            },
            NetEvent::PeerUp { id, hello } => {
                self.record_link(id, true);
                self.peer_up(id, &hello);
                self.found_peer(id, &hello);
                return self.follow_admission();
            }
            NetEvent::PeerDown { id, reason } => {
                tracing::info!(peer = id, reason, "link down");
                self.record_farewell(id, &reason);
                self.record_link(id, false);
                self.probes.forget(id);
                self.admission.link_down(id);
                self.lost_peer(id);
                return self.follow_admission();
            }
            NetEvent::Client(stream) => match principal_of(&stream.identity) {
                Some(principal) => {
                    let client = NewClient {
                        principal,
                        receiver: stream.receiver,
                        sender: stream.sender,
                        place: None,
                    };
                    self.clients.serve(client, self.tasks.inbox.clone());
                }
                None => {
                    tracing::warn!(remote = %stream.remote, "client stream of a node refused")
                }
            },
            NetEvent::Snapshot(incoming) if !self.admission.is_open(incoming.from()) => {
                tracing::debug!("snapshot from a peer that does not take part dropped");
            }
            NetEvent::Snapshot(incoming) => {
                self.last_staged += 1;
                let ticket = self.last_staged;
                let (taken, is_taken) = oneshot::channel();
                // The receivers of transfers that failed before they were staged are closed.
                self.staged.retain(|_, taken| !taken.is_closed());
                self.staged.insert(ticket, taken);
                self.tasks.receive(ticket, incoming, is_taken);
            }
            NetEvent::RefusedBy { id, refusal } => return self.refused_by(id, refusal),
            NetEvent::Question(question) => self.handle_question(question),
            NetEvent::Refused { remote, reason } => {
                // A refused peer or client tries again and again; clients use another port each
                // time.
                let problem = format!("{} {}", remote.ip(), known_problems::words(&reason));
                if self.tasks.problems.is_new(&problem, "") {
                    tracing::warn!(%remote, reason, "connection refused");
                }
            }
            other => tracing::debug!(?other, "network event of an unknown kind"),
        }
        Ok(())
    }

    /// Whether the node was removed long enough ago that clients have learned of it.
    fn has_left(&mut self) -> bool {
        if !self.driver.is_removed() {
            return false;
        }
        let now = self.driver.ticks();
        *self.removed_at.get_or_insert(now) + REMOVED_TICKS <= now
    }

    /// Carries out a command of the node's owner; true for a crash.
    fn handle_control(&mut self, control: Option<Control>) -> bool {
        match control {
            None | Some(Control::Crash) => return true,
            Some(Control::Reload) => self.certificates.load(),
            Some(Control::LoadFrom(dir, done)) => self.certificates.load_from(dir, done),
            Some(Control::Reconfigure(config, done)) => {
                self.reconfigure(&config);
                // The caller may have stopped waiting.
                let _ = done.send(());
            }
            Some(Control::PassOrders(owner)) => self.owner = owner,
            Some(Control::Shutdown) => {
                self.recorder.record(kvd_timeline::Event::Stopping);
                self.stopping
                    .get_or_insert(tokio::time::Instant::now() + STOP_PATIENCE);
                self.driver.handle(Event::Shutdown);
            }
            Some(Control::Ping(answer)) => {
                // The caller may have stopped waiting.
                let _ = answer.send(());
            }
            Some(Control::Survey(answer)) => self.begin_survey(answer),
            Some(Control::Impair(addresses)) => self.endpoint.impair(&Impairment {
                addresses,
                ..Impairment::default()
            }),
            Some(Control::Pause { paused, resume }) => {
                // If the caller is gone, its end of `resume` is closed too, and the wait below ends
                // at once.
                let _ = paused.send(());
                // Blocks the thread on purpose: network, consensus and answers all run on it.
                return matches!(resume.recv(), Ok(Crash));
            }
            Some(Control::SlowDisk(delay)) => self.log.slow_down(delay),
        }
        false
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.stopping.is_some()
    }

    /// Carries out effects in order; true when the driver has nothing left to do.
    fn carry_out(&mut self, effects: Vec<Effect>) -> Result<bool, Failure> {
        let mut stopped = false;
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.send(to, &message),
                Effect::Log(job) => {
                    self.tally.note_job(&job);
                    self.log.push(job);
                }
                Effect::Fetch(fetch) => self.fetch(fetch),
                Effect::Answer { client, frame } => self.answer(client, frame),
                Effect::WriteSnapshot(order) => {
                    self.snapshot_begun = Some(Instant::now());
                    self.tasks.write(*order);
                }
                Effect::SendSnapshot { to, envelope } => {
                    self.tasks.send(self.endpoint.clone(), to, envelope)
                }
                Effect::SnapshotTaken { ticket } => {
                    if let Some(taken) = self.staged.remove(&ticket) {
                        // The send fails if the task that waits for it has lost its link.
                        let _ = taken.send(());
                    }
                }
                Effect::Scrub { client, id } => {
                    scrub_thread::scrub_now(
                        self.reader.clone(),
                        self.tasks.inbox.clone(),
                        client,
                        id,
                    );
                }
                Effect::Distrust(suspect) => self.tasks.quarantine(suspect),
                Effect::Trust(id) => self.tasks.end_quarantine(id),
                Effect::Observe(event) => {
                    self.record_core(&event);
                    self.observe(&event);
                }
                Effect::Members { members, removed } => self.follow_members(&members, &removed),
                Effect::Stopped => stopped = true,
                Effect::Halt { index, refusal } => return Err(not_applicable(index, &refusal)),
            }
        }
        Ok(stopped)
    }

    fn answer(&mut self, client: ClientId, frame: ResponseFrame) {
        self.tally.end(client, &frame, self.clock_us);
        if self.clients.answer(client, frame) {
            self.driver.note_slow(client, true);
        }
    }

    /// Logs an event of the core. Frequent events are logged at level debug only, and a node
    /// without peers logs only one pre-vote per term.
    fn observe(&mut self, event: &raft_core::Event) {
        use raft_core::Event::{Appended, Committed, PreVotesAsked, TimerStarted};
        let is_routine = matches!(
            event,
            Appended { .. } | Committed { .. } | TimerStarted { .. }
        );
        let is_repeated = if let PreVotesAsked { term } = event {
            self.asked_in.replace(*term) == Some(*term)
        } else {
            is_routine
        };
        if is_repeated {
            tracing::debug!(target: "kvd::raft", "{event}");
        } else {
            tracing::info!(target: "kvd::raft", "{event}");
        }
    }

    /// Stores the present and former members, connects to new ones and disconnects removed ones.
    fn follow_members(&mut self, members: &[MemberAddress], removed: &BTreeSet<NodeId>) {
        super::observe::names::remember(members);
        let removed: BTreeSet<u64> = removed.iter().map(|id| id.0).collect();
        self.admission.forget(&removed);
        self.members
            .record_members(members.to_vec(), removed.clone());
        let peer = |member: &MemberAddress| PeerAddress {
            id: member.id,
            name: member.name.clone(),
            address: member.address.clone(),
        };
        self.endpoint.set_peers(members.iter().map(peer).collect());
        let members: Vec<u64> = members.iter().map(|member| member.id).collect();
        self.follow_members_addresses(&members, &removed);
    }

    /// Sends a message or drops it. The protocol makes up for lost messages, and a full queue means
    /// that the peer is behind anyway.
    pub(super) fn send(&self, to: NodeId, message: &PeerMessage) {
        if !self.admission.is_open(to.0) {
            return tracing::trace!(%to, "message to a peer that does not take part dropped");
        }
        let lane = if message.is_urgent() {
            Lane::Urgent
        } else {
            Lane::Bulk
        };
        match self
            .endpoint
            .send(to.0, lane, peer::encode(self.cluster, message))
        {
            Ok(()) => {}
            // A repetition would fail too.
            Err(error @ SendError::TooLarge { .. })
                if self.tasks.problems.is_new("too large for a link", "") =>
            {
                tracing::error!(%to, %error, "message too large for the link");
            }
            Err(error) => tracing::trace!(%to, %error, "message not sent"),
        }
    }

    /// Reads old entries on another thread: a page fault must not stop the loop.
    fn fetch(&self, fetch: raft_core::Fetch) {
        let reader = self.reader.clone();
        let (inbox, problems) = (self.tasks.inbox.clone(), self.tasks.problems.clone());
        tokio::spawn(async move {
            let range = fetch.range.start.0..fetch.range.end.0;
            let max_bytes = fetch.max_bytes;
            let read = tokio::task::spawn_blocking(move || reader.entries(range, max_bytes)).await;
            let read = read.expect("reading the log does not panic");
            let entries = match read.map(crate::storage::open::core_entries) {
                Ok(Ok(entries)) => Some(entries),
                // Purged meanwhile. The core decides what to do instead.
                Err(ReadError::Compacted { .. }) => None,
                Ok(Err(error)) => unreadable(&problems, &error.to_string()).await,
                Err(error) => {
                    if let ReadError::Corrupt(_) = &error {
                        let _ = inbox.send(Event::Faulty(vec![fetch.range.start])).await;
                    }
                    unreadable(&problems, &error.to_string()).await
                }
            };
            let _ = inbox.send(Event::Fetched { fetch, entries }).await;
        });
    }
}

/// Logs the error and waits. The core asks again as soon as it learns of the failure: without the
/// pause, an entry that is unreadable until it is repaired or purged would keep a processor and the
/// node's log busy.
async fn unreadable(problems: &KnownProblems, error: &str) -> Option<Vec<raft_core::Entry>> {
    if problems.is_new(error, "") {
        tracing::warn!(error, "entries not readable");
    }
    tokio::time::sleep(FETCH_RETRY_DELAY).await;
    None
}

/// The principal that a certificate stands for. Nodes use peer links and are not accepted as
/// clients.
pub(super) fn principal_of(identity: &Identity) -> Option<Principal> {
    match identity {
        Identity::Client { name, .. } => Some(Principal::new(Role::Client, name)),
        Identity::Admin { name, .. } => Some(Principal::new(Role::Admin, name)),
        Identity::Node { .. } => None,
    }
}

/// The failure of a node whose program cannot apply an entry.
fn not_applicable(index: LogIndex, refusal: &ApplyRefusal) -> Failure {
    let (code, help) = if let ApplyRefusal::MachinePanicked { .. } = refusal {
        let help = "start a program whose state machine does not panic there";
        (ExitCode::MachineFailed, help)
    } else if let ApplyRefusal::NewerVersion { .. } = refusal {
        (ExitCode::FormatNewer, "start a newer kvd on this directory")
    } else {
        let help = "start a program with that state machine on this directory";
        (ExitCode::FormatNewer, help)
    };
    let mut failure = Failure::new(code, refusal).with_help(help);
    failure.index = Some(index.0);
    failure
}
