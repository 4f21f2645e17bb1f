//! The causes of a change of the leader, and the order in which they are tried.

use serde::Serialize;

use crate::course::Facts;
use crate::course::outage::Gap;
use crate::record::{Event, Role};

/// Why a reign ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Cause {
    /// There was no reign before: the cluster is new.
    NewCluster,
    /// The leader's process ended without a stop. One that hung until it was killed counts too.
    Crash,
    /// The leader was told to stop.
    Stop,
    /// The leader's process did not run for a while.
    Pause,
    /// The network lost or delayed the messages between the leader and its majority.
    Cut,
    /// So many followers were crashed, stopped or paused that the leader had no majority.
    MajorityDown,
    /// The leader's disk did not finish a sync.
    SlowDisk,
    /// The leader's log had no free space.
    FullDisk,
    /// The leader's state differed from that of the majority.
    Diverged,
    /// Entries of the leader's log were damaged.
    DamagedLog,
    /// An administrator asked for a transfer.
    Command,
    /// An administrator drained the leader.
    Drain,
    /// The leader was removed from the cluster.
    Removal,
    /// An administrator recovered the cluster from the data of one node.
    Recovery,
}

/// What the records say about the end of a reign.
pub(crate) struct Finding {
    /// One cause, alternatives, or none if it is not known.
    pub(crate) causes: Vec<Cause>,
    pub(crate) text: String,
    pub(crate) evidence: Vec<usize>,
    /// Whether it also explains why the other nodes elected nobody.
    pub(super) is_complete: bool,
}

impl Finding {
    pub(super) fn new(causes: &[Cause], text: String) -> Finding {
        Finding {
            causes: causes.to_vec(),
            text,
            evidence: Vec::new(),
            is_complete: causes.contains(&Cause::MajorityDown),
        }
    }

    pub(super) fn complete(mut self) -> Finding {
        self.is_complete = true;
        self
    }

    pub(super) fn shown_by(mut self, places: impl IntoIterator<Item = usize>) -> Finding {
        self.evidence.extend(places);
        self
    }
}

impl Facts<'_> {
    /// Why the leader changed.
    pub(crate) fn finding(&self, gap: &Gap<'_>) -> Finding {
        let end = self.end_of_office(gap);
        let Some(recovery) = self.recovery(gap) else {
            return end;
        };
        let survivor = self.index.name(self.index.lane(recovery));
        let mut text = format!("the cluster was recovered from the data of {survivor}");
        if gap.old.is_some() && !end.causes.is_empty() {
            text = format!("{text} after {}", end.text);
        }
        let finding = Finding::new(&[Cause::Recovery], text).complete();
        finding.shown_by(end.evidence).shown_by([recovery])
    }

    /// The recovery that directly preceded the new leader.
    fn recovery(&self, gap: &Gap<'_>) -> Option<usize> {
        let (index, new) = (&self.index, gap.new?);
        let (own, election) = (index.own(new.lane?), new.shown_by?);
        let earlier = own[..own.partition_point(|it| *it < election)].iter();
        let last = earlier.copied().rfind(|place| {
            matches!(
                index.event(*place),
                Event::Recovered
                    | Event::Leader {
                        leader: Some(_),
                        ..
                    }
                    | Event::Role {
                        to: Role::Leader,
                        ..
                    }
            )
        });
        last.filter(|place| *index.event(*place) == Event::Recovered)
    }

    /// Why the reign before a gap ended. Each rule starts at the end of the reign, and follows only
    /// records that led to that end.
    fn end_of_office(&self, gap: &Gap<'_>) -> Finding {
        let Some(old) = gap.old else {
            return if self.is_new_cluster() {
                Finding::new(&[Cause::NewCluster], "the cluster is new".to_owned())
            } else {
                Finding::new(&[], "the records begin too late to say why".to_owned())
            };
        };
        let planned = self.hand_over(old).or_else(|| self.resignation(old));
        planned.unwrap_or_else(|| self.silence(old, gap))
    }
}
