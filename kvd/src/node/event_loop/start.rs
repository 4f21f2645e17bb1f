//! Starts the parts of the loop: sockets, threads and tasks.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use kvd_api::cause::Limit;
use kvd_api::settings::NodeSettings;
use kvd_store::machine::Machines;
use raft_net::{Carrier, Carriers, Endpoint};
use rustix::process::{Resource, getrlimit};
use tokio::sync::mpsc;

use super::{Bound, EventLoop, Queues};
use crate::config::{Config, FoundBudget};
use crate::exit::Failure;
use crate::node::asker::Asker;
use crate::node::asker::TrialSync;
use crate::node::audit::Audit;
use crate::node::backup::Backups;
use crate::node::boot;
use crate::node::clients::{Clients, unix_socket};
use crate::node::commits::CommitNotices;
use crate::node::control::Control;
use crate::node::disk::{Disk, SnapshotTasks};
use crate::node::entrance::OpenPorts;
use crate::node::etcd::foreign::ForeignFiles;
use crate::node::etcd::{self, Backend, Board, Service};
use crate::node::farewell::Farewell;
use crate::node::gate::Gate;
use crate::node::http::{self, LiveCache, Site, divide_descriptors};
use crate::node::inbox::Inbox;
use crate::node::known_problems::KnownProblems;
use crate::node::links::Links;
use crate::node::logins::Logins;
use crate::node::memory::Memory;
use crate::node::observe::metrics::Metrics;
use crate::node::observe::observer::Observer;
use crate::node::observe::recent::Recent;
use crate::node::orders::Owner;
use crate::node::peer_port::PeerPort;
use crate::node::replies::Replies;
use crate::node::shared::Shared;
use crate::node::tls::certificates::Certificates;
use crate::node::tls::revocations::Revocations;
use crate::node::tunnels::Tunnels;
use kvd_core::storage::identity::FIRST_EPOCH;

/// Events of tasks that may wait for the loop. A full channel slows down these tasks, and with them
/// their clients.
const INBOX_MAX: usize = 4096;

/// Connections on the admin socket that may wait for the loop.
const SOCKET_BACKLOG: usize = 16;

