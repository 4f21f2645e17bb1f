//! The uptime, which ends requests, and the log time, which ends leases. Both follow the monotonic
//! clock.
//!
//! Ticks are another measure: a node that does not run misses them. They count how long the node
//! waits for a peer or a disk, so that it blames neither for its own delay.

pub(super) mod clock;
mod units;

use std::collections::BTreeMap;

use raft_core::NodeId;

pub(super) use self::units::{LogTime, Micros, Tick, UnixTime, Uptime};
use super::leases::STAMP_MS;
use super::replica::Replica;
use crate::tick::{PAUSE_MS, TICK_MS};

#[derive(Debug, Default)]
pub(super) struct Time {
    /// The last reading of the monotonic clock; 0 without one.
    pub(super) clock: Micros,
    /// How long the current event waited before it was handled.
    pub(super) waited_us: u64,
    /// `None` if the caller does not tell.
    pub(super) of_day: Option<UnixTime>,
    /// The last leader that has told its time, and by how many milliseconds its clock was ahead.
    pub(super) leader_lead_ms: Option<(NodeId, i64)>,
    uptime: Uptime,
    /// The clock was read since the last tick.
    is_read: bool,
    /// The log time, as this node has counted it since its election.
    counted: LogTime,
    /// The log time of the applied entries, and the uptime since which it is unchanged under this
    /// leader.
    stamp: (LogTime, Uptime),
    /// The uptime without what long pauses have lasted beyond [`PAUSE_MS`].
    awake_ms: u64,
    /// When each peer last sent a message of this node's term.
    heard: BTreeMap<NodeId, Heard>,
}

#[derive(Debug)]
struct Heard {
    awake_ms: u64,
    tick: Tick,
}

impl Replica {
    pub(super) fn uptime(&self) -> Uptime {
        self.time.uptime
    }

    /// The uptime at which a request with this timeout expires.
    pub(super) fn deadline(&self, timeout_ms: u32) -> Uptime {
        self.uptime() + u64::from(timeout_ms).max(1)
    }

    /// Takes a reading of the monotonic clock.
    pub(super) fn read_clock(&mut self, us: u64) {
        let ms = (us / 1_000).saturating_sub(self.time.clock.0 / 1_000);
        self.time.clock = Micros(us);
        self.time.is_read = true;
        if ms > 0 {
            self.pass_time(ms);
        }
    }

    /// Counts a tick. For a caller that reads no clock, ticks are the time.
    pub(super) fn count_tick(&mut self) {
        self.now = self.now + 1;
        if !std::mem::take(&mut self.time.is_read) {
            self.pass_time(TICK_MS);
        }
    }

    /// Log time passes only if this node could accept the renewal of a lease and answer it soon.
    ///
    /// An entry of the previous leader may be applied after the election, with a time far ahead of
    /// the entries before it. The clock goes on from there.
    fn pass_time(&mut self, ms: u64) {
        if self.time.stamp.0 != self.applied_log_time() {
            self.time.stamp = (self.applied_log_time(), self.uptime());
        }
        let is_held_up = self.is_held_up() || !self.hears_quorum();
        self.time.uptime = self.uptime() + ms;
        if self.can_renew() && !is_held_up && !self.is_leaving {
            self.time.counted = self.log_time() + ms.min(PAUSE_MS);
        }
        self.time.awake_ms += ms.min(PAUSE_MS);
    }

    /// Notes a message of the present term.
    pub(super) fn note_heard(&mut self, peer: NodeId) {
        let awake_ms = self.time.awake_ms;
        let tick = self.now;
        self.time.heard.insert(peer, Heard { awake_ms, tick });
    }

    /// A starved leader misses the ticks after which it would step down, so it needs the clock to
    /// notice a lost quorum. Its heartbeats are late too: a peer is silent only once one was due.
    fn hears_quorum(&self) -> bool {
        let timeout = self.options.election_timeout_ticks;
        // The configuration demands at least five heartbeats in an election timeout.
        let heartbeat = timeout / 5;
        let is_recent = |heard: &Heard| {
            self.time.awake_ms - heard.awake_ms <= 2 * timeout * TICK_MS
                || self.now - heard.tick <= heartbeat + 1
        };
        let hears = |id| id == self.id || self.time.heard.get(&id).is_some_and(is_recent);
        self.node.configuration().is_quorum(hears)
    }

    /// The leader has changed. The new one continues from the time of the applied entries.
    pub(super) fn restart_clock(&mut self) {
        self.time.counted = self.applied_log_time();
        self.time.stamp = (self.applied_log_time(), self.uptime());
    }

    /// Whether this node leads, and the renewal of a lease could be stored.
    pub(super) fn can_renew(&self) -> bool {
        self.is_leader() && self.space.has_room_for_internal() && self.node.quorum_has_room()
    }

    pub(super) fn applied_log_time(&self) -> LogTime {
        LogTime(self.store.log_time_ms())
    }

    /// The current log time: the time of the applied entries, plus the time that has passed on this
    /// leader since. It never comes from a wall clock.
    pub(super) fn log_time(&self) -> LogTime {
        self.time.counted.max(self.applied_log_time())
    }

    /// The current log time, for display. A follower knows it only while there are leases: if no
    /// entry has arrived for [`STAMP_MS`], the leader's clock stands still.
    pub(super) fn estimated_log_time(&self) -> LogTime {
        let (stamp, since) = self.time.stamp;
        if self.is_leader() || stamp != self.applied_log_time() {
            return self.log_time();
        }
        stamp + (self.uptime() - since).min(STAMP_MS)
    }
}
