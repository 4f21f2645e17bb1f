//! `kvctl health`: checks once, or until a deadline, whether the cluster serves.

use std::time::Duration;

use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::health::State;
use kvd_api::protocol::Consistency;
use kvd_client::client::{Client, Reachability};
use tokio::time::Instant;

use super::status::Status;
use crate::cli::HealthArgs;
use crate::command::Answer;
use crate::command::nodes::check_admitted;
use crate::command::rights::http::find_open_door;
use crate::command::trust::Trust;
use crate::connect::Session;
use crate::document::cluster::HealthVerdict;
use crate::fault::{Fault, MAJORITY_LOST};
use crate::output::Sentence;

/// Time limit for the status of the nodes; a node that needs longer counts as unreachable.
const STATUS_TIME_MAX: Duration = Duration::from_secs(2);
/// Pause between two checks with `--wait`.
const PAUSE: Duration = Duration::from_millis(200);

/// The result of one check.
struct Checked {
    /// The cluster serves, and meets `--require-all` if that is given.
    passes: bool,
    state: State,
    survives: usize,
    text: String,
    trust: Trust,
}

impl Checked {
    fn unavailable(why: &str) -> Checked {
        let state = State::Unavailable;
        Checked {
            passes: false,
            state,
            survives: 0,
            text: format!("{}: {why}", state.as_str()),
            trust: Trust::default(),
        }
    }

    /// A cluster that has answered a read. `unmet` is why it does not meet `--require-all`.
    fn serving(
        status: &Status,
        trust: Trust,
        open_door: Option<String>,
        unmet: Option<String>,
    ) -> Checked {
        let mut parts = vec![status.health.to_string()];
        parts.extend(unmet.clone());
        parts.extend(status.warnings());
        parts.extend(open_door);
        parts.extend(trust.local_differences());
        Checked {
            passes: unmet.is_none(),
            state: status.health.state,
            survives: status.health.survives,
            text: parts.join("; "),
            trust,
        }
    }

    fn answer(self) -> Answer {
        let facts = HealthVerdict {
            healthy: self.passes,
            state: self.state,
            survives: self.survives,
            reason: self.text.clone(),
            trust: self.trust.report(),
        };
        let text = self.text;
        if self.passes {
            Answer::done(Sentence { text, facts })
        } else {
            Answer::no(Sentence { text, facts })
        }
    }
}

pub(crate) async fn run(args: HealthArgs, session: &Session) -> Result<Answer, Fault> {
    let deadline = Instant::now() + args.wait.unwrap_or(session.options.timeout);
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let checked = check_once(session, left, args.require_all).await;
        let over = args.wait.is_none() || Instant::now() + PAUSE >= deadline;
        if checked.passes || over {
            return Ok(checked.answer());
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn check_once(session: &Session, left: Duration, require_all: bool) -> Checked {
    let client_within = |limit: Duration| session.client_within(left.min(limit).max(PAUSE));
    let mut client = client_within(STATUS_TIME_MAX);
    let mut status = Status::ask(&client).await;
    if is_only_far(&status) && session.options.timeout > STATUS_TIME_MAX {
        client.close().await;
        client = client_within(session.options.timeout);
        status = Status::ask(&client).await;
    }
    // A cluster that answers within the timeout serves, however slowly.
    let patient = client_within(session.options.timeout);
    let served = match &status.health.cause {
        None => serves(&patient).await,
        Some(cause) => Err(outage(cause, &status)),
    };
    let unmet = if require_all && served.is_ok() {
        pending_replacement(&patient, &status)
            .await
            .or_else(|| unmet(&status))
    } else {
        None
    };
    patient.close().await;
    let open_door = find_open_door(&client, &status.cluster_status).await;
    client.close().await;
    let trust = Trust::of(&status.survey).seen_from(session);
    match served {
        Ok(()) => Checked::serving(&status, trust, open_door, unmet),
        Err(why) => Checked::unavailable(&why),
    }
}

/// Whether no node has answered, but one has begun to.
fn is_only_far(status: &Status) -> bool {
    let mut nodes = status.cluster_status.nodes.iter();
    status.cluster_status.answers().next().is_none()
        && nodes.any(|node| node.status == Err(Reachability::TimedOut))
}

/// Tries a linearizable read: the status that the nodes report may be out of date, an answered read
/// proves that a quorum works. It reads no key, so it needs no right.
async fn serves(client: &Client) -> Result<(), String> {
    let query = RangeQuery {
        count_only: true,
        ..RangeQuery::new(KeyRange::EMPTY)
    };
    match client.read(query, Consistency::Linearizable).await {
        Ok(_) => Ok(()),
        Err(error) => Err(error.to_string()),
    }
}

/// Why the cluster is unavailable, what each node answered, and what to do.
fn outage(cause: &str, status: &Status) -> String {
    if status.survey.two_lines.is_some() {
        return cause.to_owned();
    }
    // Nothing suggests that the cluster needs a recovery.
    if let Err(rejected) = check_admitted(&status.cluster_status, Duration::ZERO) {
        return rejected.what;
    }
    let findings = status.cluster_status.evidence(Duration::ZERO).findings;
    let asked: Vec<String> = findings.iter().map(ToString::to_string).collect();
    let mut parts = vec![cause.to_owned(), asked.join(", ")];
    for (name, why) in &status.health.problems {
        // `findings` already says why a node cannot be reached.
        let answers = status.cluster_status.answers().any(|it| it.name == *name);
        if answers || status.survey.concerns.contains_key(name) {
            parts.push(format!("{name}: {why}"));
        }
    }
    parts.extend(status.health.missing_links.iter().cloned());
    if status.may_have_lost_its_majority() {
        parts.push(MAJORITY_LOST.to_owned());
    }
    parts.join("; ")
}

/// Names a member that has not yet taken the place of another one, which the cluster thus still
/// needs. The client has just read linearizably, so its node knows of every earlier replacement.
async fn pending_replacement(client: &Client, status: &Status) -> Option<String> {
    let members = match client.member_list().await {
        Ok(table) => table.members,
        Err(error) => return Some(format!("the members are not known: {error}")),
    };
    let pending = members.into_iter().find_map(|member| {
        Some(format!(
            "{} has not replaced {} yet",
            member.address.name, member.replaces?
        ))
    });
    // Until the joint configuration ends, writes need a majority of the former voters too.
    let has_outgoing = |name: &String| {
        let vitals = status.survey.vitals(name);
        vitals.is_some_and(|vitals| !vitals.outgoing_voters.is_empty())
    };
    pending.or_else(|| {
        let is_changing = status.survey.members.keys().any(has_outgoing);
        is_changing.then(|| "the voters are changing".to_owned())
    })
}

/// Why the cluster does not meet `--require-all`. A slow disk is no reason, and neither is a
/// missing link between followers: they take writes.
fn unmet(status: &Status) -> Option<String> {
    if !status.health.problems.is_empty() {
        return Some("not all members are well".to_owned());
    }
    let answers = status.cluster_status.answers();
    let lost = answers.filter(|node| node.leader != status.health.leader);
    let lost: Vec<&str> = lost.map(|node| node.name.as_str()).collect();
    (!lost.is_empty()).then(|| format!("not all members know the leader: {}", lost.join(", ")))
}
