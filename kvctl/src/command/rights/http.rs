//! `kvctl auth http`: decides what plain HTTP serves without a login.

use kvd_api::control::Callers;
use kvd_api::members::is_on_loopback;
use kvd_api::protocol::Consistency;
use kvd_api::rights::RightsChange;
use kvd_client::client::{Client, ClusterStatus};

use super::known::{answering, name_of};
use super::table::Editor;
use crate::command::Answer;
use crate::document::rights::HttpSwitched;
use crate::fault::Fault;
use crate::output::Sentence;

pub(super) async fn switch(editor: &Editor<'_>, is_closed: bool) -> Result<Answer, Fault> {
    let (doing, action, text) = if is_closed {
        (
            "closing plain HTTP",
            "Close plain HTTP",
            "plain HTTP without a login serves only probes, status and metrics",
        )
    } else {
        (
            "opening plain HTTP",
            "Give all keys to every local user",
            "plain HTTP serves all keys while auth is disabled",
        )
    };
    editor.confirm(doing, action).await?;
    editor.change(RightsChange::PlainHttp { is_closed }).await?;
    let (client, status) = (editor.client, editor.client.cluster_status().await);
    for node in &status.nodes {
        if node.status.is_err()
            || client
                .rights_of_node(node, Consistency::Linearizable)
                .await
                .is_err()
        {
            editor.printer.note(format_args!(
                "note: {} learns it when it catches up",
                name_of(node)
            ));
        }
    }
    let with_etcd = nodes_where(client, &status, |it| is_closed && it.open_etcd.is_some()).await;
    if !with_etcd.is_empty() {
        let nodes = with_etcd.join(", ");
        editor.printer.note(format_args!("warning: the etcd API serves all keys to whoever reaches it on {nodes}; kvctl auth enable ends that"));
    }
    let facts = HttpSwitched {
        ok: true,
        http_closed: is_closed,
    };
    Ok(Answer::confirmed(
        Sentence {
            text: text.to_owned(),
            facts,
        },
        &editor.printer,
    ))
}

/// The warning about plain HTTP, for a cluster that is not all on loopback.
pub(in crate::command) async fn find_open_door(
    client: &Client,
    status: &ClusterStatus,
) -> Option<String> {
    if status
        .nodes
        .iter()
        .all(|node| is_on_loopback(&node.address))
    {
        return None;
    }
    open_door(&nodes_where(client, status, |it| it.open_http.is_some()).await)
}

/// The warning about these nodes, if there are any.
pub(in crate::command) fn open_door(nodes: &[String]) -> Option<String> {
    let names = nodes.join(", ");
    (!nodes.is_empty()).then(|| format!("plain HTTP serves all keys to every local user of {names}: kvctl auth http close ends that"))
}

/// A node tells only administrators.
async fn nodes_where(
    client: &Client,
    status: &ClusterStatus,
    holds: impl Fn(Callers) -> bool,
) -> Vec<String> {
    let mut names = Vec::new();
    for node in answering(status) {
        if client.callers(node, false).await.is_ok_and(&holds) {
            names.push(name_of(node));
        }
    }
    names
}
