//! `kvctl status`: shows the state of all nodes and judges the health of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kvd_api::protocol::Concern;
use kvd_api::status::{NodeRole, NodeStatus, StorageState};
use kvd_client::client::{
    Client, ClientError, ClusterStatus, Concerns, Finding, NodeReport, Reachability,
};
use serde_json::{Value, json};

use super::nodes::chosen;
use super::{Answer, live};
use crate::cli::{StatusArgs, TopArgs};
use crate::connect::Session;
use crate::escape::escape;
use crate::fault::{Fault, MAJORITY_LOST};
use crate::json;
use crate::output::{View, record};

pub(super) async fn run(args: StatusArgs, session: &Session) -> Result<Answer, Fault> {
    if args.watch {
        let StatusArgs { interval, node, .. } = args;
        let count = None;
        let args = TopArgs {
            interval,
            node,
            count,
        };
        return live::run(args, session).await;
    }
    let client = session.client();
    let began = std::time::Instant::now();
    let status = Status::ask(&client).await;
    client.close().await;
    status.check_reached(began.elapsed())?;
    // Plain rows have no place for it.
    if let Some(alarm) = &status.summary.two_lines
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
    Ok(match is_reached {
        true => Answer::done(one),
        false => Answer::no(one),
    })
}

/// Health of the cluster, computed from the status of its nodes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Summary {
    pub(super) leader: Option<String>,
    pub(super) term: Option<u64>,
    pub(super) voters: usize,
    /// Voters that can take a write: they answer, and no problem of theirs is known.
    pub(super) voters_healthy: usize,
    /// Members with a problem, by name, and what the problem is.
    pub(super) unhealthy: BTreeMap<String, String>,
    /// Members in `unhealthy` about which another member reported a problem.
    pub(super) reported: BTreeSet<String>,
    /// Voters that answer, well or not, or that could not be asked.
    pub(super) voters_not_lost: usize,
    /// The alarm that nodes of more than one line answer.
    pub(super) two_lines: Option<String>,
}

impl Summary {
    pub(super) fn of(cluster_status: &ClusterStatus, told: &Concerns) -> Summary {
        let concerns = &told.concerns;
        let voters = cluster_status.voters();
        let unhealthy = unhealthy(cluster_status, concerns);
        let answers = |name: &&String| cluster_status.answers().any(|it| it.name == **name);
        let is_healthy_member = |name: &&String| answers(name) && !unhealthy.contains_key(*name);
        let may_run = |name: &&String| answers(name) || could_not_ask(cluster_status, name);
        Summary {
            leader: leader(cluster_status).map(|status| status.name.clone()),
            term: cluster_status.answers().map(|status| status.term).max(),
            voters_healthy: voters.iter().filter(is_healthy_member).count(),
            voters_not_lost: voters.iter().filter(may_run).count(),
            voters: voters.len(),
            unhealthy,
            two_lines: told.two_lines(),
            reported: concerns.iter().map(|it| it.member.clone()).collect(),
        }
    }

    pub(super) fn quorum(&self) -> usize {
        self.voters / 2 + 1
    }

    /// Fewer voters than a quorum answer. Only then may a message speak of a recovery.
    pub(super) fn may_have_lost_its_majority(&self) -> bool {
        self.voters_not_lost < self.quorum() && self.two_lines.is_none()
    }

    /// There is one line, a leader and a quorum of healthy voters.
    pub(super) fn is_healthy(&self) -> bool {
        let has_quorum = self.voters > 0 && self.voters_healthy >= self.quorum();
        self.two_lines.is_none() && self.leader.is_some() && has_quorum
    }

    /// `healthy: 3 of 3 voters, leader n2, term 1`
    pub(super) fn sentence(&self) -> String {
        let word = if self.is_healthy() {
            "healthy"
        } else {
            "unhealthy"
        };
        if self.two_lines.is_some() {
            return format!("{word}: split into lines by a recovery");
        }
        let leader = match &self.leader {
            Some(leader) => format!("leader {leader}"),
            None => "no leader".to_owned(),
        };
        let term = self.term.unwrap_or(0);
        format!(
            "{word}: {} of {} voters, {leader}, term {term}",
            self.voters_healthy, self.voters
        )
    }

    /// `n1: refused: ...`, for each member with a problem.
    pub(super) fn troubles(&self) -> Vec<String> {
        let unhealthy = self.unhealthy.iter();
        unhealthy
            .map(|(name, why)| format!("{name}: {why}"))
            .collect()
    }
}

/// Whether a member gave no status only because of certificates. It may well be running.
pub(super) fn could_not_ask(cluster_status: &ClusterStatus, name: &str) -> bool {
    cluster_status.nodes.iter().any(|node| {
        let is_for_certificates = matches!(
            node.status,
            Err(Reachability::NotTrusted(_) | Reachability::CertificateRejected(_))
        );
        is_for_certificates && node.name.as_deref() == Some(name)
    })
}