impl EventLoop {
    /// Opens the data directory, binds the sockets, and then starts the threads. Sends to `ready`
    /// when nothing can fail any more.
    pub(super) async fn start(
        config: &Config,
        machines: Machines,
        ports: OpenPorts,
        controls: mpsc::WeakSender<Control>,
        ready: &std::sync::mpsc::Sender<Bound>,
    ) -> Result<EventLoop, Failure> {
        let found = FoundBudget::find(config.memory_bytes);
        tracing::info!(budget = %found, "memory");
        let mut booted = boot::boot(config, found, machines)?;
        let (hello, cluster) = (booted.hello.clone(), booted.cluster);
        let boot_counter = hello.boot_counter;
        // A recovery raises the epoch, and counts the starts of the directory anew.
        let follows_recovery = hello.cluster_epoch > FIRST_EPOCH && boot_counter == 1;
        let (inbox, queued) = Inbox::new(INBOX_MAX, booted.driver.account().clone());
        let (metrics, recent) = (Arc::<Metrics>::default(), Arc::<Recent>::default());
        let mut clients = Clients::new(Audit::new(metrics.refusals()));
        let memory = Memory::start(config.memory_bytes, found, &inbox, &mut booted);
        let connector = clients.connector(inbox.clone());
        let asker = Asker {
            disk: TrialSync::new(config.node.data.clone()).into(),
            connector: connector.clone(),
            controls,
        };
        let (tell_reports, reports) = mpsc::unbounded_channel();

        let problems = KnownProblems::default();

        let mut members = booted.identity.known_members().iter();
        let own = members.find(|member| member.id == hello.node);
        let member_address = own.map(|member| member.address.clone());
        let terms = booted.identity.terms();
        let (mut links, admission) = Links::open(
            config,
            &booted.fs,
            hello.node,
            booted.identity,
            &booted.peers,
            tell_reports.clone(),
            recent.clone(),
        );
        let (mut options, judge) = (booted.endpoint_options, links.handshake_judge());
        let frame_bytes_max = options.client_frame_bytes_max;
        let link_patience = options.peer_idle_timeout;
        let carriers = options.carriers;
        let (tcp_clients, descriptors) = descriptors_for_tcp(config, carriers);
        options.tcp_clients_max = tcp_clients;
        let mut peer_port = ports.peers.tcp;
        if peer_port.is_none() && carriers == Carriers::Tcp {
            peer_port = PeerPort::for_carriers(config, options.listen, carriers)?;
            options.listen = peer_port
                .as_ref()
                .map_or(options.listen, |port| port.address);
        }
        let (endpoint, network) = Endpoint::bind_on(
            ports.peers.udp.as_ref(),
            options,
            booted.credentials,
            hello,
            judge,
        )?;
        if peer_port.is_none() {
            let listen = SocketAddr::new(config.node.listen.ip(), endpoint.local_addr().port());
            peer_port = PeerPort::for_carriers(config, listen, carriers)?;
        }
        if let Some(port) = &peer_port {
            port.lead_to(&endpoint, carriers);
        }
        let endpoint = Arc::new(endpoint);
        let gate = Gate::new(config, endpoint.clone());
        tokio::spawn(ForeignFiles::load(config, gate.clone())?.follow());
        let revocations = Revocations::start(&booted.fs, cluster, &mut booted.driver, gate.clone());
        links.connect(&endpoint, booted.peers, admission.lineage().starts.birth());
        let store = booted.driver.store();
        let logins = Logins::new(connector.clone(), gate.clone(), cluster, config, store);
        let (etcd_slots, descriptors) = descriptors_for_etcd(config, descriptors);
        let (connections, watchers) =
            divide_descriptors(descriptors, config.http_clients, config.http_watchers);
        let farewell = Farewell::default();
        let etcd_farewell = Farewell::default();
        let backend = Backend {
            asker: asker.clone(),
            flags: config.as_etcd.as_ref().map(|given| given.flags.clone()),
            board: Board::default(),
            problems: KnownProblems::default(),
            budget: found.budget,
            gate: gate.clone(),
            logins: logins.clone(),
            metrics: metrics.clone(),
            endpoint: endpoint.clone(),
        };
        backend.board.post(cluster, &booted.driver);
        let etcd = serve_etcd(
            config,
            etcd_slots,
            backend,
            member_address,
            etcd_farewell.clone(),
        )
        .await?;
        let site = Site {
            asker: asker.clone(),
            gate: gate.clone(),
            logins: logins.clone(),
            metrics: metrics.clone(),
            etcd: etcd.as_ref().map(|it| it.port.server.clone()),
            recent: recent.clone(),
            live: LiveCache::default(),
            long_page: Default::default(),
            cluster: config.cluster.clone(),
            node: config.node.name.clone(),
            endpoint: endpoint.clone(),
            watchers: inbox.account.slots(Limit::HttpWatchers, watchers),
            connections: inbox.account.slots(Limit::HttpConnections, connections),
            farewell: farewell.clone(),
            request_bytes: config.limits.request_bytes,
        };
        let site = Arc::new(site);
        let http = match config.http.listen {
            Some(listen) => Some(http::serve(listen, ports.http, site.clone()).await?),
            None => None,
        };
        if let Some(listen) = config.metrics_listen {
            http::monitoring::serve(listen, site)?;
        }
        let (socket_clients, on_socket) = mpsc::channel(SOCKET_BACKLOG);
        if let Some(path) = &config.node.socket {
            unix_socket::listen(
                path,
                socket_clients,
                frame_bytes_max,
                clients.audit.trail("socket", None, None),
            )?;
        }

        let snapshots = SnapshotTasks {
            dir: booted.snapshots,
            inbox: inbox.clone(),
            failures: tell_reports,
            cluster,
            problems: problems.clone(),
            receiving: Arc::default(),
        };
        let disk = Disk::start(
            &booted.fs,
            clients.add(inbox.account.own()),
            booted.worker,
            booted.reader,
            snapshots,
        );
        let disk = disk.map_err(no_thread)?;
        let certificates = Certificates::keep(
            config,
            booted.source,
            booted.certificate_files,
            gate.clone(),
        );
        let backups = Backups::start(config, inbox.clone(), connector).map_err(no_thread)?;
        let mut observer = Observer::start(config, &booted.fs, boot_counter, metrics, recent)
            .map_err(no_thread)?;

        let address = endpoint.local_addr();
        let settings = NodeSettings {
            http,
            etcd: etcd.as_ref().map(|listener| listener.port.address),
            key_bytes: config.limits.key_bytes,
            value_bytes: config.limits.value_bytes,
            request_bytes: config.limits.request_bytes,
            txn_ops: config.limits.txn_ops as u64,
        };
        // The receiver is `Node::start`, which waits for this.
        let _ = ready.send(Bound {
            address,
            http,
            etcd: settings.etcd,
            is_ready: etcd.as_ref().map(|it| it.port.is_ready.clone()),
            asker,
        });
        let mut shared = Shared {
            driver: booted.driver,
            endpoint,
            link_patience,
            admission,
            cluster,
            terms,
            problems,
            started: Instant::now(),
            clock_us: 0,
            confirmed_ms: None,
            foreign: etcd.as_ref().map(|etcd| etcd.port.foreign.borrow().clone()),
        };
        observer.record_start(&shared, follows_recovery);
        links.recall_halt(&mut shared);
        Ok(EventLoop {
            tunnels: Tunnels::new(gate.clone(), inbox.clone()),
            shared,
            queues: Queues {
                reports,
                network,
                inbox: queued,
                on_socket,
            },
            inbox,
            disk,
            clients,
            farewell,
            etcd_farewell,
            gate,
            logins,
            etcd,
            backups,
            links,
            commits: CommitNotices::default(),
            replies: Replies::default(),
            memory,
            observer,
            certificates,
            revocations,
            owner: Owner::absent(),
            settings,
            stopping: None,
            outgrown: None,
            removed_at: None,
            profile: config.profile,
            unmarked: config.as_etcd.is_some().then_some(booted.fs),
            _peer_port: peer_port,
        })
    }
}

