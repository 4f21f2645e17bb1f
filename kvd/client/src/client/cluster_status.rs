//! The status of a cluster: asks all nodes at the same time, each over its own stream.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kvd_api::health::Vitals;
use kvd_api::memory::MemoryStatus;
use kvd_api::past::Reach;
use kvd_api::protocol::{Concern, Consistency, MemberAddress, Request, Response, two_lines};
use kvd_api::settings::NodeSettings;
use kvd_api::status::NodeStatus;
use tokio::task::JoinSet;

use super::dial::{Dial, Greeting, Target, ask, is_socket, reach};
use super::dial_attempts::STAGGER;
use super::error::{Evidence, Finding, Reachability};
use super::seeds::Seeds;

/// The status of one node, or why it did not answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeReport {
    /// Its name, if any node reported it.
    pub name: Option<String>,
    /// Its id, if any node reported it.
    pub id: Option<u64>,
    /// Its address: the one in the table of members, unless it has answered only at another one.
    pub address: String,
    /// Its status, or why it did not answer.
    pub status: Result<NodeStatus, Reachability>,
}

impl NodeReport {
    /// How to reach the node again.
    pub(super) fn target(&self) -> Target {
        Target {
            address: self.address.clone(),
            node: self.name.clone(),
        }
    }
}

/// The status of all nodes of a cluster. See
/// [`Client::cluster_status`](super::Client::cluster_status).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterStatus {
    /// Id and name of the cluster, as reported by the first node that answered.
    pub cluster: Option<(u32, String)>,
    /// One report for each member, and one for each endpoint that did not answer and belongs to no
    /// known member. Sorted by name.
    pub nodes: Vec<NodeReport>,
}

impl ClusterStatus {
    /// The status of each node that answered.
    pub fn answers(&self) -> impl Iterator<Item = &NodeStatus> {
        self.nodes
            .iter()
            .filter_map(|node| node.status.as_ref().ok())
    }

    /// The voters of the current configuration, as reported by the node with the highest term.
    #[must_use]
    pub fn voters(&self) -> Vec<String> {
        self.answers()
            .max_by_key(|status| (status.term, status.commit_index))
            .map(|status| status.voters.clone())
            .unwrap_or_default()
    }

    /// Converts the reports to the evidence of an error.
    #[must_use]
    pub fn evidence(&self, waited: Duration) -> Evidence {
        let findings = self
            .nodes
            .iter()
            .map(|node| Finding {
                endpoint: node.address.clone(),
                node: node.name.clone(),
                found: match &node.status {
                    Ok(status) => Reachability::Answered {
                        role: status.role,
                        term: status.term,
                        leader: status.leader.clone(),
                    },
                    Err(found) => found.clone(),
                },
            })
            .collect();
        Evidence {
            findings,
            waited,
            voters: Some(self.voters().len()).filter(|voters| *voters > 0),
        }
    }
}

type Asked = (Target, Result<(Greeting, Box<NodeStatus>), Reachability>);

/// How long to wait for seeds once all members and endpoints have answered or failed.
const SEED_SILENCE_MAX: Duration = Duration::from_millis(200);

