//! `kvctl status`: shows the state of all nodes and judges the health of the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use kvd_api::health::{Health, Survey, grouped};
use kvd_api::memory::MemoryStatus;
use kvd_api::past::Reach;
use kvd_api::status::{NodeRole, NodeStatus, StorageState};
use kvd_client::client::{Client, ClusterHealth, ClusterStatus, NodeReport};
use serde_json::Value;

use super::{limits, links};
use crate::cli::StatusArgs;
use crate::command::Answer;
use crate::command::keys::past::extent;
use crate::command::nodes::{check_answered, chosen};
use crate::command::table::{columns, table};
use crate::command::trust::Trust;
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::cluster::{
    ClusterName, ClusterReport, ClusterSummary, MemberLink, MemberMemory, NodeState, NodeStorage,
};
use crate::document::past::HistoryExtent;
use crate::escape::escape;
use crate::fault::{Fault, MAJORITY_LOST};
use crate::json;
use crate::moment::rfc_3339;
use crate::output::{View, record};

pub(crate) async fn run(args: StatusArgs, session: &Session) -> Result<Answer, Fault> {
    let client = session.client();
    let began = std::time::Instant::now();
    let status = Status::ask(&client).await;
    client.close().await;
    status.check_reached(began.elapsed())?;
    // Plain rows have no place for it.
    if let Some(alarm) = &status.survey.two_lines
        && session.printer.is_plain()
    {
        session.printer.note(format_args!("warning: {alarm}"));
    }
    let Some(name) = args.node else {
        return Ok(Answer::done(status));
    };
    let status = status.only(&name)?;
    let is_reached = status.cluster_status.answers().next().is_some();
    let one = OneNode { name, status };
    Ok(if is_reached {
        Answer::done(one)
    } else {
        Answer::no(one)
    })
}

/// The cluster at a glance.
pub(crate) struct Status {
    pub(crate) health: Health,
    pub(crate) survey: Survey,
    pub(crate) cluster_status: ClusterStatus,
    pub(crate) memory: BTreeMap<String, MemoryStatus>,
    /// The warnings about limits that differ between the members.
    unlike_limits: Vec<String>,
    links: Vec<MemberLink>,
    history: BTreeMap<String, Reach>,
}

const COLUMNS: [&str; 10] = [
    "NODE", "ADDRESS", "STATE", "TERM", "COMMIT", "APPLIED", "LOG", "SNAPSHOT", "STORAGE",
    "VERSION",
];

impl Status {
    /// Asks all nodes.
    pub(crate) async fn ask(client: &Client) -> Status {
        Status::of(client.cluster_health().await)
    }

    fn of(mut cluster: ClusterHealth) -> Status {
        if let Some(cause) = &mut cluster.health.cause
            && cluster.survey.two_lines.is_none()
            && cluster.status.evidence(Duration::ZERO).has_unasked()
        {
            for text in [cause, &mut cluster.health.summary] {
                text.push_str(", as far as the members could be asked");
            }
        }
        // A removed node answers for a few more seconds.
        for node in cluster
            .status
            .answers()
            .filter(|node| node.role == NodeRole::Removed)
        {
            cluster.settings.remove(&node.name);
        }
        Status {
            links: links::of(&cluster),
            unlike_limits: limits::differences(&cluster.settings),
            health: cluster.health,
            survey: cluster.survey,
            cluster_status: cluster.status,
            memory: cluster.memory,
            history: cluster.history,
        }
    }

    /// Fails if no node has answered within `waited`.
    pub(crate) fn check_reached(&self, waited: Duration) -> Result<(), Fault> {
        check_answered(&self.cluster_status, waited)
    }

    /// The same with only one node and its problems. The summary is still that of the cluster.
    pub(crate) fn only(mut self, name: &str) -> Result<Status, Fault> {
        chosen(&self.cluster_status, &[name.to_owned()])?;
        let nodes = &mut self.cluster_status.nodes;
        nodes.retain(|node| node.name.as_deref() == Some(name));
        self.health.problems.retain(|member, _| member == name);
        self.health.slow.retain(|member, _| member == name);
        self.survey.notes.retain(|note| note.member == name);
        self.memory.retain(|member, _| member == name);
        self.history.retain(|member, _| member == name);
        self.links
            .retain(|link| link.nodes.iter().any(|member| member == name));
        Ok(self)
    }

    /// What the leader reports.
    pub(crate) fn leader(&self) -> Option<&NodeStatus> {
        let leader = self.health.leader.as_ref()?;
        self.survey.members.get(leader)?.status()
    }