/// Divides the file descriptors of the process. Returns the number of clients that the TCP carrier
/// may have, and the descriptors that are left. If they are short it gets a quarter, because most
/// of its clients have UDP too.
fn descriptors_for_tcp(config: &Config, carriers: Carriers) -> (usize, u64) {
    let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    if !carriers.has(Carrier::Tcp) {
        return (0, descriptors);
    }
    let (spare, _) = divide_descriptors(descriptors, usize::MAX, 0);
    let others = [
        config.http_clients,
        config.http_watchers,
        config.etcd_clients,
    ];
    let unwanted = others.into_iter().fold(spare, usize::saturating_sub);
    if config.has_open_peers() {
        // No client has a certificate for this port.
        return (unwanted, descriptors.saturating_sub(unwanted as u64));
    }
    let slots = unwanted.max(config.limits.clients.min(spare / 4));
    (slots, descriptors.saturating_sub(slots as u64))
}

/// The same for the etcd listener.
fn descriptors_for_etcd(config: &Config, descriptors: u64) -> (usize, u64) {
    if config.etcd.is_none() {
        return (0, descriptors);
    }
    let http = config.http_clients.saturating_add(config.http_watchers);
    let http = config.http.listen.map_or(0, |_| http);
    let (slots, _) = divide_descriptors(descriptors, config.etcd_clients, http);
    if slots < config.etcd_clients {
        tracing::info!(
            descriptors,
            slots,
            "too few file descriptors for limits.etcd_clients"
        );
    }
    (slots, descriptors.saturating_sub(slots as u64))
}

/// Opens the listener of the etcd API, if one is configured.
async fn serve_etcd(
    config: &Config,
    connections_max: usize,
    backend: Backend,
    member_address: Option<String>,
    farewell: Farewell,
) -> Result<Option<etcd::Listener>, Failure> {
    let Some(settings) = &config.etcd else {
        return Ok(None);
    };
    let configured = || match &config.self_start {
        Some(start) => Some(start.address.clone()),
        None => config.cluster.members.get(&config.node.name).cloned(),
    };
    let service = Service {
        config: settings.clone(),
        ports: config.etcd_ports(),
        profile: config.profile,
        backend,
        member_address: member_address.or_else(configured),
        connections_max,
        farewell,
    };
    let listener = etcd::Listener::start(&config.node.name, service).await?;
    Ok(Some(listener))
}

fn no_thread(error: io::Error) -> Failure {
    Failure::start("a thread", &error)
}
