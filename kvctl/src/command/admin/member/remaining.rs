//! Asks the voters that would remain after a removal. The leader checks them too, but it notices a
//! dead member only after a second, and a new leader knows nothing against anybody.

use std::time::Duration;

use kvd_api::health::{assess, quorum_size};
use kvd_api::protocol::Refusal;
use kvd_client::client::{ClientError, NodeReport, Reachability};

use crate::connect::Session;
use crate::fault::Fault;

/// Longer than a link outlives its peer. So the leader knows of a member that is silent for this
/// long, unless only kvctl cannot reach it.
const SILENCE: Duration = Duration::from_secs(2);

/// Refuses the removal of these members if too few of the other voters can take a write.
pub(super) async fn check_remaining(removed: &[String], session: &Session) -> Result<(), Fault> {
    let client = session.client_within(session.silence(SILENCE).await);
    let status = client.cluster_status().await;
    let survey = status.survey(&client.concerns(&status).await);
    client.close().await;
    let mut remaining = status.voters();
    let voters = remaining.len();
    remaining.retain(|name| !removed.contains(name));
    let is_certain = |name: &String| {
        let mut nodes = status
            .nodes
            .iter()
            .filter(|it| it.name.as_ref() == Some(name));
        let has_told =
            |it: &NodeReport| matches!(it.status, Ok(_) | Err(Reachability::ConnectionRefused));
        survey.concerns.contains_key(name) || nodes.any(has_told)
    };
    let hindered = assess(&survey).problems.into_iter();
    let hindered = hindered.filter(|(name, _)| remaining.contains(name) && is_certain(name));
    let hindered: Vec<String> = hindered
        .map(|(name, why)| format!("{name}: {why}"))
        .collect();
    let available = remaining.len() - hindered.len();
    let quorum = quorum_size(remaining.len());
    if remaining.len() == voters || hindered.is_empty() || available >= quorum {
        return Ok(());
    }
    let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    let refusal = Refusal::QuorumAtRisk {
        reachable: number(available),
        quorum: number(quorum),
        detail: hindered.join("; "),
    };
    Err(ClientError::Refused(refusal).into())
}
