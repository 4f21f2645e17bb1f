//! `kvctl check net`: judges the round trips from `kvctl` to each node, and between the nodes.

use std::time::Duration;

use kvd_api::health::{Contact, Survey};
use kvd_api::wording::{agreeing, counted};
use kvd_client::client::Client;

use super::Checking;
use crate::command::nodes::check_answered;
use crate::command::state::ping;
use crate::connect::Session;
use crate::fault::Fault;

/// Slower round trips delay every write, and heartbeats by more than their default interval.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(50);
/// A link that loses more delays many messages by a retransmission.
const LOSS_PERCENT_MAX: u64 = 5;
/// An idle link sends so few packets that fewer losses may be chance.
const LOST_MIN: u64 = 3;
/// Requests to each node for its round trip.
const PINGS: u32 = 20;

pub(super) async fn run(client: &Client, session: &Session) -> Result<Vec<Checking>, Fault> {
    let before = client.cluster_health().await;
    check_answered(&before.status, session.options.timeout)?;
    let nodes = ping::measure(session, &[], PINGS).await?;
    let survey = client.cluster_health().await.survey;
    // A node that does not run fails by itself, so its links are left out.
    let runs = |contact: &Contact| contact.status().is_some() || *contact == Contact::Linked;
    let running = survey.members.iter().filter(|(_, contact)| runs(contact));
    let names: Vec<&String> = running.map(|(name, _)| name).collect();
    let mut results = Vec::new();
    for node in nodes {
        match node.why_unasked().filter(|_| names.contains(&&node.name)) {
            Some(why) => session.printer.note(format_args!(
                "note: the round trip from kvctl to {} is not checked: {why}",
                node.name
            )),
            None => results.push(judge_node(node)),
        }
    }
    for (at, one) in names.iter().enumerate() {
        for other in &names[at + 1..] {
            match judge_link(one, other, &before.survey, &survey) {
                Some(result) => results.push(result),
                None => session.printer.note(format_args!(
                    "warning: the link between {one} and {other} is not checked: neither reports its round trips; they cannot be asked"
                )),
            }
        }
    }
    Ok(results)
}

fn judge_node(node: ping::Node) -> Checking {
    let times = match node.found {
        Ok(times) => times,
        Err(why) => return Checking::new(node.name, false, why),
    };
    let [_, median, p99, max] = times.columns();
    let pass = times.failed == 0 && times.percentile(50) <= ROUND_TRIP_MAX;
    let text = format!(
        "{} of {PINGS} answered; {median} ms median, {p99} ms p99, {max} ms at most; the limit of the median is {} ms",
        times.count(),
        ROUND_TRIP_MAX.as_millis()
    );
    Checking::new(node.name, pass, text)
}

/// `None` if neither node reports its links.
fn judge_link(one: &str, other: &str, before: &Survey, survey: &Survey) -> Option<Checking> {
    let measured = |from, to| Some(survey.vitals(from)?.round_trips_us.get(to));
    // Both ends measure the same path. A busy process only adds to the time, so the lower estimate
    // is the better one. An end without a link sorts before both.
    let ends = [measured(one, other), measured(other, one)];
    let subject = format!("{one}<->{other}");
    let Some(us) = ends.into_iter().flatten().min()? else {
        return Some(Checking::new(subject, false, "no link between the nodes"));
    };
    let round_trip = Duration::from_micros(*us);
    let mut text = format!(
        "{:.2} ms round trip between the nodes; the limit is {} ms",
        round_trip.as_secs_f64() * 1e3,
        ROUND_TRIP_MAX.as_millis()
    );
    let ends = [(one, other), (other, one)].into_iter();
    let losses = ends.filter_map(|(from, to)| heavy_loss(from, to, before, survey));
    let losses: Vec<String> = losses.collect();
    for loss in &losses {
        text = format!("{text}; {loss}");
    }
    let pass = round_trip <= ROUND_TRIP_MAX && losses.is_empty();
    Some(Checking::new(subject, pass, text))
}

/// Says how many packets were lost in one direction during the check, if they are too many.
fn heavy_loss(from: &str, to: &str, before: &Survey, after: &Survey) -> Option<String> {
    let packets = |survey: &Survey| survey.vitals(from)?.packets.get(to).copied();
    let (before, after) = (packets(before)?, packets(after)?);
    // A new link counts from zero.
    let sent = after.sent.checked_sub(before.sent)?;
    let lost = after.lost.checked_sub(before.lost)?;
    let is_heavy = lost >= LOST_MIN && lost.saturating_mul(100) / LOSS_PERCENT_MAX > sent;
    is_heavy.then(|| {
        let (sent, were) = (counted(sent, "packet"), agreeing(lost, "was", "were"));
        format!("{lost} of {sent} from {from} {were} lost, the limit is {LOSS_PERCENT_MAX} %")
    })
}
