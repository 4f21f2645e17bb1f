//! Measures where the writes of a leader spend their time, for the flight recorder.
//!
//! Writes that are proposed together are measured together. The stages of such a batch follow each
//! other: waiting to be proposed, the leader's own log, the rest of a quorum, applying.

use std::collections::VecDeque;

use kvd_timeline::Stages;
use raft_core::LogIndex;

use crate::driver::Durations;
use crate::driver::time::Micros;

/// Where writes spent their time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteTimes {
    /// Answered writes.
    pub count: u64,
    /// Stages of the slowest batch.
    pub slowest: Stages,
    /// Stages of all writes together.
    pub sum: Stages,
    queue: Durations,
    log: Durations,
    quorum: Durations,
    apply: Durations,
}

impl WriteTimes {
    fn add(&mut self, stages: Stages, count: u64) {
        self.count += count;
        if stages.total() >= self.slowest.total() {
            self.slowest = stages;
        }
        self.sum.queue += stages.queue * count;
        self.sum.log += stages.log * count;
        self.sum.quorum += stages.quorum * count;
        self.sum.apply += stages.apply * count;
        self.queue.add(stages.queue, count);
        self.log.add(stages.log, count);
        self.quorum.add(stages.quorum, count);
        self.apply.add(stages.apply, count);
    }

    /// Adds the durations of other writes.
    pub fn merge(&mut self, other: &WriteTimes) {
        self.queue.merge(&other.queue);
        self.log.merge(&other.log);
        self.quorum.merge(&other.quorum);
        self.apply.merge(&other.apply);
    }

    /// The durations of each stage, by its name.
    pub fn histograms(&self) -> [(&'static str, &Durations); 4] {
        [
            ("queue", &self.queue),
            ("log", &self.log),
            ("quorum", &self.quorum),
            ("apply", &self.apply),
        ]
    }
}

/// Writes that were proposed together.
#[derive(Debug)]
struct Batch {
    last: LogIndex,
    count: u64,
    /// Arrival of the write that waited longest.
    arrived: Micros,
    proposed: Micros,
    /// When the leader's own log had all of them.
    durable: Option<Micros>,
    committed: Option<Micros>,
}

/// Follows the batches of a leader from their proposal until they are applied.
#[derive(Debug, Default)]
pub(in crate::driver) struct Stopwatch {
    batches: VecDeque<Batch>,
    done: WriteTimes,
}

impl Stopwatch {
    pub(in crate::driver) fn note_proposed(
        &mut self,
        last: LogIndex,
        count: u64,
        arrived: Micros,
        now: Micros,
    ) {
        self.batches.push_back(Batch {
            last,
            count,
            arrived,
            proposed: now,
            durable: None,
            committed: None,
        });
    }

    /// The leader's own log is durable up to `through`.
    pub(in crate::driver) fn note_durable(&mut self, through: LogIndex, now: Micros) {
        let covered = self.batches.iter_mut().take_while(|it| it.last <= through);
        covered.for_each(|batch| _ = batch.durable.get_or_insert(now));
    }

    pub(in crate::driver) fn note_committed(&mut self, commit: LogIndex, now: Micros) {
        let covered = self.batches.iter_mut().take_while(|it| it.last <= commit);
        covered.for_each(|batch| _ = batch.committed.get_or_insert(now));
    }

    pub(in crate::driver) fn note_applied(&mut self, index: LogIndex, now: Micros) {
        let is_applied = |batch: &Batch| batch.last <= index;
        while self.batches.front().is_some_and(is_applied) {
            let Some(batch) = self.batches.pop_front() else {
                return;
            };
            self.done.add(batch.stages(now), batch.count);
        }
    }

    /// This node has stopped leading, so it will not learn the outcome of its batches.
    pub(in crate::driver) fn forget(&mut self) {
        self.batches.clear();
    }

    /// The measurements since the last call.
    pub(in crate::driver) fn take(&mut self) -> WriteTimes {
        std::mem::take(&mut self.done)
    }
}

impl Batch {
    fn stages(&self, applied: Micros) -> Stages {
        let committed = self.committed.unwrap_or(applied);
        // If the followers were faster than the leader's own disk, the batch waited only for them.
        let durable = self.durable.filter(|durable| *durable <= committed);
        let durable = durable.unwrap_or(self.proposed);
        Stages {
            queue: self.proposed - self.arrived,
            log: durable - self.proposed,
            quorum: committed - durable,
            apply: applied - committed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stages_follow_each_other() {
        let mut watch = Stopwatch::default();
        watch.note_proposed(LogIndex(2), 2, Micros(10), Micros(15));
        watch.note_proposed(LogIndex(3), 1, Micros(16), Micros(16));
        watch.note_durable(LogIndex(2), Micros(25));
        watch.note_committed(LogIndex(3), Micros(40));
        watch.note_durable(LogIndex(3), Micros(60));
        watch.note_applied(LogIndex(1), Micros(41));
        assert_eq!(watch.take(), WriteTimes::default());
        watch.note_applied(LogIndex(3), Micros(42));
        let stages = |queue, log, quorum, apply| Stages {
            queue,
            log,
            quorum,
            apply,
        };
        let times = watch.take();
        assert_eq!((times.count, times.slowest), (3, stages(5, 10, 15, 2)));
        assert_eq!(times.sum, stages(10, 20, 54, 6));
        assert!(times.histograms().iter().all(|(_, it)| it.count() == 3));
        watch.note_proposed(LogIndex(4), 1, Micros(50), Micros(50));
        watch.forget();
        watch.note_applied(LogIndex(4), Micros(60));
        assert_eq!(watch.take(), WriteTimes::default());
    }
}