/// Asks the endpoints and the seeds, then each member that they name at its listed address.
pub(crate) async fn cluster_status(
    dial: Arc<dyn Dial>,
    endpoints: &[String],
    seeds: &Seeds,
    cluster: Option<u32>,
    budget: Duration,
) -> ClusterStatus {
    let began = tokio::time::Instant::now();
    let deadline = began + budget;
    // The deadline for seeds. Set when nothing else is awaited.
    let mut seeds_until = None;
    let mut asked: Vec<Asked> = Vec::new();
    let mut first_failures: Vec<Asked> = Vec::new();
    let mut tasks = JoinSet::new();
    let mut dialled: Vec<String> = Vec::new();
    let mut members: BTreeMap<u64, MemberAddress> = BTreeMap::new();
    let mut given = seeds.addresses();
    given.retain(|address| !endpoints.contains(address));
    for address in endpoints.iter().chain(&given) {
        let target = Target {
            address: address.clone(),
            node: None,
        };
        dialled.push(address.clone());
        tasks.spawn(ask_one(dial.clone(), target, cluster, deadline));
    }
    while let Some(joined) = next_until(&mut tasks, seeds_until).await {
        let one: Asked = joined.expect("asking a node does not panic");
        if let Ok((greeting, _)) = &one.1 {
            // Behind a forwarded port, the way to the others has two to three times as many round trips.
            let is_listed = |member: &MemberAddress| member.address == one.0.address;
            let deadline = if is_socket(&one.0.address) || greeting.members.iter().any(is_listed) {
                deadline
            } else {
                deadline.max(began + began.elapsed() * 4 + STAGGER)
            };
            for member in &greeting.members {
                let is_new = members.insert(member.id, member.clone()).is_none();
                // An address that has failed may be reached through the node that names it.
                let has_failed =
                    |(target, result): &Asked| target.address == member.address && result.is_err();
                if !dialled.contains(&member.address) || is_new && asked.iter().any(has_failed) {
                    first_failures.extend(asked.extract_if(.., |it| has_failed(it)));
                    dialled.push(member.address.clone());
                    let target = Target {
                        address: member.address.clone(),
                        node: Some(member.name.clone()),
                    };
                    tasks.spawn(ask_one(dial.clone(), target, cluster, deadline));
                }
            }
        }
        asked.push(one);
        if seeds_until.is_none() && only_seeds_are_left(endpoints, &members, &asked) {
            seeds_until = Some(tokio::time::Instant::now() + SEED_SILENCE_MAX);
        }
    }
    // They say more than a second attempt that has run out of time.
    asked.splice(..0, first_failures);
    note(seeds, &asked);
    if !members.is_empty() {
        let is_member = |address: &String| members.values().any(|it| it.address == *address);
        let is_old = |address: &String| given.contains(address) && !is_member(address);
        asked.retain(|(target, result)| result.is_ok() || !is_old(&target.address));
    }
    summarise(asked, &members)
}

async fn next_until<T: 'static>(
    tasks: &mut JoinSet<T>,
    until: Option<tokio::time::Instant>,
) -> Option<Result<T, tokio::task::JoinError>> {
    match until {
        Some(until) => tokio::time::timeout_at(until, tasks.join_next())
            .await
            .ok()?,
        None => tasks.join_next().await,
    }
}

/// Whether all endpoints and members have answered or failed. The remaining addresses are seeds
/// that are not members any more, or are listed for members that answer elsewhere. Their machines
/// may have been switched off long ago.
fn only_seeds_are_left(
    endpoints: &[String],
    members: &BTreeMap<u64, MemberAddress>,
    asked: &[Asked],
) -> bool {
    let is_asked = |address: &String| asked.iter().any(|(it, _)| it.address == *address);
    let answers = |id: u64| {
        let mut greetings = asked.iter().filter_map(|(_, result)| result.as_ref().ok());
        greetings.any(|(greeting, _)| greeting.node_id == id)
    };
    let is_settled = |member: &MemberAddress| answers(member.id) || is_asked(&member.address);
    !members.is_empty() && endpoints.iter().all(is_asked) && members.values().all(is_settled)
}

/// Stores in `seeds` which addresses answered, and the members known to the most recent node.
fn note(seeds: &Seeds, asked: &[Asked]) {
    let answers = asked.iter().filter_map(|(target, result)| {
        let (greeting, status) = result.as_ref().ok()?;
        greeting.leader?;
        Some((target, greeting, status))
    });
    for (target, ..) in answers.clone() {
        seeds.note_answer(&target.address);
    }
    let newest = answers.max_by_key(|(_, _, status)| (status.term, status.last_applied));
    if let Some((target, greeting, _)) = newest {
        seeds.note_members(&target.address, &greeting.members);
    }
}

