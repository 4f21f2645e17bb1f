//! When a cluster could accept renewals, and when its leader changed.

use std::ops::Range;

use super::Us;

/// What a cluster can do for the owner of a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    /// No node can accept a renewal.
    Down,
    /// A node may accept a renewal, but the cluster may be unable to commit it soon.
    Impaired,
    /// The leader accepts renewals, and commits its entries promptly.
    Up,
}

/// The service of a cluster over time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceHistory {
    /// Consecutive periods from time 0 on. Neighbours differ in their service.
    periods: Vec<(Range<Us>, Service)>,
    elections: Vec<Us>,
}

impl ServiceHistory {
    /// Records the service from the end of the history until `until`.
    pub fn extend(&mut self, until: Us, service: Service) {
        let from = self.end();
        match self.periods.last_mut() {
            Some((period, last)) if *last == service => period.end = until,
            _ => self.periods.push((from..until, service)),
        }
    }

    /// Records that a leader was elected at the end of the history.
    pub fn note_election(&mut self) {
        self.elections.push(self.end());
    }

    /// The time up to which the service is recorded.
    pub fn end(&self) -> Us {
        self.periods.last().map_or(0, |(period, _)| period.end)
    }

    /// The length of each period with this service, as far as it lies within `span`.
    pub fn periods(&self, service: Service, span: Range<Us>) -> impl Iterator<Item = Us> {
        let first = self.periods.partition_point(|(it, _)| it.end <= span.start);
        let periods = self.periods[first..].iter();
        periods
            .take_while(move |(it, _)| it.start < span.end)
            .filter(move |(_, it)| *it == service)
            .map(move |(it, _)| it.end.min(span.end) - it.start.max(span.start))
    }

    /// The number of elections within `span`.
    pub(super) fn elections(&self, span: &Range<Us>) -> u64 {
        self.elections.iter().filter(|at| span.contains(at)).count() as u64
    }
}
