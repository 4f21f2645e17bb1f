//! Puts and linearizable reads through the etcd API, on kvd and on etcd. See README.md.

mod clusters;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::{Method, PutRequest, PutResponse, RangeRequest, RangeResponse};
use tokio::task::JoinSet;

use crate::clusters::{Clusters, ETCD, KVD};

const KEYS: u64 = 10_000;
const VALUE: Bytes = Bytes::from_static(&[b'v'; 256]);
const CONNECTIONS_MAX: usize = 16;

/// A prime, so that multiples of it visit all keys.
const STRIDE: u64 = 7_919;

#[derive(Clone, Copy, Debug)]
enum Op {
    Put,
    Read,
}

impl Op {
    async fn run(self, client: &Client, number: u64) -> Result<()> {
        let key = Bytes::from(format!("key{:013}", number % KEYS));
        match self {
            Op::Put => {
                let request = PutRequest {
                    key,
                    value: VALUE,
                    ..PutRequest::default()
                };
                let _: PutResponse = client.call(Method::Put, request).await?;
            }
            Op::Read => {
                let request = RangeRequest {
                    key,
                    ..RangeRequest::default()
                };
                let found: RangeResponse = client.call(Method::Range, request).await?;
                ensure!(
                    found.kvs.first().is_some_and(|it| it.value == VALUE),
                    "a key is missing"
                );
            }
        }
        Ok(())
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [programs, dir, numbers @ ..] = &words[..] else {
        bail!("usage: apibench PROGRAMS DIR [CLIENTS [SECONDS [ROUNDS]]]");
    };
    let number = |at: usize, default| numbers.get(at).map_or(Ok(default), |it| it.parse());
    let (clients, seconds, rounds): (usize, _, _) = (number(0, 64)?, number(1, 4)?, number(2, 5)?);
    ensure!(
        clients > 0 && seconds > 0 && rounds > 0,
        "the numbers must not be 0"
    );
    let dir = tempfile::tempdir_in(dir)?;
    let clusters = Clusters::start(Path::new(programs), dir.path())?;
    let mut stores = Vec::new();
    for nodes in [KVD, ETCD] {
        let connections = clusters
            .connect_to_leader(nodes, clients.min(CONNECTIONS_MAX))
            .await?;
        fill(&connections[0]).await?;
        stores.push(connections);
    }

    println!("| {clients} at a time | kvd, per second | etcd | ratio (range) |\n|---|---|---|---|");
    let window = Duration::from_secs(seconds as u64);
    for op in [Op::Put, Op::Read] {
        let mut rates = Vec::new();
        for _ in 0..rounds {
            let kvd = rate(op, &stores[0], clients, window).await?;
            rates.push((kvd, rate(op, &stores[1], clients, window).await?));
        }
        let [_, kvd, _] = spread(rates.iter().map(|(kvd, _)| *kvd));
        let [_, etcd, _] = spread(rates.iter().map(|(_, etcd)| *etcd));
        let [low, ratio, high] = spread(rates.iter().map(|(kvd, etcd)| kvd / etcd));
        println!("| {op:?} | {kvd:.0} | {etcd:.0} | {ratio:.1} ({low:.1}-{high:.1}) |");
    }
    Ok(())
}

async fn fill(client: &Client) -> Result<()> {
    let mut tasks = JoinSet::new();
    for first in (0..KEYS).step_by(100) {
        let client = client.clone();
        tasks.spawn(async move {
            for number in first..first + 100 {
                Op::Put.run(&client, number).await?;
            }
            Ok(())
        });
    }
    tasks.join_all().await.into_iter().collect()
}

/// Requests per second.
async fn rate(op: Op, connections: &[Client], clients: usize, window: Duration) -> Result<f64> {
    let (began, mut tasks) = (Instant::now(), JoinSet::new());
    for (client, first) in connections.iter().cycle().take(clients).cloned().zip(0..) {
        tasks.spawn(async move {
            let mut done = 0;
            while began.elapsed() < window {
                op.run(&client, first * 157 + done * STRIDE).await?;
                done += 1;
            }
            Ok(done)
        });
    }
    let done: Result<u64> = tasks.join_all().await.into_iter().sum();
    Ok(done? as f64 / began.elapsed().as_secs_f64())
}

/// The lowest, the median and the highest.
fn spread(values: impl Iterator<Item = f64>) -> [f64; 3] {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    [
        values[0],
        values[values.len() / 2],
        values[values.len() - 1],
    ]
}
