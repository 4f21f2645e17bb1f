//! Runs a real etcd, as a peer of kvd in tests.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use super::logs::Home;
use super::node::anonymous_bytes;
use super::{EtcdFiles, Ran, eventually, free_port, http_request, run_command, target_dir};

/// One etcd on loopback. It is killed when this is dropped.
///
/// It has no TLS and does not sync its files, unless it runs [as shipped](RealEtcd::start_as_shipped).
pub struct RealEtcd {
    /// Where it serves clients.
    pub address: SocketAddr,
    name: String,
    peer_port: u16,
    /// Only for measurements, which also need syncs.
    tls: Option<EtcdFiles>,
    flags: Vec<String>,
    child: Option<Child>,
    dir: Home,
}

impl RealEtcd {
    /// The paths of `etcd` and `etcdctl` in `target/tools/bin`, where `.ci/run` installs them.
    #[must_use]
    pub fn programs() -> [String; 2] {
        ["etcd", "etcdctl"].map(|name| program(name).display().to_string())
    }

    /// Starts an empty etcd, and waits until it serves.
    ///
    /// # Panics
    /// It is not [installed](RealEtcd::programs), or does not start.
    #[must_use]
    pub fn start() -> RealEtcd {
        RealEtcd::start_with(&[])
    }

    /// Like [`start`](RealEtcd::start), with more flags.
    ///
    /// # Panics
    /// It is not [installed](RealEtcd::programs), or does not start.
    #[must_use]
    pub fn start_with(flags: &[&str]) -> RealEtcd {
        let mut etcd = RealEtcd::new("etcd", None);
        etcd.flags
            .push(initial_cluster(std::slice::from_ref(&etcd)));
        etcd.flags
            .extend(flags.iter().map(|flag| (*flag).to_owned()));
        etcd.restart();
        etcd
    }

    /// Starts a cluster whose members have these names, and waits until all of them serve.
    ///
    /// # Panics
    /// It is not [installed](RealEtcd::programs), or does not start.
    #[must_use]
    pub fn start_cluster(names: &[&str]) -> Vec<RealEtcd> {
        RealEtcd::start_members(names, None)
    }

    /// Like [`start_cluster`](RealEtcd::start_cluster), for measurements: the members sync their
    /// files, and use mutual TLS with this certificate among themselves and with clients.
    ///
    /// # Panics
    /// It is not [installed](RealEtcd::programs), or does not start.
    #[must_use]
    pub fn start_as_shipped(names: &[&str], tls: &EtcdFiles) -> Vec<RealEtcd> {
        RealEtcd::start_members(names, Some(tls))
    }

    fn start_members(names: &[&str], tls: Option<&EtcdFiles>) -> Vec<RealEtcd> {
        let mut members: Vec<_> = names.iter().map(|name| RealEtcd::new(name, tls)).collect();
        let flag = initial_cluster(&members);
        for member in &mut members {
            member.flags.push(flag.clone());
            if tls.is_none() && names.len() > 1 {
                // The leader must outlast the delays of a busy machine.
                member.flags.push("--election-timeout=3000".to_owned());
            }
            member.spawn();
        }
        members.iter_mut().for_each(RealEtcd::wait_serving);
        members
    }

    /// Kills it if it runs, starts it with the same data and ports, and waits until it serves.
    ///
    /// # Panics
    /// It does not start.
    pub fn restart(&mut self) {
        self.kill();
        self.spawn();
        self.wait_serving();
    }

    /// Kills it if it runs.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // It may have ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Its address for clients, as a URL.
    #[must_use]
    pub fn url(&self) -> String {
        self.url_of(self.address.port())
    }

    /// The memory of its process that is not backed by files, in bytes.
    ///
    /// # Panics
    /// It does not run.
    #[must_use]
    pub fn memory_bytes(&self) -> u64 {
        anonymous_bytes(self.pid())
    }

