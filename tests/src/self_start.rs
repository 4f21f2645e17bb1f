//! Real nodes that start without bundles, from their environment.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

use kvd::client::ClientOptions;
use raft_net::Credentials;

use crate::logs::Home;
use crate::{Background, Binaries, PATIENCE, Ran, binaries, eventually, free_port, run_command};

/// Five places for nodes, numbered from 1. The first three are listed.
pub struct SelfStarted {
    /// The running nodes. To remove one kills it.
    pub nodes: BTreeMap<usize, Background>,
    /// Variables that all later commands get.
    pub settings: BTreeMap<&'static str, String>,
    /// The programs that all later commands run.
    pub programs: Binaries,
    ports: [u16; 5],
    dir: Home,
}

#[expect(clippy::missing_panics_doc, reason = "each step fails its test")]
impl SelfStarted {
    /// Makes a secret, and starts nothing.
    #[must_use]
    pub fn with_secret() -> SelfStarted {
        let mut all = SelfStarted {
            nodes: BTreeMap::new(),
            settings: [
                ("KVD_CLUSTER_SECRET_FILE", "secret"),
                ("KVD_HTTP_LISTEN", ""),
                ("KVD_LOG_SEGMENT_BYTES", "8MiB"),
            ]
            .map(|(name, value)| (name, value.into()))
            .into(),
            programs: binaries().clone(),
            ports: [(); 5].map(|()| free_port()),
            dir: Home::new(),
        };
        let members = [1, 2, 3].map(|it| format!("n{it}={}", all.address(it)));
        all.settings
            .insert("KVD_CLUSTER_MEMBERS", members.join(","));
        all.run(1, "kvd secret secret").ok();
        all
    }

    /// The same, with only the first place listed.
    #[must_use]
    pub fn alone() -> SelfStarted {
        let mut all = SelfStarted::with_secret();
        let members = format!("n1={}", all.address(1));
        all.settings.insert("KVD_CLUSTER_MEMBERS", members);
        all
    }

    /// The address of a node.
    #[must_use]
    pub fn address(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.ports[node - 1])
    }

    /// A file in the working directory of all commands.
    #[must_use]
    pub fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn shell(&self, node: usize, line: &str) -> Command {
        let mut command = Command::new("sh");
        let programs = self.programs.kvd.with_file_name("");
        command
            .args(["-ec", &format!("umask 077; {line}")])
            .current_dir(self.dir.path())
            .env_clear()
            .env(
                "PATH",
                format!(
                    "{}:{}",
                    programs.display(),
                    std::env::var("PATH").unwrap_or_default()
                ),
            )
            .env("KVCTL_TIMEOUT", "30s")
            .envs(["KVD_CONFIG", "KVD_NODE_NAME"].map(|it| (it, format!("n{node}"))))
            .envs(["KVD_NODE_LISTEN", "KVD_NODE_ADVERTISE"].map(|it| (it, self.address(node))))
            .envs(&self.settings);
        command
    }

    /// Runs a line of the shell with the variables of a node.
    #[must_use]
    pub fn run(&self, node: usize, line: &str) -> Ran {
        run_command(self.shell(node, line), b"")
    }

    /// As [`SelfStarted::run`], without waiting for its end.
    #[must_use]
    pub fn spawn(&self, node: usize, line: &str) -> Background {
        Background::logging_to(self.shell(node, line), &self.file(&format!("n{node}.log")))
    }

    /// Starts nodes.
    pub fn start(&mut self, nodes: &[usize]) {
        for &node in nodes {
            self.nodes.insert(node, self.spawn(node, "exec kvd run"));
        }
    }

    /// Kills nodes, and deletes their directories.
    pub fn wipe(&mut self, nodes: &[usize]) {
        for node in nodes {
            self.nodes.remove(node);
            std::fs::remove_dir_all(self.file(&format!("n{node}"))).expect("the node has run");
        }
    }

    /// Waits until all running nodes serve, and they are the voters.
    pub fn wait_whole(&self) {
        for &node in self.nodes.keys() {
            eventually(&format!("n{node} to vote"), || {
                let listed = self
                    .run(
                        node,
                        "kvctl ls nothing --timeout 2s || [ $? = 1 ]; kvctl member list --timeout 2s",
                    )
                    .text();
                listed.matches("voter").count() == self.nodes.len()
            });
        }
    }

    /// Options for a client with these files: CA, certificate and key.
    #[must_use]
    pub fn options(&self, files: [&str; 3]) -> ClientOptions {
        let [ca, cert, key] = files.map(|name| self.file(name));
        ClientOptions {
            endpoints: [1, 2, 3].map(|node| self.address(node)).into(),
            credentials: Some(Credentials::load_files(&ca, &cert, &key).expect("the files fit")),
            timeout: PATIENCE,
            ..ClientOptions::default()
        }
    }
}