    pub(crate) fn cluster(&self) -> (String, String) {
        self.cluster_status
            .cluster
            .as_ref()
            .map_or_else(Default::default, |(id, name)| {
                (format!("{id:08x}"), name.clone())
            })
    }

    pub(crate) fn rows(&self) -> Vec<Vec<String>> {
        let nodes = self.cluster_status.nodes.iter();
        nodes.map(|node| self.row(node)).collect()
    }

    fn row(&self, node: &NodeReport) -> Vec<String> {
        let name = node.name.clone().unwrap_or_else(|| "?".to_owned());
        match &node.status {
            Err(found) => {
                let mut row = vec![name, node.address.clone(), found.to_string()];
                row.resize(COLUMNS.len(), "-".to_owned());
                row
            }
            Ok(status) => vec![
                name,
                node.address.clone(),
                self.state_word(status).to_owned(),
                status.term.to_string(),
                status.commit_index.to_string(),
                status.last_applied.to_string(),
                format!("{}..{}", status.first_index, status.last_index),
                status.snapshot_index.to_string(),
                self.storage_word(status).to_owned(),
                status.version.clone(),
            ],
        }
    }

    /// The entry of a node in the column `STATE`.
    pub(crate) fn state_word(&self, node: &NodeStatus) -> &'static str {
        if self.is_halted(&node.name) {
            "halted"
        } else {
            node.role.as_str()
        }
    }

    /// The entry of a node in the column `STORAGE`.
    pub(crate) fn storage_word(&self, node: &NodeStatus) -> &'static str {
        if node.storage.state == StorageState::Ok && self.is_slow(&node.name) {
            "slow"
        } else {
            node.storage.state.as_str()
        }
    }

    fn is_halted(&self, name: &str) -> bool {
        self.survey.vitals(name).is_some_and(|it| it.is_halted)
    }

    fn is_slow(&self, name: &str) -> bool {
        let vitals = self.survey.vitals(name);
        vitals.is_some_and(|it| it.slow_sync_ms.is_some())
    }

    /// A majority was asked in vain. Only then may a message speak of a recovery.
    pub(crate) fn may_have_lost_its_majority(&self) -> bool {
        self.cluster_status
            .evidence(Duration::ZERO)
            .shows_lost_quorum()
            && self.survey.two_lines.is_none()
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = self.health.problem_lines();
        warnings.extend(grouped(&self.survey.notes));
        warnings.extend(Trust::of(&self.survey).differences());
        warnings.extend(self.unlike_limits.iter().cloned());
        warnings.extend(self.health.slow_lines());
        warnings.extend(self.health.missing_links.iter().cloned());
        // Halted nodes report the alarm about two lines themselves.
        if let Some(cause) = &self.health.cause
            && !warnings.iter().any(|warning| warning.contains(cause))
        {
            warnings.push(cause.clone());
        }
        if self.health.leader.is_none() && self.may_have_lost_its_majority() {
            warnings.push(format!("next: start the others; {MAJORITY_LOST}"));
        }
        warnings
    }

    /// The history of the node that has applied most.
    fn reach(&self) -> Option<&Reach> {
        self.history.values().max_by_key(|reach| reach.revision)
    }

    /// The lines below the table.
    fn footer(&self) -> String {
        let memory = MemberMemory::scarcest(self).map(|member| {
            format!(
                "{member}; about {} more connections fit\n",
                member.connections_left
            )
        });
        let warnings = self.warnings().into_iter();
        let warnings = warnings.map(|it| format!("warning: {it}\n"));
        let links = links::line(&self.links, self.cluster_status.nodes.len()).into_iter();
        let history = self
            .reach()
            .map(|reach| format!("revision {}; {}\n", reach.revision, extent(reach)));
        links.chain(history).chain(memory).chain(warnings).collect()
    }

    /// The status that the node reported, or an empty one with its name, id and address.
    fn node_state(&self, node: &NodeReport) -> NodeState {
        let status = match &node.status {
            Ok(status) => NodeStatus {
                reachable: true,
                ..status.clone()
            },
            Err(_) => NodeStatus {
                name: node.name.clone().unwrap_or_default(),
                id: node.id.map_or_else(String::new, |id| format!("{id:016x}")),
                address: node.address.clone(),
                ..NodeStatus::default()
            },
        };
        NodeState {
            storage: NodeStorage {
                status: status.storage.clone(),
                slow: self.is_slow(&status.name),
            },
            halted: self.is_halted(&status.name),
            error: node.status.as_ref().err().map(ToString::to_string),
            status,
        }
    }

    pub(crate) fn report(&self) -> ClusterReport {
        let (id, name) = self.cluster();
        let nodes = self.cluster_status.nodes.iter();
        ClusterReport {
            cluster: ClusterSummary {
                name: ClusterName { id, name },
                healthy: self.health.serves(),
                state: self.health.state,
                quorum: self.health.voters.quorum(),
                leader: self.health.leader.clone(),
            },
            health: self.health.clone(),
            nodes: nodes.map(|node| self.node_state(node)).collect(),
            links: self.links.clone(),
            warnings: self.warnings(),
            memory: MemberMemory::scarcest(self),
            history: self.reach().map(|reach| HistoryExtent {
                revision: reach.revision,
                oldest: reach.oldest,
                since: reach.since_unix_ms.map(rfc_3339),
            }),
        }
    }
}

