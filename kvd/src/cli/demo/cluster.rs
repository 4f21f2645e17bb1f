//! The nodes of a demo: starts and stops them one by one, and applies faults to their links and
//! disks.

mod corrupt;
mod files;
mod ports;
mod torn;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime};

use kvd_api::protocol::MemberAddress;
use kvd_client::bootstrap::{self, NewNode};
use raft_log::{Depth, OsFs, inspect};
use raft_net::Credentials;

pub(super) use self::corrupt::Damage;
use self::files::Files;
pub(super) use self::ports::Ports;
pub(super) use self::torn::Torn;
use super::context::DemoContext;
use super::faults::Faults;
use super::repairs::Repairs;
use super::watcher::{Board, Watched};
use crate::config::{Config, FoundBudget, Sources};
use crate::exit::Failure;
use crate::node::{Node, Paused};
use kvd_core::storage::data_dir::log_dir;

/// Smaller than the default, so that a demo starts at once.
const SEGMENT_BYTES: u64 = 8 << 20;
const LOG_BYTES_MAX: u64 = 256 << 20;

/// The nodes share one process, so each gets a part of its memory. There are at most nine.
const MEMORY_SHARES: u64 = 9;

/// One node of a demo, running or stopped.
pub(super) struct DemoNode {
    pub(super) name: String,
    pub(super) address: SocketAddr,
    pub(super) http: Option<SocketAddr>,
    pub(super) etcd: Option<SocketAddr>,
    dir: PathBuf,
    config: Config,
    // Declared before the node, so that the node resumes before it is dropped.
    paused: Option<Paused>,
    running: Option<Node>,
}

impl DemoNode {
    /// Starts the node with the files in `dir`. See [`ports::start`] for `preferred_etcd`.
    fn start(
        dir: &Path,
        ports: Ports,
        preferred_etcd: Option<SocketAddr>,
    ) -> Result<DemoNode, Failure> {
        let loaded = Config::load(&Sources {
            file: Some(dir.join("kvd.toml")),
            ..Sources::default()
        })?;
        let mut config = loaded.config;
        config.log.segment_bytes = SEGMENT_BYTES;
        config.log.max_bytes = LOG_BYTES_MAX;
        config.log.reserve_bytes = SEGMENT_BYTES;
        // A container has no memory to spare for further nodes.
        if ports != Ports::Open {
            config.memory_bytes = Some(FoundBudget::find(None).budget.0 / MEMORY_SHARES);
        }
        ports::open_etcd(&mut config, ports);
        let node = ports::start(&config, preferred_etcd)?;
        // A restart keeps the port, because clients have it.
        if let (Some(etcd), Some(bound)) = (&mut config.etcd, node.etcd()) {
            etcd.listen = bound;
        }
        Ok(DemoNode {
            name: config.node.name.clone(),
            address: node.address(),
            http: node.http(),
            etcd: node.etcd(),
            dir: dir.to_owned(),
            config,
            paused: None,
            running: Some(node),
        })
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(super) fn is_paused(&self) -> bool {
        self.paused.is_some()
    }

    /// The node, if it is running and not paused.
    pub(super) fn answering(&self) -> Option<&Node> {
        self.running.as_ref().filter(|_| !self.is_paused())
    }

    /// Its data directory.
    pub(super) fn data_dir(&self) -> &Path {
        &self.config.node.data
    }

    /// The directory of its log.
    pub(super) fn log_dir(&self) -> PathBuf {
        log_dir(&self.config.node.data)
    }

    fn take(&mut self) -> Result<Node, String> {
        let name = &self.name;
        let node = self.running.take();
        node.ok_or_else(|| format!("{name} is not running"))
    }
}

/// Nodes whose files are ready, but which are neither members nor started.
pub(super) struct PreparedNodes {
    members: Vec<NewNode>,
    dirs: Vec<PathBuf>,
}

/// All nodes of a demo, and their files.
pub(super) struct Cluster {
    dir: PathBuf,
    generation: u32,
    /// When the nodes of this generation were started.
    started: SystemTime,
    files: Files,
    ports: Ports,
    nodes: Vec<DemoNode>,
    /// The faults of a new cluster.
    network: Faults,
    faults: Faults,
    context: Option<DemoContext>,
    board: Board,
    repairs: Repairs,
}

impl Cluster {
    /// Makes and starts `count` nodes below `dir`, or starts the existing ones.
    pub(super) fn start(
        dir: &Path,
        count: usize,
        ports: Ports,
        network: Faults,
    ) -> Result<Cluster, Failure> {
        let mut cluster = Cluster {
            dir: dir.to_owned(),
            generation: 0,
            started: SystemTime::now(),
            files: Files::open(dir, count, ports)?,
            ports,
            nodes: Vec::new(),
            faults: network.clone(),
            network,
            context: None,
            board: Board::new(),
            repairs: Repairs::default(),
        };
        cluster.start_listed()?;
        Ok(cluster)
    }

