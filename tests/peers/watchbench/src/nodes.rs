//! The processes of a cluster.

use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result};

/// The address of a node for clients.
pub fn address(node: usize) -> String {
    format!("127.0.0.1:{}", 23001 + node)
}

/// The second address of a node: for peers in etcd, for HTTP in kvd.
pub fn second_address(node: usize) -> String {
    address(node + 10)
}

/// Running nodes, which are killed when this is dropped.
#[derive(Default)]
pub struct Nodes {
    children: Vec<Child>,
    pub leader: usize,
}

impl Nodes {
    pub fn spawn(&mut self, command: &mut Command) -> Result<()> {
        let child = command.stderr(Stdio::null()).spawn();
        self.children
            .push(child.with_context(|| format!("{command:?}"))?);
        Ok(())
    }

    /// Resident memory of the leader without mapped files, which the system can take back.
    pub fn leader_mib(&self) -> Result<u64> {
        let pid = self.children[self.leader].id();
        let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("RssAnon:"));
        let kib = line.context("no RssAnon")?.trim_end_matches("kB").trim();
        Ok(kib.parse::<u64>()? / 1024)
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for child in &mut self.children {
            // This fails only if the node has ended by itself.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
