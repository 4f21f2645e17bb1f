//! `kvctl node`: gives orders to running nodes.

mod outage;

use std::time::Duration;

use kvd_api::control::{NodeOrder, Reloaded};
use kvd_client::client::{Client, ClusterStatus, NodeError, NodeReport};
use serde_json::Value;

use crate::cli::{Global, NodeVerb};
use crate::command::Answer;
use crate::command::nodes::{check_answered, chosen, fault_of};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::members::{NodeTold, NodesTold};
use crate::duration::format_duration;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{View, record};

pub(crate) async fn run(
    verb: NodeVerb,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    match verb {
        NodeVerb::Reload { nodes } => tell(&nodes, NodeOrder::Reload, "reloaded", session).await,
        NodeVerb::LogLevel { level, nodes, time } => {
            let until = time.map(|time| format!(" for {}", format_duration(time)));
            let done = format!("logs {level}{}", until.unwrap_or_default());
            let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
            let order = NodeOrder::LogLevel {
                filter: level,
                for_ms: time.map(ms),
            };
            tell(&nodes, order, &done, session).await
        }
        NodeVerb::Drain { outage, undo: true } => {
            tell(
                outage.node.as_slice(),
                NodeOrder::Undrain,
                "in service",
                session,
            )
            .await
        }
        NodeVerb::Drain { outage, .. } => outage::drain(&outage, session).await,
        NodeVerb::DiscardLog { nodes, dry_run } => {
            super::discard_log::discard(&nodes, dry_run, session).await
        }
        NodeVerb::Stop(outage) => outage::stop(&outage, global, session).await,
    }
}

/// The named members. Without names: the node at the only endpoint, or else all members.
async fn targets(
    names: &[String],
    status: &ClusterStatus,
    client: &Client,
    session: &Session,
) -> Result<Vec<(String, NodeReport)>, Fault> {
    check_answered(status, session.options.timeout)?;
    let names = match (names, &session.options.endpoints[..]) {
        ([], [_]) => vec![client.connect().await?.node],
        _ => names.to_vec(),
    };
    let members = chosen(status, &names)?.into_iter();
    Ok(members
        .map(|(name, node)| (name.to_owned(), node.clone()))
        .collect())
}

async fn tell(
    names: &[String],
    order: NodeOrder,
    done: &str,
    session: &Session,
) -> Result<Answer, Fault> {
    let client = session.client();
    let mut nodes = Vec::new();
    let status = client.cluster_status().await;
    for (name, node) in targets(names, &status, &client, session).await? {
        let result = match &node.status {
            Ok(_) => client.control(&node, order.clone()).await,
            Err(why) => Err(NodeError::Unreachable(why.clone())),
        };
        let result = result.map_err(|error| fault_of(&name, &error));
        nodes.push((name, result));
    }
    client.close().await;
    if let [(_, Err(fault))] = &nodes[..] {
        return Err(fault.clone());
    }
    let failed = nodes.iter().find_map(|(_, result)| result.as_ref().err());
    let code = failed.map_or(ExitCode::Done, |fault| fault.code);
    let done = done.to_owned();
    Ok(Answer {
        code,
        ..Answer::done(Told { done, nodes })
    })
}

/// The result on each node.
struct Told {
    done: String,
    nodes: Vec<(String, Result<Reloaded, Fault>)>,
}

impl Told {
    fn sentence(&self, changes: &Reloaded) -> String {
        let lists = [
            ("changed", &changes.applied),
            ("a restart is needed for", &changes.need_restart),
        ];
        let lists = lists.into_iter().filter(|(_, keys)| !keys.is_empty());
        let parts = lists.map(|(what, keys)| format!("; {what} {}", keys.join(", ")));
        format!("{}{}", self.done, parts.collect::<String>())
    }
}

impl View for Told {
    fn human(&self) -> Vec<u8> {
        let lines = self.nodes.iter().map(|(name, result)| match result {
            Ok(changes) => format!("{name}: {}\n", self.sentence(changes)),
            Err(fault) => format!("{}\n", fault.what),
        });
        lines.collect::<String>().into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let lines = self.nodes.iter().flat_map(|(name, result)| {
            let (word, text) = match result {
                Ok(changes) => ("ok", self.sentence(changes)),
                Err(fault) => ("failed", fault.what.clone()),
            };
            record([name, word, &text].map(str::as_bytes))
        });
        lines.collect()
    }

    fn json(&self) -> Value {
        let nodes = self.nodes.iter().map(|(name, result)| {
            let changes = result.clone().unwrap_or_default();
            NodeTold {
                name: name.clone(),
                ok: result.is_ok(),
                applied: changes.applied,
                need_restart: changes.need_restart,
                error: result.as_ref().err().map(|fault| fault.what.clone()),
            }
        });
        let nodes = nodes.collect();
        NodesTold { nodes }.to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("nodes")
    }
}
