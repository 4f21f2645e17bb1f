//! Times in which a leader took no writes, but stayed the leader.

use crate::course::Facts;
use crate::course::outage::Gap;
use crate::record::Event;
use crate::words::{length, moment};

/// A pause of a leader, or a hand-over that failed.
pub(super) struct Stall {
    pub(super) lane: usize,
    pub(super) from_us: i64,
    pub(super) to_us: i64,
    pub(super) text: String,
    pub(super) evidence: Vec<usize>,
}

impl Stall {
    pub(super) fn length_us(&self) -> i64 {
        self.to_us - self.from_us
    }

    fn leads_into(&self, gap: &Gap<'_>) -> bool {
        let outage = gap.outage;
        outage.is_some_and(|it| it.from_us <= self.to_us && self.from_us <= it.to_us)
    }
}

impl Facts<'_> {
    /// The stalls in the window that are no part of these gaps.
    pub(super) fn stalls(&self, gaps: &[Gap<'_>]) -> Vec<Stall> {
        let index = &self.index;
        let mut stalls = Vec::new();
        for tenure in &self.tenures {
            let mut transfer = None;
            for &place in &tenure.deeds {
                let event = index.event(place);
                if let Event::Paused { .. } = event {
                    stalls.push(self.paused(place));
                } else if let Event::TransferStarted { .. } = event {
                    transfer = transfer.or(Some(place));
                } else if let Event::TransferAborted { to } = event {
                    let start = transfer.take();
                    stalls.extend(start.map(|start| self.failed_transfer(start, place, to)));
                }
            }
        }
        stalls.retain(|stall| stall.to_us >= index.from_us && stall.from_us <= index.to_us);
        stalls.retain(|stall| !gaps.iter().any(|gap| stall.leads_into(gap)));
        stalls
    }

    fn paused(&self, pause: usize) -> Stall {
        self.stall(vec![pause], |leader, when| {
            format!("the leader {leader} was paused or got no processor time {when}")
        })
    }

    fn failed_transfer(&self, start: usize, end: usize, successor: &str) -> Stall {
        self.stall(vec![start, end], |leader, when| {
            format!(
                "{leader} took no writes {when}: it handed over to {successor}, which did not take over"
            )
        })
    }

    /// The stall that these records of a leader span. `tell` gets its name, and the length and start.
    fn stall(&self, evidence: Vec<usize>, tell: impl Fn(&str, &str) -> String) -> Stall {
        let index = &self.index;
        let (first, last) = (evidence[0], evidence[evidence.len() - 1]);
        let (lane, from_us, to_us) = (index.lane(first), index.began(first), index.at(last));
        let (lasted, began) = (length(to_us - from_us), moment(from_us, index.to_us));
        Stall {
            lane,
            from_us,
            to_us,
            text: tell(index.name(lane), &format!("for {lasted} at {began}")),
            evidence,
        }
    }
}
