//! Starts, stops and inspects one `kvd run` process.

use std::fs::OpenOptions;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::http::{HttpAnswer, http_request};
use super::ports::free_port;
use super::wait::{PATIENCE, eventually, wait_for};

/// Number of lines of a node's log that a failed test prints.
const SHOWN_LINES: usize = 60;
/// Number of starts of a refused node: service managers restart it, and it must be refused every
/// time.
const REFUSED_STARTS: usize = 5;

/// A node: its directory, its addresses, and its process while it runs. Dropping it kills the
/// process.
#[derive(Debug)]
pub struct NodeProcess {
    /// Its name.
    pub name: String,
    /// The directory with all its files.
    pub dir: PathBuf,
    /// Its address for peers and clients.
    pub address: SocketAddr,
    /// Its HTTP endpoint.
    pub http: SocketAddr,
    /// The `kvd` program that it runs. Another one is an upgrade, which takes effect at the next
    /// start.
    pub program: PathBuf,
    etcd: OnceLock<SocketAddr>,
    variables: Vec<(&'static str, PathBuf)>,
    child: Option<Child>,
}

impl NodeProcess {
    /// A node that is not started.
    #[must_use]
    pub fn new(
        name: String,
        dir: PathBuf,
        address: SocketAddr,
        http: SocketAddr,
        program: PathBuf,
    ) -> NodeProcess {
        NodeProcess {
            name,
            dir,
            address,
            http,
            program,
            etcd: OnceLock::new(),
            variables: Vec::new(),
            child: None,
        }
    }

    /// The address for its listener of the etcd API. It is chosen at the first call.
    #[must_use]
    pub fn etcd(&self) -> SocketAddr {
        *self
            .etcd
            .get_or_init(|| ([127, 0, 0, 1], free_port()).into())
    }

    /// The configuration file.
    #[must_use]
    pub fn config_file(&self) -> PathBuf {
        self.dir.join("kvd.toml")
    }

    /// The data directory.
    #[must_use]
    pub fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// The directory of the write-ahead log.
    #[must_use]
    pub fn log_dir(&self) -> PathBuf {
        self.data_dir().join("log")
    }

    /// The file with its certificate.
    #[must_use]
    pub fn certificate_file(&self) -> PathBuf {
        self.dir.join("tls/node.pem")
    }

    /// Changes settings in the configuration file. Each is a section, a key and a TOML value.
    ///
    /// # Panics
    /// The file cannot be read or written.
    pub fn configure(&self, settings: &[(&str, &str, toml::Value)]) {
        let file = self.config_file();
        let text = std::fs::read_to_string(&file).expect("a joined node has a configuration");
        let mut document: toml::Table = text.parse().expect("join writes TOML");
        for (section, key, value) in settings {
            let table = document
                .entry(*section)
                .or_insert_with(|| toml::Table::new().into());
            let table = table.as_table_mut().expect("a section is a table");
            table.insert((*key).to_owned(), value.clone());
        }
        let text = toml::to_string(&document).expect("what was read can be written");
        std::fs::write(&file, text).expect("the configuration can be written");
    }

    /// Sets an environment variable for the following starts.
    pub fn set_variable(&mut self, name: &'static str, value: PathBuf) {
        self.variables.push((name, value));
    }

    /// Starts the process, without waiting until it serves.
    ///
    /// # Panics
    /// The node is running.
    pub fn start(&mut self) {
        self.start_with(&[]);
    }

    /// Starts the process with additional flags.
    ///
    /// # Panics
    /// The node is running.
    pub fn start_with(&mut self, flags: &[&str]) {
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.stderr_file())
            .expect("the test owns the directory");
        self.start_logging_to(log, flags);
    }

    /// Starts the process with its log redirected, so that a failed test does not print it.
    ///
    /// # Panics
    /// The node is running.
    pub fn start_logging_to(&mut self, log: impl Into<Stdio>, flags: &[&str]) {
        assert!(self.child.is_none(), "{} runs already", self.name);
        let child = Command::new(&self.program)
            .args(["run", "--config"])
            .arg(self.config_file())
            .args(flags)
            .env_clear()
            .envs(std::env::var_os("KVD_TEST_LOG").map(|filter| ("KVD_LOG", filter)))
            .envs(std::env::vars_os().filter(|(name, _)| name == "RUST_BACKTRACE"))
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("kvd starts");
        self.child = Some(child);
    }

    /// Whether it was started, and its end was not awaited yet.
    #[must_use]
    pub fn is_started(&self) -> bool {
        self.child.is_some()
    }

    /// The process id, while it runs.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Kills the process with SIGKILL and waits for its end.
    ///
    /// # Panics
    /// The node is not running.
    pub fn kill(&mut self) {
        let mut child = self.child.take().expect("the node runs");
        child.kill().expect("a child can be killed");
        child.wait().expect("a child can be waited for");
    }

    /// Sends SIGTERM; see [`wait_exit`](NodeProcess::wait_exit).
    pub fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Sends SIGTERM and waits for exit code 0.
    ///
    /// # Panics
    /// The process ends with another code, or not in time.
    pub fn stop(&mut self) {
        self.terminate();
        let status = self.wait_exit(PATIENCE);
        assert!(
            status.success(),
            "{} after SIGTERM: {status}: {}",
            self.name,
            self.log_tail()
        );
    }

