//! The checks of one node, and which of them each probe counts. All ports answer from these.

/// What can be wrong with a node. `/health` names the first one in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Trouble {
    /// Its log is full, or that alarm was raised by hand. It still takes deletions.
    NoSpace,
    /// Its state differs from that of the others, or that alarm was raised by hand.
    Corrupt,
    /// Its loop does not answer.
    Dead,
    /// It has no leader.
    NoLeader,
    /// Its disk hangs, no write is committed, or no quorum confirms a read.
    Stuck,
    /// An administrator has drained it.
    Drained,
    /// It does not vote.
    Learner,
    /// It is removed, stopping or being repaired, or its certificate has expired.
    OutOfService,
}

/// The troubles of a node, each with a reason that may name members.
pub type Troubles = Vec<(Trouble, String)>;

/// The query of a probe's URL.
#[derive(Debug, Clone, Copy, Default)]
pub struct Query<'a>(pub &'a str);

/// The checks of `/readyz`. The first four are those of etcd, and `/livez` has only the first.
pub const CHECKS: [&str; 6] = [
    "serializable_read",
    "data_corruption",
    "linearizable_read",
    "non_learner",
    "not_drained",
    "in_service",
];

impl Trouble {
    /// The one of [`CHECKS`] that it fails.
    pub fn check(self) -> Option<&'static str> {
        let [local, sound, linearizable, voter, not_drained, in_service] = CHECKS;
        match self {
            Trouble::NoSpace => None,
            Trouble::Dead => Some(local),
            Trouble::Corrupt => Some(sound),
            Trouble::NoLeader | Trouble::Stuck => Some(linearizable),
            Trouble::Learner => Some(voter),
            Trouble::Drained => Some(not_drained),
            Trouble::OutOfService => Some(in_service),
        }
    }

    /// The reason in etcd's words, which anybody may learn.
    pub fn words(self) -> &'static str {
        match self {
            Trouble::NoSpace => "ALARM NOSPACE",
            Trouble::Corrupt => "ALARM CORRUPT",
            Trouble::NoLeader => "RAFT NO LEADER",
            Trouble::Dead | Trouble::Stuck => "RANGE ERROR",
            Trouble::Drained => "DRAINED",
            Trouble::Learner => "LEARNER",
            Trouble::OutOfService => "OUT OF SERVICE",
        }
    }
}

impl Query<'_> {
    /// Whether the checks that pass are wanted too.
    pub fn is_verbose(self) -> bool {
        self.0.split('&').any(|part| {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            name == "verbose" && !matches!(value, "0" | "false")
        })
    }

    /// Whether `/health` is asked as a probe of liveness, for which other nodes do not matter.
    pub fn is_serializable(self) -> bool {
        self.0.split('&').any(|part| part == "serializable=true")
    }

    /// Whether a check or an alarm is left out.
    pub fn excludes(self, name: &str) -> bool {
        self.0
            .split('&')
            .any(|part| part.strip_prefix("exclude=") == Some(name))
    }

    /// Whether a trouble fails `/readyz`.
    pub fn fails_readiness(self, trouble: Trouble) -> bool {
        trouble.check().is_some_and(|check| !self.excludes(check))
    }

    /// Whether `/health` passes, and its JSON.
    pub fn health(self, troubles: &Troubles) -> (bool, String) {
        let counts = |trouble: &Trouble| match trouble.words().strip_prefix("ALARM ") {
            Some(alarm) => !self.excludes(alarm),
            None if self.is_serializable() => *trouble == Trouble::Dead,
            // As in etcd: a probe of liveness must not end a learner that catches up.
            None => *trouble != Trouble::Learner && self.fails_readiness(*trouble),
        };
        let first = troubles.iter().map(|(it, _)| *it).filter(counts).min();
        let (is_healthy, reason) = (first.is_none(), first.map_or("", Trouble::words));
        (
            is_healthy,
            format!(r#"{{"health":"{is_healthy}","reason":"{reason}"}}"#),
        )
    }
}
