//! Creates, changes and queries a cluster of `kvd` processes.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use kvd_client::durable_file;
use raft_net::ClusterId;
use raft_net::pki::{Authority, Validity, read_certificate};

use super::binaries::{Binaries, binaries};
use super::etcd::EtcdAccess;
use super::kvctl::{Ran, reaching, run};
use super::logs::Home;
use super::node::NodeProcess;
use super::ports::free_port;
use super::status::{ClusterStatus, NodeView};
use super::wait::{PATIENCE, eventually, wait_for};

/// Options for a new cluster.
#[derive(Clone, Debug)]
pub struct ClusterBuilder {
    nodes: usize,
    settings: Vec<(&'static str, &'static str, toml::Value)>,
    etcd: Option<EtcdAccess>,
    started: bool,
    programs: Option<Binaries>,
    backup: Option<PathBuf>,
    places: Vec<(String, SocketAddr)>,
}

impl Default for ClusterBuilder {
    fn default() -> ClusterBuilder {
        // On a machine that is busy with other tests, processes are delayed by more than the
        // default timeouts allow. And segments of 64 MiB, which every node reserves in advance,
        // would take most of the space.
        let settings = vec![
            ("raft", "heartbeat", "100ms".into()),
            ("raft", "election_timeout", "1s".into()),
            ("log", "segment_bytes", "4MiB".into()),
        ];
        ClusterBuilder {
            nodes: 3,
            settings,
            etcd: None,
            started: true,
            programs: None,
            backup: None,
            places: Vec::new(),
        }
    }
}

impl ClusterBuilder {
    /// Sets the number of nodes, instead of three.
    #[must_use]
    pub fn nodes(mut self, nodes: usize) -> ClusterBuilder {
        self.nodes = nodes;
        self
    }

    /// Uses the default settings of the product, for measurements.
    #[must_use]
    pub fn as_shipped(mut self) -> ClusterBuilder {
        self.settings.clear();
        self
    }

    /// For tests in which the leader must change only when they say so. The election timeout is
    /// longer than the delays of a busy machine, and so each election takes seconds.
    #[must_use]
    pub fn steady(self) -> ClusterBuilder {
        self.set("raft", "election_timeout", "3s")
    }

    /// Adds a setting to the configuration of every node.
    #[must_use]
    pub fn set(
        mut self,
        section: &'static str,
        key: &'static str,
        value: impl Into<toml::Value>,
    ) -> ClusterBuilder {
        self.settings.push((section, key, value.into()));
        self
    }

    /// Gives every node a listener of the etcd API on loopback.
    #[must_use]
    pub fn etcd(mut self, access: EtcdAccess) -> ClusterBuilder {
        self.etcd = Some(access);
        self
    }

    /// Sets the addresses of the nodes, instead of free ports on loopback. The first one of each
    /// node is for `kvctl init` and may be a name, the second one is for the test.
    #[must_use]
    pub fn at(mut self, places: Vec<(String, SocketAddr)>) -> ClusterBuilder {
        self.places = places;
        self
    }

    /// Lets the nodes join, but does not start them.
    #[must_use]
    pub fn not_started(mut self) -> ClusterBuilder {
        self.started = false;
        self
    }

    /// Uses these programs instead of those under test.
    #[must_use]
    pub fn programs(mut self, programs: &Binaries) -> ClusterBuilder {
        self.programs = Some(programs.clone());
        self
    }

    /// Creates the cluster from this backup with `kvd restore`.
    #[must_use]
    pub fn restored_from(mut self, backup: &Path) -> ClusterBuilder {
        self.backup = Some(backup.to_owned());
        self
    }

    /// Creates the cluster and waits until all nodes have applied the first entry of a leader.
    ///
    /// # Panics
    /// A step fails.
    #[must_use]
    pub fn build(self) -> Cluster {
        let mut cluster = Cluster {
            nodes: Vec::new(),
            id: ClusterId(0),
            programs: self.programs.unwrap_or_else(|| binaries().clone()),
            etcd: self.etcd,
            settings: self.settings,
            home: Home::new(),
        };
        cluster.init(self.nodes, self.backup.as_deref(), &self.places);
        for node in &cluster.nodes {
            cluster.join(node).ok();
            cluster.configure(node);
        }
        if self.started {
            cluster.start_all();
            cluster.leader();
            cluster.wait_converged();
        }
        cluster
    }
}