/// One node with all that it reports.
struct OneNode {
    name: String,
    status: Status,
}

impl View for OneNode {
    fn human(&self) -> Vec<u8> {
        let (_, cluster) = self.status.cluster();
        let mut text = format!("node {} of cluster {cluster}\n\n", self.name);
        let node = self.status.cluster_status.nodes.first();
        let rows: Vec<_> = node.map_or_else(Vec::new, |node| {
            json::fields(&self.status.node_state(node).to_json())
        });
        let cells = |(name, value): (String, Vec<u8>)| vec![name, escape(&value)];
        text.push_str(&columns(&rows.into_iter().map(cells).collect::<Vec<_>>()));
        text.push_str(&self.status.footer());
        text.into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        self.status.plain()
    }

    fn json(&self) -> Value {
        self.status.json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("nodes")
    }
}

impl View for Status {
    fn human(&self) -> Vec<u8> {
        let (id, name) = self.cluster();
        let mut text = format!("cluster {name} ({id}) {}\n\n", self.health);
        text.push_str(&table(&COLUMNS, &self.rows()));
        text.push_str(&self.footer());
        text.into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let rows = self.rows();
        rows.iter()
            .flat_map(|row| record(row.iter().map(String::as_bytes)))
            .collect()
    }

    fn json(&self) -> Value {
        self.report().to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("nodes")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvd_api::status::NodeRole;
    use kvd_client::client::Concerns;
    use kvd_client::client::Reachability;

    fn node(name: &str, role: NodeRole, term: u64) -> NodeReport {
        NodeReport {
            name: Some(name.to_owned()),
            id: Some(1),
            address: format!("{name}:7400"),
            status: Ok(NodeStatus {
                name: name.to_owned(),
                role,
                term,
                leader: Some("n1".to_owned()),
                voters: ["n1", "n2", "n3"].map(str::to_owned).to_vec(),
                ..NodeStatus::default()
            }),
        }
    }

    fn dead(name: &str) -> NodeReport {
        NodeReport {
            status: Err(Reachability::ConnectionRefused),
            ..node(name, NodeRole::Follower, 0)
        }
    }

    fn status(nodes: Vec<NodeReport>) -> Status {
        let cluster_status = ClusterStatus {
            cluster: Some((0xc0ff_ee42, "prod".to_owned())),
            nodes,
        };
        let survey = cluster_status.survey(&Concerns::default());
        Status::of(ClusterHealth::new(cluster_status, survey))
    }

    #[test]
    fn two_of_three_with_a_leader_are_degraded_and_the_dead_one_is_named() {
        let status = status(vec![
            node("n1", NodeRole::Leader, 3),
            node("n2", NodeRole::Follower, 3),
            dead("n3"),
        ]);
        let human = String::from_utf8(status.human()).unwrap();
        assert!(human.contains(") degraded: 2 of 3 voters"), "{human}");
        assert!(human.contains("warning: n3: connection refused"), "{human}");
        let json = status.json();
        assert_eq!(json["cluster"]["healthy"], true);
        assert_eq!(json["cluster"]["state"], "degraded");
        assert_eq!(json["memory"], Value::Null);
        assert_eq!(json["nodes"][2]["reachable"], false);
        assert_eq!(json["nodes"][0]["reachable"], true);
    }

    #[test]
    fn recovery_is_mentioned_only_if_no_majority_answers() {
        let full = |name| {
            let mut full = node(name, NodeRole::Follower, 3);
            full.status.as_mut().unwrap().storage.state = StorageState::Full;
            full
        };
        let mentions_it = |nodes| status(nodes).warnings().concat().contains("kvd recover");
        assert!(!mentions_it(vec![full("n1"), full("n2"), dead("n3")]));
        assert!(mentions_it(vec![full("n1"), dead("n2"), dead("n3")]));
    }
}
