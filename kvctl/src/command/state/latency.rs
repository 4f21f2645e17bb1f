//! `kvctl check latency`: measures how long reads and writes take, one after the other.

use kvd_api::command::{Command, KeyRange, Op, RangeQuery};
use kvd_api::protocol::Consistency;
use kvd_client::client::{Client, ClientError};
use serde_json::Value;
use tokio::time::Instant;

use super::times::{COLUMNS, Times};
use crate::cli::LatencyArgs;
use crate::command::Answer;
use crate::command::table::table;
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::checks::{Latencies, RequestLatency};
use crate::fault::Fault;
use crate::output::{View, record};

/// What is measured.
#[derive(Clone, Copy)]
enum Kind {
    /// One node answers alone.
    LocalRead,
    /// A quorum confirms the leader.
    Read,
    /// A quorum stores an entry.
    Write,
}

impl Kind {
    const ALL: [Kind; 3] = [Kind::LocalRead, Kind::Read, Kind::Write];

    fn name(self) -> &'static str {
        match self {
            Kind::LocalRead => "local read",
            Kind::Read => "read",
            Kind::Write => "write",
        }
    }

    async fn run(self, client: &Client) -> Result<(), ClientError> {
        let query = RangeQuery::new(KeyRange::EMPTY);
        match self {
            Kind::LocalRead => client.read(query, Consistency::Local).await.map(|_| ()),
            Kind::Read => {
                let read = client.read(query, Consistency::Linearizable);
                read.await.map(|_| ())
            }
            Kind::Write => client.write(idle_write()).await.map(|_| ()),
        }
    }
}

/// A write that a quorum stores and that touches no key, so that every user may send it.
pub(crate) fn idle_write() -> Command {
    Command::Op(Op::Delete {
        range: KeyRange::EMPTY,
        want_previous: false,
    })
}

pub(crate) async fn run(args: LatencyArgs, session: &Session) -> Result<Answer, Fault> {
    let client = session.reader(args.node.as_deref()).await?;
    let measured = measure(&client, &args).await;
    client.close().await;
    Ok(Answer::done(measured?))
}

async fn measure(client: &Client, args: &LatencyArgs) -> Result<Latency, Fault> {
    // Connects and opens the session, which is not measured.
    Kind::Write.run(client).await?;
    let node = client.connect().await?.node;
    let mut times: [Times; 3] = Default::default();
    let deadline = Instant::now() + args.duration;
    loop {
        for (kind, times) in Kind::ALL.into_iter().zip(&mut times) {
            let begun = Instant::now();
            kind.run(client).await?;
            times.add(begun.elapsed());
        }
        if Instant::now() >= deadline {
            return Ok(Latency { node, times });
        }
    }
}

struct Latency {
    /// The node that was asked.
    node: String,
    times: [Times; 3],
}

impl Latency {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |(kind, times): (Kind, &Times)| {
            let mut row = vec![kind.name().to_owned(), times.count().to_string()];
            row.extend(times.columns());
            row
        };
        Kind::ALL.into_iter().zip(&self.times).map(row).collect()
    }
}

impl View for Latency {
    fn human(&self) -> Vec<u8> {
        let head = [["REQUEST", "COUNT"].as_slice(), &COLUMNS].concat();
        let table = table(&head, &self.rows());
        format!("through {}, one request at a time\n\n{table}", self.node).into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let rows = self.rows();
        rows.iter()
            .flat_map(|row| record(row.iter().map(String::as_bytes)))
            .collect()
    }

    fn json(&self) -> Value {
        let request = |(kind, times): (Kind, &Times)| RequestLatency {
            request: kind.name(),
            times: times.timings(),
        };
        let requests = Kind::ALL.into_iter().zip(&self.times).map(request);
        Latencies {
            node: self.node.clone(),
            requests: requests.collect(),
        }
        .to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("requests")
    }
}