async fn ask_one(
    dial: Arc<dyn Dial>,
    target: Target,
    cluster: Option<u32>,
    deadline: tokio::time::Instant,
) -> Asked {
    let talk = async {
        let (mut link, greeting) = reach(&*dial, target.clone(), cluster).await?;
        let answer = ask(&mut link, Request::Status).await?;
        link.close().await;
        if let Response::Status(status) = answer {
            return Ok((greeting, status));
        }
        if let Response::Refused(refusal) = answer {
            return Err(Reachability::CertificateRejected(refusal.to_string()));
        }
        Err(Reachability::Lost(
            "the answer to the status request was of another kind".to_owned(),
        ))
    };
    let result = tokio::time::timeout_at(deadline, talk).await;
    let result = result.unwrap_or_else(|_| Err(dial.silence_of(&target)));
    (target, result)
}

/// Problems with members, and notes about them, as the nodes report them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Concerns {
    /// One problem for each affected member.
    pub concerns: Vec<Concern>,
    /// Notes about healthy members, such as the expiry of a certificate. Sorted by member.
    pub notes: Vec<Concern>,
    /// The names of the nodes by the name of their line: the history that began with the bootstrap
    /// of the cluster, or with a recovery.
    pub lines: BTreeMap<String, BTreeSet<String>>,
    /// The vitals of the nodes by their names.
    pub vitals: BTreeMap<String, Vitals>,
    /// The memory of the nodes by their names.
    pub memory: BTreeMap<String, MemoryStatus>,
    /// The settings of the nodes by their names. Nodes of release 0.1.4 are missing.
    #[doc(hidden)]
    pub settings: BTreeMap<String, NodeSettings>,
    /// For each node, the members to which TCP carries its link. UDP carries all other links.
    pub tcp_links: BTreeMap<String, Vec<String>>,
    /// How far back the history of each node reaches. Nodes of release 0.1.4 are missing.
    #[doc(hidden)]
    pub history: BTreeMap<String, Reach>,
}

impl Concerns {
    /// The alarm that nodes of more than one line answer, with the way on.
    #[must_use]
    pub fn two_lines(&self) -> Option<String> {
        let lines = self.lines.clone().into_iter();
        let lines = lines.map(|(name, nodes)| (name, nodes.into_iter().collect()));
        (self.lines.len() > 1).then(|| two_lines(lines))
    }
}

/// Asks these nodes for their [`Concerns`].
pub(crate) async fn concerns(
    dial: Arc<dyn Dial>,
    targets: Vec<Target>,
    cluster: Option<u32>,
    budget: Duration,
) -> Concerns {
    let mut tasks = JoinSet::new();
    for target in targets {
        let asked = ask_concerns(dial.clone(), target, cluster);
        tasks.spawn(tokio::time::timeout(budget, asked));
    }
    let mut found: BTreeMap<String, Concern> = BTreeMap::new();
    let mut notes = Vec::new();
    let mut lines: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut vitals = BTreeMap::new();
    let mut memory = BTreeMap::new();
    let mut settings = BTreeMap::new();
    let mut tcp_links = BTreeMap::new();
    let mut history = BTreeMap::new();
    while let Some(told) = tasks.join_next().await {
        let told = told.expect("asking a node does not panic");
        let told = told.ok().flatten().unwrap_or_default();
        for concern in told.concerns {
            found.entry(concern.member.clone()).or_insert(concern);
        }
        notes.extend(told.notes);
        vitals.extend(told.vitals);
        memory.extend(told.memory);
        settings.extend(told.settings);
        tcp_links.extend(told.tcp_links);
        history.extend(told.history);
        for (line, nodes) in told.lines {
            lines.entry(line).or_default().extend(nodes);
        }
    }
    // A node that was also asked over its admin socket reports the same notes twice.
    notes.sort_by(|a, b| (&a.member, &a.text).cmp(&(&b.member, &b.text)));
    notes.dedup();
    Concerns {
        concerns: found.into_values().collect(),
        notes,
        lines,
        vitals,
        memory,
        settings,
        tcp_links,
        history,
    }
}

