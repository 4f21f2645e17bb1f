//! The loop of one node: it takes everything that has arrived, gives it to the driver as events,
//! and carries out the effects.
//!
//! The loop only dispatches. Each part keeps its own state, and is given [`Shared`] when it needs
//! the driver or the peers.

mod controls;
mod effects;
mod network;
mod start;
mod tick;
mod ticker;
mod turn;

use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kvd_api::cause::Phrase;
use kvd_api::settings::NodeSettings;
use kvd_core::driver::Note;
use kvd_store::machine::Machines;
use raft_net::NetEvent;
use tokio::sync::mpsc;

use self::ticker::Ticker;
use super::asker::Asker;
use super::backup::Backups;
use super::clients::Clients;
use super::clients::unix_socket::SocketClient;
use super::commits::CommitNotices;
use super::control::Control;
use super::data_fs::DataFs;
use super::disk::Disk;
use super::disk::log_thread::FromLog;
use super::entrance::OpenPorts;
use super::etcd;
use super::farewell::Farewell;
use super::gate::Gate;
use super::inbox::{Inbox, Queued};
use super::leaders::Herald;
use super::links::Links;
use super::links::knocks::Handshake;
use super::logins::Logins;
use super::memory::Memory;
use super::observe::observer::Observer;
use super::orders::Owner;
use super::replies::Replies;
use super::shared::Shared;
use super::tls::certificates::Certificates;
use super::tls::revocations::Revocations;
use super::tunnels::Tunnels;
use crate::config::Config;
use crate::exit::{ExitCode, Failure};
use kvd_api::profile::Profile;
use kvd_core::tick::TICK_MS;

/// How long the last answers may take to reach their clients when the node stops.
const DRAIN_PATIENCE: Duration = Duration::from_millis(500);

/// How long the last messages of a refused node may take to leave.
const LAST_WORDS: Duration = Duration::from_millis(100);

/// How to reach a started node.
pub(super) struct Bound {
    pub(super) address: SocketAddr,
    pub(super) http: Option<SocketAddr>,
    pub(super) etcd: Option<SocketAddr>,
    pub(super) is_ready: Option<tokio::sync::watch::Receiver<bool>>,
    pub(super) asker: Asker,
}

/// What the owner of the node sends to the loop, and what it learns from it.
pub(super) struct Inputs {
    pub(super) controls: mpsc::Receiver<Control>,
    pub(super) orders: mpsc::UnboundedReceiver<Control>,
    /// Set when the node ends because it was removed.
    pub(super) removed: Arc<AtomicBool>,
    pub(super) herald: Herald,
}

/// Runs a node on this thread until it is stopped or fails.
pub(super) fn run(
    config: &Config,
    machines: Machines,
    ports: OpenPorts,
    controls: mpsc::WeakSender<Control>,
    inputs: Inputs,
    ready: std::sync::mpsc::Sender<Bound>,
) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::start("the runtime", &error))?;
    let result = runtime.block_on(async move {
        let event_loop = EventLoop::start(config, machines, ports, controls, &ready).await?;
        drop(ready);
        // A task is woken through the queue of the runtime. To wake this future would cost two
        // system calls in each turn.
        let ended = tokio::spawn(event_loop.run(inputs)).await;
        ended.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    });
    // Tasks that still wait for a disk must delay neither a stop nor a crash.
    runtime.shutdown_background();
    result
}

struct EventLoop {
    shared: Shared,
    queues: Queues,
    /// Where the tasks of new clients send their requests.
    inbox: Inbox,
    disk: Disk,
    clients: Clients,

    farewell: Farewell,
    /// The ports of the etcd API close before the others when the node is removed.
    etcd_farewell: Farewell,
    gate: Arc<Gate>,
    logins: Logins,
    etcd: Option<etcd::Listener>,
    backups: Backups,
    links: Links,
    tunnels: Tunnels,
    commits: CommitNotices,
    replies: Replies,
    memory: Memory,
    observer: Observer,
    certificates: Certificates,
    revocations: Revocations,
    owner: Owner,
    settings: NodeSettings,
    /// When an orderly stop that has begun is over at the latest.
    stopping: Option<tokio::time::Instant>,
    /// Why the node stops, if its state has outgrown its memory.
    outgrown: Option<Failure>,
    /// Tick at which this node learned that it was removed.
    removed_at: Option<u64>,
    profile: &'static Profile,
    /// The data directory, while it may lack the file that says that its cluster is upgraded.
    unmarked: Option<DataFs>,
    _peer_port: Option<Arc<super::peer_port::PeerPort>>,
}

/// Where threads and tasks leave work for the loop.
struct Queues {
    reports: mpsc::UnboundedReceiver<FromLog>,
    network: mpsc::Receiver<NetEvent>,
    inbox: mpsc::Receiver<Queued>,
    on_socket: mpsc::Receiver<SocketClient>,
}

