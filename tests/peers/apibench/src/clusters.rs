//! Starts the nodes of both stores, and connects to their leaders.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};
use kvd_etcd_proto::{Empty, Method, StatusResponse};

/// The numbers of the nodes, from which their ports follow.
pub const KVD: [u16; 3] = [1, 2, 3];
pub const ETCD: [u16; 3] = [4, 5, 6];

/// All nodes. They end when this is dropped.
pub struct Clusters {
    programs: PathBuf,
    dir: PathBuf,
    nodes: Vec<Child>,
}

fn for_clients(node: u16) -> String {
    format!("127.0.0.1:2{node}379")
}

fn for_peers(node: u16) -> String {
    format!("127.0.0.1:2{node}380")
}

impl Clusters {
    pub fn start(programs: &Path, dir: &Path) -> Result<Clusters> {
        let mut clusters = Clusters {
            programs: programs.canonicalize()?,
            dir: dir.canonicalize()?,
            nodes: Vec::new(),
        };
        clusters.start_kvd()?;
        ETCD.into_iter()
            .try_for_each(|node| clusters.start_etcd(node))?;
        Ok(clusters)
    }

    fn start_kvd(&mut self) -> Result<()> {
        let mut init = "kvctl init bench --dir secrets".to_owned();
        for node in KVD {
            init += &format!(
                " n{node}={} --etcd n{node}={}",
                for_peers(node),
                for_clients(node)
            );
        }
        self.run(&init)?;
        for node in KVD {
            self.run(&format!("kvd join secrets/n{node}.kvd --dir n{node}"))?;
            self.spawn(&format!("kvd run n{node}"))?;
        }
        Ok(())
    }

    fn start_etcd(&mut self, node: u16) -> Result<()> {
        let members = ETCD.map(|node| format!("n{node}=https://{}", for_peers(node)));
        let (members, clients, peers) = (members.join(","), for_clients(node), for_peers(node));
        let mut line = format!(
            "etcd --name=n{node} --data-dir=n{node} --initial-cluster={members} --log-level=error \
             --listen-client-urls=https://{clients} --advertise-client-urls=https://{clients} \
             --listen-peer-urls=https://{peers} --initial-advertise-peer-urls=https://{peers}"
        );
        for side in ["", "peer-"] {
            line += &format!(
                " --{side}cert-file=n1/tls/node.pem --{side}key-file=n1/tls/node.key \
                 --{side}trusted-ca-file=secrets/ca.pem --{side}client-cert-auth"
            );
        }
        self.spawn(&line)
    }

    fn command(&self, line: &str) -> Result<Command> {
        let mut words = line.split_whitespace();
        let mut command = Command::new(self.programs.join(words.next().context("a program")?));
        command.args(words).current_dir(&self.dir);
        command
            .env("HOME", &self.dir)
            .env("XDG_CONFIG_HOME", &self.dir);
        Ok(command)
    }

    fn run(&self, line: &str) -> Result<()> {
        let ran = self.command(line)?.output().context(line.to_owned())?;
        ensure!(
            ran.status.success(),
            "{line}: {}",
            String::from_utf8_lossy(&ran.stderr)
        );
        Ok(())
    }

    fn spawn(&mut self, line: &str) -> Result<()> {
        let log = File::create(self.dir.join(format!("{}.log", self.nodes.len())))?;
        let node = self.command(line)?.stderr(log).spawn();
        self.nodes.push(node.context(line.to_owned())?);
        Ok(())
    }

    fn connect(&self, node: u16) -> Result<Client> {
        let read = |name: &str| fs::read(self.dir.join("secrets").join(name));
        let tls = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(read("ca.pem")?))
            .identity(Identity::from_pem(read("admin.pem")?, read("admin.key")?));
        let endpoint = Endpoint::from_shared(format!("https://{}", for_clients(node)))?;
        Ok(Client::new(endpoint.tls_config(tls)?.connect_lazy()))
    }

    /// Makes this many connections to the leader of these nodes.
    pub async fn connect_to_leader(&self, nodes: [u16; 3], count: usize) -> Result<Vec<Client>> {
        let leads = |it: StatusResponse| it.header.is_some_and(|own| own.member_id == it.leader);
        let mut failure = None;
        for node in nodes.into_iter().cycle().take(100) {
            match self
                .connect(node)?
                .call(Method::Status, Empty {})
                .await
                .map(leads)
            {
                Ok(true) => return (0..count).map(|_| self.connect(node)).collect(),
                other => failure = other.err(),
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        bail!("the nodes {nodes:?} have no leader; last error: {failure:?}")
    }
}

impl Drop for Clusters {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            if let Err(error) = node.kill().and_then(|()| node.wait()) {
                eprintln!("process {} may still run: {error}", node.id());
            }
        }
    }
}
