//! Counts requests and their durations, and the bytes that go into the log.
//!
//! The loop counts here without a lock. The sums go to the metrics once a second.

use std::collections::{HashMap, VecDeque};

use kvd_api::protocol::{Outcome, Request, RequestFrame, Response, ResponseFrame};
use kvd_api::table::Kind;
use raft_log::record::HEADER_BYTES;

use kvd_core::driver::{ClientId, Durations};
use kvd_core::storage::log_worker::LogJob;

/// What a request is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Op {
    Read,
    Write,
    Other,
}

/// The names of all operations, in the order of [`Op`].
pub(crate) const OPS: [&str; 3] = ["read", "write", "other"];

/// The names of all results: answered; refused without an effect; refused or given up with an
/// unknown effect.
pub(crate) const RESULTS: [&str; 3] = ["ok", "refused", "unknown"];

/// Sums for the metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sums {
    /// By operation and result.
    pub(crate) requests: [[u64; RESULTS.len()]; OPS.len()],
    /// By operation.
    pub(crate) durations: [Durations; OPS.len()],
    /// Bytes of entries that were given to the log.
    pub(crate) log_bytes: u64,
}

impl Sums {
    pub(crate) fn merge(&mut self, other: &Sums) {
        let all = self.requests.iter_mut().flatten();
        for (own, others) in all.zip(other.requests.iter().flatten()) {
            *own += others;
        }
        for (own, others) in self.durations.iter_mut().zip(&other.durations) {
            own.merge(others);
        }
        self.log_bytes += other.log_bytes;
    }
}

#[derive(Clone, Copy, Debug)]
struct Open {
    id: u64,
    op: Op,
    since_us: u64,
}

/// Requests without an answer, and the sums since they were last taken.
#[derive(Default)]
pub(crate) struct Tally {
    /// Of each client in the order of arrival, in which most are answered.
    open: HashMap<ClientId, VecDeque<Open>>,
    sums: Sums,
}

impl Tally {
    /// A request has arrived. `now_us` is the clock of the loop.
    pub(crate) fn begin(&mut self, client: ClientId, frame: &RequestFrame, now_us: u64) {
        let Some(op) = op_of(&frame.body) else { return };
        let open = self.open.entry(client).or_default();
        open.push_back(Open {
            id: frame.id,
            op,
            since_us: now_us,
        });
    }

    pub(crate) fn end(&mut self, client: ClientId, frame: &ResponseFrame, now_us: u64) {
        let Some(open) = self.open.get_mut(&client) else {
            return;
        };
        let place = open.iter().position(|open| open.id == frame.id);
        let Some(ended) = place.and_then(|place| open.remove(place)) else {
            return;
        };
        let op = ended.op as usize;
        self.sums.requests[op][result_of(&frame.body)] += 1;
        self.sums.durations[op].add(now_us.saturating_sub(ended.since_us), 1);
    }

    /// The client has disconnected. Nobody will learn the results of its open requests.
    pub(crate) fn forget(&mut self, client: ClientId) {
        for open in self.open.remove(&client).unwrap_or_default() {
            self.sums.requests[open.op as usize][2] += 1;
        }
    }

    /// The log is given a job.
    pub(crate) fn note_job(&mut self, job: &LogJob) {
        if let LogJob::Persist(persist) = job {
            let written = persist.repaired.iter().chain(&persist.entries);
            let bytes = written.map(|entry| (HEADER_BYTES + entry.payload.len()) as u64);
            self.sums.log_bytes += bytes.sum::<u64>();
        }
    }

    pub(crate) fn take(&mut self) -> Sums {
        std::mem::take(&mut self.sums)
    }
}

/// `None` for requests that are not counted.
fn op_of(request: &Request) -> Option<Op> {
    match request.row().kind {
        Kind::Read => Some(Op::Read),
        Kind::Write => Some(Op::Write),
        Kind::Other => Some(Op::Other),
        _ => None,
    }
}

/// The place of a result in [`RESULTS`].
fn result_of(response: &Response) -> usize {
    let Response::Refused(refusal) = response else {
        return 0;
    };
    match refusal.outcome() {
        Outcome::Definite => 1,
        Outcome::Unknown => 2,
    }
}

#[cfg(test)]
mod tests {
    use kvd_api::protocol::{Consistency, Refusal};

    use super::*;

    fn asked(id: u64, body: Request) -> RequestFrame {
        RequestFrame { id, body }
    }

    fn read() -> Request {
        Request::Read {
            consistency: Consistency::Local,
            query: kvd_api::command::RangeQuery::key("k"),
            timeout_ms: 1,
        }
    }

    #[test]
    fn read_of_a_past_revision_is_counted_as_a_read() {
        let (mut tally, client) = (Tally::default(), ClientId(7));
        let past = Request::ReadAt {
            revision: 1,
            consistency: Consistency::Local,
            query: kvd_api::command::RangeQuery::key("k"),
            timeout_ms: 1,
        };
        tally.begin(client, &asked(1, past), 0);
        let body = Response::Done;
        tally.end(client, &ResponseFrame { id: 1, body }, 0);
        assert_eq!(tally.take().requests, [[1, 0, 0], [0, 0, 0], [0, 0, 0]]);
    }

    #[test]
    fn requests_are_counted_by_operation_and_result_in_any_order_of_answers() {
        let (mut tally, client) = (Tally::default(), ClientId(7));
        for id in 0..4 {
            tally.begin(client, &asked(id, read()), 1_000);
        }
        tally.begin(client, &asked(4, Request::Status), 1_000);
        tally.begin(client, &asked(5, Request::BackupOn), 1_000);
        let lost = Refusal::OutcomeUnknown { why: "x".into() };
        for (id, body) in [
            (2, Response::Done),
            (0, Response::Refused(Refusal::NoSpace)),
            (4, Response::Done),
            (5, Response::Done),
            (1, Response::Refused(lost)),
            (1, Response::Done),
        ] {
            tally.end(client, &ResponseFrame { id, body }, 3_000);
        }
        tally.forget(client);
        let sums = tally.take();
        assert_eq!(sums.requests, [[1, 1, 2], [0, 0, 0], [1, 0, 0]]);
        let times = sums.durations.map(|it| (it.count(), it.sum_us()));
        assert_eq!(times, [(3, 6_000), (0, 0), (1, 2_000)]);
        assert!(tally.open.is_empty());
        assert_eq!(tally.take(), Sums::default());
    }
}