    /// Stops all nodes and starts `count` new ones.
    pub(super) fn restart_fresh(&mut self, count: usize) -> Result<(), Failure> {
        self.stop_all()?;
        for node in self.nodes.drain(..) {
            self.repairs.forget(&node.name);
        }
        self.faults = self.network.clone();
        self.generation += 1;
        self.files = Files::open(&self.dir(), count, Ports::Free)?;
        self.start_listed()
    }

    fn start_listed(&mut self) -> Result<(), Failure> {
        self.started = SystemTime::now();
        let mut preferred_etcd = self.ports.preferred_etcd();
        for dir in self.files.list()? {
            self.nodes
                .push(DemoNode::start(&dir, self.ports, preferred_etcd.take())?);
        }
        self.apply_faults();
        self.write_context();
        Ok(())
    }

    /// Tells the watching thread which nodes can lead.
    fn publish(&self) {
        let watched = |node: &DemoNode| Watched {
            name: node.name.clone(),
            asker: node.answering().map(Node::asker),
            has_majority: self.reaches_majority(node),
            since: Instant::now(),
        };
        self.board.publish(self.nodes.iter().map(watched).collect());
    }

    /// Whether the node answers and can talk to a majority, including itself.
    fn reaches_majority(&self, node: &DemoNode) -> bool {
        node.answering().is_some() && self.reached_by(&node.name) > self.nodes.len() / 2
    }

    /// How many of the nodes that answer a node can talk to, including itself.
    pub(super) fn reached_by(&self, name: &str) -> usize {
        let is_linked =
            |other: &&DemoNode| name == other.name || !self.faults.path(name, &other.name).cut;
        let up = self.nodes.iter().filter(|node| node.answering().is_some());
        up.filter(is_linked).count()
    }

    /// The nodes that can lead.
    pub(super) fn electable(&self) -> impl Iterator<Item = &DemoNode> {
        self.nodes.iter().filter(|node| self.reaches_majority(node))
    }

    /// The board on which the nodes are watched.
    pub(super) fn board(&self) -> &Board {
        &self.board
    }

    /// The entries that were damaged on purpose.
    pub(super) fn repairs(&self) -> &Repairs {
        &self.repairs
    }

    /// Updates the context with which `kvctl` finds the nodes.
    fn write_context(&mut self) {
        // The old context is dropped first, which removes its name.
        self.context = None;
        self.context = DemoContext::write(self.endpoints(), &self.dir());
    }

    /// The directory with all files of the present cluster.
    pub(super) fn dir(&self) -> PathBuf {
        match self.generation {
            0 => self.dir.clone(),
            later => self.dir.join(format!("cluster-{later}")),
        }
    }

    pub(super) fn started(&self) -> SystemTime {
        self.started
    }

    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }

    pub(super) fn nodes(&self) -> &[DemoNode] {
        &self.nodes
    }

    /// The flags with which `kvctl` finds the cluster.
    pub(super) fn kvctl_flags(&self) -> String {
        if let Some(context) = &self.context {
            return format!("--context {}", context.name());
        }
        let dir = self.dir().display().to_string();
        let endpoints = self.endpoints().join(",");
        format!("-e {endpoints} --ca {dir}/ca.pem --cert {dir}/admin.pem --key {dir}/admin.key")
    }

    /// The addresses of all nodes, running or stopped.
    pub(super) fn endpoints(&self) -> Vec<String> {
        self.nodes
            .iter()
            .map(|node| node.address.to_string())
            .collect()
    }

