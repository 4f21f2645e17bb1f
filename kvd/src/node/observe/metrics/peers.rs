//! The traffic between members, under etcd's names.

use std::collections::BTreeMap;
use std::fmt;

use kvd_core::driver::Durations;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use raft_net::PeerStats;

use super::histogram;

/// The name, the label and the help of each counter.
const COUNTERS: [(&str, &str, &str); 3] = [
    (
        "etcd_network_peer_sent_bytes",
        "To",
        "Bytes on the present link to a member",
    ),
    (
        "etcd_network_peer_received_bytes",
        "From",
        "Bytes on the present link from a member",
    ),
    (
        "etcd_network_peer_sent_failures",
        "To",
        "Checks, one a second, that found no link to a member",
    ),
];

/// The [`COUNTERS`] and the round trips of each other member.
#[derive(Clone, Debug, Default)]
pub(super) struct Traffic(BTreeMap<u64, ([u64; 3], Durations)>);

impl Traffic {
    pub(super) fn sample(&mut self, links: impl Iterator<Item = (u64, Option<PeerStats>)>) {
        let mut before = std::mem::take(&mut self.0);
        for (id, link) in links {
            let ([sent, received, failures], round_trips) = self
                .0
                .entry(id)
                .or_insert(before.remove(&id).unwrap_or_default());
            let Some(link) = link else {
                *failures += 1;
                continue;
            };
            (*sent, *received) = (link.sent_bytes, link.received_bytes);
            round_trips.add(link.rtt.as_micros().try_into().unwrap_or(u64::MAX), 1);
        }
    }

    pub(super) fn encode(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        for (place, (name, label, help)) in COUNTERS.into_iter().enumerate() {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            for (id, (counts, _)) in &self.0 {
                family
                    .encode_family(&[(label, format!("{id:x}"))])?
                    .encode_counter::<NoLabelSet, _, u64>(&counts[place], None)?;
            }
        }
        let (name, help) = (
            "etcd_network_peer_round_trip_time_seconds",
            "Round trips to a member, sampled once a second",
        );
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Histogram)?;
        for (id, (_, round_trips)) in &self.0 {
            histogram(
                &mut family.encode_family(&[("To", format!("{id:x}"))])?,
                round_trips,
                1,
            )?;
        }
        Ok(())
    }
}
