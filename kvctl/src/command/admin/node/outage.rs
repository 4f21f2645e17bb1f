//! `kvctl node drain` and `kvctl node stop`: take one node out of service, if the cluster can do
//! without it.

use std::time::Duration;

use kvd_api::control::NodeOrder;
use kvd_api::health::{Health, assess};
use kvd_api::protocol::Quorum;
use kvd_client::client::{Client, ClusterStatus, NodeError, NodeReport};
use tokio::time::{Instant, sleep};

use super::targets;
use crate::cli::{Global, OutageArgs};
use crate::command::confirm::{confirm, name_cluster};
use crate::document::failure::ErrorKind;
use crate::document::members::NodeAway;

use crate::command::Answer;
use crate::command::nodes::fault_of;
use crate::connect::Session;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Sentence;

/// Pause between two looks at the node.
const PAUSE: Duration = Duration::from_millis(50);
/// A node that was told to stop and is silent for this long has stopped.
const SILENCE: Duration = Duration::from_secs(1);
/// How long a node may take to hand over or to stop.
const HAND_OVER: Duration = Duration::from_secs(5);

pub(super) async fn drain(args: &OutageArgs, session: &Session) -> Result<Answer, Fault> {
    let outage = Outage::plan(args, session).await?;
    if !args.dry_run {
        outage.order(NodeOrder::Drain).await?;
        let has_successor = async || {
            let table = outage.client.member_list().await;
            table.is_ok_and(|table| table.leader.is_some() && table.leader != outage.node.id)
        };
        if outage.leaves_quorum() {
            outage
                .wait_until(
                    has_successor,
                    "is drained, but no other node leads",
                    session,
                )
                .await?;
        }
    }
    Ok(outage.finish("drained", args).await)
}

pub(super) async fn stop(
    args: &OutageArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let outage = Outage::plan(args, session).await?;
    if !args.dry_run {
        let name = &outage.name;
        name_cluster(
            &outage.client,
            &session.printer,
            &format!("stopping {name}"),
        )
        .await?;
        confirm(
            &format!("{name} can be started again only on its machine. Stop?"),
            global,
        )?;
        let impatient = session.client_within(session.silence(SILENCE).await);
        outage.order(NodeOrder::Stop).await?;
        let is_gone = async || {
            matches!(
                impatient.certificate(&outage.node).await,
                Err(NodeError::Unreachable(_))
            )
        };
        outage
            .wait_until(is_gone, "was told to stop, but still answers", session)
            .await?;
    }
    Ok(outage.finish("stopped", args).await)
}

/// The quorum while this node is away. A voter counts if `kvctl health` counts it.
fn quorum_without(name: &str, status: &ClusterStatus, health: &Health) -> Quorum {
    let is_voter = status.voters().iter().any(|voter| voter == name);
    let counts = is_voter && !health.problems.contains_key(name);
    let newest = status.answers().max_by_key(|it| (it.term, it.commit_index));
    let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    Quorum {
        voters: number(health.voters.count),
        quorum: number(health.voters.quorum()),
        reachable: number(health.voters.well.saturating_sub(counts.into())),
        learners: number(newest.map_or(0, |it| it.learners.len())),
    }
}

struct Outage {
    client: Client,
    name: String,
    node: NodeReport,
    /// The quorum without this node.
    after: Quorum,
    /// The other voters have the links to elect a leader.
    can_elect: bool,
}

impl Outage {
    async fn plan(args: &OutageArgs, session: &Session) -> Result<Outage, Fault> {
        let client = session.client();
        let status = client.cluster_status().await;
        let targets = targets(args.node.as_slice(), &status, &client, session).await?;
        let Ok([(name, node)]) = <[_; 1]>::try_from(targets) else {
            return Err(Fault::usage("the name of the node is missing")
                .with_help("kvctl member list shows the names"));
        };
        if let Err(why) = &node.status {
            return Err(fault_of(&name, &NodeError::Unreachable(why.clone())));
        }
        let mut survey = status.survey(&client.concerns(&status).await);
        // Over an admin socket, kvctl may have no certificate for the other voters.
        client.count_linked(&mut survey).await?;
        let health = assess(&survey);
        let is_voter = status.voters().contains(&name);
        let after = quorum_without(&name, &status, &health);
        survey.concerns.insert(name.clone(), "away".to_owned());
        let outage = Outage {
            client,
            name,
            node,
            after,
            can_elect: assess(&survey).voters.can_elect(),
        };
        if is_voter && !outage.leaves_quorum() && !args.force {
            let lack = if after.reachable < after.quorum {
                "would have no quorum"
            } else {
                "could elect no leader"
            };
            let what = format!("the cluster {lack} without {}", outage.name);
            let fault = Fault::new(ExitCode::Refused, what)
                .with_kind(ErrorKind::QuorumAtRisk {
                    reachable: after.reachable,
                    quorum: after.quorum,
                })
                .with_known(after);
            let troubles = health.problem_lines().into_iter();
            return Err(troubles
                .chain(health.missing_links)
                .fold(fault, Fault::with_known)
                .with_known("nothing was changed")
                .with_help("start or mend the other voters first, or use --force"));
        }
        Ok(outage)
    }

    fn leaves_quorum(&self) -> bool {
        self.after.reachable >= self.after.quorum && self.can_elect
    }

    async fn order(&self, order: NodeOrder) -> Result<(), Fault> {
        let done = self.client.control(&self.node, order).await;
        done.map(drop).map_err(|error| fault_of(&self.name, &error))
    }

    async fn wait_until(
        &self,
        holds: impl AsyncFn() -> bool,
        otherwise: &str,
        session: &Session,
    ) -> Result<(), Fault> {
        let deadline = Instant::now() + HAND_OVER + session.options.timeout;
        while !holds().await {
            if Instant::now() >= deadline {
                return Err(Fault::no(format!("{} {otherwise}", self.name))
                    .with_help("kvctl status shows what each node does"));
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    async fn finish(self, done: &str, args: &OutageArgs) -> Answer {
        self.client.close().await;
        let verb = if args.dry_run { "would be" } else { "is" };
        Answer::done(Sentence {
            text: format!("{} {verb} {done}; without it: {}", self.name, self.after),
            facts: NodeAway {
                ok: true,
                dry_run: args.dry_run,
                node: self.name,
                after: self.after,
            },
        })
    }
}
