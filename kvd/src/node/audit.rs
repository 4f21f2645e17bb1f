//! The audit trail: the lines of the log target `kvd::audit`. The node that a client asks writes them.

use std::collections::HashMap;
use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use kvd_api::audit::{Deletion, Trail};
use kvd_api::auth::Principal;
use kvd_api::protocol::Outcome;
use parking_lot::Mutex;

use super::gate::Visitor;

pub(super) mod requests;

const TARGET: &str = "kvd::audit";

/// The lines about refusals in each period: of one caller, and of all.
const PERIOD: Duration = Duration::from_secs(10);
const LINES_OF_CALLER_MAX: u32 = 5;
const LINES_MAX: u32 = 100;

/// The trail of one node.
#[derive(Debug, Default)]
pub(super) struct Audit {
    refusal_count: Arc<AtomicU64>,
    refusals: Mutex<Refusals>,
}

/// Limits the lines about refusals, so that one caller hides neither others nor the rest of the log.
#[derive(Debug, Default)]
struct Refusals {
    period_ends: Option<Instant>,
    lines: u32,
    by_caller: HashMap<String, u32>,
    not_logged: u64,
}

/// The trail of one connection.
#[derive(Debug)]
struct Witness {
    audit: Arc<Audit>,
    way: &'static str,
    from: Option<SocketAddr>,
    visitor: Option<Arc<Visitor>>,
}

impl Audit {
    pub(super) fn new(refusal_count: Arc<AtomicU64>) -> Arc<Audit> {
        Arc::new(Audit {
            refusal_count,
            refusals: Mutex::default(),
        })
    }

    /// The trail of a connection to the listener `way`, with what it has shown.
    pub(super) fn trail(
        self: &Arc<Audit>,
        way: &'static str,
        from: Option<SocketAddr>,
        visitor: Option<&Arc<Visitor>>,
    ) -> Arc<dyn Trail> {
        Arc::new(Witness {
            audit: self.clone(),
            way,
            from,
            visitor: visitor.cloned(),
        })
    }

    /// Notes a handshake that TLS has refused. Checks of load balancers fail with other errors.
    pub(super) fn handshake_failed(
        self: &Arc<Audit>,
        way: &'static str,
        from: SocketAddr,
        error: &io::Error,
    ) {
        if error.kind() == io::ErrorKind::InvalidData {
            self.turned_away(way, from, error);
        }
    }

    /// Notes a connection that was refused before it had a caller.
    pub(super) fn turned_away(
        self: &Arc<Audit>,
        way: &'static str,
        from: SocketAddr,
        why: &dyn Display,
    ) {
        self.trail(way, Some(from), None)
            .refused(None, &why.to_string());
    }
}

impl Refusals {
    /// If a refusal gets a line, returns how many have got none since the last one.
    fn take_line(&mut self, caller: String, now: Instant) -> Option<u64> {
        if self.period_ends.is_none_or(|end| end <= now) {
            (self.period_ends, self.lines) = (Some(now + PERIOD), 0);
            self.by_caller.clear();
        }
        if self.lines == LINES_MAX || self.by_caller.get(&caller) == Some(&LINES_OF_CALLER_MAX) {
            self.not_logged += 1;
            return None;
        }
        self.lines += 1;
        *self.by_caller.entry(caller).or_default() += 1;
        Some(std::mem::take(&mut self.not_logged))
    }
}

impl Witness {
    fn serial(&self) -> Option<&str> {
        Some(&self.visitor.as_ref()?.certificate.as_ref()?.serial)
    }
}

impl Trail for Witness {
    fn acted(&self, who: &Principal, action: &str, outcome: Outcome, deletion: Option<Deletion>) {
        let (by, certificate, from) = (
            who.user(),
            self.serial(),
            self.from.map(tracing::field::display),
        );
        let outcome = if outcome == Outcome::Definite {
            "done"
        } else {
            "outcome unknown"
        };
        let (revision, deleted) = deletion.map(|it| (it.revision, it.keys)).unzip();
        tracing::info!(target: TARGET, action, by, certificate, from, way = self.way, revision, deleted, "{outcome}");
    }

    fn refused(&self, who: Option<&Principal>, reason: &str) {
        self.audit.refusal_count.fetch_add(1, Ordering::Relaxed);
        let by = who
            .or(self.visitor.as_ref().map(|it| &it.principal))
            .map(Principal::user);
        let caller = format!("{:?} {by:?}", self.from.map(|it| it.ip()));
        let Some(not_logged) = self.audit.refusals.lock().take_line(caller, Instant::now()) else {
            return;
        };
        let (certificate, from) = (self.serial(), self.from.map(tracing::field::display));
        tracing::info!(target: TARGET, reason, by, certificate, from, way = self.way, not_logged, "refused");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_of_refusals_is_counted_and_hides_no_other_caller() {
        let (mut refusals, now) = (Refusals::default(), Instant::now());
        let lines = (0..1_000).filter_map(|_| refusals.take_line("flood".into(), now));
        assert_eq!(lines.count(), 5);
        assert_eq!(refusals.take_line("other".into(), now), Some(995));
        let lines = (0..1_000).filter_map(|it| refusals.take_line(it.to_string(), now));
        assert_eq!(lines.count(), 94);
        assert_eq!(refusals.take_line("flood".into(), now + PERIOD), Some(906));
    }
}
