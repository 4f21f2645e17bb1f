//! Gives the records of a run to the checkers of leases and locks, and counts what they judged.

use std::fmt;

use super::Us;
use super::world::World;
use crate::check::leases::{self, End, Service};
use crate::check::lock;
use crate::watch::Violation;

/// What happened to leases and to the lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseCounts {
    /// Leases that the cluster ended.
    pub expired: u64,
    /// Leases that a client revoked.
    pub revoked: u64,
    /// Times that a contender took the lock.
    pub holds: u64,
    /// Times that a waiting contender found its key gone.
    pub places_lost: u64,
    /// Time in which the cluster committed renewals promptly.
    pub up_us: Us,
    /// Time in which the cluster could accept no renewal.
    pub down_us: Us,
}

impl LeaseCounts {
    /// The numbers of a run.
    pub(super) fn of(world: &World) -> LeaseCounts {
        let Some(records) = world.lease_records() else {
            return LeaseCounts::default();
        };
        let ends = || records.ledger.lives.values().filter_map(|life| life.end);
        let ended = |how| ends().filter(|(_, end)| *end == how).count() as u64;
        let findings = world.journals().flat_map(|it| &it.findings);
        let time = |service| records.service.periods(service, 0..Us::MAX).sum();
        LeaseCounts {
            expired: ended(End::Expired),
            revoked: ended(End::Revoked),
            holds: findings.filter(|it| it.waits_for.is_none()).count() as u64,
            places_lost: world.journals().map(|it| it.places_lost).sum(),
            up_us: time(Service::Up),
            down_us: time(Service::Down),
        }
    }

    /// Adds the numbers of another run.
    pub(super) fn add(&mut self, other: &LeaseCounts) {
        self.expired += other.expired;
        self.revoked += other.revoked;
        self.holds += other.holds;
        self.places_lost += other.places_lost;
        self.up_us += other.up_us;
        self.down_us += other.down_us;
    }
}

impl fmt::Display for LeaseCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} leases expired, {} revoked; the lock was taken {} times, {} places in its queue were lost; \
             up for {} s, down for {} s",
            self.expired,
            self.revoked,
            self.holds,
            self.places_lost,
            self.up_us / 1_000_000,
            self.down_us / 1_000_000
        )
    }
}

/// Checks what owners and contenders were told, and how long each lease lasted.
pub(super) fn check(world: &World) -> Result<(), Violation> {
    let Some(records) = world.lease_records() else {
        return Ok(());
    };
    let broken = |rule| move |text| Violation { rule, text };
    let (lives, tenures) = (&records.ledger.lives, &records.ledger.tenures);
    for finding in world.journals().flat_map(|it| &it.findings) {
        lock::one_holder(*finding, tenures).map_err(broken("one holder at each revision"))?;
        lock::waits_for_a_participant(*finding, tenures).map_err(broken("data blocks no lock"))?;
    }
    for promise in world.journals().flat_map(|it| &it.promises) {
        leases::never_early(*promise, lives, &records.service).map_err(broken("never early"))?;
    }
    leases::at_most_so_late(lives, &records.service).map_err(broken("at most so late"))
}