/// A leader that was deposed and does not know it yet has a lower term than its successor.
fn leader(cluster_status: &ClusterStatus) -> Option<&NodeStatus> {
    let leaders = cluster_status
        .answers()
        .filter(|status| status.role == NodeRole::Leader);
    leaders.max_by_key(|status| status.term)
}

/// Members with a problem, and the problem. What other members report replaces what the member
/// itself reports, and that it does not answer.
fn unhealthy(cluster_status: &ClusterStatus, concerns: &[Concern]) -> BTreeMap<String, String> {
    let mut unhealthy = BTreeMap::new();
    for node in &cluster_status.nodes {
        let name = node.name.as_deref().unwrap_or(&node.address);
        let why = match &node.status {
            Err(found) => Some(format!(
                "{found}; journalctl -u kvd on that machine says why"
            )),
            Ok(status) => storage_trouble(status)
                .or_else(|| status.state_hash.alarm.clone())
                .or_else(|| without_leader(status, cluster_status)),
        };
        if let Some(why) = why {
            unhealthy.insert(name.to_owned(), why);
        }
    }
    for Concern { member, text } in concerns {
        unhealthy.insert(member.clone(), text.clone());
    }
    unhealthy
}

/// A member that does not hear the leader takes no write, although it answers here.
fn without_leader(status: &NodeStatus, cluster_status: &ClusterStatus) -> Option<String> {
    let leader = leader(cluster_status).filter(|leader| leader.name != status.name)?;
    let is_cut_off = status.leader.is_none() && status.role != NodeRole::Removed;
    is_cut_off.then(|| format!("it does not hear the leader {}", leader.name))
}

fn storage_trouble(status: &NodeStatus) -> Option<String> {
    let state = status.storage.state;
    match state {
        StorageState::Ok => return None,
        // The same text as in the leader's report, which may come later.
        StorageState::Full => return Some("no space left for its log".to_owned()),
        StorageState::Repairing | StorageState::Failed => {}
    }
    let alarm = status.state_hash.alarm.as_ref().map(ToString::to_string);
    let how = status.repair.as_ref().map(ToString::to_string).or(alarm);
    let how = how.map_or_else(String::new, |how| format!(": {how}"));
    Some(format!("storage is {}{how}", state.as_str()))
}

/// Notes about healthy members; members with the same note share a line.
pub(super) fn notes(notes: &[Concern]) -> Vec<String> {
    let mut members: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for note in notes {
        members.entry(&note.text).or_default().push(&note.member);
    }
    let line = |(text, members): (&str, Vec<&str>)| format!("{}: {text}", members.join(", "));
    members.into_iter().map(line).collect()
}

/// The cluster at a glance.
pub(super) struct Status {
    pub(super) summary: Summary,
    notes: Vec<String>,
    pub(super) cluster_status: ClusterStatus,
}

const COLUMNS: [&str; 10] = [
    "NODE", "ADDRESS", "STATE", "TERM", "COMMIT", "APPLIED", "LOG", "SNAPSHOT", "STORAGE",
    "VERSION",
];

impl Status {
    /// Asks all nodes.
    pub(super) async fn ask(client: &Client) -> Status {
        let cluster_status = client.cluster_status().await;
        let concerns = client.concerns(&cluster_status).await;
        Status {
            summary: Summary::of(&cluster_status, &concerns),
            notes: notes(&concerns.notes),
            cluster_status,
        }
    }

    /// Fails if no node has answered within `waited`.
    pub(super) fn check_reached(&self, waited: Duration) -> Result<(), Fault> {
        if self.cluster_status.answers().next().is_some() {
            return Ok(());
        }
        let evidence = self.cluster_status.evidence(waited);
        let is_rejected =
            |finding: &&Finding| matches!(finding.found, Reachability::CertificateRejected(_));
        let rejected = evidence.findings.iter().find(is_rejected);
        Err(match rejected.map(ToString::to_string) {
            Some(why) => ClientError::NotAuthorised { why, evidence }.into(),
            None => ClientError::Unreachable(evidence).into(),
        })
    }

    /// The same with only one node and its problems. The summary is still that of the cluster.
    pub(super) fn only(mut self, name: &str) -> Result<Status, Fault> {
        chosen(&self.cluster_status, &[name.to_owned()])?;
        let nodes = &mut self.cluster_status.nodes;
        nodes.retain(|node| node.name.as_deref() == Some(name));
        self.summary.unhealthy.retain(|member, _| member == name);
        let is_about = |note: &String| {
            let members = note.split_once(": ").map_or("", |(members, _)| members);
            members.split(", ").any(|member| member == name)
        };
        self.notes.retain(is_about);
        Ok(self)
    }