/// A cluster of `kvd` processes in a directory that is removed at the end.
#[derive(Debug)]
pub struct Cluster {
    /// The nodes, n1 first. They are declared before the directory, so that they are dropped before
    /// it.
    pub nodes: Vec<NodeProcess>,
    /// The cluster's id.
    pub id: ClusterId,
    /// The programs for commands and for new nodes.
    pub programs: Binaries,
    pub(super) etcd: Option<EtcdAccess>,
    settings: Vec<(&'static str, &'static str, toml::Value)>,
    home: Home,
}

impl Cluster {
    /// Options for a new cluster.
    #[must_use]
    pub fn builder() -> ClusterBuilder {
        ClusterBuilder::default()
    }

    /// Starts a cluster of three nodes.
    #[must_use]
    pub fn start() -> Cluster {
        ClusterBuilder::default().build()
    }

    /// Starts a cluster of three nodes with a [steady](ClusterBuilder::steady) leader.
    #[must_use]
    pub fn steady() -> Cluster {
        ClusterBuilder::default().steady().build()
    }

    /// The directory with all files of the cluster.
    #[must_use]
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// The directory that `kvctl init` created.
    #[must_use]
    pub fn secrets(&self) -> PathBuf {
        self.home().join("secrets")
    }

    /// The text of a file that `kvctl init` created.
    ///
    /// # Panics
    /// There is no such file.
    #[must_use]
    pub fn secret(&self, name: &str) -> String {
        let file = self.secrets().join(name);
        std::fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
    }

    /// The cluster's own certificate authority.
    ///
    /// # Panics
    /// The files of `kvctl init` are invalid.
    #[must_use]
    pub fn authority(&self) -> Authority {
        Authority::from_pem(self.id, &self.secret("ca.pem"), &self.secret("ca.key"))
            .expect("an authority")
    }

    /// Replaces a certificate by one for the same key with another validity.
    ///
    /// # Panics
    /// The file has no certificate of this cluster.
    pub fn set_validity(&self, file: &Path, validity: Validity) {
        let text = std::fs::read_to_string(file).expect("a certificate");
        let present = read_certificate(&text).expect("a certificate");
        let other = self.authority().renew(&present, validity);
        let other = other.expect("the authority signed it before");
        durable_file::replace(file, other.as_bytes(), 0o644).expect("the test owns the file");
    }

    fn init(&mut self, count: usize, backup: Option<&Path>, places: &[(String, SocketAddr)]) {
        let mut members = Vec::new();
        for number in 1..=count {
            let name = format!("n{number}");
            let free = || SocketAddr::from(([127, 0, 0, 1], free_port()));
            let place = places.get(number - 1).cloned();
            let (known_as, address) = place.unwrap_or_else(|| {
                let address = free();
                (address.to_string(), address)
            });
            members.push(format!("{name}={known_as}"));
            self.nodes.push(NodeProcess::new(
                name.clone(),
                self.home().join(name),
                address,
                free(),
                self.programs.kvd.clone(),
            ));
        }
        let mut command = match backup {
            None => self.kvctl_command(&["init", "test"]),
            Some(backup) => {
                let mut restore = self.kvd_command(&["restore"]);
                restore.arg(backup);
                restore
            }
        };
        for member in members {
            if backup.is_some() {
                command.arg("--member");
            }
            command.arg(member);
        }
        for node in &self.nodes {
            let listen = format!("{}={}", node.name, node.http);
            command.args(["--http", &listen]);
        }
        command.arg("--dir").arg(self.secrets());
        run(command, b"").ok();
        let certificate = self.secret("admin.pem");
        let credentials = raft_net::Credentials::from_pem(
            self.secret("ca.pem").as_bytes(),
            certificate.as_bytes(),
            self.secret("admin.key").as_bytes(),
        );
        self.id = credentials
            .expect("init makes an administrator's certificate")
            .identity()
            .cluster();
    }

    /// Adds a node with `kvctl member WORDS... NAME=ADDR --bundle`, lets it join and starts it. It
    /// becomes the last one in `nodes`.
    ///
    /// # Panics
    /// A step fails.
    pub fn add_node(&mut self, name: &str, words: &[&str]) {
        self.add_nodes(&[name], words);
    }

