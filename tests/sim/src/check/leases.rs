//! Checkers of the time for which leases last: never less than promised, and not much more.
//!
//! They compare with true time, and know nothing of the clock in the log. Time in which the cluster
//! was [impaired](Service::Impaired) may count against a lease, but need not.

mod service;

use std::collections::BTreeMap;

pub use self::service::{Service, ServiceHistory};

/// True time, in microseconds.
pub type Us = u64;

/// A lease may end this much late.
const LATE_US: Us = 1_000_000;
/// Each change of the leader adds this much to [`LATE_US`].
const LATE_PER_ELECTION_US: Us = 2_000_000;
/// The resolution of a node's clock. A clock that stops for an outage is exact only to this.
const TICK_US: Us = kvd_core::driver::TICK_MS * 1_000;

/// What the log says about one lease. Each time is that at which the entry was committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Life {
    /// The time to live.
    pub ttl_us: Us,
    /// The grant and each renewal, acknowledged or not; ascending.
    pub renewed_at: Vec<Us>,
    /// When and how it ended; `None` if it still exists.
    pub end: Option<(Us, End)>,
}

/// How a lease ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// A client revoked it.
    Revoked,
    /// The cluster ended it.
    Expired,
}

/// All leases, by their ids.
pub type Lives = BTreeMap<u64, Life>;

/// A grant or a renewal that was acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Promise {
    /// The lease.
    pub lease: u64,
    /// When the client sent the request.
    pub sent_at: Us,
}

/// Checks that a lease lasted for its time to live after the request was sent, unless a client
/// revoked it. Outages do not count.
///
/// # Errors
/// The explanation.
pub fn never_early(
    promise: Promise,
    lives: &Lives,
    service: &ServiceHistory,
) -> Result<(), String> {
    let Promise { lease, sent_at } = promise;
    let Some(life) = lives.get(&lease) else {
        return Err(format!("lease {lease} was acknowledged, but never granted"));
    };
    let ended_at = match life.end {
        Some((at, _)) if at < sent_at => {
            return Err(format!(
                "lease {lease} ended at {at} us, but a renewal sent at {sent_at} us was acknowledged"
            ));
        }
        Some((at, End::Expired)) => at,
        Some((_, End::Revoked)) | None => return Ok(()),
    };
    let outages = service.periods(Service::Down, sent_at..ended_at);
    let down_us: Us = outages.map(|us| us.saturating_sub(TICK_US)).sum();
    if ended_at - sent_at - down_us >= life.ttl_us {
        return Ok(());
    }
    Err(format!(
        "lease {lease} of {} us ended at {ended_at} us, {} us after an acknowledged request was \
         sent; no renewal could be accepted for {down_us} us of these",
        life.ttl_us,
        ended_at - sent_at
    ))
}

/// Checks that no lease outlived its time to live by more than a second, plus two for each change
/// of the leader. Only time counts in which the cluster was [up](Service::Up).
///
/// # Errors
/// The explanation.
pub fn at_most_so_late(lives: &Lives, service: &ServiceHistory) -> Result<(), String> {
    for (lease, life) in lives {
        let last_seen = life.end.map_or(service.end(), |(at, _)| at);
        let ends = life.renewed_at.iter().skip(1).chain([&last_seen]);
        for (from, until) in life.renewed_at.iter().zip(ends) {
            let span = *from..*until;
            let elections = service.elections(&span);
            let up_us: Us = service.periods(Service::Up, span).sum();
            if up_us > life.ttl_us + LATE_US + elections * LATE_PER_ELECTION_US {
                return Err(format!(
                    "lease {lease} of {} us lived from {from} us to {until} us without a renewal; \
                     the cluster was up for {up_us} us of these, and had {elections} elections",
                    life.ttl_us
                ));
            }
        }
    }
    Ok(())
}