    /// Pauses the process with SIGSTOP.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
        // The other threads go on until one of them has got a processor and taken the signal.
        let file = format!("/proc/{}/stat", self.pid().expect("it runs"));
        let runs = || {
            std::fs::read_to_string(&file).is_ok_and(|it| {
                [") R ", ") S ", ") D "]
                    .iter()
                    .any(|state| it.contains(state))
            })
        };
        eventually("the node to pause", || !runs());
    }

    /// Sends SIGHUP, so that the node reloads its configuration and its certificates.
    pub fn hang_up(&self) {
        self.signal(Signal::HUP);
    }

    /// Continues a paused process with SIGCONT.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        let child = self.child.as_ref().expect("the node runs");
        kill_process(Pid::from_child(child), signal).expect("a child can be signalled");
    }

    /// Waits until the process ends by itself.
    ///
    /// # Panics
    /// It does not end in time.
    pub fn wait_exit(&mut self, patience: Duration) -> ExitStatus {
        let name = self.name.clone();
        let child = self.child.as_mut().expect("the node was started");
        let what = format!("the end of {name}");
        let status = wait_for(&what, patience, || {
            child.try_wait().expect("a child can be polled")
        });
        self.child = None;
        status
    }

    /// Starts the node several times, and checks that it exits with the same code each time.
    /// Returns the code and the last line of its log.
    ///
    /// # Panics
    /// The process does not end, is ended by a signal, or ends with different codes.
    pub fn start_refused(&mut self, flags: &[&str]) -> (i32, String) {
        let mut refused = self.start_refused_once(flags);
        for _ in 1..REFUSED_STARTS {
            let next = self.start_refused_once(flags);
            assert_eq!(next.0, refused.0, "{} after {}", next.1, refused.1);
            refused = next;
        }
        refused
    }

    fn start_refused_once(&mut self, flags: &[&str]) -> (i32, String) {
        self.start_with(flags);
        let status = self.wait_exit(PATIENCE);
        let code = status
            .code()
            .unwrap_or_else(|| panic!("{} died by {status}: {}", self.name, self.log_tail()));
        (code, self.last_log_line())
    }

    /// Checks that the process is running.
    ///
    /// # Panics
    /// The process has ended.
    pub fn assert_alive(&mut self) {
        let child = self.child.as_mut().expect("the node was started");
        if let Some(status) = child.try_wait().expect("a child can be polled") {
            panic!("{} ended with {status}: {}", self.name, self.log_tail());
        }
    }

    /// Waits until its HTTP endpoint answers.
    ///
    /// # Panics
    /// It does not.
    pub fn wait_listening(&mut self) {
        let start = Instant::now();
        while self.get("/livez").is_none_or(|answer| answer.code != 200) {
            self.assert_alive();
            assert!(
                start.elapsed() < PATIENCE,
                "{} does not listen: {}",
                self.name,
                self.log_tail()
            );
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Sends a GET request to its HTTP endpoint; `None` if there is no response.
    #[must_use]
    pub fn get(&self, path: &str) -> Option<HttpAnswer> {
        http_request(self.http, "GET", path, &[], b"").ok()
    }

    /// Its whole log since the cluster was created.
    #[must_use]
    pub fn log(&self) -> String {
        std::fs::read(self.stderr_file()).map_or_else(
            |error| format!("no log: {error}"),
            |bytes| String::from_utf8_lossy(&bytes).into_owned(),
        )
    }

    /// Waits until its log contains a text. A thread of its own writes the log, so a line may come
    /// later than the answer that shows its effect.
    ///
    /// # Panics
    /// The text does not appear in time.
    pub fn wait_logged(&self, text: &str) {
        let what = format!("{text:?} in the log of {}", self.name);
        eventually(&what, || self.log().contains(text));
    }

    /// The last line of its log.
    #[must_use]
    pub fn last_log_line(&self) -> String {
        self.log()
            .lines()
            .next_back()
            .unwrap_or_default()
            .to_owned()
    }

    /// The end of its log, for the message of a failed test.
    #[must_use]
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        let from = lines.len().saturating_sub(SHOWN_LINES);
        format!(
            "---- log of {}\n{}\n----",
            self.name,
            lines[from..].join("\n")
        )
    }

    fn stderr_file(&self) -> PathBuf {
        self.dir.with_extension("log")
    }

    /// The memory of its process that is not backed by files, in bytes.
    ///
    /// # Panics
    /// It does not run.
    #[must_use]
    pub fn memory_bytes(&self) -> u64 {
        anonymous_bytes(self.pid().expect("it runs"))
    }

    /// Size of all files in its data directory.
    ///
    /// # Panics
    /// The directory cannot be read.
    #[must_use]
    pub fn data_bytes(&self) -> u64 {
        tree_bytes(&self.data_dir())
    }
}

/// The memory of a running process that is not backed by files.
pub(super) fn anonymous_bytes(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
    let line = status.lines().find_map(|it| it.strip_prefix("RssAnon:"));
    let kib = line.and_then(|it| it.split_whitespace().next()?.parse::<u64>().ok());
    kib.expect("a number") << 10
}

fn tree_bytes(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).expect("a data directory can be read");
    entries
        .map(|entry| {
            let entry = entry.expect("a data directory can be read");
            match entry.metadata() {
                Ok(metadata) if metadata.is_dir() => tree_bytes(&entry.path()),
                Ok(metadata) => metadata.len(),
                // The file was removed meanwhile: a running node discards old segments.
                Err(_) => 0,
            }
        })
        .sum()
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.log_tail());
        }
        if let Some(mut child) = self.child.take() {
            // This fails if the process has ended by itself, which is fine.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
