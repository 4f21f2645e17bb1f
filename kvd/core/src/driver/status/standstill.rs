//! Notices that writes wait and nothing is committed, whatever the cause.

use raft_core::{LogIndex, Storage as _};

use crate::driver::replica::Replica;
use crate::tick::TICK_MS;

/// Election timeouts without a commit after which a node is not healthy.
const PATIENCE_TIMEOUTS: u64 = 10;
/// With long election timeouts, clients give up before that.
const PATIENCE_TICKS_MAX: u64 = 7_000 / TICK_MS;

/// For how long the commit index has stood still while writes wait.
#[derive(Debug, Default)]
pub(crate) struct Standstill {
    commit: LogIndex,
    ticks: u64,
}

impl Standstill {
    /// Counts a tick. `has_writes` says that clients wait here for writes, which may not be in the
    /// log yet.
    pub(crate) fn tick(&mut self, has_writes: bool, replica: &Replica) {
        let commit = replica.node.commit_index();
        // Behind a heavy entry, writes wait although they are committed.
        let has_writes = has_writes && !replica.helper.is_busy();
        let is_waiting = has_writes || replica.node.storage().last_index() > commit;
        let has_stood = std::mem::replace(&mut self.commit, commit) == commit;
        self.ticks = if is_waiting && has_stood && replica.leader.is_some() {
            self.ticks + 1
        } else {
            0
        };
    }

    /// The reason why this node is not healthy, if the standstill has lasted too long.
    pub(crate) fn text(&self, replica: &Replica) -> Option<String> {
        let commit = self.commit.0;
        let seconds = self.ticks * TICK_MS / 1000;
        (self.ticks >= patience(replica)).then(|| {
            format!("writes wait, but the commit index has stood at {commit} for {seconds} s")
        })
    }
}

/// The same for a sync of this node, while the others may go on. One that waits for space is no hang.
pub(super) fn hanging_disk(replica: &Replica) -> Option<String> {
    let ticks = u64::from(replica.space.syncs.age_ticks(replica.now));
    let seconds = ticks * TICK_MS / 1000;
    (ticks >= patience(replica) && !replica.space.is_short())
        .then(|| format!("a sync of the log has not ended for {seconds} s"))
}

fn patience(replica: &Replica) -> u64 {
    PATIENCE_TICKS_MAX.min(PATIENCE_TIMEOUTS * replica.options.election_timeout_ticks)
}
