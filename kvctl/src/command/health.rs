//! `kvctl health`: checks once, or until a deadline, whether the cluster is healthy.

use std::time::Duration;

use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::protocol::Consistency;
use kvd_client::client::{Client, ClientOptions, ClusterStatus};
use serde_json::json;
use tokio::time::Instant;

use super::Answer;
use super::status::{Summary, notes};
use crate::cli::HealthArgs;
use crate::connect::Session;
use crate::exit::ExitCode;
use crate::fault::{Fault, MAJORITY_LOST};
use crate::output::Sentence;

/// Time limit of one check; a cluster that needs longer is not healthy.
const CHECK_TIME_MAX: Duration = Duration::from_secs(2);
/// Pause between two checks with `--wait`.
const PAUSE: Duration = Duration::from_millis(200);

pub(super) async fn run(args: HealthArgs, session: &Session) -> Result<Answer, Fault> {
    let deadline = Instant::now() + args.wait.unwrap_or(session.options.timeout);
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let checked =
            check_once(session, left.clamp(PAUSE, CHECK_TIME_MAX), args.require_all).await;
        let over = args.wait.is_none() || Instant::now() + PAUSE >= deadline;
        if checked.is_ok() || over {
            return Ok(answer(checked));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Checks once; returns a sentence that says that the cluster is healthy, or why it is not.
async fn check_once(
    session: &Session,
    budget: Duration,
    require_all: bool,
) -> Result<String, String> {
    let client = session.client_with(ClientOptions {
        timeout: budget,
        ..session.options.clone()
    });
    let cluster_status = client.cluster_status().await;
    let concerns = client.concerns(&cluster_status).await;
    let summary = Summary::of(&cluster_status, &concerns);
    let served = match judge(&cluster_status, &summary, require_all) {
        Ok(()) => serves(&client).await,
        Err(why) => Err(why),
    };
    client.close().await;
    match served {
        Ok(()) => {
            let sentence = [summary.sentence()].into_iter();
            Ok(sentence
                .chain(summary.troubles())
                .chain(notes(&concerns.notes))
                .collect::<Vec<_>>()
                .join("; "))
        }
        Err(why) => Err(format!("unhealthy: {why}")),
    }
}

/// Tries a linearizable read: the status that the nodes report may be out of date, an answered read
/// proves that a quorum works.
async fn serves(client: &Client) -> Result<(), String> {
    let query = RangeQuery {
        count_only: true,
        ..RangeQuery::new(KeyRange::Key("health".into()))
    };
    match client.read(query, Consistency::Linearizable).await {
        Ok(_) => Ok(()),
        Err(error) => Err(error.to_string()),
    }
}

fn judge(
    cluster_status: &ClusterStatus,
    summary: &Summary,
    require_all: bool,
) -> Result<(), String> {
    if let Some(alarm) = &summary.two_lines {
        return Err(alarm.clone());
    }
    let findings = cluster_status.evidence(Duration::ZERO).findings;
    let asked: Vec<String> = findings.iter().map(ToString::to_string).collect();
    if !summary.is_healthy() {
        let leader = if summary.leader.is_none() {
            "no leader"
        } else {
            "no quorum"
        };
        // `findings` already says why a node cannot be reached.
        let is_not_in_findings = |name: &String| {
            let answers = cluster_status.answers().any(|status| status.name == *name);
            answers || summary.reported.contains(name)
        };
        let unhealthy = summary
            .unhealthy
            .iter()
            .filter(|(name, _)| is_not_in_findings(name));
        let unhealthy = unhealthy.map(|(name, why)| format!("; {name}: {why}"));
        let next_step = match summary.may_have_lost_its_majority() {
            true => format!("; {MAJORITY_LOST}"),
            false => String::new(),
        };
        return Err(format!(
            "{leader}: {}{}{next_step}",
            asked.join(", "),
            unhealthy.collect::<String>()
        ));
    }
    if !require_all {
        return Ok(());
    }
    let troubles = summary.troubles();
    if !troubles.is_empty() {
        return Err(format!("not all members are well: {}", troubles.join("; ")));
    }
    let lost: Vec<&str> = cluster_status
        .answers()
        .filter(|status| status.leader != summary.leader)
        .map(|status| status.name.as_str())
        .collect();
    if lost.is_empty() {
        return Ok(());
    }
    Err(format!(
        "not all members know the leader: {}",
        lost.join(", ")
    ))
}

fn answer(checked: Result<String, String>) -> Answer {
    let healthy = checked.is_ok();
    let text = checked.unwrap_or_else(|why| why);
    let facts = json!({ "healthy": healthy, "reason": text });
    Answer {
        view: Some(Box::new(Sentence { text, facts })),
        code: if healthy {
            ExitCode::Done
        } else {
            ExitCode::No
        },
    }
}
