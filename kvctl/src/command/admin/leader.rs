//! `kvctl leader`: shows the leader, or transfers leadership.

use std::time::Duration;

use kvd_api::health::assess;
use kvd_api::protocol::Refusal;
use kvd_client::client::{Client, ClientError, Concerns};
use tokio::time::{Instant, timeout_at};

use crate::cli::{LeaderArgs, LeaderVerb};
use crate::command::Answer;
use crate::command::nodes::name_unknown;
use crate::connect::Session;
use crate::document::cluster::{CurrentLeader, LeaderChanged};
use crate::document::failure::ErrorKind;
use crate::exit::ExitCode;
use crate::fault::{Fault, leader_not_reached};
use crate::output::Sentence;

/// Pause between two requests for the current leader.
const PAUSE: Duration = Duration::from_millis(50);

/// Time after which the transfer is requested again. By then the leader knows whether the node
/// answers at all. It has also given up a transfer to a node that had not caught up, which may have
/// caught up since.
const ASK_AGAIN: Duration = Duration::from_secs(1);

pub(crate) async fn run(args: LeaderArgs, session: &Session) -> Result<Answer, Fault> {
    match args.verb {
        None | Some(LeaderVerb::Show) => show(session).await,
        Some(LeaderVerb::Transfer { node }) => transfer(session, node).await,
    }
}

async fn show(session: &Session) -> Result<Answer, Fault> {
    let client = session.client();
    let cluster_status = client.cluster_status().await;
    let evidence = cluster_status.evidence(session.options.timeout);
    let mut survey = cluster_status.survey(&Concerns::default());
    if evidence.unreached_leader().is_some() {
        client.count_linked(&mut survey).await?;
    }
    client.close().await;
    let health = assess(&survey);
    if let (Some(leader), Some(term)) = (&health.leader, health.term) {
        return Ok(Answer::done(Sentence {
            text: leader.clone(),
            facts: CurrentLeader {
                leader: leader.clone(),
                term,
            },
        }));
    }
    if let Some(leader) = evidence.unreached_leader() {
        return Err(
            leader_not_reached(ExitCode::No, leader, &evidence).with_kind(ErrorKind::NoLeader)
        );
    }
    if evidence.answered() == 0 {
        return Err(Fault::from(ClientError::Unreachable(evidence)));
    }
    let known = evidence
        .findings
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(", ");
    let what = if evidence.has_unasked() {
        "the nodes that could be asked have no leader"
    } else {
        "there is no leader"
    };
    Err(Fault::new(ExitCode::No, what)
        .with_kind(ErrorKind::NoLeader)
        .with_known(known))
}

/// Transfers leadership and waits for the new leader: the old one answers as soon as it has told
/// the other node to campaign.
async fn transfer(session: &Session, node: Option<String>) -> Result<Answer, Fault> {
    let client = session.client();
    let deadline = Instant::now() + session.options.timeout;
    let transferred = hand_over(&client, node.as_deref(), deadline).await;
    client.close().await;
    let leader = transferred?;
    Ok(Answer::confirmed(
        Sentence {
            text: format!("{leader} leads"),
            facts: LeaderChanged { ok: true, leader },
        },
        &session.printer,
    ))
}

async fn hand_over(client: &Client, to: Option<&str>, deadline: Instant) -> Result<String, Fault> {
    let before = leader_known(client).await?;
    let is_new = |leader: &str| match to {
        Some(to) => leader == to,
        None => before.as_deref() != Some(leader),
    };
    if let Err(error) = client.transfer_leader(to.map(str::to_owned)).await {
        let may_lead_already = !matches!(error, ClientError::NotAuthorised { .. });
        // The request also fails if the node is already the leader: because it was before, or
        // because the answer got lost and the client repeated the request.
        return match leader_known(client).await {
            Ok(Some(leader)) if may_lead_already && is_new(&leader) => Ok(leader),
            Ok(leader) => Err(name_unknown(client, refused(error, to, leader)).await),
            Err(_) => Err(error.into()),
        };
    }
    let mut last = before.clone();
    let mut asked = Instant::now();
    while Instant::now() < deadline {
        // An error is not final: the client tries another node next time.
        if let Ok(Ok(leader)) = timeout_at(deadline, leader_known(client)).await {
            match leader {
                Some(leader) if is_new(&leader) => return Ok(leader),
                leader => last = leader,
            }
        }
        if asked.elapsed() >= ASK_AGAIN && Instant::now() + ASK_AGAIN < deadline {
            asked = Instant::now();
            if let Some(why) = ask_again(client, to, deadline).await {
                return Err(not_handed_over(to, last, Some(why)));
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err(not_handed_over(to, last, None))
}

/// Requests the transfer to this node again; returns why the node cannot take over, if the leader
/// knows by now.
async fn ask_again(client: &Client, to: Option<&str>, deadline: Instant) -> Option<String> {
    let asked = client.transfer_leader(Some(to?.to_owned()));
    match timeout_at(deadline, asked).await {
        Ok(Err(ClientError::Refused(Refusal::MembersRefused { why }))) => Some(why),
        // The first transfer is still under way, or has just succeeded.
        Ok(_) | Err(_) => None,
    }
}

fn refused(error: ClientError, to: Option<&str>, leader: Option<String>) -> Fault {
    if let ClientError::Refused(Refusal::MembersRefused { why }) = error {
        return not_handed_over(to, leader, Some(why));
    }
    error.into()
}

fn not_handed_over(to: Option<&str>, leader: Option<String>, why: Option<String>) -> Fault {
    let to = to.unwrap_or("another node");
    let mut fault = match leader {
        Some(leader) => Fault::no(format!("leadership was not handed over to {to}"))
            .with_known(format!("{leader} leads")),
        None => Fault::new(
            ExitCode::NoQuorum,
            format!("no leader within the timeout: {to} was asked to take over"),
        ),
    };
    fault.known.extend(why);
    fault.with_help("kvctl status shows which nodes run and have all entries")
}

/// Name of the leader that the connected node knows.
async fn leader_known(client: &Client) -> Result<Option<String>, Fault> {
    let (members, leader) = client.members().await?;
    let leader = members
        .into_iter()
        .find(|member| Some(member.address.id) == leader);
    Ok(leader.map(|leader| leader.address.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_that_did_not_happen_names_who_leads() {
        let why = "n2 does not answer".to_owned();
        let fault = not_handed_over(Some("n2"), Some("n1".to_owned()), Some(why));
        assert_eq!(fault.code, ExitCode::No);
        assert_eq!(fault.known, ["n1 leads", "n2 does not answer"]);
        assert_eq!(not_handed_over(None, None, None).code, ExitCode::NoQuorum);
    }
}
