//! A program that takes a lease, renews it for a while, and then leaves it to the cluster.

use rand::RngExt;
use rand::rngs::StdRng;

use super::{Answer, Ask, Journal, Program};
use crate::sim::Us;

/// The longest times to live, of which each lease draws one. Some leases outlast many changes of
/// the leader; without the short ones, a cluster would never be idle and without leases.
const TTL_MS_MAX: [u64; 4] = [1_500, 3_000, 8_000, 20_000];
/// The longest pause between two leases.
const REST_US: Us = 3_000_000;

/// The owner of one lease after the other.
#[derive(Debug)]
pub(in crate::sim) struct Owner {
    ttl_ms: u64,
    /// The lease that it renews.
    lease: Option<u64>,
}

impl Owner {
    pub(in crate::sim) fn new(rng: &mut StdRng) -> Owner {
        let longest = TTL_MS_MAX[rng.random_range(0..TTL_MS_MAX.len())];
        Owner {
            ttl_ms: rng.random_range(1_000..longest),
            lease: None,
        }
    }
}

impl Program for Owner {
    fn asks(&self) -> Ask {
        self.lease.map_or(Ask::grant(self.ttl_ms), Ask::Renew)
    }

    fn answered(&mut self, answer: Answer, journal: &mut Journal, rng: &mut StdRng) -> Us {
        let promise = match self.lease {
            None => answer.granted(),
            Some(lease) => answer.renewed(lease),
        };
        journal.promises.extend(promise);
        let Some(promise) = promise.filter(|_| rng.random_ratio(2, 3)) else {
            *self = Owner::new(rng);
            return rng.random_range(0..REST_US);
        };
        self.lease = Some(promise.lease);
        let ttl_us = self.ttl_ms * 1_000;
        if rng.random_ratio(1, 4) {
            // The renewal races with the end of the lease.
            rng.random_range(ttl_us * 9 / 10..ttl_us * 11 / 10)
        } else {
            ttl_us / 3
        }
    }
}
