//! Names the cause of slow writes under one leader, by the stage in which they spent most time.

use crate::record::Stages;
use crate::words::{clause, list};

/// Load is not named as the cause below this number of writes per second.
const LOAD_WRITES: u64 = 100;

/// What the records show about the seconds with slow writes.
pub(super) struct Signs<'a> {
    /// The stages of the average write.
    pub(super) stages: Stages,
    /// The number of writes in the busiest of these seconds.
    pub(super) writes_per_second: u64,
    pub(super) leader: &'a str,
    /// The nodes with slow syncs, which may include the leader.
    pub(super) slow_disks: Vec<&'a str>,
    pub(super) paused_followers: Vec<&'a str>,
}

impl Signs<'_> {
    pub(super) fn blame(&self) -> String {
        let Stages {
            queue,
            log,
            quorum,
            apply,
        } = self.stages;
        let largest = queue.max(log).max(quorum).max(apply);
        if largest == log {
            self.blame_log()
        } else if largest == queue {
            self.blame_queue()
        } else if largest == quorum {
            self.blame_followers()
        } else {
            "the leader has much to apply, or its processor is busy".to_owned()
        }
    }

    fn is_load(&self) -> bool {
        self.writes_per_second >= LOAD_WRITES
    }

    fn blame_log(&self) -> String {
        let leader = self.leader;
        if self.slow_disks.contains(&leader) {
            format!("the disk of {leader} was slow")
        } else if self.is_load() {
            "there are more writes than the cluster can take".to_owned()
        } else {
            format!(
                "the log of {leader} took long, although writes were few and no sync was slow: \
                 values are large, or its machine is busy"
            )
        }
    }

    fn blame_queue(&self) -> String {
        let leader = self.leader;
        if self.is_load() {
            format!("there are too many requests: new writes wait on {leader} for earlier ones")
        } else {
            format!("writes waited on {leader}, although they were few; the records do not say why")
        }
    }

    fn blame_followers(&self) -> String {
        let mut disks = self.slow_disks.clone();
        disks.retain(|node| *node != self.leader);
        let paused = clause(&self.paused_followers, "was paused", "were paused");
        match (paused, &disks[..]) {
            (Some(paused), _) => {
                format!("{paused} or got no processor time, and a majority had to wait")
            }
            (None, []) => "the followers answer late: the network between the nodes is slow, \
                           or their disks or processors are"
                .to_owned(),
            (None, [one]) => format!("the disk of {one} was slow, and a majority needed it"),
            (None, _) => format!(
                "the disks of {} were slow, and a majority needed one of them",
                list(&disks, "and")
            ),
        }
    }
}
