//! kvd, through its Rust client.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kvd_client::api::command::KeyRange;
use kvd_client::{Client, ClientOptions};
use raft_net::Credentials;
use tokio::task::JoinSet;

use crate::nodes::{Nodes, address, second_address};
use crate::{Counter, SLOW_PAUSE, Store, VALUE};

#[derive(Clone)]
pub struct Kvd(Client);

impl Store for Kvd {
    const NAME: &str = "kvd";

    async fn start(programs: &Path, dir: &Path) -> Result<Nodes> {
        let programs = programs.canonicalize()?;
        let command = |program: &str, words: &str| {
            let mut command = Command::new(programs.join(program));
            command.args(words.split(' ')).current_dir(dir);
            command.env("KVCTL_CONFIG", "contexts.toml");
            command
        };
        let member = |at| format!("n{at}={} --http n{at}={}", address(at), second_address(at));
        let members = [0, 1, 2].map(member).join(" ");
        run(command("kvctl", &format!("cluster init bench {members}")))?;
        let mut nodes = Nodes::default();
        for at in 0..3 {
            run(command("kvd", &format!("join bench/n{at}.kvd --dir n{at}")))?;
            nodes.spawn(&mut command("kvd", &format!("run --config n{at}/kvd.toml")))?;
        }
        run(command(
            "kvctl",
            "--context bench health --wait 30s --require-all",
        ))?;
        let leader = run(command("kvctl", "--context bench leader"))?;
        nodes.leader = leader.trim().trim_start_matches('n').parse()?;
        Ok(nodes)
    }

    async fn connect(nodes: &Nodes, dir: &Path) -> Result<Kvd> {
        let [ca, cert, key] =
            ["ca.pem", "admin.pem", "admin.key"].map(|it| dir.join("bench").join(it));
        Ok(Kvd(Client::new(ClientOptions {
            endpoints: vec![address(nodes.leader)],
            credentials: Some(Credentials::load_files(&ca, &cert, &key)?),
            timeout: Duration::from_secs(30),
            pinned: true,
            ..ClientOptions::default()
        })))
    }

    async fn put(&self, key: String) -> Result<()> {
        self.0.put(key, VALUE).await?;
        Ok(())
    }

    async fn watch_quickly(self, keys: Vec<String>, received: Counter) -> Result<()> {
        let mut tasks = JoinSet::<Result<()>>::new();
        for key in keys {
            let mut watch = self.0.watch(KeyRange::Key(key.into()));
            let received = received.clone();
            tasks.spawn_local(async move {
                loop {
                    let changes = watch.next().await?.changes.len();
                    received.set(received.get() + changes);
                }
            });
        }
        tasks.join_next().await.context("no keys")??
    }

    async fn watch_slowly(self, prefix: String) -> Result<()> {
        let mut watch = self.0.watch(KeyRange::Prefix(prefix.into()));
        loop {
            watch.next().await?;
            tokio::time::sleep(SLOW_PAUSE).await;
        }
    }
}

fn run(mut command: Command) -> Result<String> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}
