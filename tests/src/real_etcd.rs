//! Runs a real etcd, as a peer of kvd in tests.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;
use test_tier::{Missing, need_programs};

use super::{Ran, eventually, free_port, http_request, run_command, scratch_root, target_dir};

/// One etcd 3.5.1 on loopback, which does not sync its files. It is killed when this is dropped.
pub struct RealEtcd {
    /// Where it serves clients, without TLS.
    pub address: SocketAddr,
    name: String,
    peer_url: String,
    flags: Vec<String>,
    child: Option<Child>,
    dir: TempDir,
}

impl RealEtcd {
    /// Checks that `etcd` and `etcdctl` are in `target/tools/bin`, where `.ci/run` installs them.
    ///
    /// # Errors
    /// One of them is not there.
    pub fn installed() -> Result<(), Missing> {
        let (etcd, etcdctl) = (program("etcd"), program("etcdctl"));
        need_programs(&[&etcd.to_string_lossy(), &etcdctl.to_string_lossy()])
    }

    /// Starts an empty etcd, and waits until it serves.
    ///
    /// # Panics
    /// It is not [installed](RealEtcd::installed), or does not start.
    #[must_use]
    pub fn start() -> RealEtcd {
        RealEtcd::start_with(&[])
    }

    /// Like [`start`](RealEtcd::start), with more flags.
    ///
    /// # Panics
    /// It is not [installed](RealEtcd::installed), or does not start.
    #[must_use]
    pub fn start_with(flags: &[&str]) -> RealEtcd {
        let mut etcd = RealEtcd::new("etcd");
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
    /// It is not [installed](RealEtcd::installed), or does not start.
    #[must_use]
    pub fn start_cluster(names: &[&str]) -> Vec<RealEtcd> {
        let mut members = Vec::from_iter(names.iter().copied().map(RealEtcd::new));
        let flag = initial_cluster(&members);
        for member in &mut members {
            member.flags.push(flag.clone());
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
        format!("http://{}", self.address)
    }

    /// Runs `etcdctl` against it.
    #[must_use]
    pub fn etcdctl(&self, words: &[&str]) -> Ran {
        run_command(etcdctl_command(&self.url(), words), b"")
    }

    fn new(name: &str) -> RealEtcd {
        RealEtcd {
            address: (Ipv4Addr::LOCALHOST, free_port()).into(),
            name: name.to_owned(),
            peer_url: format!("http://127.0.0.1:{}", free_port()),
            flags: Vec::new(),
            child: None,
            dir: tempfile::tempdir_in(scratch_root()).expect("a temporary directory"),
        }
    }

    fn spawn(&mut self) {
        let log = File::create(self.log_file()).expect("a file for the log");
        let child = self.command().stdin(Stdio::null()).stderr(log).spawn();
        self.child = Some(child.expect("etcd starts"));
    }

    fn wait_serving(&mut self) {
        let child = self.child.as_mut().expect("etcd was started");
        eventually("etcd to serve", || {
            assert_eq!(child.try_wait().expect("our child"), None, "etcd has ended");
            let health = http_request(self.address, "GET", "/health", &[], b"");
            health.is_ok_and(|answer| answer.code == 200)
        });
    }

    fn command(&self) -> Command {
        let (clients, peers) = (self.url(), &self.peer_url);
        let mut command = Command::new(program("etcd"));
        command
            .env_clear()
            .current_dir(self.dir.path())
            .args(["--unsafe-no-fsync", "--log-level=error"])
            .arg(format!("--listen-client-urls={clients}"))
            .arg(format!("--advertise-client-urls={clients}"))
            .arg(format!("--listen-peer-urls={peers}"))
            .arg(format!("--initial-advertise-peer-urls={peers}"))
            .arg(format!("--name={}", self.name))
            .args(&self.flags);
        command
    }

    fn log_file(&self) -> PathBuf {
        self.dir.path().join("log")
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

fn initial_cluster(members: &[RealEtcd]) -> String {
    let members = members
        .iter()
        .map(|it| format!("{}={}", it.name, it.peer_url));
    format!("--initial-cluster={}", Vec::from_iter(members).join(","))
}

fn program(name: &str) -> PathBuf {
    target_dir().join("tools/bin").join(name)
}