    /// What the leader reports.
    pub(super) fn leader(&self) -> Option<&NodeStatus> {
        leader(&self.cluster_status)
    }

    pub(super) fn cluster(&self) -> (String, String) {
        self.cluster_status
            .cluster
            .as_ref()
            .map_or_else(Default::default, |(id, name)| {
                (format!("{id:08x}"), name.clone())
            })
    }

    pub(super) fn rows(&self) -> Vec<Vec<String>> {
        self.cluster_status.nodes.iter().map(row).collect()
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = self.summary.troubles();
        warnings.extend(self.notes.iter().cloned());
        if let Some(alarm) = &self.summary.two_lines {
            if !warnings.iter().any(|warning| warning.contains(alarm)) {
                warnings.insert(0, alarm.clone());
            }
        } else if self.summary.leader.is_none() {
            let (well, quorum) = (self.summary.voters_healthy, self.summary.quorum());
            warnings.push(format!(
                "no leader: {well} voters answer and are well, {quorum} are needed"
            ));
            if self.summary.may_have_lost_its_majority() {
                warnings.push(format!("next: start the others; {MAJORITY_LOST}"));
            }
        }
        warnings
    }
}

fn row(node: &NodeReport) -> Vec<String> {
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
            status.role.as_str().to_owned(),
            status.term.to_string(),
            status.commit_index.to_string(),
            status.last_applied.to_string(),
            format!("{}..{}", status.first_index, status.last_index),
            status.snapshot_index.to_string(),
            status.storage.state.as_str().to_owned(),
            status.version.clone(),
        ],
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
        let rows: Vec<_> = node.map_or_else(Vec::new, |node| json::fields(&node_json(node)));
        let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
        for (name, value) in rows {
            text.push_str(format!("{name:width$}  {}", escape(&value)).trim_end());
            text.push('\n');
        }
        for warning in self.status.warnings() {
            text.push_str(&format!("warning: {warning}\n"));
        }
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

/// Formats a table whose columns are as wide as their widest entry.
pub(super) fn table(head: &[&str], rows: &[Vec<String>]) -> String {
    let width = |at: usize| {
        let entries = rows.iter().map(|row| row[at].chars().count());
        entries.chain([head[at].len()]).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..head.len()).map(width).collect();
    let line = |row: Vec<&str>| {
        let padded = row
            .iter()
            .zip(&widths)
            .map(|(entry, width)| format!("{entry:width$}"));
        format!("{}\n", padded.collect::<Vec<_>>().join("  ").trim_end())
    };
    let mut text = line(head.to_vec());
    for row in rows {
        text.push_str(&line(row.iter().map(String::as_str).collect()));
    }
    text
}

/// The status that the node reported, or an empty one with its name, id and address.
fn node_json(node: &NodeReport) -> Value {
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
    let mut value = json!(status);
    if let Err(found) = &node.status {
        value["error"] = json!(found.to_string());
    }
    value
}

impl View for Status {
    fn human(&self) -> Vec<u8> {
        let (id, name) = self.cluster();
        let mut text = format!("cluster {name} ({id}) {}\n\n", self.summary.sentence());
        text.push_str(&table(&COLUMNS, &self.rows()));
        for warning in self.warnings() {
            text.push_str(&format!("warning: {warning}\n"));
        }
        text.into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let rows = self.rows();
        rows.iter()
            .flat_map(|row| record(row.iter().map(String::as_bytes)))
            .collect()
    }

    fn json(&self) -> Value {
        let (id, name) = self.cluster();
        let nodes: Vec<Value> = self.cluster_status.nodes.iter().map(node_json).collect();
        json!({
            "cluster": {
                "id": id,
                "name": name,
                "healthy": self.summary.is_healthy(),
                "quorum": self.summary.quorum(),
                "leader": self.summary.leader,
            },
            "nodes": nodes,
            "warnings": self.warnings(),
        })
    }

    fn list(&self) -> Option<&'static str> {
        Some("nodes")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvd_api::status::RepairProgress;

