//! A cluster with each node in a memory control group, and a diary of what happens to it.

use std::cell::RefCell;
use std::fmt::{Debug, Display};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kvd::client::Client;
use kvd_tests::{
    Binaries, Cluster, ClusterBuilder, EtcdAccess, PATIENCE, binaries, client_options, is_running,
    run_command, scratch_root,
};
use rustix::process::{Resource, getrlimit, setrlimit};
use tempfile::TempDir;
use test_tier::{Missing, report_repetition};

use super::gauge::Gauge;
use super::group::Group;
use super::worker::Worker;
use crate::namespaces::with_namespaces;

/// Three founders and a new member.
const NODES_MAX: usize = 4;
const ATTEMPT: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_millis(100);

/// The fields are dropped in this order: a group can be removed only after its node has ended.
pub(super) struct Rig {
    pub(super) cluster: Cluster,
    pub(super) mib: usize,
    pub(super) client: Client,
    worker: Worker,
    gauges: Vec<Arc<Gauge>>,
    began: Instant,
    diary: RefCell<Vec<String>>,
    _launcher: TempDir,
}

/// Runs the current test in a network of its own, or skips it if it cannot make control groups.
pub(super) fn with_groups(test: impl FnOnce()) {
    let missing = |error| Missing::Capability(format!("no memory control groups: {error}"));
    let needs = || Group::create(64).map(drop).map_err(missing);
    with_namespaces(needs, || {
        // With the large packets of loopback, the kernel would take most unread answers.
        let mut packets = Command::new("ip");
        packets.args(["link", "set", "lo", "mtu", "1500"]);
        run_command(packets, b"").ok();
        let mut files = getrlimit(Resource::Nofile);
        files.current = files.maximum;
        setrlimit(Resource::Nofile, files).expect("a soft limit can be raised");
        test();
    });
}

impl Rig {
    pub(super) fn single(mib: usize) -> Rig {
        Rig::start(mib, Cluster::builder().nodes(1))
    }

    pub(super) fn start(mib: usize, builder: ClusterBuilder) -> Rig {
        let gauge = |_| Gauge::new(Group::create(mib).expect("a control group"));
        let gauges: Vec<_> = (0..NODES_MAX).map(gauge).collect();
        let launcher = tempfile::tempdir_in(scratch_root()).expect("a directory");
        let programs = programs_in_groups(launcher.path(), &gauges);
        let cluster = builder.programs(&programs).etcd(EtcdAccess::Plain).build();
        let worker = Worker::start();
        for gauge in &gauges {
            worker.runtime.spawn(gauge.clone().keep_sampling());
        }
        let options = client_options(&cluster, ATTEMPT);
        Rig {
            client: worker.runtime.block_on(async { Client::new(options) }),
            cluster,
            mib,
            worker,
            gauges,
            began: Instant::now(),
            diary: RefCell::default(),
            _launcher: launcher,
        }
    }

    /// Adds a line to the diary, which a failed test prints.
    pub(super) fn note(&self, what: impl Display) {
        let (time, peaks) = (self.began.elapsed().as_secs_f64(), self.peaks_mib());
        let line = format!("{time:6.1} s  {what}; peaks {peaks:?} MiB");
        self.diary.borrow_mut().push(line);
    }

    /// The most anonymous memory that each node has had.
    pub(super) fn peaks_mib(&self) -> Vec<usize> {
        let used = &self.gauges[..self.cluster.nodes.len()];
        used.iter().map(|gauge| gauge.peak_mib()).collect()
    }

