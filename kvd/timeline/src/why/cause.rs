//! The causes of a change of the leader, and the order in which they are tried.

use serde::Serialize;

use crate::course::Facts;
use crate::course::outage::Gap;

/// Why a reign ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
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
    /// The leader's log had no room.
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
}

/// What the records say about the end of a reign.
pub(crate) struct Finding {
    /// One cause, alternatives, or none if it is not known.
    pub(crate) causes: Vec<Cause>,
    pub(crate) text: String,
    pub(crate) evidence: Vec<usize>,
}

impl Finding {
    pub(super) fn new(causes: &[Cause], text: String) -> Finding {
        Finding {
            causes: causes.to_vec(),
            text,
            evidence: Vec::new(),
        }
    }

    pub(super) fn shown_by(mut self, places: impl IntoIterator<Item = usize>) -> Finding {
        self.evidence.extend(places);
        self
    }
}

impl Facts<'_> {
    /// Why the old leader of a gap lost its office. Each rule starts from the end of the reign and
    /// goes back only along records that lead to it.
    pub(crate) fn finding(&self, gap: &Gap<'_>) -> Finding {
        let Some(old) = gap.old else {
            return match self.is_new_cluster() {
                true => Finding::new(&[Cause::NewCluster], "the cluster is new".to_owned()),
                false => Finding::new(&[], "the records begin too late to say why".to_owned()),
            };
        };
        let planned = self.hand_over(old).or_else(|| self.resignation(old));
        planned.unwrap_or_else(|| self.silence(old, gap))
    }
}