    /// The administrator's certificate, which `kvctl` uses too.
    pub(super) fn admin_credentials(&self) -> Result<Credentials, Failure> {
        Ok(bootstrap::load_admin(&self.dir())?)
    }

    /// The node of this name, if it is running.
    pub(super) fn running(&self, name: &str) -> Result<&Node, String> {
        let node = self.node(name)?;
        node.running
            .as_ref()
            .ok_or_else(|| format!("{name} is not running"))
    }

    /// The node of this name, if it is running and not paused.
    pub(super) fn answering(&self, name: &str) -> Result<&Node, String> {
        self.running(name)?;
        let node = self.node(name)?.answering();
        node.ok_or_else(|| format!("{name} is paused"))
    }

    /// The node of this name.
    pub(super) fn node(&self, name: &str) -> Result<&DemoNode, String> {
        let mut nodes = self.nodes.iter();
        nodes
            .find(|node| node.name == name)
            .ok_or_else(|| unknown(name))
    }

    fn node_mut(&mut self, name: &str) -> Result<&mut DemoNode, String> {
        let mut nodes = self.nodes.iter_mut();
        nodes
            .find(|node| node.name == name)
            .ok_or_else(|| unknown(name))
    }

    pub(super) fn crash(&mut self, name: &str) -> Result<(), String> {
        let node = self.node_mut(name)?;
        let running = node.take()?;
        let paused = node.paused.take();
        self.publish();
        match paused {
            Some(paused) => paused.crash(),
            None => running.crash(),
        }
        running.join().map_err(|failure| failure.to_string())
    }

    /// Adds a torn write to the log of a stopped node: the beginning of the next entry that `source`
    /// has.
    pub(super) fn tear(&self, name: &str, source: &str) -> Result<Torn, String> {
        let node = self.node(name)?;
        if node.is_running() {
            return Err(format!("{name} is running"));
        }
        let look = |dir: &Path| {
            inspect(&OsFs, dir, Depth::Headers)
                .map_err(|error| format!("{}: {error}", dir.display()))
        };
        let next = look(&node.log_dir())?.last_index + 1;
        let source = look(&self.node(source)?.log_dir())?.reader();
        let entries = source.entries(next..next + 1, u64::MAX);
        let entries = entries.map_err(|error| error.to_string())?;
        let entry = entries.first().ok_or("there is no entry to write")?;
        torn::tear(&node.log_dir(), node.config.log.options(), entry)
    }

    /// Damages an entry in the log of a node.
    pub(super) fn corrupt(&self, name: &str, index: Option<u64>) -> Result<Damage, String> {
        corrupt::corrupt(&self.node(name)?.log_dir(), index)
    }

    pub(super) fn shutdown(&mut self, name: &str) -> Result<(), String> {
        let node = self.node_mut(name)?;
        if node.is_paused() {
            return Err(format!("{name} is paused: resume it first"));
        }
        let running = node.take()?;
        self.publish();
        running.shutdown();
        running.join().map_err(|failure| failure.to_string())
    }

    pub(super) fn restart(&mut self, name: &str) -> Result<(), String> {
        let node = self.node_mut(name)?;
        if node.is_running() {
            return Err(format!("{name} is running"));
        }
        let started = ports::start(&node.config, None).map_err(|failure| failure.to_string())?;
        (node.http, node.etcd) = (started.http(), started.etcd());
        node.running = Some(started);
        self.apply_faults();
        Ok(())
    }

    pub(super) fn pause(&mut self, name: &str) -> Result<(), String> {
        let node = self.node_mut(name)?;
        if node.is_paused() {
            return Err(format!("{name} is paused already"));
        }
        let running = node.running.as_ref();
        let running = running.ok_or_else(|| format!("{name} is not running"))?;
        let paused = running.pause();
        node.paused = Some(paused.ok_or_else(|| format!("{name} does not answer"))?);
        self.publish();
        Ok(())
    }

    pub(super) fn resume(&mut self, name: &str) -> Result<(), String> {
        let paused = self.node_mut(name)?.paused.take();
        paused
            .map(drop)
            .ok_or_else(|| format!("{name} is not paused"))?;
        self.publish();
        Ok(())
    }