    /// A command that runs in the group of the first node, as with `kubectl exec`.
    pub(super) fn beside_node(&self, program: &Path) -> Command {
        let mut command = Command::new("sh");
        command.args(["-ec", r#"echo $$ >"$0"; exec "$@""#]);
        command.arg(self.gauges[0].group.entrance()).arg(program);
        command
    }

    pub(super) fn assert_alive(&self) {
        for (node, gauge) in self.cluster.nodes.iter().zip(&self.gauges) {
            let name = &node.name;
            let has_ended = node.pid().is_some_and(|id| !is_running(&id.to_string()));
            let was_killed = gauge.group.has_killed();
            assert!(!was_killed, "{name} was killed for want of memory");
            assert!(!has_ended, "{name} has ended: {}", node.last_log_line());
        }
    }

    /// Lets time pass, in which no node may end.
    pub(super) fn endure(&self, time: Duration) {
        self.wait(async { tokio::time::sleep(time).await });
    }

    /// Waits for work, during which no node may end.
    pub(super) fn wait<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            let step = async { tokio::time::timeout(PAUSE, &mut work).await };
            match self.worker.runtime.block_on(step) {
                Ok(outcome) => return outcome,
                Err(_) => self.assert_alive(),
            }
        }
    }

    /// Repeats a step that should succeed at once, and reports each repetition with its cause.
    pub(super) fn insist<T, E: Debug>(
        &self,
        what: &str,
        mut attempt: impl FnMut() -> Result<T, E>,
    ) -> T {
        self.until(what, || {
            attempt().inspect_err(|error| report_repetition(&format!("{what}: {error:?}")))
        })
    }

    /// Waits for a condition that takes time. Each GiB of the budget adds to the patience.
    pub(super) fn until<T, E: Debug>(
        &self,
        what: &str,
        mut attempt: impl FnMut() -> Result<T, E>,
    ) -> T {
        let deadline = Instant::now() + PATIENCE.mul_f64(1.0 + self.mib as f64 / 1024.0);
        loop {
            match attempt() {
                Ok(outcome) => return outcome,
                Err(error) => assert!(Instant::now() < deadline, "{what} keeps failing: {error:?}"),
            }
            self.assert_alive();
            std::thread::sleep(PAUSE);
        }
    }

    /// Repeats a command until it succeeds.
    pub(super) fn kvctl(&self, line: &str) {
        self.note(format!("kvctl {line}"));
        // A snapshot takes its time.
        let seconds = 30 + self.mib / 32;
        self.insist(line, || {
            let ran = self
                .cluster
                .kvctl_line(&format!("{line} --timeout {seconds}s"));
            (ran.code == 0).then_some(()).ok_or(ran.stderr)
        });
    }

    pub(super) fn leader(&self) -> usize {
        self.until("the election", || {
            self.cluster.agreed_leader().ok_or("no leader")
        })
    }

    /// Waits until a node answers a request with 200.
    pub(super) fn probe(&self, node: usize, path: &str) {
        let node = &self.cluster.nodes[node];
        self.insist(&format!("{path} of {}", node.name), || {
            match node.get(path) {
                Some(answer) if answer.code == 200 => Ok(()),
                other => Err(other.map(|answer| answer.text())),
            }
        });
    }

    /// Makes each running node write a snapshot, and drop the log before it.
    pub(super) fn discard_logs(&self) {
        let running = self.cluster.nodes.iter().filter(|it| it.is_started());
        let names: Vec<&str> = running.map(|node| &*node.name).collect();
        self.kvctl(&format!("node discard-log {}", names.join(" ")));
    }

    pub(super) fn crash(&mut self, node: usize) {
        self.assert_alive();
        self.note(format!("SIGKILL for {}", self.cluster.nodes[node].name));
        self.cluster.nodes[node].kill();
    }

    pub(super) fn stop(&mut self, node: usize) {
        self.assert_alive();
        self.note(format!("SIGTERM for {}", self.cluster.nodes[node].name));
        self.cluster.nodes[node].stop();
    }

    /// Starts the stopped nodes, and waits until all are ready.
    pub(super) fn start_stopped(&mut self) {
        self.start_and_wait(None);
    }

    /// As [`Rig::start_stopped`]. Writers wait only for a majority, so they can outrun a busy
    /// follower for as long as they go on. After two snapshots it is enough if that follower has
    /// applied all that was committed when it started. This is reported as a repetition.
    pub(super) fn start_stopped_under_load(&mut self) {
        let committed = self.insist("the commit index", || {
            let views = (0..self.cluster.nodes.len()).filter_map(|node| self.cluster.view(node));
            views.map(|view| view.commit_index).max().ok_or("no answer")
        });
        self.start_and_wait(Some(committed));
    }