    /// The id of its process.
    ///
    /// # Panics
    /// It does not run.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("it runs").id()
    }

    /// Runs `etcdctl` against it.
    #[must_use]
    pub fn etcdctl(&self, words: &[&str]) -> Ran {
        let mut command = etcdctl_command(&self.url(), words);
        if let Some(EtcdFiles { ca, cert, key }) = &self.tls {
            command.envs([
                ("ETCDCTL_CACERT", ca),
                ("ETCDCTL_CERT", cert),
                ("ETCDCTL_KEY", key),
            ]);
        }
        run_command(command, b"")
    }

    fn new(name: &str, tls: Option<&EtcdFiles>) -> RealEtcd {
        RealEtcd {
            address: (Ipv4Addr::LOCALHOST, free_port()).into(),
            name: name.to_owned(),
            peer_port: free_port(),
            tls: tls.cloned(),
            flags: Vec::new(),
            child: None,
            dir: Home::new(),
        }
    }

    fn spawn(&mut self) {
        let log = File::create(self.log_file()).expect("a file for the log");
        let child = self.command().stdin(Stdio::null()).stderr(log).spawn();
        self.child = Some(child.expect("etcd starts"));
    }

    fn wait_serving(&mut self) {
        eventually("etcd to serve", || {
            let child = self.child.as_mut().expect("etcd was started");
            assert_eq!(child.try_wait().expect("our child"), None, "etcd has ended");
            self.serves()
        });
    }

    fn serves(&self) -> bool {
        if self.tls.is_some() {
            return self.etcdctl(&["endpoint", "health"]).code == 0;
        }
        let health = http_request(self.address, "GET", "/health", &[], b"");
        health.is_ok_and(|answer| answer.code == 200)
    }

    fn url_of(&self, port: u16) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        format!("{scheme}://{}:{port}", self.address.ip())
    }

    fn command(&self) -> Command {
        let (clients, peers) = (self.url(), self.url_of(self.peer_port));
        let mut command = Command::new(program("etcd"));
        command
            .env_clear()
            .current_dir(self.dir.path())
            .arg("--log-level=error")
            .arg(format!("--listen-client-urls={clients}"))
            .arg(format!("--advertise-client-urls={clients}"))
            .arg(format!("--listen-peer-urls={peers}"))
            .arg(format!("--initial-advertise-peer-urls={peers}"))
            .arg(format!("--name={}", self.name));
        match &self.tls {
            Some(files) => command
                .args(tls_flags(files, ""))
                .args(tls_flags(files, "peer-")),
            None => command.arg("--unsafe-no-fsync"),
        };
        command.args(&self.flags);
        command
    }

    fn log_file(&self) -> PathBuf {
        self.dir.path().join("etcd.log")
    }
}

impl Drop for RealEtcd {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.log_file()).unwrap_or_default();
            println!("--- the log of etcd at {}\n{log}", self.address);
        }
    }
}

/// A command line of `etcdctl` for these endpoints, which commas separate. It inherits no variables.
#[must_use]
pub fn etcdctl_command(endpoints: &str, words: &[&str]) -> Command {
    let mut command = Command::new(program("etcdctl"));
    command
        .env_clear()
        .arg(format!("--endpoints={endpoints}"))
        // The defaults of 2 s and 5 s are too short for a busy machine.
        .args(["--dial-timeout=60s", "--command-timeout=60s"])
        .args(words);
    command
}

/// `side` is empty for the listener of clients.
fn tls_flags(files: &EtcdFiles, side: &str) -> [String; 4] {
    [
        format!("--{side}cert-file={}", files.cert.display()),
        format!("--{side}key-file={}", files.key.display()),
        format!("--{side}trusted-ca-file={}", files.ca.display()),
        format!("--{side}client-cert-auth"),
    ]
}

fn initial_cluster(members: &[RealEtcd]) -> String {
    let members = members
        .iter()
        .map(|it| format!("{}={}", it.name, it.url_of(it.peer_port)));
    format!(
        "--initial-cluster={}",
        members.collect::<Vec<_>>().join(",")
    )
}

fn program(name: &str) -> PathBuf {
    target_dir().join("tools/bin").join(name)
}
