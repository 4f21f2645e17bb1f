//! `kvctl check net`: judges the round trips from `kvctl` to each node, and between the nodes.

use std::time::Duration;

use kvd_api::health::Survey;
use kvd_client::client::Client;

use super::Checking;
use crate::command::ping;
use crate::connect::Session;
use crate::fault::Fault;

/// Slower round trips delay every write, and heartbeats by more than their default interval.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(50);
/// Requests to each node for its round trip.
const PINGS: u32 = 20;

pub(super) async fn run(client: &Client, session: &Session) -> Result<Vec<Checking>, Fault> {
    let nodes = ping::measure(session, &[], PINGS).await?;
    let mut results: Vec<Checking> = nodes.into_iter().map(judge_node).collect();
    let survey = client.cluster_health().await.survey;
    // A node that does not answer has failed already.
    let members = survey.members.iter();
    let answering = members.filter(|(_, contact)| contact.status().is_some());
    let names: Vec<&String> = answering.map(|(name, _)| name).collect();
    for (at, one) in names.iter().enumerate() {
        for other in &names[at + 1..] {
            match judge_link(one, other, &survey) {
                Some(result) => results.push(result),
                None => session.printer.note(format_args!(
                    "warning: the link between {one} and {other} is not checked: neither reports its round trips; upgrade them"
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

/// `None` if both nodes run an older release.
fn judge_link(one: &str, other: &str, survey: &Survey) -> Option<Checking> {
    let measured = |from, to| Some(survey.vitals(from)?.round_trips_us.get(to));
    // Both ends measure the same path. A busy process only adds to the time, so the lower estimate
    // is the better one. An end without a link sorts before both.
    let ends = [measured(one, other), measured(other, one)];
    let subject = format!("{one}<->{other}");
    let Some(us) = ends.into_iter().flatten().min()? else {
        return Some(Checking::new(subject, false, "no link between the nodes"));
    };
    let round_trip = Duration::from_micros(*us);
    let text = format!(
        "{:.2} ms round trip between the nodes; the limit is {} ms",
        round_trip.as_secs_f64() * 1e3,
        ROUND_TRIP_MAX.as_millis()
    );
    Some(Checking::new(subject, round_trip <= ROUND_TRIP_MAX, text))
}