    fn start_and_wait(&mut self, least_index: Option<u64>) {
        self.note("the stopped nodes start");
        self.cluster.start_all();
        (0..self.cluster.nodes.len()).for_each(|node| self.wait_ready(node, least_index));
    }

    /// A snapshot advances by one small window per round trip, and in a storm those depend on the
    /// machine. So the patience begins again when more of one has arrived than ever before.
    fn wait_ready(&self, node: usize, least_index: Option<u64>) {
        let has_applied = |index| {
            self.cluster
                .view(node)
                .is_some_and(|view| view.last_applied >= index)
        };
        let node = &self.cluster.nodes[node];
        let installed = || node.log().matches("installed snapshot").count();
        let installed_before = installed();
        let mut most_bytes = 0;
        let mut attempt = || {
            let answer = node.get("/readyz");
            let files = std::fs::read_dir(node.data_dir().join("snapshots"))
                .into_iter()
                .flatten()
                .flatten();
            let bytes: u64 = files.flat_map(|it| it.metadata()).map(|it| it.len()).sum();
            match answer {
                Some(answer) if answer.code == 200 => Ok(true),
                _ if installed() >= installed_before + 2
                    && least_index.is_some_and(has_applied) =>
                {
                    report_repetition(&format!(
                        "snapshots, because the writers outrun {}",
                        node.name
                    ));
                    Ok(true)
                }
                _ if bytes > most_bytes => {
                    most_bytes = bytes;
                    Ok(false)
                }
                other => Err((bytes, other.map(|answer| answer.text()))),
            }
        };
        while !self.until(&format!("/readyz of {}", node.name), &mut attempt) {}
    }

    /// Waits until all nodes are ready, without any exception.
    pub(super) fn wait_all_ready(&self) {
        (0..self.cluster.nodes.len()).for_each(|node| self.wait_ready(node, None));
    }

    pub(super) fn restart_all(&mut self) {
        (0..self.cluster.nodes.len()).for_each(|node| self.crash(node));
        self.start_stopped();
        self.wait_caught_up();
    }

    /// Waits until all nodes have applied what the leader has now.
    pub(super) fn wait_caught_up(&self) {
        let view = |node| self.cluster.view(node);
        let leader = self.insist("the status", || view(self.leader()).ok_or("no answer"));
        for node in 0..self.cluster.nodes.len() {
            self.until("catching up", || match view(node) {
                Some(view) if view.last_applied >= leader.last_index => Ok(()),
                other => Err(format!("{other:?}")),
            });
        }
        self.assert_alive();
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        if std::thread::panicking() || std::env::var_os("KVD_STORM_DIARY").is_some() {
            let killed = self.gauges.iter().filter(|it| it.group.has_killed());
            self.note(format!("the end; the kernel has killed {}", killed.count()));
            eprintln!("---- diary\n{}", self.diary.borrow().join("\n"));
        }
    }
}

/// Puts a script before `kvd`, so that a node is in its group before it reads its limit.
fn programs_in_groups(dir: &Path, gauges: &[Arc<Gauge>]) -> Binaries {
    let mut script = "#!/bin/sh -e\ncase \"$*\" in\n".to_owned();
    for (number, gauge) in (1..).zip(gauges) {
        let enter = format!("echo $$ >'{}'", gauge.group.entrance().display());
        script += &format!("run*/n{number}/kvd.toml*) {enter} ;;\n");
    }
    script += &format!("esac\nexec '{}' \"$@\"\n", binaries().kvd.display());
    let (kvd, kvctl) = (dir.join("kvd"), binaries().kvctl.clone());
    kvd_client::durable_file::replace(&kvd, script.as_bytes(), 0o755).expect("the test's own file");
    Binaries { kvd, kvctl }
}
