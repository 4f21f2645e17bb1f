//! etcd, through gRPC. The messages have only the fields that are used here.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use futures_util::{StreamExt as _, stream};
use prost::Message;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Streaming};
use tonic_prost::ProstCodec;

use crate::nodes::{Nodes, address, second_address};
use crate::{Counter, SLOW_PAUSE, Store, VALUE};

#[derive(Message)]
struct Put {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes, tag = "2")]
    value: Vec<u8>,
}

#[derive(Message)]
struct WatchRequest {
    #[prost(message, required, tag = "1")]
    create: Range,
}

#[derive(Message)]
struct Range {
    #[prost(string, tag = "1")]
    key: String,
    /// Empty for a single key.
    #[prost(string, tag = "2")]
    end: String,
}

#[derive(Message)]
struct WatchResponse {
    #[prost(bytes, repeated, tag = "11")]
    events: Vec<Vec<u8>>,
}

#[derive(Message)]
struct Status {
    #[prost(message, required, tag = "1")]
    header: Header,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member: u64,
}

#[derive(Clone)]
pub struct Etcd(Channel);

impl Etcd {
    fn at(node: usize) -> Result<Etcd> {
        let endpoint = Endpoint::from_shared(format!("http://{}", address(node)))?;
        Ok(Etcd(endpoint.connect_lazy()))
    }

    async fn ready(&self) -> Result<Grpc<Channel>> {
        let mut grpc = Grpc::new(self.0.clone());
        grpc.ready().await?;
        Ok(grpc)
    }

    async fn call<A: Message + Default + 'static>(
        &self,
        path: &str,
        request: impl Message + 'static,
    ) -> Result<A> {
        let mut grpc = self.ready().await?;
        let answer = grpc.unary(Request::new(request), path.parse()?, ProstCodec::default());
        Ok(answer.await?.into_inner())
    }

    async fn watch(&self, ranges: Vec<Range>) -> Result<Streaming<WatchResponse>> {
        let requests: Vec<_> = ranges
            .into_iter()
            .map(|create| WatchRequest { create })
            .collect();
        let requests = Request::new(stream::iter(requests).chain(stream::pending()));
        let path = "/etcdserverpb.Watch/Watch".parse()?;
        let mut grpc = self.ready().await?;
        Ok(grpc
            .streaming(requests, path, ProstCodec::default())
            .await?
            .into_inner())
    }
}

impl Store for Etcd {
    const NAME: &str = "etcd";

    async fn start(programs: &Path, dir: &Path) -> Result<Nodes> {
        let members = [0, 1, 2].map(|at| format!("n{at}=http://{}", second_address(at)));
        let mut nodes = Nodes::default();
        for at in 0..3 {
            let (clients, peers) = (address(at), second_address(at));
            let mut command = Command::new(programs.join("etcd"));
            command.arg("--data-dir").arg(dir.join(at.to_string()));
            nodes.spawn(command.args([
                format!("--name=n{at}"),
                format!("--listen-client-urls=http://{clients}"),
                format!("--advertise-client-urls=http://{clients}"),
                format!("--listen-peer-urls=http://{peers}"),
                format!("--initial-advertise-peer-urls=http://{peers}"),
                format!("--initial-cluster={}", members.join(",")),
                "--log-level=error".to_owned(),
            ]))?;
        }
        for at in (0..3).cycle().take(300) {
            let status = Etcd::at(at)?
                .call::<Status>("/etcdserverpb.Maintenance/Status", ())
                .await;
            if status.is_ok_and(|status| status.leader == status.header.member) {
                nodes.leader = at;
                return Ok(nodes);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        bail!("etcd has no leader")
    }

    async fn connect(nodes: &Nodes, _: &Path) -> Result<Etcd> {
        Etcd::at(nodes.leader)
    }

    async fn put(&self, key: String) -> Result<()> {
        let value = VALUE.to_vec();
        self.call("/etcdserverpb.KV/Put", Put { key, value }).await
    }

    async fn watch_quickly(self, keys: Vec<String>, received: Counter) -> Result<()> {
        let range = |key| Range {
            key,
            end: String::new(),
        };
        let mut answers = self.watch(keys.into_iter().map(range).collect()).await?;
        loop {
            let answer = answers.message().await?.context("the stream ended")?;
            received.set(received.get() + answer.events.len());
        }
    }

    async fn watch_slowly(self, prefix: String) -> Result<()> {
        // Only digits follow the prefix.
        let end = format!("{prefix}~");
        let mut answers = self.watch(vec![Range { key: prefix, end }]).await?;
        loop {
            answers.message().await?.context("the stream ended")?;
            tokio::time::sleep(SLOW_PAUSE).await;
        }
    }
}