    /// As [`add_node`](Cluster::add_node), for several nodes in one command.
    ///
    /// # Panics
    /// A step fails.
    pub fn add_nodes(&mut self, names: &[&str], words: &[&str]) {
        let at = || SocketAddr::from(([127, 0, 0, 1], free_port()));
        let new = |name: &&str| {
            let (dir, program) = (self.home().join(name), self.programs.kvd.clone());
            NodeProcess::new((*name).to_owned(), dir, at(), at(), program)
        };
        let nodes: Vec<NodeProcess> = names.iter().map(new).collect();
        let mut line = vec!["member".to_owned()];
        line.extend(words.iter().map(|word| (*word).to_owned()));
        line.extend(nodes.iter().map(|it| format!("{}={}", it.name, it.address)));
        for node in &nodes {
            let bundle = self.secrets().join(format!("{}.kvd", node.name));
            let listen = format!("{}={}", node.name, node.http);
            line.extend(["--bundle".to_owned(), bundle.display().to_string()]);
            line.extend(["--http".to_owned(), listen]);
        }
        let line: Vec<&str> = line.iter().map(String::as_str).collect();
        // Not with the context, which only has the addresses of the first nodes.
        let ask = || self.kvctl_at(self.nodes.len() - 1, &line);
        // A crowded node may close the connection.
        reaching(ask).ok();
        for mut node in nodes {
            self.join(&node).ok();
            self.configure(&node);
            node.start();
            self.nodes.push(node);
        }
    }

    /// Runs `kvd join` with this node's bundle.
    #[must_use]
    pub fn join(&self, node: &NodeProcess) -> Ran {
        let bundle = self.secrets().join(format!("{}.kvd", node.name));
        let bundle = bundle.display().to_string();
        let dir = node.dir.display().to_string();
        self.run_kvd(&node.program, &["join", &bundle, "--dir", &dir])
    }

    /// Deletes the data of a stopped node, and lets it join again with its old bundle.
    ///
    /// # Panics
    /// A step fails.
    pub fn join_again(&self, node: usize) {
        let node = &self.nodes[node];
        std::fs::remove_dir_all(&node.dir).expect("the test owns the directory");
        self.join(node).ok();
        self.configure(node);
    }

    fn configure(&self, node: &NodeProcess) {
        if let Some(access) = self.etcd {
            access.configure(node);
        }
        node.configure(&self.settings);
    }

    /// Lists a member at a port that is silent until it is dropped, and then closed. Its peers keep
    /// their links.
    ///
    /// # Panics
    /// A step fails.
    #[must_use]
    pub fn hide(&self, name: &str) -> std::net::UdpSocket {
        let number = free_port();
        let port = std::net::UdpSocket::bind(("127.0.0.1", number)).expect("a free port");
        // The cluster would correct an IP address.
        let address = format!("localhost:{number}");
        self.kvctl_line(&format!("member update {name}={address}"))
            .ok();
        self.wait_converged();
        port
    }

    /// Starts all stopped nodes.
    pub fn start_all(&mut self) {
        for node in &mut self.nodes {
            if !node.is_started() {
                node.start();
            }
        }
    }

    /// Runs `kvd` with these arguments.
    #[must_use]
    pub fn kvd(&self, words: &[&str]) -> Ran {
        self.run_kvd(&self.programs.kvd, words)
    }

    fn run_kvd(&self, program: &Path, words: &[&str]) -> Ran {
        run(self.command(program, words), b"")
    }

    /// A command for `kvd` with these arguments, to run it in the background.
    #[must_use]
    pub fn kvd_command(&self, words: &[&str]) -> Command {
        self.command(&self.programs.kvd, words)
    }

    /// Runs `kvctl` with these arguments in the cluster's context.
    #[must_use]
    pub fn kvctl(&self, words: &[&str]) -> Ran {
        self.kvctl_with(words, b"")
    }

    /// As [`kvctl`](Cluster::kvctl), with arguments that are separated by spaces.
    #[must_use]
    pub fn kvctl_line(&self, line: &str) -> Ran {
        self.kvctl(&line.split(' ').collect::<Vec<_>>())
    }

    /// Runs `kvctl` with these arguments and this standard input.
    #[must_use]
    pub fn kvctl_with(&self, words: &[&str], stdin: &[u8]) -> Ran {
        run(self.kvctl_command(words), stdin)
    }

    /// Runs `kvctl` with these arguments against one node.
    #[must_use]
    pub fn kvctl_at(&self, node: usize, words: &[&str]) -> Ran {
        let mut command = self.kvctl_command(&[]);
        command.args(self.endpoint_flags(node)).args(words);
        run(command, b"")
    }

