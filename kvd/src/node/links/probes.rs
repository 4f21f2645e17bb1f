//! Measures the round trip to each peer.
//!
//! QUIC's own estimate is an average. On a link between two followers, which is almost idle, it
//! takes many seconds to follow a change.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use raft_core::NodeId;
use raft_net::PeerStats;

use super::addresses::Addresses;
use crate::node::shared::Shared;
use kvd_core::peers::wire::peer::PeerMessage;
use kvd_core::tick::TICK_MS;

/// Ticks between two probes. An idle link sends a keep-alive as often.
const PROBE_TICKS: u64 = 250 / TICK_MS;
/// How long a sample counts beside a newer one.
const SAMPLE_LASTS: Duration = Duration::from_secs(1);
/// The most samples of one peer, however many echoes it sends.
const SAMPLES_MAX: usize = 8;

pub(crate) struct Probes {
    /// The zero of the clock in the probes.
    began: Instant,
    /// The recent samples of each linked peer, the newest first.
    samples: BTreeMap<u64, VecDeque<Sample>>,
}

struct Sample {
    at: Instant,
    round_trip: Duration,
}

impl Probes {
    pub(crate) fn new() -> Probes {
        Probes {
            began: Instant::now(),
            samples: BTreeMap::new(),
        }
    }

    pub(crate) fn take_echo(&mut self, from: u64, sent_us: u64) {
        let sent = Duration::from_micros(sent_us);
        // A probe from the future is one of an earlier start of this node.
        let Some(round_trip) = self.began.elapsed().checked_sub(sent) else {
            return;
        };
        let samples = self.samples.entry(from).or_default();
        samples.retain(|sample| sample.at.elapsed() < SAMPLE_LASTS);
        samples.truncate(SAMPLES_MAX - 1);
        let at = Instant::now();
        samples.push_front(Sample { at, round_trip });
    }

    pub(crate) fn forget(&mut self, peer: u64) {
        self.samples.remove(&peer);
    }

    /// The best of the recent samples: a busy process only adds to the time.
    fn best_sample(&self, peer: u64) -> Option<Duration> {
        let samples = self.samples.get(&peer)?.iter();
        samples.map(|sample| sample.round_trip).min()
    }

    /// Probes the peers when it is time. To be called with each tick.
    pub(crate) fn tick(&self, shared: &Shared, addresses: &Addresses) {
        if !shared.driver.ticks().is_multiple_of(PROBE_TICKS) {
            return;
        }
        let sent_us = u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX);
        for peer in addresses.linked_peers() {
            shared.send(NodeId(peer), &PeerMessage::Probe { sent_us });
        }
    }

    /// The round trip to a peer with a link. It is QUIC's estimate until the first echo comes.
    pub(crate) fn round_trip(&self, peer: u64, link: &PeerStats) -> Duration {
        self.best_sample(peer).unwrap_or(link.rtt)
    }
}