    /// Whether links between nodes are cut, slow or lossy.
    pub(super) fn has_bad_links(&self) -> bool {
        self.faults.is_any_link_bad()
    }

    /// Changes the faults, and applies them to the running nodes.
    pub(super) fn change_faults(&mut self, change: impl FnOnce(&mut Faults)) {
        change(&mut self.faults);
        self.apply_faults();
    }

    fn apply_faults(&self) {
        self.publish();
        for node in &self.nodes {
            let Some(running) = &node.running else {
                continue;
            };
            let others = self.nodes.iter().filter(|other| other.name != node.name);
            let paths: BTreeMap<SocketAddr, raft_net::Path> = others
                .map(|other| (other.address, self.faults.path(&node.name, &other.name)))
                .collect();
            running.impair(paths);
            running.slow_disk(self.faults.disk_delay(&node.name));
        }
    }

    /// Plans nodes that are to join.
    pub(super) fn new_members(&self, names: &[String]) -> Result<Vec<NewNode>, String> {
        for name in names {
            kvd_api::names::check_name(name).map_err(|why| format!("the name {name} {why}"))?;
            if self.nodes.iter().any(|node| node.name == *name) {
                return Err(format!("there is a node {name} already"));
            }
        }
        files::new_members(names, Ports::Free).map_err(|failure| failure.to_string())
    }

    /// Makes certificates and directories for nodes that are to join. `present` are the present
    /// members.
    pub(super) fn prepare(
        &self,
        members: Vec<NewNode>,
        present: &[MemberAddress],
    ) -> Result<PreparedNodes, String> {
        let joining = members.iter().map(NewNode::member);
        let all: Vec<MemberAddress> = present.iter().cloned().chain(joining).collect();
        let joined = members
            .iter()
            .map(|member| self.files.join_later(member, &all));
        let dirs: Result<Vec<PathBuf>, Failure> = joined.collect();
        let dirs = dirs.map_err(|failure| failure.to_string())?;
        Ok(PreparedNodes { members, dirs })
    }

    /// Starts nodes that have become members.
    pub(super) fn admit(&mut self, prepared: PreparedNodes) -> Result<(), String> {
        let said = |failure: Failure| failure.to_string();
        for dir in &prepared.dirs {
            self.nodes
                .push(DemoNode::start(dir, self.ports, None).map_err(said)?);
        }
        self.remember_nodes().map_err(said)
    }

    /// Removes the directories of nodes that did not become members.
    pub(super) fn take_back(&self, prepared: &PreparedNodes) -> Result<(), String> {
        let mut dirs = prepared.dirs.iter();
        let removed = dirs.try_for_each(|dir| self.files.take_back(dir));
        removed.map_err(|failure| failure.to_string())
    }

    /// Stops a removed member and forgets it. Its directory stays.
    pub(super) fn retire(&mut self, name: &str) -> Result<(), String> {
        let node = self.node_mut(name)?;
        node.paused = None;
        if node.is_running() {
            self.shutdown(name)?;
        }
        self.nodes.retain(|node| node.name != name);
        self.faults.forget(name);
        self.repairs.forget(name);
        self.apply_faults();
        self.remember_nodes().map_err(|failure| failure.to_string())
    }

    fn remember_nodes(&mut self) -> Result<(), Failure> {
        let dirs = self.nodes.iter().map(|node| node.dir.as_path());
        self.files.write_list(dirs)?;
        self.apply_faults();
        self.write_context();
        Ok(())
    }

    /// Stops all nodes cleanly.
    pub(super) fn stop_all(&mut self) -> Result<(), Failure> {
        // Otherwise each leader that hands over while it stops would be reported.
        self.board.reset();
        self.nodes.iter_mut().for_each(|node| node.paused = None);
        let running: Vec<Node> = self
            .nodes
            .iter_mut()
            .filter_map(|node| node.running.take())
            .collect();
        // All at once: otherwise the last two would wait for a quorum that no longer exists.
        running.iter().for_each(Node::shutdown);
        running.into_iter().try_for_each(Node::join)
    }
}

impl PreparedNodes {
    /// The planned nodes.
    pub(super) fn members(&self) -> &[NewNode] {
        &self.members
    }
}

fn unknown(name: &str) -> String {
    format!("no node is called {name}")
}