    /// A command for `kvctl` as on a server: over the admin socket of a node, and without a context.
    #[must_use]
    pub fn kvctl_on_server(&self, node: usize, words: &[&str]) -> Command {
        let socket = self.nodes[node].dir.join("kvd.sock");
        let mut command = self.kvctl_command(words);
        command.env("KVCTL_ENDPOINTS", format!("unix:{}", socket.display()));
        command.env("KVCTL_CONFIG", self.home().join("none"));
        command
    }

    /// Flags that make `kvctl` connect to one node.
    #[must_use]
    pub fn endpoint_flags(&self, node: usize) -> Vec<String> {
        let secret = |name: &str| self.secrets().join(name).display().to_string();
        let mut flags = vec![
            "--endpoints".to_owned(),
            self.nodes[node].address.to_string(),
        ];
        for (flag, file) in [
            ("--ca", "ca.pem"),
            ("--cert", "admin.pem"),
            ("--key", "admin.key"),
        ] {
            flags.extend([flag.to_owned(), secret(file)]);
        }
        flags
    }

    /// A command for `kvctl` with these arguments, to run it in the background.
    #[must_use]
    pub fn kvctl_command(&self, words: &[&str]) -> Command {
        self.command(&self.programs.kvctl, words)
    }

    fn command(&self, program: &Path, words: &[&str]) -> Command {
        let mut command = Command::new(program);
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("KVCTL_") {
                command.env_remove(name);
            }
        }
        command.args(words).current_dir(self.home());
        command.env("KVCTL_CONFIG", self.home().join("kvctl-config"));
        // Tests must not touch the files of the user who runs them.
        command
            .env("HOME", self.home())
            .env("XDG_CONFIG_HOME", self.home().join("xdg"));
        command
    }

    /// The output of `kvctl status -o json`; `None` if it reaches no node.
    #[must_use]
    pub fn status(&self) -> Option<ClusterStatus> {
        let ran = self.kvctl(&["status", "-o", "json", "--timeout", "2s"]);
        (ran.code == 0).then(|| ClusterStatus::parse(ran.json()))
    }

    /// The status that one node reports at its HTTP endpoint.
    #[must_use]
    pub fn view(&self, node: usize) -> Option<NodeView> {
        let answer = self.nodes[node].get("/status")?;
        (answer.code == 200).then(|| NodeView::parse(&answer.json()))
    }

    /// Waits until all nodes have applied their whole logs, and have the same index and state hash.
    ///
    /// # Panics
    /// They do not agree within a minute, or have different states at the same index.
    pub fn wait_converged(&self) {
        eventually("all nodes to have applied the same", || {
            self.have_converged()
        });
    }

    fn have_converged(&self) -> bool {
        let views: Vec<NodeView> = (0..self.nodes.len())
            .filter_map(|node| self.view(node))
            .collect();
        let Some(first) = views.first() else {
            return false;
        };
        // After a restart, all nodes may have the same outdated commit index.
        let applied = views.iter().all(|view| {
            view.last_applied == first.last_applied && view.last_index == view.last_applied
        });
        if views.len() != self.nodes.len() || !applied {
            return false;
        }
        for view in views
            .iter()
            .filter(|view| view.state_hash.0 == first.state_hash.0)
        {
            assert_eq!(
                view.state_hash, first.state_hash,
                "{} and {} differ",
                view.name, first.name
            );
        }
        true
    }

    /// Waits until this node has applied at least up to an index.
    ///
    /// # Panics
    /// It does not within a minute.
    pub fn wait_applied(&self, node: usize, index: u64) {
        let what = format!("{} to apply entry {index}", self.nodes[node].name);
        wait_for(&what, PATIENCE, || {
            self.view(node).filter(|view| view.last_applied >= index)
        });
    }

    /// Saves a backup, and returns what `kvctl` says about it.
    pub fn save(&self, file: &Path) -> serde_json::Value {
        let file = file.display().to_string();
        self.kvctl(&["backup", "save", &file, "-o", "json"]).json()
    }

    /// All keys of one node, by a local read.
    #[must_use]
    pub fn local_export(&self, node: usize) -> Vec<u8> {
        self.kvctl_at(node, &["export", "--consistency", "local"])
            .expect_code(0)
            .stdout
    }
}
