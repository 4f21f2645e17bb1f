//! Requests through the cluster's own protocol.

use std::time::{Duration, Instant};

use bytes::Bytes;
use kvd_api::command::{Command, KeyRange, Op, RangeQuery};
use kvd_api::protocol::Consistency;
use kvd_client::client::{Client, ClientError, ClientOptions};

use super::store::{self, Connections};
use crate::connect::Session;
use crate::fault::Fault;

/// How long a client gets to move from the node that answered first to the leader.
const HOP_TIME_MAX: Duration = Duration::from_secs(1);
const HOP_POLL: Duration = Duration::from_millis(2);

#[derive(Clone)]
pub(super) struct Connection {
    client: Client,
    consistency: Consistency,
}

pub(super) async fn member_ids(session: &Session) -> Result<Vec<u64>, Fault> {
    let client = session.client();
    let greeting = client.connect().await;
    client.close().await;
    Ok(greeting?.members.iter().map(|member| member.id).collect())
}

/// Connects one after the other, because many handshakes at once starve each other.
pub(super) async fn connect(session: &Session, count: u32) -> Result<Connections, Fault> {
    let mut connections = Connections {
        all: Vec::new(),
        at_leader: true,
    };
    for _ in 0..count {
        let client = session.client_with(ClientOptions {
            prefer_leader: true,
            ..session.options.clone()
        });
        // If one client cannot reach the leader, the others need not wait for that.
        let patience = HOP_TIME_MAX * u32::from(connections.at_leader);
        let reached = reach_leader(&client, patience).await;
        connections.all.push(store::Connection::Native(Connection {
            client,
            consistency: session.consistency,
        }));
        match reached {
            Ok(at_leader) => connections.at_leader &= at_leader,
            Err(error) => {
                connections.close().await;
                return Err(error.into());
            }
        }
    }
    Ok(connections)
}

/// Connects, and returns whether the client has arrived at the leader.
async fn reach_leader(client: &Client, patience: Duration) -> Result<bool, ClientError> {
    let mut greeting = client.connect().await?;
    let began = Instant::now();
    while greeting.leader != Some(greeting.node_id) {
        if began.elapsed() >= patience {
            return Ok(false);
        }
        tokio::time::sleep(HOP_POLL).await;
        greeting = client.connect().await?;
    }
    Ok(true)
}

impl Connection {
    pub(super) async fn put(&self, key: Bytes, value: Bytes) -> Result<(), ClientError> {
        self.client.put(key, value).await.map(drop)
    }

    /// Reads a key, and returns whether it exists.
    pub(super) async fn get(&self, key: Bytes) -> Result<bool, ClientError> {
        let answer = self.client.read(RangeQuery::key(key), self.consistency);
        Ok(!answer.await?.result.items.is_empty())
    }

    pub(super) async fn delete(&self, start: Bytes, end: Bytes) -> Result<(), ClientError> {
        let delete = Op::Delete {
            range: KeyRange::Between { start, end },
            want_previous: false,
        };
        self.client.write(Command::Op(delete)).await.map(drop)
    }

    pub(super) async fn close(self) {
        self.client.close().await;
    }
}
