//! Raises the alarm while this node meets a second cluster with the same secret or CA.
//!
//! Both acknowledge writes, and no node can tell which is the right one.

use std::net::SocketAddr;

use kvd_api::cause::Phrase;
use kvd_core::driver::Note;
use kvd_core::tick::TICK_MS;
use raft_net::Identity;

use crate::node::shared::Shared;

/// Ticks for which the alarm lasts after a meeting. Members dial an absent one twice a second.
const SEEN_TICKS: u64 = 10_000 / TICK_MS;

/// The tick of the last meeting.
#[derive(Default)]
pub(crate) struct OtherCluster(Option<u64>);

impl OtherCluster {
    pub(crate) fn meet(&mut self, shared: &mut Shared, node: &Identity, remote: SocketAddr) {
        let alarm = format!(
            "{}: {} at {} belongs to cluster {}, and is trusted here; stop the nodes of \
             the wrong cluster, and empty their directories",
            Phrase::OtherCluster.text(),
            node.name(),
            remote.ip(),
            node.cluster()
        );
        if self.0.replace(shared.driver.ticks()).is_none() {
            tracing::error!("{alarm}");
        }
        shared.driver.step(Note::OtherCluster(Some(alarm)).into());
    }

    pub(crate) fn tick(&mut self, shared: &mut Shared) {
        let is_over = |at: &mut u64| *at + SEEN_TICKS <= shared.driver.ticks();
        if self.0.take_if(is_over).is_some() {
            shared.driver.step(Note::OtherCluster(None).into());
        }
    }
}
