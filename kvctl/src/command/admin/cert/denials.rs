//! Reads who is revoked: from the replicated table, and from the file `deny` of each node.

use std::collections::BTreeMap;
use std::fmt;

use kvd_api::names::is_same_client;
use kvd_api::protocol::{Consistency, Refusal};
use kvd_api::rights::RightsTable;
use kvd_client::client::{Client, ClientError, ClusterStatus, NodeError, NodeReport};

pub(super) use crate::command::rights::known::{answering, name_of};
use crate::output::Printer;

/// Why the table cannot be used.
pub(super) enum NoTable {
    /// This member runs a release without it, so the table is empty.
    Older(String),
    Failed(ClientError),
}

impl fmt::Display for NoTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NoTable::Older(name) => write!(f, "{name} runs an older release of kvd"),
            NoTable::Failed(error) => error.fmt(f),
        }
    }
}

/// The table with every change that was acknowledged.
pub(super) async fn read_table(
    client: &Client,
    status: &ClusterStatus,
) -> Result<RightsTable, NoTable> {
    for node in answering(status) {
        if client.rights_of_node(node, Consistency::Local).await == Err(NodeError::Older) {
            return Err(NoTable::Older(name_of(node)));
        }
    }
    let table = client.rights(Consistency::Linearizable).await;
    table.map_err(NoTable::Failed)
}

/// Each entry of the files that can be read, with the nodes that have it.
pub(super) async fn read_files(
    client: &Client,
    status: &ClusterStatus,
) -> BTreeMap<String, Vec<String>> {
    let mut entries = BTreeMap::<String, Vec<String>>::new();
    for node in answering(status) {
        // A node warns by itself while its file has more than the table.
        for entry in client.deny_list(node).await.unwrap_or_default() {
            entries.entry(entry).or_default().push(name_of(node));
        }
    }
    entries
}

/// Whether the table has this name, or this serial number in any spelling.
pub(super) fn is_denied(who: &str, table: &RightsTable) -> bool {
    table.denied.keys().any(|entry| is_same_client(entry, who))
}

/// The table of the node that has applied most.
pub(super) async fn newest_table(
    client: &Client,
    status: &ClusterStatus,
    printer: &Printer,
) -> RightsTable {
    let applied = |node: &&NodeReport| node.status.as_ref().map_or(0, |it| it.last_applied);
    let mut nodes = Vec::from_iter(answering(status));
    nodes.sort_by_key(applied);
    // A caller on the admin socket learns the status of all nodes, but can ask only its own.
    while let Some(node) = nodes.pop() {
        match client.rights_of_node(node, Consistency::Local).await {
            Ok(rights) => return rights,
            // Beside such a member, the table is empty. Only administrators may read it.
            Err(NodeError::Older | NodeError::Refused(Refusal::NotAuthorised { .. })) => break,
            Err(why) if nodes.is_empty() => printer.note(format_args!(
                "warning: issued and revoked clients are not known: {}: {why}",
                name_of(node)
            )),
            Err(_) => {}
        }
    }
    RightsTable::default()
}