/// What woke the loop.
enum Woken {
    Report(FromLog),
    Network(NetEvent),
    Knock(Handshake),
    Event(Queued),
    Socket(SocketClient),
    /// `None`: no handle on the node exists any more.
    Control(Option<Control>),
    /// The driver has work left over from the last turn, or a tick or a commit notice is due.
    More,
}

/// Why the loop ends.
enum End {
    Stopped,
    Crashed,
}

impl EventLoop {
    async fn run(mut self, mut inputs: Inputs) -> Result<(), Failure> {
        let end = self.serve(&mut inputs).await;
        // Without an orderly stop, the listener ends here.
        let _etcd = self.etcd.filter(|_| matches!(end, Ok(End::Stopped)));
        self.backups.stop().await;
        if let Err(failure) = &end
            && failure.code == ExitCode::NoIdentity
        {
            // Gives the last messages time to leave: they tell the peers why this node will not
            // come back.
            tokio::time::sleep(LAST_WORDS).await;
        }
        if let Ok(End::Stopped) = end {
            self.links.store_lineage(&self.shared).await?;
            // Requests that are still open are refused.
            drop(inputs);
            drop(self.queues.inbox);
            tokio::join!(
                self.clients.drain(DRAIN_PATIENCE),
                self.farewell.all_left(DRAIN_PATIENCE),
                self.etcd_farewell.all_left(DRAIN_PATIENCE)
            );
            self.shared.endpoint.close(Phrase::Stopping.text()).await;
        }
        let ended = self.disk.end(matches!(end, Ok(End::Stopped))).await;
        self.links.settle().await;
        end?;
        self.outgrown.map_or(ended, Err)
    }

    async fn serve(&mut self, inputs: &mut Inputs) -> Result<End, Failure> {
        let mut ticker = Ticker::new(Instant::now().into());
        loop {
            let has_more = self.shared.driver.has_more();
            let woken = tokio::select! {
                biased;
                Some(report) = self.queues.reports.recv() => Woken::Report(report),
                () = ticker.alarm() => Woken::More,
                Some(handshake) = self.links.knocks.next() => Woken::Knock(handshake),
                Some(event) = self.queues.network.recv() => Woken::Network(event),
                // Before the inbox, which may never be empty. Every turn reads it anyway.
                Some(order) = inputs.orders.recv() => Woken::Control(Some(order)),
                control = inputs.controls.recv() => Woken::Control(control),
                Some(client) = self.queues.on_socket.recv() => Woken::Socket(client),
                Some(event) = self.queues.inbox.recv() => Woken::Event(event),
                () = sleep_until(self.commits.due()) => Woken::More,
                // Gives the connections a turn before the driver goes on.
                () = tokio::task::yield_now(), if has_more => Woken::More,
                () = poll_fn(|context| self.shared.driver.poll_answers(context)), if !has_more => Woken::More,
            };
            let begun = Instant::now();
            self.shared.tell_time();
            self.observer.record_pause(&self.shared);
            for _ in 0..ticker.take_due(begun.into()) {
                self.tick();
                // Without a reading of the clock, the driver takes a tick for the time.
                self.shared.tell_time();
            }
            if let Some(end) = self.run_turn(woken)? {
                return Ok(end);
            }
            self.links.record_first_write(&mut self.shared).await?;
            self.disk.facts.note_turn(begun.elapsed());
            inputs.herald.follow(&self.shared.driver);
            self.stop_if_outgrown();
            if self.has_left() && self.stopping.is_none() {
                tracing::info!("this node was removed from the cluster, and stops");
                inputs.removed.store(true, Ordering::Relaxed);
                self.handle_control(Some(Control::Shutdown));
            }
            let may_sleep = self.memory.is_plenty() && self.stopping.is_none();
            ticker.wake_at(if may_sleep {
                self.shared.driver.next_needed_tick()
            } else {
                1
            });
        }
    }

    /// Begins an orderly stop while there is still memory for one.
    fn stop_if_outgrown(&mut self) {
        if self.outgrown.is_none()
            && let Err(failure) = self.memory.check(&self.shared.driver)
        {
            self.outgrown = Some(failure);
            self.shared.driver.step(Note::Outgrown.into());
            self.handle_control(Some(Control::Shutdown));
        }
    }

    /// Whether the node was removed long enough ago that clients have learned of it. The first call
    /// after the removal closes the ports of the etcd API.
    fn has_left(&mut self) -> bool {
        if !self.shared.driver.is_removed() {
            return false;
        }
        if self.removed_at.is_none() {
            // Clients of etcd avoid a node only when its port is closed.
            let farewell = self.etcd_farewell.clone();
            tokio::spawn(async move { farewell.run().await });
        }
        let now = self.shared.driver.ticks();
        *self.removed_at.get_or_insert(now) + self.profile.removed_answers_ms / TICK_MS <= now
    }
}

/// Never ends without a time.
async fn sleep_until(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time.into()).await,
        None => std::future::pending().await,
    }
}