async fn ask_concerns(
    dial: Arc<dyn Dial>,
    target: Target,
    cluster: Option<u32>,
) -> Option<Concerns> {
    let (mut link, greeting) = reach(&*dial, target, cluster).await.ok()?;
    let answer = ask(&mut link, Request::Concerns).await.ok()?;
    let mut lines = BTreeMap::new();
    if let Response::Line { name: Some(name) } = ask(&mut link, Request::Line).await.ok()? {
        lines.insert(name, [greeting.node.clone()].into());
    }
    let mut vitals = BTreeMap::new();
    if let Ok(Response::Vitals(told)) = ask(&mut link, Request::Vitals).await {
        vitals.insert(greeting.node.clone(), *told);
    }
    let mut memory = BTreeMap::new();
    if let Ok(Response::Memory(told)) = ask(&mut link, Request::Memory).await {
        memory.insert(greeting.node.clone(), *told);
    }
    let mut settings = BTreeMap::new();
    if let Ok(Response::Settings(told)) = ask(&mut link, Request::Settings).await {
        settings.insert(greeting.node.clone(), *told);
    }
    let mut history = BTreeMap::new();
    let request = Request::Reach {
        unix_ms: 0,
        consistency: Consistency::Local,
        timeout_ms: 0,
    };
    if let Ok(Response::Reach(told)) = ask(&mut link, request).await {
        history.insert(greeting.node.clone(), told);
    }
    let mut tcp_links = BTreeMap::new();
    if let Ok(Response::TcpLinks(told)) = ask(&mut link, Request::TcpLinks).await {
        tcp_links.insert(greeting.node, told);
    }
    link.close().await;
    let Response::Concerns { concerns, notes } = answer else {
        return None;
    };
    Some(Concerns {
        concerns,
        notes,
        lines,
        vitals,
        memory,
        settings,
        tcp_links,
        history,
    })
}

/// Makes one report for each node. An answer, or a failed dial to a member's address, becomes the
/// report of that member.
fn summarise(asked: Vec<Asked>, members: &BTreeMap<u64, MemberAddress>) -> ClusterStatus {
    let mut summary = ClusterStatus::default();
    let mut by_id: BTreeMap<u64, NodeReport> = BTreeMap::new();
    let mut failed: Vec<(Target, Reachability)> = Vec::new();
    for (target, result) in asked {
        match result {
            Ok((greeting, status)) => {
                summary
                    .cluster
                    .get_or_insert((greeting.cluster, greeting.cluster_name.clone()));
                let listed = members.get(&greeting.node_id).map(|it| &it.address);
                let is_listed = listed == Some(&target.address);
                if !is_listed && by_id.contains_key(&greeting.node_id) {
                    continue;
                }
                // An admin socket is no address of a member.
                let listed = listed.filter(|_| is_socket(&target.address));
                let report = NodeReport {
                    name: Some(greeting.node),
                    id: Some(greeting.node_id),
                    address: listed.cloned().unwrap_or(target.address),
                    status: Ok(*status),
                };
                by_id.insert(greeting.node_id, report);
            }
            Err(found) => failed.push((target, found)),
        }
    }
    for member in members.values() {
        by_id.entry(member.id).or_insert_with(|| NodeReport {
            name: Some(member.name.clone()),
            id: Some(member.id),
            address: member.address.clone(),
            status: Err(take_reachability(&mut failed, member)),
        });
    }
    summary.nodes = by_id.into_values().collect();
    // If members are known, the other endpoints are second addresses of them, or lead to no node.
    let strangers = failed.into_iter().filter(|(target, _)| {
        target.node.is_none() && members.values().all(|m| m.address != target.address)
    });
    for (target, found) in strangers {
        summary.nodes.push(NodeReport {
            name: None,
            id: None,
            address: target.address,
            status: Err(found),
        });
    }
    summary
        .nodes
        .sort_by(|a, b| (&a.name, &a.address).cmp(&(&b.name, &b.address)));
    summary
}

fn take_reachability(
    failed: &mut Vec<(Target, Reachability)>,
    member: &MemberAddress,
) -> Reachability {
    let at = failed.iter().position(|(target, _)| {
        target.address == member.address || target.node.as_ref() == Some(&member.name)
    });
    at.map_or(Reachability::TimedOut, |at| failed.remove(at).1)
}
