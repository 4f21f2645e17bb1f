//! `kvctl node discard-log`: lets nodes write a snapshot and discard the log before it.

use std::time::Duration;

use indicatif::BinaryBytes;
use kvd_api::cause::Phrase;
use kvd_api::protocol::Refusal;
use kvd_api::status::NodeStatus;
use kvd_client::client::{ClientError, ClusterStatus, NodeReport};
use serde_json::Value;
use tokio::time::Instant;

use crate::command::Answer;
use crate::command::confirm::name_cluster;
use crate::command::nodes;
use crate::command::nodes::check_answered;
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::members::{BeforeAndAfter, LogDiscarded, LogsDiscarded};
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{View, record};

/// Time limit for the status of all nodes; a node that needs longer counts as unreachable.
const STATUS_TIMEOUT_MAX: Duration = Duration::from_secs(2);
/// Pause between two requests for the status of nodes that write their snapshots.
const PAUSE: Duration = Duration::from_millis(100);

/// Tells each node to write a snapshot and to discard its log, and waits until they have done so.
pub(crate) async fn discard(
    names: &[String],
    dry_run: bool,
    session: &Session,
) -> Result<Answer, Fault> {
    let timeout = session.silence(STATUS_TIMEOUT_MAX).await;
    let timeout = timeout.min(session.options.timeout);
    let client = session.client_within(timeout);
    let cluster_status = client.cluster_status().await;
    check_answered(&cluster_status, timeout)?;
    let mut nodes = chosen(&cluster_status, names)?;
    let count = nodes.len();
    nodes.retain(|node| !names.is_empty() || !node.is_out_of_reach());
    if nodes.len() < count {
        let why = Phrase::OpenPeers.text();
        session
            .printer
            .note(format_args!("the other members keep their logs: {why}"));
    }
    if dry_run {
        let ordered = nodes.iter_mut().filter(|node| node.state == State::Ordered);
        ordered.for_each(|node| node.state = State::Planned);
    }
    let names: Vec<&str> = nodes.iter().map(|node| &node.name[..]).collect();
    let what = if dry_run {
        format!("would discard the log of {}", names.join(", "))
    } else {
        format!("discarding the log of {}", names.join(", "))
    };
    name_cluster(&client, &session.printer, &what).await?;
    for node in nodes.iter_mut().filter(|node| node.state == State::Ordered) {
        let client = session.reader(Some(&node.name)).await?;
        let ordered = client.discard_log().await;
        client.close().await;
        match ordered {
            Err(ClientError::Refused(Refusal::BadRequest { why })) => {
                node.state = State::Failed(why)
            }
            ordered => ordered?,
        }
    }
    let deadline = Instant::now() + session.options.timeout;
    while nodes.iter().any(|node| node.state == State::Ordered) && Instant::now() < deadline {
        tokio::time::sleep(PAUSE).await;
        let cluster_status = client.cluster_status().await;
        for status in cluster_status.answers() {
            nodes.iter_mut().for_each(|node| node.update(status));
        }
    }
    client.close().await;
    if nodes.iter().any(|node| node.state == State::Ordered) {
        session.printer.note(format_args!(
            "the order stays; a snapshot needs time and free space, and waits while the cluster drops \
             past revisions for which its node had no memory"
        ));
    }
    let discarded = Discarded(nodes);
    Ok(Answer {
        code: discarded.code(),
        view: Some(Box::new(discarded)),
    })
}

/// The members with these names, or all members.
fn chosen(cluster_status: &ClusterStatus, names: &[String]) -> Result<Vec<Node>, Fault> {
    let chosen = nodes::chosen(cluster_status, names)?;
    Ok(chosen.into_iter().map(Node::of).collect())
}

/// Progress of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    /// A dry run: the node was told nothing.
    Planned,
    /// The node was told to write a snapshot and has not finished it.
    Ordered,
    /// The node has a snapshot of everything that it had applied when the command began.
    Done,
    /// The node could not be reached or has refused, for this reason.
    Failed(String),
}

impl State {
    fn as_str(&self) -> &str {
        match self {
            State::Planned => "dry run",
            State::Ordered => "ordered, not done yet",
            State::Done => "done",
            State::Failed(why) => why,
        }
    }
}

/// A member and its log.
struct Node {
    name: String,
    before: NodeStatus,
    now: NodeStatus,
    state: State,
}

impl Node {
    fn of((name, report): (&str, &NodeReport)) -> Node {
        let (status, state) = match &report.status {
            Ok(status) => (status.clone(), State::Ordered),
            Err(found) => (NodeStatus::default(), State::Failed(found.to_string())),
        };
        Node {
            name: name.to_owned(),
            before: status.clone(),
            now: status,
            state,
        }
    }

    /// Whether the cluster lets no command reach this node from the one that was asked.
    fn is_out_of_reach(&self) -> bool {
        matches!(&self.state, State::Failed(why) if Phrase::OpenPeers.matches(why))
    }

    /// Updates the progress if the status is from this node.
    fn update(&mut self, status: &NodeStatus) {
        if status.name != self.name || self.state != State::Ordered {
            return;
        }
        self.now = status.clone();
        if status.snapshot_index >= self.before.last_applied {
            self.state = State::Done;
        }
    }