    fn node(name: &str, role: NodeRole, term: u64) -> NodeReport {
        NodeReport {
            name: Some(name.to_owned()),
            id: Some(1),
            address: format!("{name}:7400"),
            status: Ok(NodeStatus {
                name: name.to_owned(),
                role,
                term,
                leader: Some("n1".to_owned()).filter(|_| role != NodeRole::PreCandidate),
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
        Status {
            summary: Summary::of(&cluster_status, &Concerns::default()),
            notes: Vec::new(),
            cluster_status,
        }
    }

    #[test]
    fn voter_that_answers_but_is_cut_off_from_the_leader_does_not_count() {
        let status = status(vec![
            node("n1", NodeRole::Leader, 3),
            node("n2", NodeRole::Follower, 3),
            node("n3", NodeRole::PreCandidate, 3),
        ]);
        assert_eq!(status.summary.voters_healthy, 2);
        assert_eq!(status.warnings(), ["n3: it does not hear the leader n1"]);
    }

    #[test]
    fn two_of_three_with_a_leader_are_healthy_and_the_dead_one_is_named() {
        let status = status(vec![
            node("n1", NodeRole::Leader, 3),
            node("n2", NodeRole::Follower, 3),
            dead("n3"),
        ]);
        assert_eq!(
            status.summary.sentence(),
            "healthy: 2 of 3 voters, leader n1, term 3"
        );
        let human = String::from_utf8(status.human()).unwrap();
        assert!(human.contains("warning: n3: connection refused"), "{human}");
        let json = status.json();
        assert_eq!(json["cluster"]["healthy"], json!(true));
        assert_eq!(json["nodes"][2]["reachable"], json!(false));
        assert_eq!(json["nodes"][0]["reachable"], json!(true));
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

    /// Two nodes answer and only one of them is healthy: there is no quorum for writes.
    #[test]
    fn members_that_are_not_well_are_named_and_not_counted() {
        let mut full = node("n2", NodeRole::Follower, 3);
        full.status.as_mut().unwrap().storage.state = StorageState::Full;
        let cluster_status = ClusterStatus {
            cluster: None,
            nodes: vec![node("n1", NodeRole::Leader, 3), full, dead("n3")],
        };
        let refused = Concern {
            member: "n3".to_owned(),
            text: "refused".to_owned(),
        };
        let mut told = Concerns::default();
        told.concerns.push(refused);
        let summary = Summary::of(&cluster_status, &told);
        assert_eq!(
            summary.sentence(),
            "unhealthy: 1 of 3 voters, leader n1, term 3"
        );
        assert_eq!(
            summary.troubles(),
            ["n2: no space left for its log", "n3: refused"]
        );
    }

    #[test]
    fn members_of_whom_the_same_is_worth_knowing_share_a_line_and_are_well() {
        let note = |member: &str, text: &str| Concern {
            member: member.to_owned(),
            text: text.to_owned(),
        };
        let mut status = status(vec![node("n1", NodeRole::Leader, 3)]);
        status.notes = notes(&[note("n1", "ends"), note("n1", "old"), note("n2", "ends")]);
        assert_eq!(status.warnings()[..2], ["n1, n2: ends", "n1: old"]);
        assert_eq!(status.json()["warnings"][0], json!("n1, n2: ends"));
        assert!(status.summary.unhealthy.is_empty());
    }

    #[test]
    fn node_whose_state_differs_says_so() {
        let mut differs = node("n2", NodeRole::Follower, 3);
        let status = differs.status.as_mut().unwrap();
        status.state_hash.alarm = Some("the state of this node differs".to_owned());
        let status = self::status(vec![node("n1", NodeRole::Leader, 3), differs]);
        let human = String::from_utf8(status.human()).unwrap();
        let expected = "warning: n2: the state of this node differs";
        assert!(human.contains(expected), "{human}");
    }

    #[test]
    fn repairing_node_says_how_far_it_is_and_for_whom_it_waits() {
        let mut repairing = node("n2", NodeRole::Follower, 3);
        let status = repairing.status.as_mut().unwrap();
        status.storage.state = StorageState::Repairing;
        status.repair = Some(RepairProgress {
            damaged: 2,
            first: 17,
            waiting_for: vec!["n1".to_owned(), "n3".to_owned()],
        });
        let leader = node("n1", NodeRole::Leader, 3);
        let status = self::status(vec![leader, repairing, dead("n3")]);
        let human = String::from_utf8(status.human()).unwrap();
        let expected = "warning: n2: storage is repairing: 2 damaged entries, the oldest 17, waiting for n1, n3";
        assert!(human.contains(expected), "{human}");
        let json = status.json();
        assert_eq!(json["nodes"][1]["storage"]["state"], json!("repairing"));
        assert_eq!(
            json["nodes"][1]["repair"],
            json!({"damaged": 2, "first": 17, "waiting_for": ["n1", "n3"]})
        );
    }

    #[test]
    fn one_of_three_is_unhealthy_even_if_it_still_thinks_that_it_leads() {
        let status = status(vec![
            node("n1", NodeRole::Leader, 3),
            dead("n2"),
            dead("n3"),
        ]);
        assert_eq!(
            status.summary.sentence(),
            "unhealthy: 1 of 3 voters, leader n1, term 3"
        );
        assert!(!status.summary.is_healthy());
    }

    #[test]
    fn of_two_leaders_the_one_in_the_higher_term_counts() {
        let status = status(vec![
            node("n1", NodeRole::Leader, 3),
            node("n2", NodeRole::Leader, 4),
            node("n3", NodeRole::Follower, 4),
        ]);
        assert_eq!(status.summary.leader.as_deref(), Some("n2"));
    }
}