    /// First index before and now, snapshot index, bytes of the log before and now.
    fn numbers(&self) -> [u64; 5] {
        [
            self.before.first_index,
            self.now.first_index,
            self.now.snapshot_index,
            self.before.storage.log_bytes,
            self.now.storage.log_bytes,
        ]
    }
}

struct Discarded(Vec<Node>);

impl Discarded {
    fn code(&self) -> ExitCode {
        if self.0.iter().any(|node| node.state == State::Ordered) {
            return ExitCode::Unknown;
        }
        let is_well = |node: &Node| matches!(node.state, State::Done | State::Planned);
        if self.0.iter().all(is_well) {
            ExitCode::Done
        } else {
            ExitCode::No
        }
    }
}

impl View for Discarded {
    fn human(&self) -> Vec<u8> {
        let line = |node: &Node| {
            let [first_before, first, snapshot, bytes_before, bytes] = node.numbers();
            let (size, size_before) = (BinaryBytes(bytes), BinaryBytes(bytes_before));
            let (name, state) = (&node.name, node.state.as_str());
            match node.state {
                State::Failed(_) => format!("{name}: {state}\n"),
                State::Planned => format!(
                    "{name}: would write a snapshot of entry {} and discard the log before it; the log has {size}\n",
                    node.now.last_applied
                ),
                State::Ordered | State::Done => format!(
                    "{name}: {state}; snapshot of entry {snapshot}, log from {first} on (was {first_before}), {size} (was {size_before})\n"
                ),
            }
        };
        self.0.iter().map(line).collect::<String>().into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let line = |node: &Node| {
            let numbers = node.numbers().map(|number| number.to_string());
            let fields = [node.name.as_str(), node.state.as_str()];
            let fields = fields.into_iter().chain(numbers.iter().map(String::as_str));
            record(fields.map(str::as_bytes))
        };
        self.0.iter().flat_map(line).collect()
    }

    fn json(&self) -> Value {
        let node = |node: &Node| {
            let [first_before, first, snapshot, bytes_before, bytes] = node.numbers();
            LogDiscarded {
                name: node.name.clone(),
                done: node.state == State::Done,
                state: node.state.as_str().to_owned(),
                first_index: BeforeAndAfter {
                    before: first_before,
                    after: first,
                },
                snapshot_index: snapshot,
                log_bytes: BeforeAndAfter {
                    before: bytes_before,
                    after: bytes,
                },
            }
        };
        let nodes = self.0.iter().map(node).collect();
        LogsDiscarded { nodes }.to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("nodes")
    }
}

#[cfg(test)]
mod tests {
    use kvd_client::client::Reachability;

    use super::*;

    fn report(name: &str, applied: u64, snapshot: u64) -> NodeReport {
        NodeReport {
            name: Some(name.to_owned()),
            id: Some(1),
            address: format!("{name}:7400"),
            status: Ok(status(name, applied, snapshot)),
        }
    }

    fn status(name: &str, applied: u64, snapshot: u64) -> NodeStatus {
        NodeStatus {
            name: name.to_owned(),
            last_applied: applied,
            snapshot_index: snapshot,
            first_index: snapshot + 1,
            ..NodeStatus::default()
        }
    }

    fn three() -> ClusterStatus {
        let mut dead = report("n3", 0, 0);
        dead.status = Err(Reachability::ConnectionRefused);
        ClusterStatus {
            cluster: None,
            nodes: vec![report("n1", 10, 0), report("n2", 10, 4), dead],
        }
    }

    #[test]
    fn a_node_is_done_with_a_snapshot_of_what_it_had_applied_when_asked() {
        let mut nodes = chosen(&three(), &["n1".to_owned()]).unwrap();
        nodes[0].update(&status("n2", 12, 12));
        nodes[0].update(&status("n1", 12, 9));
        assert_eq!(nodes[0].state, State::Ordered);
        assert_eq!(Discarded(nodes).code(), ExitCode::Unknown);
        let mut nodes = chosen(&three(), &["n1".to_owned()]).unwrap();
        nodes[0].update(&status("n1", 12, 10));
        let discarded = Discarded(nodes);
        assert_eq!(discarded.code(), ExitCode::Done);
        assert_eq!(
            String::from_utf8(discarded.plain()).unwrap(),
            "n1\tdone\t1\t11\t10\t0\t0\n"
        );
        assert_eq!(discarded.json()["nodes"][0]["first_index"]["after"], 11);
    }

    #[test]
    fn a_member_that_does_not_answer_is_named_and_the_exit_code_says_no() {
        let mut nodes = chosen(&three(), &[]).unwrap();
        for name in ["n1", "n2"] {
            let status = status(name, 10, 10);
            nodes.iter_mut().for_each(|node| node.update(&status));
        }
        let discarded = Discarded(nodes);
        assert_eq!(discarded.code(), ExitCode::No);
        let human = String::from_utf8(discarded.human()).unwrap();
        assert!(human.contains("n3: connection refused"), "{human}");
    }

    #[test]
    fn an_unknown_node_is_a_usage_error() {
        let fault = chosen(&three(), &["n9".to_owned()]).err().unwrap();
        assert_eq!(fault.code, ExitCode::Usage);
    }
}
